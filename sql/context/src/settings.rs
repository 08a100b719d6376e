//! A session's settings: which there are, what they take, and what they are now.
//!
//! Every setting that PostgreSQL 15 or 18 lets a session change is here with its type, unit and bounds, so that tools can set it and read it
//! back. Each is of one of four kinds, and its [`Definition`] says which:
//!
//! | kind | such as | a value that PostgreSQL takes |
//! |---|---|---|
//! | it does what it says | `DateStyle`, `lock_timeout` | takes effect |
//! | it tunes what Meridian does not have | `random_page_cost`, `jit` | is kept and shown |
//! | it asks for diagnostics that are missing | `log_lock_waits` | is kept and shown, with a warning |
//! | it would change what statements mean | `array_nulls`, `lc_monetary` | is refused by name, unless it says what Meridian does |
//!
//! Knows nothing of transactions, which take changes back.

mod definition;
mod frequent;
mod modes;
mod special;
mod tcp;
#[cfg(test)]
mod tests;
mod units;
mod version;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use sql_error::{SqlError, code};
use sql_types::{TextStyle, TimeZone};

pub use definition::{Definition, boolean, definition, definitions};
pub use frequent::{Frequent, Track, TrackFunctions, Vectorize};
pub use modes::{IsolationLevel, Modes, Priority};
pub use tcp::TcpSettings;
pub use version::PostgresVersion;

use crate::Timeouts;

/// The values of one session.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Those that are not at their defaults, and all with a dot in their names, by [`shown_name`], as SHOW prints them.
    changed: BTreeMap<String, String>,
    /// The same as the session began, which RESET goes back to; `None` until it has.
    initial: Option<Arc<BTreeMap<String, String>>>,
    /// `TimeZone`.
    pub timezone: TimeZone,
    /// Those that say how values are written.
    pub style: TextStyle,
    /// Those that are limits of time.
    pub timeouts: Timeouts,
    /// The options of the client's socket.
    pub tcp: TcpSettings,
    /// Others that every statement asks for.
    pub frequent: Frequent,
}

impl Default for Settings {
    fn default() -> Self {
        let (style, timeouts, tcp, frequent) = Default::default();
        Settings { changed: BTreeMap::new(), initial: None, timezone: TimeZone::UTC, style, timeouts, tcp, frequent }
    }
}

/// A setting's name as it is printed, whatever case it was written in.
pub fn shown_name(name: &str) -> String {
    definition(name).map_or_else(|| name.to_lowercase(), |known| known.name.to_owned())
}

/// Whether a setting says who the session acts as. The session itself changes those.
pub fn names_user(name: &str) -> bool {
    name.eq_ignore_ascii_case("role") || name.eq_ignore_ascii_case("session_authorization")
}

fn unrecognized(name: &str) -> SqlError {
    SqlError::new(code::UNDEFINED_OBJECT, format!("unrecognized configuration parameter \"{name}\""))
}

impl Settings {
    /// The session begins: what is set so far is what RESET goes back to.
    pub fn begin(&mut self) {
        self.initial = Some(Arc::new(self.changed.clone()));
    }

    /// The value of a setting, as SHOW prints it.
    ///
    /// # Errors
    /// 42704 when there is none of that name.
    pub fn show(&self, name: &str) -> Result<&str, SqlError> {
        let default = || definition(name).map(|known| known.default);
        self.changed(&shown_name(name)).or_else(default).ok_or_else(|| unrecognized(name))
    }

    /// The value of a setting unless it is the default. Quick, and only by its [`shown_name`].
    pub fn changed(&self, name: &str) -> Option<&str> {
        self.changed.get(name).map(String::as_str)
    }

    /// Whether to make those of PostgreSQL's privilege checks that protect no other role. Released programs may fail them.
    pub fn has_strict_privileges(&self) -> bool {
        self.changed("strict_privileges") == Some("on")
    }

    /// The version of PostgreSQL that the session reports.
    pub fn postgres_version(&self) -> PostgresVersion {
        self.frequent.postgres_version
    }

    /// The names and values of all settings that differ from their defaults.
    pub fn all_changed(&self) -> impl Iterator<Item = (&str, &str)> {
        self.changed.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// The value of a setting in its base unit; `None` unless that is a whole number from zero up.
    pub fn integer(&self, name: &str) -> Option<usize> {
        definition(name)?.in_base_unit(self.show(name).ok()?).parse().ok()
    }

    /// What RESET makes of a setting.
    pub fn reset_value(&self, name: &str) -> &str {
        let initial = self.initial.as_ref().and_then(|initial| initial.get(&shown_name(name)));
        initial.map_or_else(|| definition(name).map_or("", |known| known.default), String::as_str)
    }

    /// The names of those that RESET ALL changes.
    pub fn to_reset(&self) -> Vec<String> {
        let names = self.changed.keys().chain(self.initial.iter().flat_map(|initial| initial.keys()));
        let differs = |name: &&String| self.show(name).is_ok_and(|value| value != self.reset_value(name));
        // A name with a NUL is internal.
        let names = names.filter(|name| !name.starts_with('\0'));
        let is_derived = |name: &str| definition(name).is_some_and(|known| known.context == "internal");
        names.filter(differs).filter(|name| !definition::is_told(name) && !is_derived(name)).cloned().collect()
    }

    /// Changes a setting. One with a dot in its name is the client's own, and takes anything.
    ///
    /// # Errors
    /// 42704 for an unknown name, 55P02 for one that sessions cannot change, 22023 for a value that PostgreSQL refuses too, 0A000 for
    /// one that it takes. Nothing has changed then.
    pub fn put(&mut self, name: &str, value: &str) -> Result<(), SqlError> {
        let Some(known) = definition(name) else {
            if !name.contains('.') {
                return Err(unrecognized(name));
            }
            self.changed.insert(name.to_lowercase(), value.to_owned());
            return Ok(());
        };
        known.check_changeable(self.initial.is_some())?;
        let value = special::apply(self, known, known.checked(value)?)?;
        if let Some(limit) = self.timeouts.by_name(known.name) {
            *limit = known.in_base_unit(&value).parse().ok().filter(|ms| *ms > 0).map(Duration::from_millis);
        }
        self.tell(known.name, &value);
        if known.name == PostgresVersion::SETTING {
            self.postgres_version().derived_settings().into_iter().for_each(|(name, value)| self.tell(name, value));
        }
        Ok(())
    }

    /// Has a setting say something, unchecked and without effect: for those that tell what the session knows by itself.
    pub fn tell(&mut self, name: &'static str, value: &str) {
        self.frequent.follow(name, value);
        match definition(name) {
            Some(known) if known.default == value => self.changed.remove(name),
            _ => self.changed.insert(name.to_owned(), value.to_owned()),
        };
    }

    /// What the names and values take.
    pub fn held_bytes(&self) -> usize {
        self.changed.iter().map(|(name, value)| name.len() + value.len()).sum()
    }
}
