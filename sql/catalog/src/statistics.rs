//! What ANALYZE has found out about tables, for the planner and for `pg_stats`.
//!
//! ```text
//!   rows ─▶ sample ─▶ for each column: NULLs, width, distinct values, common values, histogram ─▶ keyspace ─▶ each node's cache
//! ```
//!
//! Statistics are no part of the catalog's versions: no answer depends on them, so nobody waits for a node to have the newest.

mod distinct;
mod extended;
#[cfg(test)]
mod formats;
mod sample;
mod terms;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sql_storage::Term;
use sql_types::{Datum, PgType};

use crate::{ColumnDescriptor, IndexDescriptor, StatisticsDescriptor, Table, TableDescriptor};
pub use extended::{ColumnSet, ExtendedStatistics};
pub use sample::{Sample, SampledExpression};

/// Larger values are counted, but not kept.
const VALUE_BYTES_MAX: usize = 128;

/// What was found in a table.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct TableStatistics {
    /// As of when, in nanoseconds since 1970.
    #[serde(rename = "taken_ns")]
    pub taken_ns: u64,
    /// How many rows it had.
    #[serde(rename = "rows")]
    pub rows: u64,
    /// Where they were. A table that was truncated or rewritten since has them elsewhere.
    #[serde(rename = "index_id")]
    index_id: u32,
    /// By column ID, which may be that of an indexed expression.
    #[serde(rename = "columns")]
    columns: BTreeMap<u32, ColumnStatistics>,
    /// By the OID of their statistics object.
    #[serde(rename = "extended", default)]
    extended: BTreeMap<u32, ExtendedStatistics>,
    /// By the OID of their statistics object, and their place among its expressions.
    #[serde(rename = "expressions", default, skip_serializing_if = "BTreeMap::is_empty")]
    expressions: BTreeMap<u32, BTreeMap<usize, ColumnStatistics>>,
    /// By the OID of an inverted index: the common terms of its first column, and the fraction of the rows that have each.
    #[serde(rename = "terms", default, skip_serializing_if = "BTreeMap::is_empty")]
    terms: BTreeMap<u32, Vec<(Term, f64)>>,
}

/// An expression over a table's columns that can have statistics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ExpressionId {
    /// The key of an index, by the ID of its virtual column.
    Indexed(u32),
    /// The OID of a statistics object, and the place among its expressions.
    OfObject(u32, usize),
}

impl StatisticsDescriptor {
    /// The IDs of its expressions.
    pub fn expression_ids(&self) -> impl Iterator<Item = ExpressionId> {
        (0..self.expressions.len()).map(|place| ExpressionId::OfObject(self.id, place))
    }
}

/// What was found in a column. Fractions are of all rows, from 0 to 1.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ColumnStatistics {
    /// The type of its values.
    #[serde(rename = "ty")]
    pub ty: PgType,
    /// The fraction that is NULL.
    #[serde(rename = "null_fraction")]
    pub null_fraction: f64,
    /// The average bytes of the other values, as they are stored.
    #[serde(rename = "width")]
    pub width: usize,
    /// How many of those differ; `None` for a type whose values are not compared here.
    #[serde(rename = "distinct")]
    pub distinct: Option<f64>,
    /// The most common values, the most common one first.
    #[serde(rename = "common_values", with = "packed")]
    pub common_values: Vec<Datum>,
    /// The fraction of each.
    #[serde(rename = "common_fractions")]
    pub common_fractions: Vec<f64>,
    /// Ascending values that divide all others into parts of equally many rows; none, or at least two.
    #[serde(rename = "histogram", with = "packed")]
    pub histogram: Vec<Datum>,
}

impl ColumnStatistics {
    /// Whether only counts are known of its values, as in a confined table.
    pub fn lacks_values(&self) -> bool {
        self.distinct.is_some() && self.common_values.is_empty() && self.histogram.is_empty()
    }
}

impl TableStatistics {
    /// Removes the values that were sampled from rows. The counts stay.
    pub(crate) fn remove_values(&mut self) {
        for column in self.columns.values_mut().chain(self.expressions.values_mut().flat_map(BTreeMap::values_mut)) {
            (column.common_values, column.common_fractions, column.histogram) = Default::default();
        }
        self.extended.values_mut().for_each(|extended| extended.common.clear());
        self.remove_terms();
    }

    /// Removes the common terms of inverted indexes.
    pub fn remove_terms(&mut self) {
        self.terms.clear();
    }

    /// The fraction of the rows that `column operator value` finds in the first column of an inverted index. `None` if
    /// that requires a rare term.
    pub fn searched_fraction(
        &self,
        table: &Table,
        index: &IndexDescriptor,
        operator: &str,
        value: &Datum,
    ) -> Option<f64> {
        let common = self.terms.get(&index.id)?;
        let lists = table.term_kind(index, 0).search(operator, value);
        if operator != "=" {
            return terms::matching_fraction(common, &lists);
        }

        // The terms of one value occur together, so the product of their frequencies would be far too small.
        let fractions: Option<Vec<f64>> = lists.chunks(1).map(|list| terms::matching_fraction(common, list)).collect();
        fractions?.into_iter().reduce(f64::min)
    }

    /// Those of a column, unless it is newer than they are.
    pub fn column(&self, column: &ColumnDescriptor) -> Option<&ColumnStatistics> {
        self.columns.get(&column.id).filter(|found| found.ty == column.ty)
    }

    /// Those of an expression, unless it is newer than they are or could not be evaluated.
    pub fn expression(&self, id: ExpressionId) -> Option<&ColumnStatistics> {
        match id {
            ExpressionId::Indexed(column) => self.columns.get(&column),
            ExpressionId::OfObject(object, place) => self.expressions.get(&object)?.get(&place),
        }
    }

    /// Whether an expression of a statistics object has any.
    pub fn has_expressions(&self) -> bool {
        !self.expressions.is_empty()
    }

    /// Those of a table's statistics objects, but for the objects that are newer than they are.
    pub fn extended<'a>(
        &'a self,
        table: &'a TableDescriptor,
    ) -> impl Iterator<Item = (&'a StatisticsDescriptor, &'a ExtendedStatistics)> {
        let is_known = |id: &u32| table.column_by_id(*id).and_then(|column| self.column(column)).is_some();
        let objects = table.statistics.iter().filter(move |object| {
            object.columns.iter().all(is_known) && object.expression_ids().all(|id| self.expression(id).is_some())
        });
        objects.filter_map(|object| Some((object, self.extended.get(&object.id)?)))
    }
}

/// Whether ANALYZE compares the values of a type, or only counts their NULLs and bytes.
pub fn has_distribution(ty: PgType) -> bool {
    "BDEINST".contains(ty.category()) || matches!(ty, PgType::Uuid | PgType::Bytea)
}

/// The statistics that a node knows, and how much it has changed each table since.
#[derive(Debug, Default)]
pub struct Statistics {
    tables: Mutex<BTreeMap<u32, Arc<TableStatistics>>>,
    /// Tables that the node's catalog does not list. Locked after `tables`.
    private: Mutex<BTreeSet<u32>>,
    version: AtomicU64,
    modified: Mutex<BTreeMap<u32, u64>>,
}

impl Statistics {
    /// Those of a table, if they are of the rows that it has now.
    pub fn of(&self, table: &TableDescriptor) -> Option<Arc<TableStatistics>> {
        self.tables.lock().get(&table.id).filter(|found| found.index_id == table.primary.index_id).cloned()
    }

    /// A number that changes when a table is analyzed, truncated or rewritten.
    pub fn generation(&self, table: &TableDescriptor) -> u64 {
        self.of(table).map_or(table.primary.index_id.into(), |known| known.taken_ns)
    }

    /// Rises whenever a table gets new ones: plans of before are made anew.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Rows of a table were inserted, updated or deleted through this node, committed or not.
    pub fn count_modified(&self, table: u32, rows: usize) {
        let mut modified = self.modified.lock();
        let count = modified.entry(table).or_default();
        *count = count.saturating_add(rows as u64);
    }

    /// Those counts, by table.
    pub fn modified(&self) -> BTreeMap<u32, u64> {
        self.modified.lock().clone()
    }

    /// Returns a table's count, and counts from zero again.
    pub fn take_modified(&self, table: u32) -> u64 {
        self.modified.lock().remove(&table).unwrap_or(0)
    }

    /// Keeps the statistics of a private table, until [`Statistics::release_private`].
    pub fn install_private(&self, table: u32, statistics: TableStatistics) {
        self.private.lock().insert(table);
        self.install(table, statistics);
    }

    /// Lets a table's statistics be removed unless the node's catalog lists the table.
    pub fn release_private(&self, table: u32) {
        self.private.lock().remove(&table);
    }

    pub(crate) fn taken_ns(&self, table: u32) -> u64 {
        self.tables.lock().get(&table).map_or(0, |found| found.taken_ns)
    }

    pub(crate) fn install(&self, table: u32, statistics: TableStatistics) {
        self.tables.lock().insert(table, Arc::new(statistics));
        self.version.fetch_add(1, Ordering::AcqRel);
    }

    pub(crate) fn retain(&self, exists: impl Fn(u32) -> bool) {
        self.tables.lock().retain(|table, _| exists(*table) || self.private.lock().contains(table));
    }
}

/// Values as the bytes that give them back exactly.
mod packed {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};
    use sql_storage::{pack_portable, unpack};
    use sql_types::Datum;

    pub(super) fn serialize<S: Serializer>(values: &[Datum], serializer: S) -> Result<S::Ok, S::Error> {
        let mut bytes = Vec::new();
        values.iter().for_each(|value| pack_portable(&mut bytes, value));
        serializer.serialize_bytes(&bytes)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Datum>, D::Error> {
        let bytes = Vec::<u8>::deserialize(deserializer)?;
        let mut rest = &bytes[..];
        std::iter::from_fn(|| (!rest.is_empty()).then(|| unpack(&mut rest).map_err(D::Error::custom))).collect()
    }
}
