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
    /// Writes the files of a changefeed.
    Changefeed,
}

/// Checks that a role may use a URL that names no connection.
///
/// # Errors
/// 42501; 22023 for an invalid URL.
pub(crate) fn authorize(roles: &EnabledRoles, url: &str, usage: Usage) -> Result<(), SqlError> {
    // Like AWS_ENDPOINT, it uses the node's access to the network.
    if usage == Usage::Changefeed && crate::webhook::has_scheme(url) {
        let hint = "A superuser can create an external connection for it, and grant USAGE on that.";
        return roles.require_superuser("send changes to a webhook's URL").map_err(|error| error.hint(hint));
    }

    let (role, name, verb) = match usage {
        Usage::Read => (READ_SERVER_FILES_OID, "pg_read_server_files", "read backups"),
        Usage::Write => (WRITE_SERVER_FILES_OID, "pg_write_server_files", "write backups"),
        Usage::Changefeed => (WRITE_SERVER_FILES_OID, "pg_write_server_files", "send changes to files"),
    };
    if !roles.has(role) {
        return Err(SqlError::denied(format!("must be superuser or have privileges of the {name} role to {verb}")));
    }

    // These use the node's own identity, or its access to the network.
    match Location::parse(url)?.place {
        Place::S3(config) if config.credentials.is_none() => roles.require_superuser("use AUTH=implicit"),
        Place::S3(config) if config.endpoint.is_some() => roles.require_superuser("set AWS_ENDPOINT"),
        _ => Ok(()),
    }
}
