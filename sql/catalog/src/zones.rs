//! From the zones of databases, tables and indexes to those of spans, which is all that ranges know.
//!
//! ```text
//!   RANGE default ─┬─ RANGE system
//!                  └─ DATABASE ── TABLE ── INDEX ── PARTITION        each inherits what it does not set
//! ```
//!
//! A database's spans are worked out anew in each transaction that changes it, so that they follow whatever is created, dropped or
//! rewritten, and commit with it. The lock on the catalog version keeps other writers away from the row.

mod derive;

use std::collections::BTreeSet;

use bytes::Bytes;
use kv_types::zone::{SURVIVAL_GOAL, SpanConfig, SpanConfigs, Survival, ZoneOptions};
use sql_error::SqlError;
use txn::{LockStrength, ReadKind, ScanRequest, Transaction};

pub use derive::TableZones;

use super::{Catalog, IndexDescriptor, Table, TableDescriptor};
use crate::mutation::{self, Mutant};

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
        write(transaction, database.into(), database_spans(new, database)).await?;
    }
    Ok(())
}

/// The database whose spans depend on an object.
fn zoned_database(catalog: &Catalog, id: u32) -> Option<u32> {
    match catalog.table(id) {
        Some(table) => catalog.zones_of(table).filter(|zones| zones.is_configured()).map(|zones| zones.database.id),
        None => catalog
            .database_by_id(id)
            .filter(|database| !database.zone.is_empty() || database.regions.is_some())
            .map(|_| id),
    }
}

fn database_spans(catalog: &Catalog, database_id: u32) -> Vec<SpanConfig> {
    let Some(database) = catalog.database_by_id(database_id) else { return Vec::new() };
    let mut spans = Vec::new();

    // The system ranges take the strongest goal of any span. This one gives it to them before there is a table.
    if database.regions.as_ref().is_some_and(|regions| regions.goal() == Survival::Region) {
        spans.push(span(system_span(), [(SURVIVAL_GOAL.to_owned(), Survival::Region.name().to_owned())].into()));
    }

    if database.has_change_records {
        spans.extend(derive::of_change_records(database));
    }

    let mut tables: Vec<SpanConfig> = Vec::new();
    for table in catalog.stored_tables(database_id) {
        let zones = TableZones { catalog, database, table };
        if !zones.is_configured() {
            continue;
        }
        if let Some(column) = table.region_column() {
            let leads =
                |index: &IndexDescriptor| index.columns.first().is_some_and(|first| first.column_id == column.id);
            assert!(
                table.all_indexes().all(leads),
                "zones_follow_locality: an index of table {} lacks the region",
                table.id
            );
        }

        let mut own = zones.of_table().into_iter();
        let mut whole = own.next().expect("the table's span comes first");
        whole.end = kv_types::keys::table_prefix(next_possible_table(catalog, table).into()).into();
        match tables.last_mut() {
            Some(last) if last.end == whole.start && last.options == whole.options => last.end = whole.end,
            _ => tables.push(whole),
        }

        spans.extend(own);
        if let Some(shadow) = table.shadow() {
            // It may have another locality than the public table.
            let zones = TableZones { catalog, database, table: &shadow.table };
            spans.extend(table.shadow_indexes().flat_map(|index| zones.of_index(index)));
        }
    }
    spans.append(&mut tables);
    spans
}

/// The first OID after a table's under which rows may lie. Those in between name its indexes, constraints and other objects
/// without rows, so its zone may cover them, and meet that of the next table. An unknown OID may be another transaction's table.
fn next_possible_table(catalog: &Catalog, table: &TableDescriptor) -> u32 {
    let indexes = table.all_indexes().map(|index| index.id);
    let constraints = table.checks.iter().map(|check| check.id).chain(table.foreign_keys.iter().map(|key| key.id));
    let parts = BTreeSet::from_iter(indexes.chain(constraints).chain(table.triggers.iter().map(|trigger| trigger.id)));

    let has_no_rows = |id: u32| match catalog.table(id) {
        Some(other) => !other.kind().has_storage(),
        None => parts.contains(&id) || catalog.descriptor(id).is_some(),
    };
    let mut id = table.id + 1;
    while has_no_rows(id) {
        id += 1;
    }
    id
}

/// The spans of an index with all that it inherits in its database, for when that is gone.
pub(super) fn of_index_alone(catalog: &Catalog, table_id: u32, index_id: u32) -> Option<Vec<SpanConfig>> {
    let table = catalog.table(table_id)?;
    Some(catalog.zones_of(table)?.of_index(table.all_indexes().find(|index| index.index_id == index_id)?))
}

impl Catalog {
    /// The zones of a version of a table; `None` if its database is gone.
    pub fn zones_of<'a>(&'a self, table: &'a TableDescriptor) -> Option<TableZones<'a>> {
        let database = self.database_by_id(self.schema_by_id(table.schema_id)?.database_id)?;
        Some(TableZones { catalog: self, database, table })
    }

    /// Whether some of a table's data is forbidden on some nodes, so that its values must not be stored outside its ranges.
    pub fn is_confined(&self, table: &TableDescriptor) -> bool {
        self.zones_of(table).is_some_and(TableZones::is_confined)
    }

    /// The spans that must be available for a database to work, each with its table, or `None` for the system ranges.
    pub fn spans_needed_by(&self, database_id: u32) -> Vec<(Option<&Table>, (Bytes, Bytes))> {
        let system = (!mutation::is(Mutant::SystemIgnoresGoal)).then(|| (None, system_span()));
        system.into_iter().chain(self.stored_tables(database_id).map(|table| (Some(table), table.span()))).collect()
    }

    fn stored_tables(&self, database_id: u32) -> impl Iterator<Item = &Table> {
        self.tables_of(database_id)
            .map(|table| &**table)
            .filter(|table| table.kind().has_storage() && !self.is_private(table.id))
    }
}

fn system_span() -> (Bytes, Bytes) {
    (kv_types::keys::MIN.into(), Bytes::from_static(&[kv_types::keys::TABLE]))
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
