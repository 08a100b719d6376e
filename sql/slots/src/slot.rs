//! The stored form of a slot.

use std::time::Duration;

use sql_changes::Lsn;
use sql_error::{SqlError, code};
use txn::{LockStrength, ScanRequest, Timestamp, Transaction};

use crate::keys;

/// A replication slot.
#[derive(Clone, Debug, PartialEq)]
pub struct Slot {
    /// Its name, which is unique in the cluster.
    pub name: String,
    /// The OID of its database.
    pub database: u32,
    /// The name of its output plugin.
    pub plugin: String,
    /// It ends with the session that created it.
    pub is_temporary: bool,
    /// Transactions that commit below this position are not sent again.
    pub confirmed: Lsn,
    /// Changes that it needs have been deleted.
    pub is_lost: bool,
    /// The session that uses it.
    pub holder: Option<Holder>,
    /// How many transactions have been read from it, including repeated reads.
    pub read_transactions: u64,
    /// Their size in the log.
    pub read_bytes: u64,
}

/// The session that has claimed a slot.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Holder {
    /// Its node.
    #[prost(uint64, tag = "1")]
    pub node: u64,
    /// Its process ID.
    #[prost(int32, tag = "2")]
    pub pid: i32,
    /// When it claimed the slot. With the node, this is the claim's epoch.
    #[prost(message, required, tag = "3")]
    pub since: Timestamp,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Stored {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(uint32, tag = "2")]
    pub database: u32,
    #[prost(string, tag = "3")]
    pub plugin: String,
    /// Also set during creation, so that a slot whose creator has died is removed.
    #[prost(bool, tag = "4")]
    pub is_temporary: bool,
    #[prost(uint64, tag = "5")]
    pub confirmed: u64,
    #[prost(bool, tag = "6")]
    pub is_lost: bool,
    #[prost(message, optional, tag = "7")]
    pub holder: Option<Holder>,
    /// Until when nobody else may claim it.
    #[prost(message, required, tag = "8")]
    pub held_until: Timestamp,
    /// See [`sql_catalog::Capture::created_ns`].
    #[prost(uint64, tag = "9")]
    pub created_ns: u64,
    #[prost(uint64, tag = "10")]
    pub read_transactions: u64,
    #[prost(uint64, tag = "11")]
    pub read_bytes: u64,
}

impl Stored {
    /// How long a temporary slot outlives its claim. Its session may only have lost its quorum.
    const ABANDONED_AFTER: Duration = Duration::from_secs(30);

    pub async fn lock(transaction: &Transaction, name: &str) -> Result<Option<Stored>, SqlError> {
        keys::get(transaction, keys::slot(name), LockStrength::Exclusive).await
    }

    pub async fn put(&self, transaction: &Transaction) -> Result<(), SqlError> {
        keys::put(transaction, keys::slot(&self.name), self).await
    }

    /// Takes over the counts of a copy that has counted more reads.
    pub fn with_counts_of(self, other: &Stored) -> Stored {
        let read_transactions = self.read_transactions.max(other.read_transactions);
        Stored { read_transactions, read_bytes: self.read_bytes.max(other.read_bytes), ..self }
    }

    pub fn holder_at(&self, now: Timestamp) -> Option<Holder> {
        self.holder.filter(|_| now < self.held_until)
    }

    pub fn is_abandoned(&self, now: Timestamp) -> bool {
        self.is_temporary && self.held_until.plus(Self::ABANDONED_AFTER) < now
    }

    pub fn view(&self, now: Timestamp) -> Slot {
        Slot {
            name: self.name.clone(),
            database: self.database,
            plugin: self.plugin.clone(),
            is_temporary: self.is_temporary,
            confirmed: Lsn(self.confirmed),
            is_lost: self.is_lost,
            holder: self.holder_at(now),
            read_transactions: self.read_transactions,
            read_bytes: self.read_bytes,
        }
    }
}

pub(crate) async fn all(transaction: &Transaction) -> Result<Vec<Stored>, SqlError> {
    let mut slots = Vec::new();
    let mut request = ScanRequest::over(keys::slot(""), keys::trimmed());
    loop {
        let page = transaction.scan(&request).await?;
        for row in page.rows {
            slots.push(keys::decode(row.value)?);
        }
        let Some(rest) = page.resume else { return Ok(slots) };
        request = request.resumed(rest);
    }
}

pub(crate) fn missing(name: &str) -> SqlError {
    SqlError::new(code::UNDEFINED_OBJECT, format!("replication slot \"{name}\" does not exist"))
}

pub(crate) fn lost(name: &str) -> SqlError {
    let message = format!("can no longer get changes from replication slot \"{name}\"");
    SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        .detail("The slot fell behind by more than max_slot_wal_keep_size, or its changes could not be kept.")
        .hint("Drop the slot, and copy the tables again.")
}
