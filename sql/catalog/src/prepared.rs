//! The cluster's prepared transactions, by the names that their clients gave them.
//!
//! ```text
//!   store the entry ─▶ prepare the record ─▶ release the session's table locks ─▶ end the record ─▶ remove the entry
//! ```
//!
//! An entry only points to a record. A crash can leave one whose transaction has ended; it is ignored, and removed later.
//!
//! Invariant (`prepared_keeps_tables`): the entry is stored while the session's table locks hold, and DDL reads the entries
//! after it has waited for the sessions, unless it knows that none was added meanwhile.
//! So DDL always finds one of the two.

use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use sql_error::{RetryScope, SqlError, code};
use tokio::time::{Instant, sleep};
use txn::{Database, LockStrength, PreparedState, PreparedTxn, Timestamp, Transaction, TxnId, TxnOptions};

use crate::{TableUse, keys, store};

/// The pause between queries of a record whose state is awaited.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How far [`sweep`] lets a prepared transaction's timestamp fall behind.
const LAG_MAX: Duration = Duration::from_secs(30);

/// The number of records that are queried at once.
const CONCURRENT_QUERIES: usize = 32;

/// Attempts to change an entry while others conflict with it.
const ATTEMPTS: u32 = 10;

/// A prepared transaction, as stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Its name, which is unique in the cluster.
    #[serde(rename = "gid")]
    pub gid: String,
    /// Its PostgreSQL transaction ID.
    #[serde(rename = "xid")]
    pub xid: u32,
    /// The role that prepared it.
    #[serde(rename = "owner")]
    pub owner: u32,
    /// Its database.
    #[serde(rename = "database_id")]
    pub database_id: u32,
    /// Its table locks, which are all weak.
    #[serde(rename = "tables")]
    pub tables: Vec<TableUse>,
    /// Its record.
    #[serde(rename = "record")]
    pub record: RecordRef,
    /// The record of a second prepared transaction, which holds its advisory locks.
    #[serde(rename = "advisory_record")]
    pub advisory_record: Option<RecordRef>,
    /// Its effect on the row estimates of tables, from cluster version 6.
    #[serde(rename = "row_changes", default, skip_serializing_if = "Vec::is_empty")]
    pub row_changes: Vec<sql_stats::TableChanges>,
}

/// The stored form of a [`PreparedTxn`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordRef {
    /// The transaction's ID, as lock reports have it.
    #[serde(rename = "id")]
    pub id: [u8; 16],
    #[serde(rename = "anchor")]
    pub(crate) anchor: Vec<u8>,
    /// When the transaction began to prepare, in nanoseconds since the Unix epoch.
    #[serde(rename = "since_ns")]
    pub since_ns: u64,
}

impl RecordRef {
    /// Fixes the record of a transaction that is about to be prepared as `gid`.
    pub fn of(transaction: &Transaction, gid: &str) -> Result<RecordRef, SqlError> {
        let PreparedTxn { id, anchor, since } = transaction.locate_record(&keys::prepared_key(gid))?;
        Ok(RecordRef { id: id.to_bytes(), anchor: anchor.to_vec(), since_ns: since.wall_ns })
    }

    fn txn(&self) -> PreparedTxn {
        let since = Timestamp::new(self.since_ns, 0);
        PreparedTxn { id: TxnId::from_bytes(self.id), anchor: self.anchor.clone().into(), since }
    }

    async fn state(&self, database: &Database) -> Result<PreparedState, SqlError> {
        Ok(database.prepared_state(&self.txn()).await?)
    }

    /// Whether it is prepared rather than ended. Waits for the outcome of a PREPARE that is in progress.
    async fn is_prepared(&self, database: &Database) -> Result<bool, SqlError> {
        loop {
            match self.state(database).await? {
                PreparedState::Preparing => sleep(POLL_INTERVAL).await,
                state => return Ok(state == PreparedState::Prepared),
            }
        }
    }
}

impl Entry {
    /// Stores the entry, and returns the timestamp of that.
    ///
    /// # Errors
    /// 42710 if its name is in use.
    pub(crate) async fn register(&self, database: &Database) -> Result<Timestamp, SqlError> {
        loop {
            match exchange(database, &self.gid, None, Some(self)).await? {
                Exchange::Done(timestamp) => return Ok(timestamp),
                Exchange::Found(Some(other)) if other.record.is_prepared(database).await? => {
                    let message = format!("transaction identifier \"{}\" is already in use", self.gid);
                    return Err(SqlError::new(code::DUPLICATE_OBJECT, message));
                }
                Exchange::Found(Some(ended)) => ended.remove(database).await?,
                Exchange::Found(None) => {}
            }
        }
    }

    /// Commits or rolls back the transaction.
    ///
    /// # Errors
    /// 42704 if another session has ended it the other way; 40003.
    pub async fn finish(&self, database: &Database, commit: bool) -> Result<(), SqlError> {
        if !database.finish_prepared(&self.record.txn(), commit).await? {
            return Err(does_not_exist(&self.gid));
        }
        if let Err(error) = self.remove(database).await {
            tracing::info!(%error, "failed to remove the entry of a finished transaction; will retry");
        }
        Ok(())
    }

    /// Removes the entry if its transaction has ended, and advances that if it is old.
    pub async fn maintain(&self, database: &Database) -> Result<(), SqlError> {
        let cutoff = database.now()?.minus(LAG_MAX);
        match self.record.state(database).await? {
            PreparedState::Ended => self.remove(database).await,
            PreparedState::Prepared if self.record.since_ns < cutoff.wall_ns => {
                Ok(database.advance_prepared(&self.record.txn(), cutoff).await?)
            }
            _ => Ok(()),
        }
    }

    /// Releases the advisory locks, and removes the entry. REQUIRES: the transaction has ended.
    async fn remove(&self, database: &Database) -> Result<(), SqlError> {
        if let Some(holder) = &self.advisory_record
            && holder.is_prepared(database).await?
        {
            database.finish_prepared(&holder.txn(), false).await?;
        }
        exchange(database, &self.gid, Some(self), None).await.map(drop)
    }

    pub(crate) fn blocks(&self, wanted: &[TableUse]) -> bool {
        self.tables.iter().any(|held| crate::lease::blocks(*held, wanted))
    }
}

/// The prepared transaction with this name.
///
/// # Errors
/// 42704.
pub async fn find(database: &Database, gid: &str) -> Result<Entry, SqlError> {
    let reader = database.begin(TxnOptions::default())?;
    match get(&reader, gid, LockStrength::None).await? {
        Some(entry) if entry.record.is_prepared(database).await? => Ok(entry),
        _ => Err(does_not_exist(gid)),
    }
}

/// The prepared transactions, oldest first.
///
/// # Errors
/// 58000 if a record is unavailable: a transaction manager must never get a partial list.
pub async fn list(database: &Database) -> Result<Vec<Entry>, SqlError> {
    let mut entries = all_entries(database).await?;
    entries.sort_by_key(|entry| entry.record.since_ns);

    let queries = Vec::from_iter(entries.iter().map(|entry| entry.record.state(database)));
    let states: Vec<_> = stream::iter(queries).buffered(CONCURRENT_QUERIES).try_collect().await?;
    let prepared = entries.into_iter().zip(states).filter(|(_, state)| *state == PreparedState::Prepared);
    Ok(prepared.map(|(entry, _)| entry).collect())
}

/// Removes leftover entries, and keeps the timestamps of old transactions above the garbage collection threshold.
pub async fn sweep(database: &Database) -> Result<(), SqlError> {
    let entries = all_entries(database).await?;
    let steps = Vec::from_iter(entries.iter().map(|entry| entry.maintain(database)));
    // An unavailable record must not stop the others.
    let results: Vec<_> = stream::iter(steps).buffer_unordered(CONCURRENT_QUERIES).collect().await;
    results.into_iter().collect()
}

/// Waits for the end of transactions that hold conflicting table locks.
///
/// # Errors
/// 55P03.
pub(crate) async fn wait_for_holders(
    database: &Database,
    holders: Vec<Entry>,
    lock_timeout: Option<Duration>,
) -> Result<(), SqlError> {
    let begun = Instant::now();
    for entry in holders {
        while entry.record.state(database).await? != PreparedState::Ended {
            if lock_timeout.is_some_and(|limit| begun.elapsed() >= limit) {
                let hint = format!("The prepared transaction \"{}\" holds a lock. See pg_prepared_xacts.", entry.gid);
                return Err(SqlError::lock_timeout().hint(hint));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

/// The stored entries, whatever the state of their transactions.
pub async fn all_entries(database: &Database) -> Result<Vec<Entry>, SqlError> {
    let reader = database.begin(TxnOptions::default())?;
    let rows = store::read_span(&reader, keys::prepared_span()).await?;
    rows.values().map(|value| store::decode(value)).collect()
}

async fn get(transaction: &Transaction, gid: &str, lock: LockStrength) -> Result<Option<Entry>, SqlError> {
    transaction.get(keys::prepared_key(gid), lock).await?.map(|value| store::decode(&value)).transpose()
}

enum Exchange {
    Done(Timestamp),
    Found(Option<Box<Entry>>),
}

/// Replaces the entry of a name if it is the expected one.
async fn exchange(
    database: &Database,
    gid: &str,
    expected: Option<&Entry>,
    new: Option<&Entry>,
) -> Result<Exchange, SqlError> {
    let attempt = || async {
        let transaction = database.begin(TxnOptions { relaxed: true, ..TxnOptions::default() })?;
        let found = get(&transaction, gid, LockStrength::Exclusive).await?;
        match new {
            _ if found.as_ref() != expected => return Ok(Exchange::Found(found.map(Box::new))),
            Some(entry) => transaction.put(keys::prepared_key(gid), store::encode(entry)?).await?,
            None => transaction.delete(keys::prepared_key(gid)).await?,
        }
        Ok::<_, SqlError>(Exchange::Done(transaction.commit().await?.commit_timestamp))
    };

    let mut attempts = 1;
    loop {
        match Box::pin(attempt()).await {
            Err(error) if error.retry != RetryScope::None && attempts < ATTEMPTS => attempts += 1,
            result => return result,
        }
    }
}

fn does_not_exist(gid: &str) -> SqlError {
    SqlError::new(code::UNDEFINED_OBJECT, format!("prepared transaction with identifier \"{gid}\" does not exist"))
}
