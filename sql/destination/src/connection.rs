//! External connections: URLs with credentials, stored under a name.
//!
//! ```text
//!   \x03 q \x7f x <name>      a connection, in JSON
//! ```
//!
//! They are not descriptors, so no catalog table, dump or backup can contain them.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sql_catalog::{EnabledRoles, PUBLIC};
use sql_error::{SqlError, code};
use txn::{LockStrength, ScanRequest, Transaction};

use crate::location::{Location, Place};
use crate::{postgres_url, webhook};

const RECORDS: &[u8] = b"\x03q\x7fx";
const RECORDS_END: &[u8] = b"\x03q\x7fy";
const NAME_BYTES_MAX: usize = 63;
const URL_BYTES_MAX: usize = 32 << 10;

/// An external connection. It has no `Debug`, and its URL does not leave this crate.
#[derive(Serialize, Deserialize)]
pub struct Connection {
    /// Unique in the cluster.
    #[serde(rename = "name")]
    pub name: String,
    #[serde(rename = "url")]
    pub(crate) url: String,
    /// The OIDs of the roles with USAGE, or [`PUBLIC`].
    #[serde(rename = "grantees")]
    pub grantees: BTreeSet<u32>,
}

impl Connection {
    /// A connection without grants. Its server is not contacted.
    ///
    /// # Errors
    /// 22023 for an invalid URL.
    pub fn new(name: &str, url: String) -> Result<Connection, SqlError> {
        if url.len() > URL_BYTES_MAX {
            let message = format!("the URL of an external connection cannot exceed {URL_BYTES_MAX} bytes");
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
        }

        let connection = Connection { name: name.to_owned(), url, grantees: BTreeSet::new() };
        connection.address()?;
        Ok(connection)
    }

    /// Whether it leads to files, rather than to a PostgreSQL server or a webhook.
    pub fn is_storage(&self) -> bool {
        !postgres_url::has_scheme(&self.url) && !self.is_webhook()
    }

    /// Whether it leads to a webhook.
    pub fn is_webhook(&self) -> bool {
        webhook::has_scheme(&self.url)
    }

    /// Where it leads: its URL without credentials and options.
    ///
    /// # Errors
    /// 22023 for an invalid URL.
    pub fn address(&self) -> Result<String, SqlError> {
        if self.is_webhook() {
            return Ok(webhook::Endpoint::parse(&self.url)?.address());
        }
        if !self.is_storage() {
            return postgres_url::address(&self.url);
        }

        let Location { place, origin, prefix } = Location::parse(&self.url)?;
        let endpoint = match place {
            Place::S3(config) => config.endpoint.map(|endpoint| format!("?AWS_ENDPOINT={endpoint}")),
            Place::Node(_) => None,
        };
        Ok(format!("{origin}/{prefix}{}", endpoint.unwrap_or_default()))
    }

    /// Checks that a role may use it.
    ///
    /// # Errors
    /// 42501.
    pub fn require_usage(&self, roles: &EnabledRoles) -> Result<(), SqlError> {
        if roles.is_superuser || self.grantees.iter().any(|grantee| *grantee == PUBLIC || roles.has(*grantee)) {
            return Ok(());
        }
        Err(SqlError::denied(format!("permission denied for external connection {}", self.name)))
    }

    /// 42704. REQUIRES: the name was looked up, and so is no misplaced URL.
    pub fn missing(name: &str) -> SqlError {
        SqlError::new(code::UNDEFINED_OBJECT, format!("external connection \"{name}\" does not exist"))
    }

    /// Locks a name, and reads its connection.
    ///
    /// # Errors
    /// 22023 for an invalid name; as any lock.
    pub async fn lock(transaction: &Transaction, name: &str) -> Result<Option<Connection>, SqlError> {
        read(transaction, name, LockStrength::Exclusive).await
    }

    /// Stores it. REQUIRES: [`Connection::lock`].
    ///
    /// # Errors
    /// As any write.
    pub async fn write(&self, transaction: &Transaction) -> Result<(), SqlError> {
        let value = serde_json::to_vec(self).map_err(SqlError::internal)?;
        Ok(transaction.put(key(&self.name)?, value.into()).await?)
    }

    /// Deletes it. REQUIRES: [`Connection::lock`].
    ///
    /// # Errors
    /// As any write.
    pub async fn remove(&self, transaction: &Transaction) -> Result<(), SqlError> {
        Ok(transaction.delete(key(&self.name)?).await?)
    }
}

pub(crate) async fn read(
    transaction: &Transaction,
    name: &str,
    lock: LockStrength,
) -> Result<Option<Connection>, SqlError> {
    transaction.get(key(name)?, lock).await?.map(|value| decode(&value)).transpose()
}

pub(crate) async fn list(transaction: &Transaction) -> Result<Vec<Connection>, SqlError> {
    let whole = ScanRequest::over(Bytes::from_static(RECORDS), Bytes::from_static(RECORDS_END));
    let mut next = Some(ScanRequest { max_bytes: 1 << 20, ..whole });
    let mut connections = Vec::new();
    while let Some(request) = next {
        let page = transaction.scan(&request).await?;
        for row in &page.rows {
            connections.push(decode(&row.value)?);
        }
        next = page.resume.map(|rest| request.resumed(rest));
    }
    Ok(connections)
}

pub(crate) fn may_have_changed_any(transaction: &Transaction) -> bool {
    transaction.may_have_written(RECORDS, RECORDS_END)
}

pub(crate) fn key(name: &str) -> Result<Bytes, SqlError> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
    if name.is_empty() || name.len() > NAME_BYTES_MAX || !name.bytes().all(is_allowed) {
        let hint = format!("Use 1 to {NAME_BYTES_MAX} ASCII letters, digits, underscores and hyphens.");
        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "invalid name for an external connection").hint(hint));
    }
    Ok([RECORDS, name.as_bytes()].concat().into())
}

/// The decoder's own message may quote the record.
fn decode(value: &[u8]) -> Result<Connection, SqlError> {
    serde_json::from_slice(value).map_err(|_| SqlError::internal("cannot decode an external connection"))
}
