//! From the zones of databases, tables and indexes to those of spans, which is all that ranges know.
//!
//! ```text
//!   RANGE default ─┬─ RANGE system
//!                  └─ DATABASE ── TABLE ── INDEX ── PARTITION        each inherits what it does not set
//! ```
//!
//! A database's spans are worked out anew in each transaction that changes it, so that they follow whatever is created, dropped or
//! rewritten, and commit with it. The lock on the catalog version keeps other writers away from the row.

use std::collections::BTreeSet;

use bytes::Bytes;
use kv_types::zone::{SpanConfig, SpanConfigs, ZoneOptions};
use sql_error::SqlError;
use txn::{LockStrength, ReadKind, ScanRequest, Transaction};

use super::{Catalog, IndexDescriptor, Table};

/// A zone that belongs to no database. The numbers own rows, as the OIDs of databases do, which are higher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NamedZone {
    /// Everything.
    Default = 0,
    /// The directory, the catalog, the nodes.
    System = 1,
}

impl NamedZone {
    /// What it sets.
    pub async fn read(self, transaction: &Transaction) -> Result<ZoneOptions, SqlError> {
        Ok(read(transaction, self as u64).await?.pop().map(|span| span.options).unwrap_or_default())
    }

    /// Keeps other transactions from changing it.
    pub async fn lock(self, transaction: &Transaction) -> Result<(), SqlError> {
        Ok(transaction.get(kv_types::keys::zones(self as u64), LockStrength::Exclusive).await.map(drop)?)
    }

    /// Replaces what it sets. REQUIRES: [`NamedZone::lock`].
    pub async fn write(self, transaction: &Transaction, options: ZoneOptions) -> Result<(), SqlError> {
        let end = match self {
            NamedZone::Default => kv_types::keys::MAX,
            NamedZone::System => &[kv_types::keys::TABLE],
        };
        write(
            transaction,
            self as u64,
            vec![SpanConfig { start: kv_types::keys::MIN.into(), end: end.into(), options }],
        )
        .await
    }
}

/// Rewrites the spans of the databases in which a changed object has or had a zone.
pub(super) async fn publish(
    transaction: &Transaction,
    old: &Catalog,
    new: &Catalog,
    changed: &BTreeSet<u32>,
) -> Result<(), SqlError> {
    let mut databases = BTreeSet::new();
    for &id in changed {
        databases.extend(zoned_database(old, id).into_iter().chain(zoned_database(new, id)));
    }
    for database in databases {
        publish_database(transaction, new, database).await?;
    }
    Ok(())
}

/// The database whose spans depend on an object.
fn zoned_database(catalog: &Catalog, id: u32) -> Option<u32> {
    let table = catalog.table(id);
    let database_id =
        table.and_then(|table| catalog.schema_by_id(table.schema_id)).map_or(id, |schema| schema.database_id);
    let is_inherited = !catalog.database_by_id(database_id)?.zone.is_empty();
    (is_inherited || table.is_some_and(|table| has_own_zone(table))).then_some(database_id)
}

fn has_own_zone(table: &Table) -> bool {
    !table.zone.is_empty()
        || table
            .all_indexes()
            .chain(table.shadow_indexes())
            .any(|index| !index.zone.is_empty() || !index.partitions.is_empty())
}

async fn publish_database(transaction: &Transaction, catalog: &Catalog, database_id: u32) -> Result<(), SqlError> {
    let inherited = catalog.database_by_id(database_id).map(|database| database.zone.clone()).unwrap_or_default();
    let mut spans = Vec::new();
    let has_zone = |table: &Table| !inherited.is_empty() || has_own_zone(table);
    for table in catalog.tables_of(database_id).filter(|table| table.kind().has_storage() && has_zone(table)) {
        spans.push(span(table.span(), inherited.clone().into_iter().chain(table.zone.clone()).collect()));
        spans.extend(
            table
                .all_indexes()
                .chain(table.shadow_indexes())
                .flat_map(|index| of_index(table, index, ZoneOptions::new())),
        );
    }
    write(transaction, database_id.into(), spans).await
}

/// The spans of an index with all that it inherits in its database, for when that is gone.
pub(super) fn of_index_alone(catalog: &Catalog, table_id: u32, index_id: u32) -> Option<Vec<SpanConfig>> {
    let table = catalog.table(table_id)?;
    let database = catalog.database_by_id(catalog.schema_by_id(table.schema_id)?.database_id)?;
    let inherited = database.zone.clone().into_iter().chain(table.zone.clone()).collect();
    Some(of_index(table, table.all_indexes().find(|index| index.index_id == index_id)?, inherited))
}

/// The span of an index, and those of its partitions in each bucket.
fn of_index(table: &Table, index: &IndexDescriptor, mut inherited: ZoneOptions) -> Vec<SpanConfig> {
    inherited.extend(index.zone.clone());
    let mut spans = vec![span(table.index_span(index), inherited)];
    for partition in &index.partitions {
        for prefix in table.keys(index).bucket_prefixes() {
            let key = |behind: &[u8]| Bytes::from([&prefix, behind].concat());
            let end = |end: &[u8]| if end.is_empty() { kv_types::keys::prefix_end(&prefix) } else { key(end) };
            spans.extend(partition.spans.iter().map(|(from, to)| span((key(from), end(to)), partition.zone.clone())));
        }
    }
    spans
}

fn span((start, end): (Bytes, Bytes), options: ZoneOptions) -> SpanConfig {
    SpanConfig { start, end, options }
}

async fn read(transaction: &Transaction, owner: u64) -> Result<Vec<SpanConfig>, SqlError> {
    let key = kv_types::keys::zones(owner);
    let request =
        ScanRequest { kind: ReadKind::Unverified, ..ScanRequest::over(key.clone(), kv_types::keys::next(&key)) };
    let Some(row) = transaction.scan(&request).await?.rows.pop() else { return Ok(Vec::new()) };
    let configs = SpanConfigs::from_value(row.value);
    configs.map(|configs| configs.spans).ok_or_else(|| SqlError::internal("a zone configuration cannot be read"))
}

pub(super) async fn write(transaction: &Transaction, owner: u64, mut spans: Vec<SpanConfig>) -> Result<(), SqlError> {
    spans.retain(|span| !span.options.is_empty());
    if read(transaction, owner).await? == spans {
        return Ok(());
    }
    if spans.is_empty() {
        return Ok(transaction.delete(kv_types::keys::zones(owner)).await?);
    }
    Ok(transaction.put(kv_types::keys::zones(owner), SpanConfigs { spans }.to_value()).await?)
}
