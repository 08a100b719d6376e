//! Jobs in the keyspace.
//!
//! ```text
//!   \x03 q \x7f a <id>    the record of an unfinished job, in JSON
//!   \x03 q \x7f c         the counter of IDs
//!   \x03 q \x7f f <id>    the record of a finished job
//!   \x03 q \x7f p <id>    the payload of an unfinished job, in JSON
//!   \x03 q \x7f w <id>    the epoch and the reason of its last reported wait, in JSON
//!   \x03 p <id>           its protected timestamp, which `kv` reads
//! ```
//!
//! Finished jobs have their own span, so that polling for work does not read the history.

use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use sql_error::{RetryScope, SqlError, code};
use txn::{Database, GetOptions, LockStrength, ReadKind, ScanRequest, Timestamp, Transaction, TxnOptions};

use crate::record::{JobId, JobRecord};

pub(crate) const ACTIVE: &[u8] = b"\x03q\x7fa";
pub(crate) const ID_COUNTER: &[u8] = b"\x03q\x7fc";
pub(crate) const FINISHED: &[u8] = b"\x03q\x7ff";
pub(crate) const PAYLOAD: &[u8] = b"\x03q\x7fp";
pub(crate) const WAIT: &[u8] = b"\x03q\x7fw";

/// How often a transaction is retried after conflicts before the error is returned.
const RETRIES_MAX: u32 = 8;

/// The payload of a job that was unfinished at a timestamp; `None` also once that time is garbage collected.
///
/// # Errors
/// As any read.
pub async fn payload_at<T: DeserializeOwned>(
    database: &Database,
    id: JobId,
    timestamp: Timestamp,
) -> Result<Option<T>, SqlError> {
    let transaction = database.begin(TxnOptions { as_of: Some(timestamp), ..TxnOptions::default() })?;
    match transaction.get(key(PAYLOAD, id), LockStrength::None).await {
        Err(txn::Error::BelowGcThreshold { .. }) => Ok(None),
        read => read?.map(|value| decode(&value)).transpose(),
    }
}

/// The records of the unfinished jobs and, if asked for, the finished ones. Each group is ordered newest first.
///
/// # Errors
/// As any read.
pub async fn list(database: &Database, include_finished: bool) -> Result<Vec<JobRecord>, SqlError> {
    transact(database, |transaction| async move {
        transaction.set_non_blocking(true);
        let mut records = scan(&transaction, ACTIVE).await?;
        if include_finished {
            read_waits(&transaction, &mut records).await?;
            records.extend(scan(&transaction, FINISHED).await?);
        }
        Ok(records)
    })
    .await
}

/// The payloads of the unfinished jobs. They hold secrets.
///
/// # Errors
/// As any read.
pub async fn payloads(database: &Database) -> Result<Vec<serde_json::Value>, SqlError> {
    transact(database, |transaction| async move {
        transaction.set_non_blocking(true);
        let mut payloads = Vec::new();
        for record in scan(&transaction, ACTIVE).await? {
            if let Some(value) = transaction.get(key(PAYLOAD, record.id), LockStrength::None).await? {
                payloads.push(decode::<serde_json::Value>(&value)?);
            }
        }
        Ok(payloads)
    })
    .await
}

/// Adds the reasons that their current claims have reported to the records of unfinished jobs.
async fn read_waits(transaction: &Transaction, records: &mut [JobRecord]) -> Result<(), SqlError> {
    for record in records.iter_mut().filter(|record| record.node.is_some()) {
        if let Some(value) = transaction.get(key(WAIT, record.id), LockStrength::None).await? {
            let (epoch, reason): (u64, Option<String>) = decode(&value)?;
            let is_retried = record.retried_error.is_some() && epoch + 1 == record.epoch;
            record.waiting_for = reason.filter(|_| epoch == record.epoch || is_retried);
        }
    }
    Ok(())
}

pub(crate) fn key(prefix: &[u8], id: JobId) -> Bytes {
    [prefix, &id.0.to_be_bytes()].concat().into()
}

/// Runs and commits a transaction, retrying after conflicts. An ambiguous commit is not retried.
///
/// # Errors
/// Those of the last attempt.
pub async fn transact<T, F: Future<Output = Result<T, SqlError>>>(
    database: &Database,
    body: impl Fn(Arc<Transaction>) -> F,
) -> Result<T, SqlError> {
    let mut retries = 0;
    loop {
        let transaction = database.begin(TxnOptions { priority: retries, ..TxnOptions::default() })?;
        let error = match body(transaction.clone()).await {
            Ok(value) => match transaction.commit().await {
                Ok(_) => return Ok(value),
                Err(error) => SqlError::from(error),
            },
            Err(error) => error,
        };

        transaction.rollback().await;
        if error.retry == RetryScope::None || retries == RETRIES_MAX {
            return Err(error);
        }
        retries += 1;
    }
}

/// Reads a record without waiting for its writers.
pub(crate) async fn get(database: &Database, id: JobId) -> Result<JobRecord, SqlError> {
    transact(database, |transaction| async move {
        transaction.set_non_blocking(true);
        read(&transaction, id, LockStrength::None).await
    })
    .await
}

/// Changes a record in a transaction of its own, and returns the new record.
pub(crate) async fn update(
    database: &Database,
    id: JobId,
    change: &(dyn Fn(&mut JobRecord) -> Result<(), SqlError> + Sync),
) -> Result<JobRecord, SqlError> {
    transact(database, |transaction| async move { update_in(&transaction, id, change).await }).await
}

/// Locks a record, and writes it if `change` modifies it.
pub(crate) async fn update_in(
    transaction: &Transaction,
    id: JobId,
    change: &(dyn Fn(&mut JobRecord) -> Result<(), SqlError> + Sync),
) -> Result<JobRecord, SqlError> {
    let before = read(transaction, id, LockStrength::Exclusive).await?;
    let mut record = before.clone();
    change(&mut record)?;

    if record != before {
        assert!(!before.status.is_finished(), "claim_fences: job {id} changes after it has finished");
        write(transaction, &mut record).await?;
    }
    Ok(record)
}

pub(crate) async fn read(transaction: &Transaction, id: JobId, lock: LockStrength) -> Result<JobRecord, SqlError> {
    read_with(transaction, id, GetOptions { lock, ..GetOptions::default() }).await
}

/// Locks and reads a record, and returns the timestamp of the read. The commit verifies it only if [`replace`] follows.
pub(crate) async fn lock_for_replace(transaction: &Transaction, id: JobId) -> Result<(JobRecord, Timestamp), SqlError> {
    let options = GetOptions { lock: LockStrength::Exclusive, kind: ReadKind::Unverified, ..GetOptions::default() };
    let record = read_with(transaction, id, options).await?;
    Ok((record, transaction.read_timestamp()))
}

/// Writes the record of an unfinished job, on condition that it is unchanged since `read_at`.
///
/// Every node polls the job records and the catalog version. A distant gateway that had to refresh its read of the record
/// would be pushed by the next poll each time. With a condition instead, the range moves the commit above the polls.
pub(crate) async fn replace(
    transaction: &Transaction,
    record: &mut JobRecord,
    read_at: Timestamp,
) -> Result<(), SqlError> {
    assert!(!record.status.is_finished(), "claim_fences: job {} changes after it has finished", record.id);
    record.modified_ns = record.modified_ns.max(transaction.read_timestamp().wall_ns);
    Ok(transaction.replace(key(ACTIVE, record.id), encode(record)?, read_at).await?)
}

/// Reads a job's payload. The commit does not verify it, because it changes only together with the record.
pub(crate) async fn read_payload(transaction: &Transaction, id: JobId) -> Result<Option<Bytes>, SqlError> {
    let options = GetOptions { kind: ReadKind::Unverified, ..GetOptions::default() };
    Ok(transaction.get_within(&[key(PAYLOAD, id)], options, usize::MAX).await?.pop().flatten())
}

async fn read_with(transaction: &Transaction, id: JobId, options: GetOptions) -> Result<JobRecord, SqlError> {
    let keys = [key(ACTIVE, id), key(FINISHED, id)];
    let values = transaction.get_within(&keys, options, usize::MAX).await?;
    match values.into_iter().flatten().next() {
        Some(value) => decode(&value),
        None => {
            Err(SqlError::new(code::UNDEFINED_OBJECT, format!("job {id} does not exist"))
                .hint("SHOW JOBS lists the jobs."))
        }
    }
}

/// Writes a record. A job that finishes releases its payload and its protected timestamp in the same transaction.
pub(crate) async fn write(transaction: &Transaction, record: &mut JobRecord) -> Result<(), SqlError> {
    let id = record.id;
    record.modified_ns = record.modified_ns.max(transaction.read_timestamp().wall_ns);
    if !record.status.is_finished() {
        return Ok(transaction.put(key(ACTIVE, id), encode(record)?).await?);
    }

    for released in [key(ACTIVE, id), key(PAYLOAD, id), kv_types::keys::protection(id.0)] {
        transaction.delete(released).await?;
    }
    Ok(transaction.put(key(FINISHED, id), encode(record)?).await?)
}

/// The records under a prefix, newest first.
pub(crate) async fn scan(transaction: &Transaction, prefix: &'static [u8]) -> Result<Vec<JobRecord>, SqlError> {
    let whole = ScanRequest::over(Bytes::from_static(prefix), kv_types::keys::prefix_end(prefix));
    let mut next = Some(ScanRequest { max_bytes: 1 << 20, ..whole });
    let mut records = Vec::new();
    while let Some(request) = next {
        let page = transaction.scan(&request).await?;
        for row in &page.rows {
            records.push(decode(&row.value)?);
        }
        next = page.resume.map(|rest| request.resumed(rest));
    }

    records.reverse();
    Ok(records)
}

/// Deletes the record of a finished job.
///
/// # Errors
/// As any write.
pub async fn forget(transaction: &Transaction, id: JobId) -> Result<(), SqlError> {
    transaction.delete(key(FINISHED, id)).await?;
    Ok(transaction.delete(key(WAIT, id)).await?)
}

/// Deletes the records of the jobs that finished before a time.
pub(crate) async fn delete_finished(database: &Database, before_ns: u64) -> Result<(), SqlError> {
    transact(database, |transaction| async move {
        for record in scan(&transaction, FINISHED).await? {
            if record.modified_ns < before_ns {
                forget(&transaction, record.id).await?;
            }
        }
        Ok(())
    })
    .await
}

pub(crate) fn encode(value: &impl Serialize) -> Result<Bytes, SqlError> {
    let encoded = serde_json::to_vec(value).map(Bytes::from);
    encoded.map_err(|error| SqlError::internal(format!("failed to encode a job: {error}")))
}

pub(crate) fn decode<T: DeserializeOwned>(value: &[u8]) -> Result<T, SqlError> {
    serde_json::from_slice(value).map_err(|error| SqlError::internal(format!("failed to decode a job: {error}")))
}
