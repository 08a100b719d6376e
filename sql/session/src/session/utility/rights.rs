//! Checks the [`Right`] that a statement needs.

use sql_catalog::{BuiltIn, CHECKPOINT_OID, Privileges, READ_ALL_STATS_OID};
use sql_error::SqlError;
use sql_parser::Right;
use sql_schema::table_or_index;

use crate::session::Session;

/// Fails with 42501 unless the current role has a right.
pub(super) fn require(session: &Session, right: Right<'_>) -> Result<(), SqlError> {
    let (catalog, roles) = (session.catalog(), session.roles());
    let require_role = |id, name: &str, action: &str| match roles.has(id) {
        true => Ok(()),
        false => Err(SqlError::denied(format!("must be superuser or have privileges of {name} to {action}"))),
    };

    match right {
        Right::Ownership(name) => {
            roles.require_ownership(table_or_index(&catalog, &session.view(), name)?.0.securable())
        }
        Right::Monitor => require_role(READ_ALL_STATS_OID, "pg_read_all_stats", "examine the cluster"),
        Right::Checkpoint => require_role(CHECKPOINT_OID, "pg_checkpoint", "do CHECKPOINT"),
        Right::AlterSystem(name)
            if catalog.may_on_built_in(&roles, &BuiltIn::parameter(name), Privileges::ALTER_SYSTEM) =>
        {
            Ok(())
        }
        Right::AlterSystem(_) => roles.require_superuser("configure the cluster"),
        Right::Language(name) => catalog.require_on_built_in(&roles, &BuiltIn::language(name)?, Privileges::USAGE),
        Right::Superuser(action) => roles.require_superuser(action),
    }
}
