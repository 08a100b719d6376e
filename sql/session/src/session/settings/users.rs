//! Who a session acts as: SET ROLE, SET SESSION AUTHORIZATION, and routines that run as their owners or with settings of their own.

use std::sync::Arc;

use shortcuts::Shortcut;
use sql_catalog::RoutineDescriptor;
use sql_context::settings::{names_user, shown_name};
use sql_context::{SessionBase, User, Users};
use sql_error::{SqlError, code};

use super::{Settings, SettingsMark, search_path};
use crate::session::Session;

/// Limit on the routines whose settings a session caches.
const CACHED_ROUTINES_MAX: usize = 256;

/// The settings within a routine that has its own, and those around it: each with its version.
#[derive(Clone)]
pub(in crate::session) struct RoutineSettings {
    pub(super) around: (Arc<SessionBase>, u64),
    pub(super) within: (Arc<SessionBase>, u64),
}

impl Session {
    /// SET, if the session may; RESET without a value.
    pub(in crate::session) fn set_setting(
        &mut self,
        name: &str,
        value: Option<&str>,
        local: bool,
    ) -> Result<(), SqlError> {
        let (catalog, settings, is_role) = (self.catalog(), &mut self.settings, name.eq_ignore_ascii_case("role"));
        if !names_user(name) {
            catalog.check_setting(&settings.base, name, "")?;
            if let Some(value) = value.filter(|_| name.eq_ignore_ascii_case("default_text_search_config")) {
                catalog.check_text_search_setting(&settings.base, value)?;
            }
            return settings.set(name, value, local, &mut self.parameter_changes);
        }
        let mut users = settings.base.users.clone();
        let wanted = match value {
            Some(value) => catalog.check_setting(&settings.base, name, value)?,
            // Going back is always allowed, but within a routine that runs as its owner.
            None => catalog.check_setting(&settings.base, "role", "none")?,
        };
        if is_role {
            let first =
                settings.first_role.clone().filter(|_| value.is_none() && users.session.id == users.authenticated.id);
            users.role = wanted.or(first);
        } else {
            (users.session, users.role) = (wanted.unwrap_or_else(|| users.authenticated.clone()), None);
        }
        settings.before.get_or_insert_with(|| settings.base.clone());
        let after = settings.after_local.users.take();
        settings.after_local.users = local.then(|| after.unwrap_or_else(|| settings.base.users.clone()));
        settings.change_users(users, &mut self.parameter_changes);
        Ok(())
    }

    /// The role with this OID.
    pub(in crate::session) fn user_of(&self, id: u32) -> Result<User, SqlError> {
        let user = self.catalog().role(id).map(|role| role.user());
        user.ok_or_else(|| SqlError::new(code::UNDEFINED_OBJECT, format!("role with OID {id} does not exist")))
    }

    /// Takes in what `set_config` was called with.
    pub(in crate::session) fn take_asked_settings(&mut self) -> Result<(), SqlError> {
        let asked = self.settings.base.asked_settings.take();
        asked.iter().try_for_each(|(name, value, local)| self.set_setting(name, Some(value), *local))?;
        if asked.is_empty() { Ok(()) } else { self.hold_settings() }
    }
}

impl Settings {
    pub(super) fn put_users(&mut self, users: Users) {
        let base = Arc::make_mut(&mut self.base);
        let is_superuser = users.role.as_ref().unwrap_or(&users.session).was_superuser;
        base.settings.tell("is_superuser", if is_superuser { "on" } else { "off" });
        base.settings.tell("role", users.role.as_ref().map_or("none", |role| &role.name));
        base.settings.tell("session_authorization", &users.session.name);
        base.users = users;
        let path = base.settings.show("search_path").unwrap_or_default();
        base.search_path = search_path(path, &base.user().name, &base.temporary_schema);
        self.next_version();
    }

    /// The same, and what that changes is reported.
    pub(super) fn change_users(&mut self, users: Users, changes: &mut Vec<(String, String)>) {
        let old = self.base.clone();
        self.put_users(users);
        self.report_differences(&old, changes);
    }

    /// A routine begins that runs as `definer`, or with these values. `known` is what the last call for it has answered: if nothing has
    /// changed since, its plans are still good. A rollback undoes this, should the routine never return.
    pub fn enter_routine(
        &mut self,
        definer: Option<User>,
        values: &[(String, String)],
        known: Option<RoutineSettings>,
    ) -> Result<(RoutineSettings, SettingsMark), SqlError> {
        self.before.get_or_insert_with(|| self.base.clone());
        let (around, mark) = ((self.base.clone(), self.version), self.mark());
        if let Some(known) = known.filter(|known| self.stands_at(&known.around) && Shortcut::RoutineSettings.is_taken())
        {
            (self.base, self.version) = known.within.clone();
            return Ok((known, mark));
        }
        if definer.is_some() {
            self.put_users(Users { definer, ..self.base.users.clone() });
        }
        if let Err(error) = values.iter().try_for_each(|(name, value)| self.put_stored(name, value)) {
            (self.base, self.version) = around;
            return Err(error);
        }
        Ok((RoutineSettings { around, within: (self.base.clone(), self.version) }, mark))
    }

    /// [`Settings::enter_routine`] for a call. Reuses the settings of the previous call, which keeps its plans valid.
    pub fn enter_call(
        &mut self,
        routine: &Arc<RoutineDescriptor>,
        definer: Option<User>,
    ) -> Result<(RoutineSettings, SettingsMark), SqlError> {
        let previous =
            self.routines.remove(&routine.id).filter(|(cached, _)| Arc::ptr_eq(cached, routine) || cached == routine);
        let previous = previous.map(|(_, settings)| settings);
        let entered = self.enter_routine(definer, &routine.settings, previous)?;

        if self.routines.len() >= CACHED_ROUTINES_MAX {
            self.routines.clear();
        }
        self.routines.insert(routine.id, (routine.clone(), entered.0.clone()));
        Ok(entered)
    }

    /// It returns. What else it has set stays.
    pub fn leave_routine(&mut self, (entered, mark): (RoutineSettings, SettingsMark), values: &[(String, String)]) {
        if self.stands_at(&entered.within) {
            (self.base, self.version) = entered.around;
            return;
        }
        for name in values.iter().map(|(name, _)| shown_name(name)) {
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
        self.put_users(Users { definer: mark.base.users.definer.clone(), ..self.base.users.clone() });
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

    pub(super) fn stands_at(&self, (base, version): &(Arc<SessionBase>, u64)) -> bool {
        Arc::ptr_eq(&self.base, base) && self.version == *version
    }
}
