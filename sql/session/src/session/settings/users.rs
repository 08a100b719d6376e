//! Who a session acts as: SET ROLE and SET SESSION AUTHORIZATION.

use std::sync::Arc;

use sql_context::Users;
use sql_context::settings::names_user;
use sql_error::SqlError;

use super::{Settings, search_path};
use crate::session::Session;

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
            sql_context::share::refuse_in_session(name)?;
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

    /// Takes in what `set_config` was called with.
    pub(in crate::session) fn take_asked_settings(&mut self) -> Result<(), SqlError> {
        let asked = self.settings.base.asked_settings.take();
        asked.iter().try_for_each(|(name, value, local)| self.set_setting(name, Some(value), *local))?;
        if asked.is_empty() { Ok(()) } else { self.hold_settings() }
    }
}

impl Settings {
    /// Sets [`Users::is_applying`] for good.
    pub fn mark_as_applying(&mut self) {
        self.put_users(Users { is_applying: true, ..self.base.users.clone() });
    }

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
}
