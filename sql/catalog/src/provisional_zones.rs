//! Zones for spans that hold data while no committed descriptor names them.
//!
//! ```text
//!   DDL locks the index ─▶ commits its zones separately ─▶ waits for the ranges ─▶ writes rows
//!       ─┬─ commits:     the published zones replace them in the same transaction
//!        └─ rolls back:  a sweep removes them once the span is cleared
//! ```
//!
//! A job needs no lock, because the sweep leaves reserved tables alone.

use std::collections::BTreeMap;
use std::time::Duration;

use kv_types::zone::SpanConfig;
use sql_error::{SqlError, code};
use txn::{Database, LockStrength, Transaction, TxnOptions, WaitPolicy};

use crate::{Catalog, Descriptor, keys, store, zones};

/// How long the sweep waits for a transaction that may be dead.
const LOCK_TIMEOUT: Duration = Duration::from_millis(100);

/// The spans of some of a table's indexes, by index ID.
pub type IndexZones = BTreeMap<u32, Vec<SpanConfig>>;

/// Keeps the provisional zones of these indexes for as long as the transaction runs.
///
/// # Errors
/// As any lock.
pub async fn lock(transaction: &Transaction, table_id: u32, indexes: &IndexZones) -> Result<(), SqlError> {
    let keys = Vec::from_iter(indexes.keys().map(|index_id| keys::loader_key(table_id, *index_id)));
    transaction.lock(&keys, LockStrength::Exclusive, WaitPolicy::Wait).await?;
    Ok(())
}

/// Commits provisional zones. REQUIRES: [`lock`], or a job's reservation of the table.
///
/// # Errors
/// As any write.
pub async fn write(database: &Database, table_id: u32, indexes: &IndexZones) -> Result<(), SqlError> {
    let transaction = database.begin(TxnOptions::default())?;
    for (index_id, spans) in indexes {
        zones::write(&transaction, owner(table_id, *index_id), spans.clone()).await?;
    }
    Ok(transaction.commit().await.map(drop)?)
}

/// Replaces the zones of tables that a job loads before they have descriptors. The sweep ignores them: the job removes them
/// by writing no spans. REQUIRES: `owner` is an OID that was allocated for no database.
///
/// # Errors
/// As any write.
pub async fn write_owned(transaction: &Transaction, owner: u32, spans: Vec<SpanConfig>) -> Result<(), SqlError> {
    zones::write(transaction, owner.into(), spans).await
}

/// Follows a commit's change to a table: public indexes lose their provisional zones, and detached ones get some.
pub(crate) async fn follow(
    transaction: &Transaction,
    old: &Catalog,
    new: &Catalog,
    table_id: u32,
) -> Result<(), SqlError> {
    let Some(table) = new.table(table_id).filter(|table| new.is_confined(table)) else { return Ok(()) };

    let rows = store::read_span(transaction, (key(table_id, 0), key(table_id + 1, 0))).await?;
    let public = Vec::from_iter(table.all_indexes().map(|index| key(table_id, index.index_id)));
    for key in public.into_iter().filter(|key| rows.contains_key(key)).collect::<Vec<_>>() {
        transaction.delete(key).await?;
    }

    // A job takes its indexes out of the descriptor one step before it records them as dropped.
    if let Some(shadow) = old.table(table_id).and_then(|old| old.shadow())
        && let Some(former) = old.zones_of(&shadow.table)
        && table.shadow().is_none()
    {
        for index in Vec::from_iter(shadow.table.all_indexes().filter(|index| !table.has_index_at(index.index_id))) {
            zones::write(transaction, owner(table_id, index.index_id), former.of_index(index)).await?;
        }
    }
    Ok(())
}

/// Removes the provisional zones of spans that are neither in use nor waiting to be cleared.
///
/// # Errors
/// As any write.
pub async fn sweep(database: &Database) -> Result<(), SqlError> {
    let listing = database.begin(TxnOptions::default())?;
    listing.set_non_blocking(true);
    let rows = store::read_span(&listing, (key(0, 0), kv_types::keys::zones(u64::MAX))).await?;
    for (table_id, index_id) in Vec::from_iter(rows.keys().filter_map(|key| decode(key))) {
        match remove_if_unused(database, table_id, index_id).await {
            Err(error) if error.code == code::LOCK_NOT_AVAILABLE => {}
            settled => settled?,
        }
    }
    Ok(())
}

async fn remove_if_unused(database: &Database, table_id: u32, index_id: u32) -> Result<(), SqlError> {
    let transaction =
        database.begin(TxnOptions { lock_timeout: Some(LOCK_TIMEOUT), relaxed: true, ..TxnOptions::default() })?;
    transaction.get(keys::loader_key(table_id, index_id), LockStrength::Exclusive).await?;

    // Locking reads find the newest versions. They follow the order in which a span passes from one owner to the next.
    let mut is_used = matches!(store::get(&transaction, table_id).await?, Some(Descriptor::Table(table)) if table.has_pending_change());
    for record in [keys::staged_key(table_id, index_id), keys::dropped_key(table_id, index_id)] {
        is_used = is_used || transaction.get(record, LockStrength::Exclusive).await?.is_some();
    }
    if !is_used {
        transaction.delete(key(table_id, index_id)).await?;
    }
    Ok(transaction.commit().await.map(drop)?)
}

/// The highest bit sets these rows apart from those of databases and dropped indexes.
fn owner(table_id: u32, index_id: u32) -> u64 {
    1 << 63 | u64::from(table_id) << 32 | u64::from(index_id)
}

fn key(table_id: u32, index_id: u32) -> bytes::Bytes {
    kv_types::keys::zones(owner(table_id, index_id))
}

/// The table and the index of a row. An owner this large is encoded in eight big-endian bytes.
fn decode(key: &[u8]) -> Option<(u32, u32)> {
    let owner = u64::from_be_bytes(*key.last_chunk()?) - owner(0, 0);
    Some(((owner >> 32) as u32, owner as u32))
}
