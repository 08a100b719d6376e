//! Indexes that a transaction loads while nobody sees them, and that are cleared unless it commits them, even if its node is lost.
//!
//! ```text
//!   the loader takes a replicated lock ─▶ a record is committed ─▶ the loader ends, or is found dead ─▶ a sweep gets the lock
//!       ─▶ the table has the index, or has dropped it since ─┬─ yes ─▶ the record goes
//!                                                            └─ no  ─▶ the record goes, and the index counts as dropped
//! ```
//!
//! The lock is there before the record, and goes only with the transaction or with a savepoint that takes the index with it. So whoever
//! has seen the record, and then gets the lock, knows that nobody will commit the index later.

use std::time::Duration;

use bytes::Bytes;
use sql_error::{SqlError, code};
use txn::{Database, LockStrength, Transaction, TxnOptions, WaitPolicy};

use super::{Descriptor, dropped, keys, store};

/// How long it is waited for a loader that may be dead.
const LOCK_TIMEOUT: Duration = Duration::from_millis(100);

/// Has an index cleared unless the transaction commits it.
///
/// REQUIRES: no rewind of the statement keeps the index, and the index is newer than every savepoint.
///
/// # Errors
/// As any write.
pub async fn begin(database: &Database, loader: &Transaction, table_id: u32, index_id: u32) -> Result<(), SqlError> {
    loader.lock(&[keys::loader_key(table_id, index_id)], LockStrength::Exclusive, WaitPolicy::Wait).await?;
    let own = database.begin(TxnOptions { relaxed: true, ..TxnOptions::default() })?;
    own.put(keys::staged_key(table_id, index_id), Bytes::new()).await?;
    Ok(own.commit().await.map(drop)?)
}

/// Records as dropped the indexes of all loaders that have ended without committing them, or are dead.
pub async fn drop_abandoned(database: &Database) -> Result<(), SqlError> {
    let listing = database.begin(TxnOptions::default())?;
    listing.set_non_blocking(true);
    let records = store::read_span(&listing, keys::staged_span()).await?;
    for (table_id, index_id) in records.keys().filter_map(|key| keys::decode_index(key)) {
        match drop_if_abandoned(database, table_id, index_id).await {
            // The loader is at work, or somebody alters the table.
            Err(error) if error.code == code::LOCK_NOT_AVAILABLE => {}
            settled => settled?,
        }
    }
    Ok(())
}

async fn drop_if_abandoned(database: &Database, table_id: u32, index_id: u32) -> Result<(), SqlError> {
    let options = TxnOptions { lock_timeout: Some(LOCK_TIMEOUT), relaxed: true, ..TxnOptions::default() };
    let transaction = database.begin(options)?;
    transaction.get(keys::loader_key(table_id, index_id), LockStrength::Exclusive).await?;
    // Both are locking reads, which find the newest version: the loader may have committed above this snapshot.
    let is_in_use = matches!(store::get(&transaction, table_id).await?,
        Some(Descriptor::Table(table)) if table.has_index_at(index_id));
    if !is_in_use && transaction.get(keys::dropped_key(table_id, index_id), LockStrength::Exclusive).await?.is_none() {
        dropped::record_unused(&transaction, table_id, index_id).await?;
    }
    transaction.delete(keys::staged_key(table_id, index_id)).await?;
    Ok(transaction.commit().await.map(drop)?)
}
