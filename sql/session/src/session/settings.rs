//! SET, SHOW, RESET.
//!
//! A SET is undone when its transaction rolls back, a SET LOCAL when it ends. What each setting takes is said by
//! [`sql_context::settings`].

mod run_as;
mod users;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use sql_catalog::Catalog;
use sql_context::activity::Activity;
use sql_context::names::is_temporary_schema;
use sql_context::settings::{Frequent, Modes, definition, shown_name};
use sql_context::{PostgresVersion, SessionBase, SessionView, Timeouts, User, Users};
use sql_error::SqlError;

pub(super) use run_as::Entered;

use crate::connection_limits::ConnectionLimits;
use crate::shared::{Shared, view_of};

/// Settings told to the client at the start and whenever they change.
const REPORTED: &[&str] = &[
    "application_name",
    "client_encoding",
    "DateStyle",
    "default_transaction_read_only",
    "in_hot_standby",
    "integer_datetimes",
    "IntervalStyle",
    "is_superuser",
    "scram_iterations",
    "search_path",
    "server_encoding",
    "server_version",
    "session_authorization",
    "standard_conforming_strings",
    "TimeZone",
];

/// Those of them that version 15 does not report.
const REPORTED_BY_18: &[&str] = &["scram_iterations", "search_path"];

/// A session's settings.
pub(super) struct Settings {
    base: Arc<SessionBase>,
    /// As they were when the open transaction first changed one.
    before: Option<Arc<SessionBase>>,
    after_local: AfterLocal,
    /// What RESET ROLE goes back to.
    first_role: Option<User>,
    version: u64,
    /// Above that after a routine with settings of its own has returned.
    newest_version: u64,
    switches: run_as::SwitchCache,
    /// The last view, and the catalog that it was made for: most transactions see the same, but for their time.
    timeless: Mutex<Option<(Arc<Catalog>, Arc<SessionView>)>>,
}

/// How settings stood at a savepoint.
#[derive(Clone)]
pub(super) struct SettingsMark {
    base: Arc<SessionBase>,
    before: Option<Arc<SessionBase>>,
    after_local: AfterLocal,
}

/// What SET LOCAL has changed, as it will be once the open transaction has committed.
#[derive(Clone, Default)]
struct AfterLocal {
    values: BTreeMap<String, String>,
    users: Option<Users>,
    /// How often the transaction has set each value without LOCAL.
    plain_sets: BTreeMap<String, u64>,
}

impl Settings {
    /// The defaults, for the session of who has logged in.
    pub fn new(database: &str, activity: &Arc<Activity>, shared: &Shared) -> Settings {
        let mut settings = Settings {
            base: Arc::new(shared.default_settings(database, activity)),
            before: None,
            after_local: AfterLocal::default(),
            first_role: None,
            version: 0,
            newest_version: 0,
            switches: run_as::SwitchCache::default(),
            timeless: Mutex::new(None),
        };
        settings.put_users(Users {
            authenticated: activity.user.clone(),
            session: activity.user.clone(),
            ..Users::default()
        });
        settings
    }

    /// The session begins: what is set so far is what RESET goes back to.
    pub fn begin(
        &mut self,
        locale: &sql_catalog::Locale,
        has_tls: bool,
        connections: ConnectionLimits,
        reported: &[(&'static str, String)],
    ) {
        self.before = None;
        let base = Arc::make_mut(&mut self.base);
        base.settings.tell("ssl", if has_tls { "on" } else { "off" });
        base.settings.tell("max_connections", &connections.max.to_string());
        base.settings.tell("max_wal_senders", &connections.max.to_string());
        base.settings.tell("superuser_reserved_connections", &connections.reserved.to_string());
        base.settings.tell("lc_collate", &locale.collate);
        base.settings.tell("lc_ctype", &locale.ctype);
        reported.iter().for_each(|(name, value)| base.settings.tell(name, value));
        base.settings.begin();
        self.first_role = base.users.role.clone();
    }

    /// Takes over the settings and roles of another session.
    pub fn inherit(&mut self, base: Arc<SessionBase>) {
        self.base = base;
        self.next_version();
    }

    /// All of them as they stand.
    pub fn base(&self) -> &Arc<SessionBase> {
        &self.base
    }

    /// Differs whenever a setting does that plans depend on.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The settings as a transaction sees them that began at this time, with the names of this catalog.
    pub fn view(&self, transaction_micros: i64, catalog: &Arc<Catalog>) -> SessionView {
        let mut view = SessionView::clone(&self.timeless_view(catalog));
        view.types.transaction_micros = transaction_micros;
        view
    }

    /// The same for whatever does not ask what time it is.
    pub fn timeless_view(&self, catalog: &Arc<Catalog>) -> Arc<SessionView> {
        match &mut *self.timeless.lock() {
            Some((known, view)) if Arc::ptr_eq(known, catalog) && self.are_seen_by(view) => view.clone(),
            last => last.insert((catalog.clone(), view_of(self.base.clone(), catalog))).1.clone(),
        }
    }

    /// Whether a view shows the settings as they are now.
    pub fn are_seen_by(&self, view: &SessionView) -> bool {
        Arc::ptr_eq(&view.base, &self.base)
    }

    /// Those that every statement asks for.
    pub fn frequent(&self) -> &Frequent {
        &self.base.settings.frequent
    }

    /// Has `transaction_isolation` and its kin say this. They only tell what the session knows, so no rollback restores them and no
    /// plan depends on them.
    pub fn show_modes(&mut self, modes: Modes) {
        if modes != self.frequent().shown_modes {
            let settings = &mut Arc::make_mut(&mut self.base).settings;
            modes.as_settings().into_iter().for_each(|(name, value)| settings.tell(name, value));
        }
    }

    /// Whether a client wants to be told messages of this severity.
    pub fn tells(&self, severity: Severity) -> bool {
        let least = match self.base.settings.changed("client_min_messages") {
            Some("error") => return false,
            Some("warning") => Severity::Warning,
            Some("log") => Severity::Log,
            Some(level) if level.starts_with("debug") => Severity::Debug,
            _ => Severity::Notice,
        };
        severity >= least
    }

    /// The settings that are times.
    pub fn timeouts(&self) -> Timeouts {
        self.base.settings.timeouts
    }

    pub fn reported(&self) -> Vec<(String, String)> {
        let mut all = Vec::new();
        REPORTED.iter().for_each(|name| self.report(name, &mut all));
        all
    }

    /// The value of a setting.
    pub fn show(&self, name: &str) -> Result<&str, SqlError> {
        self.base.settings.show(name)
    }

    /// SET; undone if the transaction rolls back, and with `local` when it ends.
    pub fn set(
        &mut self,
        name: &str,
        value: Option<&str>,
        local: bool,
        changes: &mut Vec<(String, String)>,
    ) -> Result<(), SqlError> {
        let name = shown_name(name);
        let value = value.unwrap_or_else(|| self.base.settings.reset_value(&name)).to_owned();
        self.before.get_or_insert_with(|| self.base.clone());
        // One of the client's own stays, empty, once it was set.
        let old = self.show(&name).unwrap_or_default().to_owned();
        self.put(&name, &value)?;
        if definition(&name).is_some_and(|known| known.is_unimplemented())
            && self.base.settings.changed(&name).is_some()
        {
            let warning = SqlError::unsupported(format!("parameter \"{name}\""));
            self.base.activity.warn(warning.detail("The value is stored, but has no effect."));
        }
        if local {
            self.after_local.values.entry(name.clone()).or_insert(old);
        } else {
            self.after_local.values.remove(&name);
            *self.after_local.plain_sets.entry(name.clone()).or_default() += 1;
        }
        self.report(&name, changes);
        Ok(())
    }

    pub fn reset_all(&mut self, changes: &mut Vec<(String, String)>) -> Result<(), SqlError> {
        self.base.settings.to_reset().iter().try_for_each(|name| self.set(name, None, false, changes))
    }

    /// What all of them hold. Setting one copies the list, and what a transaction began with stays until it ends.
    pub fn held_bytes(&self) -> usize {
        self.base.settings.held_bytes() + self.before.as_ref().map_or(0, |before| before.settings.held_bytes())
    }

    /// The settings now, for [`Settings::go_back`] within the same transaction.
    pub fn mark(&self) -> SettingsMark {
        SettingsMark { base: self.base.clone(), before: self.before.clone(), after_local: self.after_local.clone() }
    }

    /// Whether a rollback would restore anything.
    pub fn has_uncommitted_changes(&self) -> bool {
        self.before.is_some()
    }

    /// Undoes what was set since the mark.
    pub fn go_back(&mut self, mark: &SettingsMark, changes: &mut Vec<(String, String)>) {
        self.before = mark.before.clone();
        self.after_local = mark.after_local.clone();
        self.replace(mark.base.clone(), changes);
    }

    /// The open transaction, or the implicit one, is over.
    pub fn end_transaction(&mut self, committed: bool, changes: &mut Vec<(String, String)>) {
        let Some(before) = self.before.take() else { return };
        let local = std::mem::take(&mut self.after_local);
        if committed {
            if let Some(users) = local.users {
                self.change_users(users, changes);
            }
            for (name, value) in local.values {
                // It was in force before, so it is valid.
                if self.put(&name, &value).is_ok() {
                    self.report(&name, changes);
                }
            }
            return;
        }
        self.replace(before, changes);
    }

    fn replace(&mut self, with: Arc<SessionBase>, changes: &mut Vec<(String, String)>) {
        if Arc::ptr_eq(&self.base, &with) {
            return;
        }
        let old = std::mem::replace(&mut self.base, with);
        self.next_version();
        self.report_differences(&old, changes);
    }

    fn report_differences(&self, old: &SessionBase, changes: &mut Vec<(String, String)>) {
        for name in REPORTED {
            if old.settings.changed(name) != self.base.settings.changed(name) {
                self.report(name, changes);
            }
        }
    }

    fn report(&self, name: &str, changes: &mut Vec<(String, String)>) {
        if name == PostgresVersion::SETTING {
            return ["server_version"].iter().chain(REPORTED_BY_18).for_each(|name| self.report(name, changes));
        }
        if REPORTED.contains(&name)
            && (self.frequent().postgres_version >= PostgresVersion::V18 || !REPORTED_BY_18.contains(&name))
            && let Ok(value) = self.show(name)
        {
            changes.push((name.to_owned(), value.to_owned()));
        }
    }

    fn put(&mut self, name: &str, value: &str) -> Result<(), SqlError> {
        let base = Arc::make_mut(&mut self.base);
        base.settings.put(name, value)?;
        if name.eq_ignore_ascii_case("search_path") {
            base.search_path = search_path(value, &base.user().name, &base.temporary_schema);
        }
        self.next_version();
        Ok(())
    }

    pub fn next_version(&mut self) {
        self.newest_version += 1;
        self.version = self.newest_version;
    }
}

/// How much a message is to be minded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    Debug,
    Log,
    Notice,
    Warning,
}

/// Schema names from the setting's text. The session's temporary one comes first, unless the text names it.
fn search_path(value: &str, user: &str, temporary: &str) -> Vec<String> {
    let mut path: Vec<String> = sql_types::identifiers::name_list(value)
        .into_iter()
        .flatten()
        .map(|name| if name == "$user" { user.to_owned() } else { name })
        .filter(|name| !name.is_empty() && !is_temporary_schema(name))
        .collect();
    match path.iter_mut().find(|name| *name == "pg_temp") {
        Some(name) => temporary.clone_into(name),
        None => path.insert(0, temporary.to_owned()),
    }
    path
}
