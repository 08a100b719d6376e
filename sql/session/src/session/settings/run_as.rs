//! The entry point of stored code: switches the session to the role, settings and restriction of a [`RunAs`], and back.
//!
//! Plans are valid for one version of the settings. A switch that is repeated, as for each row, reuses its version.

use std::collections::BTreeMap;
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_context::settings::shown_name;
use sql_context::{Restriction, RunAs, SessionBase, User, Users};
use sql_error::SqlError;
use sql_parser::Statement;

use super::{Settings, SettingsMark};

/// Limit on the switches that a session caches.
const CACHED_SWITCHES_MAX: usize = 256;

/// An entered [`RunAs`].
#[must_use]
pub struct Entered {
    switch: Arc<Switch>,
    mark: SettingsMark,
}

/// The latest switch for each routine, role and restriction.
#[derive(Default)]
pub(super) struct SwitchCache(BTreeMap<(Option<u32>, u32, Restriction), Arc<Switch>>);

/// A [`RunAs`] with the settings around and within it, and their versions.
struct Switch {
    role: Option<User>,
    settings: Vec<(String, String)>,
    restriction: Restriction,
    around: (Arc<SessionBase>, u64),
    within: (Arc<SessionBase>, u64),
}

impl Settings {
    /// Switches until [`Settings::leave`] or a rollback. `routine_id` names the routine whose clauses are applied.
    pub fn enter(&mut self, run_as: RunAs<'_>, routine_id: Option<u32>) -> Result<Entered, SqlError> {
        self.before.get_or_insert_with(|| self.base.clone());
        let mark = self.mark();

        let key = (routine_id, run_as.role.as_ref().unwrap_or(self.base.user()).id, run_as.restriction);
        if let Some(switch) = self.switches.0.get(&key).cloned()
            && self.stands_at(&switch.around)
            && switch.role == run_as.role
            && switch.settings == run_as.settings
            && Shortcut::RoutineSettings.is_taken()
        {
            (self.base, self.version) = switch.within.clone();
            return Ok(Entered { switch, mark });
        }

        let switch = Arc::new(self.switch_to(run_as)?);
        if self.switches.0.len() >= CACHED_SWITCHES_MAX {
            self.switches.0.clear();
        }
        self.switches.0.insert(key, switch.clone());
        Ok(Entered { switch, mark })
    }

    /// Switches back. The code's own changes of settings stay, unless it was security-restricted.
    pub fn leave(&mut self, Entered { switch, mark }: Entered, changes: &mut Vec<(String, String)>) {
        let is_restricted = switch.restriction == Restriction::SecurityRestricted;
        if is_restricted {
            self.base.asked_settings.take();
        }

        if self.stands_at(&switch.within) {
            (self.base, self.version) = switch.around.clone();
        } else if is_restricted {
            self.go_back(&mark, changes);
        } else {
            self.undo_overrides(&switch.settings, &mark);

            // Code that runs as the current user may have executed SET ROLE.
            let Users { session, role, .. } = self.base.users.clone();
            self.put_users(Users { session, role, ..mark.base.users.clone() });
        }
    }

    /// Fails with 42501 within a security-restricted operation.
    pub fn refuse_if_restricted(&self, action: &str) -> Result<(), SqlError> {
        if self.base.users.is_restricted {
            return Err(SqlError::denied(format!("cannot {action} within security-restricted operation")));
        }
        Ok(())
    }

    /// The same, if a statement changes the session's prepared statements, channels or cursors.
    pub fn check_restrictions(&self, statement: &Statement) -> Result<(), SqlError> {
        if !statement.properties().changes_session {
            return Ok(());
        }
        // Of all DECLAREs, only one WITH HOLD changes the session.
        let is_declare = statement.properties().has_plan;
        let execute = || format!("execute {}", statement.kind.command());
        self.refuse_if_restricted(&if is_declare { "create a cursor WITH HOLD".to_owned() } else { execute() })
    }

    fn switch_to(&mut self, run_as: RunAs<'_>) -> Result<Switch, SqlError> {
        let around = (self.base.clone(), self.version);
        let users = run_as.users_within(&self.base.users);
        if users != self.base.users {
            self.put_users(users);
        }

        let RunAs { role, settings, restriction } = run_as;
        if let Err(error) = settings.iter().try_for_each(|(name, value)| self.put_stored(name, value)) {
            (self.base, self.version) = around;
            return Err(error);
        }

        let within = (self.base.clone(), self.version);
        Ok(Switch { role, settings: settings.to_vec(), restriction, around, within })
    }

    fn undo_overrides(&mut self, overrides: &[(String, String)], mark: &SettingsMark) {
        for name in overrides.iter().map(|(name, _)| shown_name(name)) {
            // A plain SET in the body overrides the routine's SET clause, and outlasts the call.
            if self.after_local.plain_sets.get(&name) != mark.after_local.plain_sets.get(&name) {
                continue;
            }

            // It was in force before, so it is valid.
            let _ = self.put(&name, mark.base.settings.show(&name).unwrap_or_default());
            self.after_local.values.remove(&name);
            self.after_local
                .values
                .extend(mark.after_local.values.get(&name).map(|after| (name.clone(), after.clone())));
        }
    }

    /// Applies a routine's SET clause, which an earlier release may have stored without validation.
    fn put_stored(&mut self, name: &str, value: &str) -> Result<(), SqlError> {
        self.put(name, value).or_else(|error| match name {
            // One name, whose inner quotes were not doubled.
            "search_path" => {
                let schema = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(value);
                self.put(name, &sql_context::names::quote_identifier(schema))
            }
            _ if name.starts_with("plpgsql.") => {
                self.base.activity.warn(error);
                Ok(())
            }
            _ => Err(error),
        })
    }

    fn stands_at(&self, (base, version): &(Arc<SessionBase>, u64)) -> bool {
        Arc::ptr_eq(&self.base, base) && self.version == *version
    }
}
