//! Replication origins, which name the sources of replicated transactions, and how far each has been applied.
//!
//! ```text
//!   \x03 q \x7f o n         the names by ID, in JSON
//!   \x03 q \x7f o p <id>    the source's LSN of the last applied transaction, in JSON
//!   \x03 q \x7f o s <id>    locked while a session uses the origin; it never has a value
//! ```
//!
//! Invariant (`progress_commits_with_rows`): progress is written in the transaction that it stands for.

use std::collections::BTreeMap;

use bytes::Bytes;
use sql_error::{SqlError, code};
use txn::{LockStrength, Transaction};

use crate::store;

const PREFIX: &[u8] = b"\x03q\x7fo";
/// The limit of PostgreSQL 18.
const NAME_BYTES_MAX: usize = 512;

/// The origins of the cluster, as a transaction sees them.
pub struct Origins<'a>(pub &'a Transaction);

impl Origins<'_> {
    /// Their names by ID.
    pub async fn list(&self) -> Result<BTreeMap<u16, String>, SqlError> {
        self.read(names_key(), LockStrength::None).await
    }

    /// The ID of the origin with this name, if there is one.
    pub async fn find(&self, name: &str) -> Result<Option<u16>, SqlError> {
        Ok(self.list().await?.into_iter().find(|(_, own)| own == name).map(|(id, _)| id))
    }

    /// Creates an origin with the lowest free ID.
    ///
    /// # Errors
    /// 23505 if the name is taken; 54000 if it is too long, or no ID is free.
    pub async fn create(&self, name: &str) -> Result<u16, SqlError> {
        let exceeded = |message: &str| SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message);
        if name.len() > NAME_BYTES_MAX {
            return Err(exceeded("replication origin name is too long"));
        }

        let mut names: BTreeMap<u16, String> = self.read(names_key(), LockStrength::Exclusive).await?;
        if names.values().any(|own| own == name) {
            let message = "duplicate key value violates unique constraint \"pg_replication_origin_roname_index\"";
            let error = SqlError::new(code::UNIQUE_VIOLATION, message);
            return Err(error.detail(format!("Key (roname)=({name}) already exists.")));
        }
        let free = (1..u16::MAX).find(|id| !names.contains_key(id));
        let id = free.ok_or_else(|| exceeded("could not find free replication origin ID"))?;

        names.insert(id, name.to_owned());
        self.0.put(names_key(), store::encode(&names)?).await?;
        // A session may have used this ID for an origin whose creation was rolled back.
        self.0.delete(progress_key(id)).await?;
        Ok(id)
    }

    /// Removes an origin and its progress.
    pub async fn remove(&self, id: u16) -> Result<(), SqlError> {
        let mut names: BTreeMap<u16, String> = self.read(names_key(), LockStrength::Exclusive).await?;
        names.remove(&id);

        self.0.put(names_key(), store::encode(&names)?).await?;
        Ok(self.0.delete(progress_key(id)).await?)
    }

    /// The source's LSN of the last applied transaction, or 0.
    pub async fn progress(&self, id: u16) -> Result<u64, SqlError> {
        self.read(progress_key(id), LockStrength::None).await
    }

    /// Sets the progress, even to a lower LSN.
    pub async fn set_progress(&self, id: u16, lsn: u64) -> Result<(), SqlError> {
        Ok(self.0.put(progress_key(id), store::encode(&lsn)?).await?)
    }

    /// Raises the progress to an LSN, unless it is higher.
    pub async fn raise_progress(&self, id: u16, lsn: u64) -> Result<(), SqlError> {
        let stored: u64 = self.read(progress_key(id), LockStrength::Exclusive).await?;
        if stored < lsn { self.set_progress(id, lsn).await } else { Ok(()) }
    }

    async fn read<T: serde::de::DeserializeOwned + Default>(
        &self,
        key: Bytes,
        lock: LockStrength,
    ) -> Result<T, SqlError> {
        self.0.get(key, lock).await?.map_or_else(|| Ok(T::default()), |value| store::decode(&value))
    }
}

/// The key that a session locks while it uses an origin.
pub fn session_key(id: u16) -> Bytes {
    [PREFIX, b"s", &id.to_be_bytes()].concat().into()
}

pub(crate) fn names_key() -> Bytes {
    [PREFIX, b"n"].concat().into()
}

pub(crate) fn progress_key(id: u16) -> Bytes {
    [PREFIX, b"p", &id.to_be_bytes()].concat().into()
}
