//! Locks belong to rows: each is on a primary key, whichever index led to it.
//!
//! A key share lock keeps a row's *keys* as they are. Those are the columns that a foreign key could reference.

use std::sync::Arc;

use bytes::Bytes;
use kv_types::version::Feature;
use sql_catalog::{Catalog, IndexDescriptor, Table};
use sql_error::SqlError;
use sql_types::{Datum, compare};
use txn::{GetOptions, KeyValue, ReadKind, RowKeys, Timestamp};

use crate::Running;
use crate::codec::row_key_of_entry;
use crate::large_values::ValueLoader;

const CLAIMS: Feature = Feature::v6("waits of unique and exclusion checks");

/// The positions of the columns of the primary key, and of unique indexes without expressions or a predicate.
pub(crate) fn key_positions(table: &Table) -> Vec<usize> {
    let is_virtual = |id: u32| table.column_by_id(id).is_some_and(|column| column.is_virtual());
    let keys = table.indexes.iter().filter(|index| index.is_declared_unique() && !index.column_ids().any(is_virtual));
    keys.flat_map(|index| table.index_positions(index)).chain(table.primary_positions.iter().copied()).collect()
}

/// Whether two versions of a row differ in any of these positions.
pub(crate) fn differ_in(positions: &[usize], old: &[Datum], new: &[Datum]) -> bool {
    positions.iter().any(|at| !are_identical(&old[*at], &new[*at]))
}

/// Whether an update changes a column of an index.
pub(crate) fn changes_index(table: &Table, index: &IndexDescriptor, old: &[Datum], new: &[Datum]) -> bool {
    index.column_ids().any(|id| table.position_of_id(id).is_none_or(|at| !are_identical(&old[at], &new[at])))
}

/// Stricter than equality: a referenced key that changes from 7.5 to 7.50 has changed.
pub(crate) fn are_identical(old: &Datum, new: &Datum) -> bool {
    let all = |old: &[Datum], new: &[Datum]| old.iter().zip(new).all(|(old, new)| are_identical(old, new));
    match (old, new) {
        (Datum::Float4(old), Datum::Float4(new)) => old.to_bits() == new.to_bits(),
        (Datum::Float8(old), Datum::Float8(new)) => old.to_bits() == new.to_bits(),
        (Datum::Array(_), Datum::Array(_)) => compare(old, new).is_eq() && all(old.elements(), new.elements()),
        (Datum::Record(old), Datum::Record(new)) => all(&old.values, &new.values),
        (Datum::Enum(old), Datum::Enum(new)) => old.key == new.key,
        _ => old == new,
    }
}

/// Of rows that have just got key share locks, those whose keys have changed since a snapshot. Ranges notice only deletions.
pub(crate) async fn with_changed_keys(
    running: &Running,
    rows: &[Bytes],
    snapshot: Timestamp,
) -> Result<Vec<Bytes>, SqlError> {
    let Running { transaction, catalog, .. } = running;
    if !transaction.has_observed_after(snapshot) {
        return Ok(Vec::new());
    }
    let read = |kind| transaction.get_within(rows, GetOptions { kind, ..GetOptions::default() }, usize::MAX);
    let (old, new) = futures::try_join!(read(ReadKind::Unverified), read(ReadKind::Newest))?;

    let mut changed = Vec::new();
    for (key, versions) in rows.iter().zip(old.into_iter().zip(new)) {
        let (Some(table), (Some(old), Some(new))) = (catalog.table(table_of(key)), versions) else { continue };
        let positions = key_positions(table);
        let is_key = |id| positions.iter().any(|at| table.columns[*at].id == id);
        let decode = |kind, value| {
            ValueLoader::of_kind(transaction, kind).decode(table, KeyValue { key: key.clone(), value }, &is_key)
        };
        if differ_in(&positions, &decode(ReadKind::Unverified, old).await?, &decode(ReadKind::Newest, new).await?) {
            changed.push(key.clone());
        }
    }
    Ok(changed)
}

/// The OID of the table that a row's key belongs to.
pub(crate) fn table_of(key: &[u8]) -> u32 {
    let (table, ..) = kv_types::keys::decode_index_prefix(key).expect("a row's key starts with its table and index");
    table as u32
}

/// Lets the statement's transaction find the rows of index entries.
pub(crate) fn share_row_keys(running: &Running) {
    let has_claims = running.resources.peers.network.require(CLAIMS).is_ok();
    running.transaction.set_row_keys(Arc::new(CatalogRowKeys { catalog: running.catalog.clone(), has_claims }));
}

struct CatalogRowKeys {
    catalog: Arc<Catalog>,
    has_claims: bool,
}

impl CatalogRowKeys {
    fn table_of_entry(&self, key: &[u8]) -> Option<&Table> {
        let (table, index, _) = kv_types::keys::decode_index_prefix(key)?;
        let table: &Table = self.catalog.table(table.try_into().ok()?)?;
        table.indexes.iter().any(|own| u64::from(own.index_id) == index).then_some(table)
    }
}

impl RowKeys for CatalogRowKeys {
    fn has_claims(&self) -> bool {
        self.has_claims
    }

    fn is_entry(&self, key: &[u8]) -> bool {
        self.table_of_entry(key).is_some()
    }

    fn row_key(&self, key: &Bytes, value: &[u8]) -> Bytes {
        self.table_of_entry(key).map_or_else(|| key.clone(), |table| row_key_of_entry(table, value))
    }
}
