//! Checks privileges on built-in objects, and finds the stored settings that a session starts with.

use sql_context::SessionBase;
use sql_error::SqlError;
use sql_types::PgType;

use super::{Catalog, EnabledRoles};
use crate::{Acl, BuiltIn, MONITOR_OID, Privileges, READ_ALL_SETTINGS_OID, SUPERUSER_OID};

/// The settings that only `pg_read_all_settings` sees under `strict_privileges`. They reveal nothing here.
const HIDDEN_SETTINGS: [&str; 5] = [
    "dynamic_library_path",
    "extension_destdir",
    "session_preload_libraries",
    "shared_preload_libraries",
    "unix_socket_directories",
];

impl Catalog {
    /// The ACL of a built-in object in a database, unless it is the initial one.
    pub fn changed_acl(&self, database_id: u32, object: &BuiltIn) -> Option<&Acl> {
        match object {
            BuiltIn::Parameter(_) => self.role(SUPERUSER_OID)?.parameter_acls.get(object),
            _ => self.database_by_id(database_id)?.built_in_acls.get(object),
        }
    }

    /// The ACL of a built-in object in a database.
    pub fn built_in_acl(&self, database_id: u32, object: &BuiltIn) -> Acl {
        self.changed_acl(database_id, object).cloned().unwrap_or_else(|| object.initial_acl())
    }

    /// Whether a role has one of these privileges on a built-in object.
    pub fn may_on_built_in(&self, roles: &EnabledRoles, object: &BuiltIn, any: Privileges) -> bool {
        roles.is_superuser || roles.may(object.securable(&self.built_in_acl(roles.database_id, object)), any)
    }

    /// The same as an error.
    ///
    /// # Errors
    /// 42501.
    pub fn require_on_built_in(&self, roles: &EnabledRoles, object: &BuiltIn, any: Privileges) -> Result<(), SqlError> {
        if self.may_on_built_in(roles, object, any) { Ok(()) } else { Err(object.securable(&Acl(None)).denied()) }
    }

    /// Requires USAGE on a type, or on the element type of an array.
    ///
    /// # Errors
    /// 42501.
    pub fn require_type_usage(&self, roles: &EnabledRoles, ty: PgType) -> Result<(), SqlError> {
        let ty = ty.element().unwrap_or(ty);
        match self.type_by_id(ty.oid()) {
            Some(defined) => roles.require(defined.securable(), Privileges::USAGE),
            None if self.may_on_built_in(roles, &BuiltIn::Type(ty.oid()), Privileges::USAGE) => Ok(()),
            None => Err(SqlError::denied(format!("permission denied for type {ty}"))),
        }
    }

    /// Requires the right to see a setting's value.
    ///
    /// # Errors
    /// 42501.
    pub fn require_to_show(&self, session: &SessionBase, name: &str) -> Result<(), SqlError> {
        if !HIDDEN_SETTINGS.iter().any(|hidden| hidden.eq_ignore_ascii_case(name))
            || !session.settings.has_strict_privileges()
        {
            return Ok(());
        }

        // A `pg_monitor` that was stored before version 6 lacks the membership.
        let roles = self.enabled_in(session);
        if roles.has(READ_ALL_SETTINGS_OID) || roles.has(MONITOR_OID) {
            return Ok(());
        }
        Err(SqlError::denied(format!(
            "must be superuser or have privileges of pg_read_all_settings to examine \"{name}\""
        )))
    }

    /// The settings of `ALTER ROLE ALL`.
    pub fn settings_of_all_roles(&self) -> &[(String, String)] {
        self.role(SUPERUSER_OID).map(|role| role.settings_of_all.as_slice()).unwrap_or_default()
    }

    /// The stored settings for a session. Later ones override earlier ones: those of all roles, of the database, of the
    /// role, and of the role in the database.
    pub fn login_settings(&self, role_id: u32, database_id: u32) -> impl Iterator<Item = (&String, &String)> {
        let of_database = self.database_by_id(database_id).into_iter().flat_map(|database| &database.settings);
        let of_role = [0, database_id].into_iter().flat_map(move |scope| {
            let all = self.role(role_id).into_iter().flat_map(|role| &role.settings);
            all.filter(move |(own, ..)| *own == scope).map(|(_, name, value)| (name, value))
        });
        self.settings_of_all_roles().iter().chain(of_database).map(|(name, value)| (name, value)).chain(of_role)
    }
}
