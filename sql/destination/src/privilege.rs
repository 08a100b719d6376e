//! The privileges that a destination needs.

use sql_catalog::{EnabledRoles, READ_SERVER_FILES_OID, WRITE_SERVER_FILES_OID};
use sql_error::SqlError;

use crate::location::{Location, Place};

/// What a statement does with a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// Lists, verifies or restores backups.
    Read,
    /// Takes or deletes backups.
    Write,
}

/// Checks that a role may use a URL that names no connection.
///
/// # Errors
/// 42501; 22023 for an invalid URL.
pub(crate) fn authorize(roles: &EnabledRoles, url: &str, usage: Usage) -> Result<(), SqlError> {
    let (role, name, verb) = match usage {
        Usage::Read => (READ_SERVER_FILES_OID, "pg_read_server_files", "read"),
        Usage::Write => (WRITE_SERVER_FILES_OID, "pg_write_server_files", "write"),
    };
    if !roles.has(role) {
        return Err(SqlError::denied(format!(
            "must be superuser or have privileges of the {name} role to {verb} backups"
        )));
    }

    // These use the node's own identity, or its access to the network.
    match Location::parse(url)?.place {
        Place::S3(config) if config.credentials.is_none() => roles.require_superuser("use AUTH=implicit"),
        Place::S3(config) if config.endpoint.is_some() => roles.require_superuser("set AWS_ENDPOINT"),
        _ => Ok(()),
    }
}
