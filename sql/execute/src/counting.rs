//! Counts scans, writes and calls for the `pg_stat_user_*` views and `pg_stat_database`.

use std::time::Duration;

use sql_bind::tree;
use sql_catalog::{Catalog, Table};
use sql_context::SessionBase;
use sql_context::activity::Activity;
use sql_plan::physical::Scan;
use sql_stats::{Counter, NodeStats, Recorder, TableChanges};

use crate::Running;

/// Where a session's work is counted, unless `track_counts` is off.
pub fn recorder<'s>(stats: &'s NodeStats, session: &SessionBase) -> Option<Recorder<'s>> {
    session.settings.frequent.tracks_counts.then(|| stats.counters.recorder(session.activity.id, session.database_id))
}

/// Counts a routine's call, whatever `track_counts` says.
pub fn count_call(session: &Activity, routine_id: u32, total: Duration, own: Duration) {
    let [total, own] = [total, own].map(|time| time.as_micros() as u64);
    let amounts = [(Counter::Calls, 1), (Counter::CallMicros, total), (Counter::OwnCallMicros, own)];
    session.statistics.lock().add((routine_id, None), &amounts);
}

/// Adds the changes of a committed transaction to the estimates of the tables that still hold those rows.
pub fn count_committed(stats: &NodeStats, session: &Activity, catalog: &Catalog, tables: &[TableChanges]) {
    let recorder = stats.counters.recorder(session.id, session.database_id);
    for &TableChanges { table, index_id, inserted, updated, deleted } in tables {
        if let Some(table) = catalog.table(table).filter(|table| table.primary.index_id == index_id) {
            let amounts = [(Counter::Inserted, inserted), (Counter::Updated, updated), (Counter::Deleted, deleted)];
            recorder.add_committed(table.id, catalog.statistics.generation(table), &amounts);
        }
    }
}

/// Counts starts of a scan, and rows that it read. If it combines several indexes, the rows go to the first.
pub(crate) fn count_scan(
    running: &Running,
    Scan { source: tree::Scan { table, .. }, access }: &Scan,
    scans: u64,
    mut rows: u64,
) {
    for path in &access.paths {
        let is_sequential = path.index.is_none() && path.is_whole() && !access.reverse;
        let index = (!is_sequential).then(|| path.index_in(table).id);
        count_read(running, table, index, scans, std::mem::take(&mut rows), access.covering_index.is_some());
    }
}

/// Counts reads of the index with this OID, or of the whole table.
fn count_read(running: &Running, table: &Table, index: Option<u32>, scans: u64, rows: u64, is_index_only: bool) {
    let Some(recorder) = recorder(&running.resources.stats, &running.view) else { return };
    let add = |amounts: &[(Counter, u64)]| {
        recorder.add_to_relation((table.id, index), amounts);
        running.view.activity.statistics.lock().add((table.id, index), amounts);
    };
    let fetches = if is_index_only { 0 } else { rows };
    match index {
        None => add(&[(Counter::SeqScans, scans), (Counter::SeqRows, rows)]),
        Some(_) => add(&[(Counter::IndexScans, scans), (Counter::IndexRows, rows), (Counter::IndexFetches, fetches)]),
    }
}

pub(crate) fn count_write(running: &Running, table: &Table, kind: Counter, rows: usize) {
    let Some(recorder) = recorder(&running.resources.stats, &running.view) else { return };
    let rows = rows as u64;
    recorder.add_to_relation((table.id, None), &[(kind, rows)]);

    let mut statistics = running.view.activity.statistics.lock();
    statistics.add((table.id, None), &[(kind, rows)]);
    let changes = statistics.changes.entry(table.id, table.primary.index_id);
    match kind {
        Counter::Inserted => changes.inserted += rows,
        Counter::Updated => changes.updated += rows,
        Counter::Deleted => changes.deleted += rows,
        other => unreachable!("{other:?} is not a write"),
    }
}

/// The work of a scan's reader, which is counted when this is dropped.
pub(crate) struct ScanCount<'p> {
    running: &'p Running,
    scan: &'p Scan,
    pub starts: u64,
    /// The rows or index entries that storage returned, whether or not the query came to use them.
    pub rows: usize,
}

impl<'p> ScanCount<'p> {
    pub fn new(running: &'p Running, scan: &'p Scan) -> Self {
        ScanCount { running, scan, starts: 0, rows: 0 }
    }
}

/// A copy counts only its own work.
impl Clone for ScanCount<'_> {
    fn clone(&self) -> Self {
        Self::new(self.running, self.scan)
    }
}

impl Drop for ScanCount<'_> {
    fn drop(&mut self) {
        if self.starts > 0 || self.rows > 0 {
            count_scan(self.running, self.scan, self.starts, self.rows as u64);
        }
    }
}
