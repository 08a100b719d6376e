//! Indexes that were dropped, truncated or rewritten, and whose entries are still there.
//!
//! ```text
//!   recorded by the commit that drops it ─▶ dated by whoever first sees that ─▶ gc.ttlseconds pass ─▶ cleared ─▶ forgotten
//! ```
//!
//! Meanwhile it can be read as of a time before, and keeps its zone. A transaction does not know its own commit timestamp, hence the
//! second step: the date must not lie below it, since only reads below the date are refused once the entries are gone.

use bytes::Bytes;
use sql_error::SqlError;
use txn::{Database, LockStrength, Timestamp, Transaction, TxnOptions};

use super::{Catalog, keys, store, zones};

/// An index that waits to be cleared.
#[derive(Clone, Copy, Debug)]
pub struct DroppedIndex {
    /// The table that it was of.
    pub table_id: u32,
    /// Its place in that table's part of the keyspace.
    pub index_id: u32,
    /// It was dropped before.
    pub unused_since: Timestamp,
}

/// Who owns its zone: above every OID.
fn zone_owner(table_id: u32, index_id: u32) -> u64 {
    u64::from(table_id) << 32 | u64::from(index_id)
}

/// Records that the transaction drops an index, which `before` still has.
pub async fn record(transaction: &Transaction, before: &Catalog, table_id: u32, index_id: u32) -> Result<(), SqlError> {
    let spans = zones::of_index_alone(before, table_id, index_id).unwrap_or_default();
    zones::write(transaction, zone_owner(table_id, index_id), spans).await?;
    Ok(transaction.put(keys::dropped_key(table_id, index_id), Bytes::new()).await?)
}

/// Records an index that nobody has ever seen, so that it is cleared at once.
pub async fn record_unused(transaction: &Transaction, table_id: u32, index_id: u32) -> Result<(), SqlError> {
    store::write_counter(transaction, keys::dropped_key(table_id, index_id), Timestamp::MIN.wall_ns).await
}

/// Whether an index that was dropped is not known to be cleared.
pub async fn is_kept(database: &Database, table_id: u32, index_id: u32) -> Result<bool, SqlError> {
    let transaction = database.begin(TxnOptions::default())?;
    Ok(transaction.get(keys::dropped_key(table_id, index_id), LockStrength::None).await?.is_some())
}

/// All that have a date. The others get one.
pub async fn list(database: &Database) -> Result<Vec<DroppedIndex>, SqlError> {
    let (transaction, mut dated) = (database.begin(TxnOptions::default())?, Vec::new());
    for (key, value) in store::read_span(&transaction, keys::dropped_span()).await? {
        if value.is_empty() {
            store::write_counter(&transaction, key, transaction.read_timestamp().wall_ns + 1).await?;
        } else if let Some((table_id, index_id)) = keys::decode_index(&key) {
            let unused_since = Timestamp::new(store::decode_counter(&value)?, 0);
            dated.push(DroppedIndex { table_id, index_id, unused_since });
        }
    }
    transaction.commit().await?;
    Ok(dated)
}

/// An index is cleared.
pub async fn forget(database: &Database, index: DroppedIndex) -> Result<(), SqlError> {
    let transaction = database.begin(TxnOptions::default())?;
    zones::write(&transaction, zone_owner(index.table_id, index.index_id), Vec::new()).await?;
    transaction.delete(keys::dropped_key(index.table_id, index.index_id)).await?;
    Ok(transaction.commit().await.map(drop)?)
}
