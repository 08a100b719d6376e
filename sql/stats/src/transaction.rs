//! The statistics of a session's open transaction: the work that it has done, and the values that it has read.
//!
//! Scans and writes reach the node's counters at once. Calls reach them when the transaction ends. Only the row changes
//! that commit affect a table's estimates.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::counters::{Counter, Counts, Recorder, RelationKey, RelationReport};
use crate::report::{Report, Request};

/// See the module.
#[derive(Debug, Default)]
pub struct TransactionStats {
    work: BTreeMap<RelationKey, Counts>,
    /// The changes that have not been undone.
    pub changes: RowChanges,
    /// The values that `stats_fetch_consistency` keeps stable.
    pub fetched: Fetched,
}

impl TransactionStats {
    /// Counts work on a table, an index or a routine.
    pub fn add(&mut self, key: RelationKey, amounts: &[(Counter, u64)]) {
        self.work.entry(key).or_default().add(amounts);
    }

    /// The work so far, for the `pg_stat_xact_*` views.
    pub fn report(&self) -> Report {
        let report = |counts: &Counts| RelationReport { counts: counts.clone(), ..RelationReport::default() };
        Report {
            relations: self.work.iter().map(|(key, counts)| (*key, report(counts))).collect(),
            ..Report::default()
        }
    }

    /// Adds the calls of routines to the node's counters. Returns the row changes, which count only after a commit.
    pub fn end(self, recorder: Recorder<'_>) -> RowChanges {
        for (key, counts) in self.work.iter().filter(|(_, counts)| counts.get(Counter::Calls) > 0) {
            let counters = [Counter::Calls, Counter::CallMicros, Counter::OwnCallMicros];
            recorder.add_to_relation(*key, &counters.map(|counter| (counter, counts.get(counter))));
        }
        self.changes
    }
}

/// The numbers of rows that a transaction has changed in one table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableChanges {
    /// The table's OID.
    #[serde(rename = "table")]
    pub table: u32,
    /// The ID of its primary index, which TRUNCATE and rewrites replace.
    #[serde(rename = "index_id")]
    pub index_id: u32,
    /// Rows inserted.
    #[serde(rename = "inserted")]
    pub inserted: u64,
    /// Rows updated.
    #[serde(rename = "updated")]
    pub updated: u64,
    /// Rows deleted.
    #[serde(rename = "deleted")]
    pub deleted: u64,
}

/// The changes of all tables, sorted by table and index. Copies share their memory, so that savepoints are cheap.
#[derive(Clone, Debug, Default)]
pub struct RowChanges(Option<Arc<Vec<TableChanges>>>);

impl RowChanges {
    /// The entry of a table with this primary index.
    pub fn entry(&mut self, table: u32, index_id: u32) -> &mut TableChanges {
        let tables = Arc::make_mut(self.0.get_or_insert_default());
        let found = tables.binary_search_by_key(&(table, index_id), |changes| (changes.table, changes.index_id));
        let position = found.unwrap_or_else(|position| {
            tables.insert(position, TableChanges { table, index_id, ..TableChanges::default() });
            position
        });
        &mut tables[position]
    }

    /// Forgets a table's changes, because ANALYZE has seen them.
    pub fn remove(&mut self, table: u32) {
        if let Some(tables) = &mut self.0 {
            Arc::make_mut(tables).retain(|changes| changes.table != table);
        }
    }

    /// All entries.
    pub fn tables(&self) -> &[TableChanges] {
        self.0.as_deref().map(Vec::as_slice).unwrap_or_default()
    }
}

/// The statistics that a transaction has read, until `pg_stat_clear_snapshot()`.
#[derive(Debug, Default)]
pub struct Fetched {
    /// The merged answers of all nodes.
    pub reports: BTreeMap<Request, Report>,
    /// By OID.
    pub objects: BTreeMap<u32, ObjectStats>,
    /// When it read them all at once, in microseconds since the Unix epoch.
    pub snapshot_micros: Option<i64>,
}

/// The statistics of one table, index or routine, over all nodes.
#[derive(Clone, Debug, Default)]
pub struct ObjectStats {
    /// `None` if it has never been used.
    pub totals: Option<Counts>,
    /// A table's committed changes since it was analyzed.
    pub recent: Counts,
    /// The number of rows that it had then.
    pub analyzed_rows: u64,
    /// When that was, in nanoseconds since the Unix epoch.
    pub analyzed_ns: Option<u64>,
}

impl ObjectStats {
    /// A counter's value since the last reset.
    pub fn total(&self, counter: Counter) -> u64 {
        self.totals.as_ref().map_or(0, |counts| counts.get(counter))
    }

    /// The estimated number of a table's rows.
    pub fn live_rows(&self) -> u64 {
        (self.analyzed_rows + self.recent.get(Counter::Inserted)).saturating_sub(self.recent.get(Counter::Deleted))
    }

    /// The number of row versions that have become obsolete since the table was analyzed.
    pub fn dead_rows(&self) -> u64 {
        self.recent.get(Counter::Updated) + self.recent.get(Counter::Deleted)
    }
}
