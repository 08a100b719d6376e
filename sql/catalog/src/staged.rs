//! Indexes that a transaction fills aside, and that are cleared unless it commits them, even if its node is lost.
//!
//! ```text
//!   a record is committed ─▶ the loader deletes it, by an intent ─┬─ it commits ─▶ the record is gone, the indexes are the table's
//!                                                                 └─ it does not ─▶ the record is still there ─▶ they count as dropped
//! ```
//!
//! So whoever gets the lock on a record that exists knows that nobody will commit its indexes: a loader that comes later finds none.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use sql_error::{SqlError, code};
use txn::{Database, LockStrength, Transaction, TxnOptions};

use super::{TableDescriptor, dropped, keys, store};

/// How long a loader has to take its record.
const GRACE: Duration = Duration::from_secs(5);

/// How long it is waited for a loader that may be dead.
const LOCK_TIMEOUT: Duration = Duration::from_millis(100);

#[derive(Serialize, Deserialize)]
struct Record {
    table_id: u32,
    index_ids: Vec<u32>,
    since_ns: u64,
}

/// Has the indexes of this descriptor, which are new and empty, cleared unless the transaction commits. Moves its snapshot to the present.
///
/// # Errors
/// As any write; 40001 when that took so long that they were taken for abandoned.
pub async fn begin(database: &Database, transaction: &Transaction, staged: &TableDescriptor) -> Result<(), SqlError> {
    let (key, own) = (keys::staged_key(staged.primary.index_id), database.begin(TxnOptions::default())?);
    let index_ids = staged.all_indexes().map(|index| index.index_id).collect();
    let record = Record { table_id: staged.id, index_ids, since_ns: own.read_timestamp().wall_ns };
    own.put(key.clone(), store::encode(&record)?).await?;
    own.commit().await?;
    transaction.refresh_to_now().await?;
    if transaction.get(key.clone(), LockStrength::Exclusive).await?.is_none() {
        return Err(SqlError::new(
            code::SERIALIZATION_FAILURE,
            "restart transaction: its load was taken for abandoned",
        ));
    }
    transaction.delete(key).await?;
    Ok(transaction.spill().await?)
}

/// Has them cleared even if it commits.
pub async fn abandon(transaction: &Transaction, staged: &TableDescriptor) -> Result<(), SqlError> {
    for index in staged.all_indexes() {
        dropped::record_unused(transaction, staged.id, index.index_id).await?;
    }
    Ok(())
}

/// Records as dropped the indexes of all loaders that have ended without a commit, or are dead.
pub async fn drop_abandoned(database: &Database) -> Result<(), SqlError> {
    let listing = database.begin(TxnOptions::default())?;
    listing.set_non_blocking(true);
    let before_ns = listing.read_timestamp().minus(GRACE).wall_ns;
    for (key, value) in store::read_span(&listing, keys::staged_span()).await? {
        let record: Record = store::decode(&value)?;
        if record.since_ns >= before_ns {
            continue;
        }
        let transaction = database.begin(TxnOptions { lock_timeout: Some(LOCK_TIMEOUT), ..TxnOptions::default() })?;
        match transaction.get(key.clone(), LockStrength::Exclusive).await.map_err(SqlError::from) {
            Ok(Some(_)) => transaction.delete(key).await?,
            Err(error) if error.code != code::LOCK_NOT_AVAILABLE => return Err(error),
            // It has committed meanwhile, or is at work.
            _ => continue,
        }
        for index_id in record.index_ids {
            dropped::record_unused(&transaction, record.table_id, index_id).await?;
        }
        transaction.commit().await?;
    }
    Ok(())
}
