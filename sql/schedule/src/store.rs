//! Schedules in the keyspace.
//!
//! ```text
//!   \x03 q \x7f s <id>      a schedule, in JSON
//!   \x03 q \x7f t           the last ID, in JSON. Its lock keeps labels unique, and owners from being dropped.
//!   \x03 p <2^63 + id>      the schedule's protected timestamp, apart from those of jobs
//! ```

use bytes::Bytes;
use serde::de::DeserializeOwned;
use sql_error::SqlError;
use txn::{LockStrength, ScanRequest, Transaction};

use crate::schedule::{Definition, Schedule};

const RECORDS: &[u8] = b"\x03q\x7fs";
pub(crate) const LAST_ID: &[u8] = b"\x03q\x7ft";

/// All schedules, by ID.
///
/// # Errors
/// As any read.
pub async fn list(transaction: &Transaction) -> Result<Vec<Schedule>, SqlError> {
    Ok(scan(transaction, RECORDS).await?.into_iter().map(|(_, schedule)| schedule).collect())
}

/// The keys with a prefix, and their decoded values.
pub(crate) async fn scan<T: DeserializeOwned>(
    transaction: &Transaction,
    prefix: &[u8],
) -> Result<Vec<(Bytes, T)>, SqlError> {
    let whole = ScanRequest::over(Bytes::copy_from_slice(prefix), kv_types::keys::prefix_end(prefix));
    let mut next = Some(ScanRequest { max_bytes: 1 << 20, ..whole });
    let mut records = Vec::new();
    while let Some(request) = next {
        let page = transaction.scan(&request).await?;
        for row in &page.rows {
            records.push((row.key.clone(), serde_json::from_slice(&row.value).map_err(SqlError::internal)?));
        }
        next = page.resume.map(|rest| request.resumed(rest));
    }
    Ok(records)
}

/// Locks and reads a schedule.
///
/// # Errors
/// As any lock.
pub async fn lock(transaction: &Transaction, id: u64) -> Result<Option<Schedule>, SqlError> {
    let value = transaction.get(key(id), LockStrength::Exclusive).await?;
    value.map(|value| serde_json::from_slice(&value).map_err(SqlError::internal)).transpose()
}

/// Creates a schedule, unless its label is taken. An empty label is replaced by one with the ID.
///
/// # Errors
/// 54000 if it would retain too many backups; as any write.
pub async fn create(
    transaction: &Transaction,
    mut definition: Definition,
    now_ns: u64,
    first_run_ns: u64,
) -> Result<Option<Schedule>, SqlError> {
    definition.check_retention(now_ns)?;

    let last = transaction.get(Bytes::from_static(LAST_ID), LockStrength::Exclusive).await?;
    let id = last.map_or(Ok(0), |value| serde_json::from_slice::<u64>(&value)).map_err(SqlError::internal)? + 1;
    if definition.label.is_empty() {
        definition.label = format!("BACKUP {id}");
    }
    if list(transaction).await?.iter().any(|other| other.definition.label == definition.label) {
        return Ok(None);
    }

    let schedule = Schedule::new(id, definition, now_ns, first_run_ns);
    transaction.put(Bytes::from_static(LAST_ID), id.to_string().into()).await?;
    write(transaction, &schedule).await?;
    Ok(Some(schedule))
}

/// Keeps other transactions from giving any role a schedule, until this one ends.
///
/// # Errors
/// As any lock.
pub async fn freeze_owners(transaction: &Transaction) -> Result<(), SqlError> {
    Ok(transaction.get(Bytes::from_static(LAST_ID), LockStrength::Share).await.map(drop)?)
}

/// Gives a schedule to another role. REQUIRES: [`lock`].
///
/// # Errors
/// As any write.
pub async fn set_owner(transaction: &Transaction, mut schedule: Schedule, owner: u32) -> Result<(), SqlError> {
    // The write makes a later `freeze_owners` notice that its snapshot is out of date.
    if let Some(last) = transaction.get(Bytes::from_static(LAST_ID), LockStrength::Exclusive).await? {
        transaction.put(Bytes::from_static(LAST_ID), last).await?;
    }

    schedule.definition.owner = owner;
    write(transaction, &schedule).await
}

/// Stores a schedule. REQUIRES: [`lock`].
///
/// # Errors
/// As any write.
pub async fn write(transaction: &Transaction, schedule: &Schedule) -> Result<(), SqlError> {
    let value = serde_json::to_vec(schedule).map_err(SqlError::internal)?;
    Ok(transaction.put(key(schedule.id), value.into()).await?)
}

/// Deletes a schedule and its protected timestamp. REQUIRES: [`lock`].
///
/// # Errors
/// As any write.
pub async fn remove(transaction: &Transaction, id: u64) -> Result<(), SqlError> {
    transaction.delete(key(id)).await?;
    Ok(transaction.delete(protection_key(id)).await?)
}

pub(crate) fn key(id: u64) -> Bytes {
    [RECORDS, &id.to_be_bytes()].concat().into()
}

pub(crate) fn protection_key(id: u64) -> Bytes {
    kv_types::keys::protection(1 << 63 | id)
}
