//! The engine work of current reads must not grow with history.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use clock::Random;
use tokio::time::Instant;

use super::{at, row, row_number, version};
use crate::engine::{Cursor, Engine, EngineError, MemoryEngine, Overlay, Reader, WriteBatch, WriteOp};
use crate::live_index::Tuning;
use crate::mvcc::*;

/// The work of opening a cursor, in steps.
const SEEK: u64 = 16;

thread_local! {
    static WORK: Cell<u64> = const { Cell::new(0) };
}

fn work_of(run: impl FnOnce()) -> u64 {
    let before = WORK.get();
    run();
    WORK.get() - before
}

/// A clock on which each step takes a microsecond.
fn work_clock() -> Instant {
    static START: LazyLock<Instant> = LazyLock::new(crate::pace::now);
    *START + Duration::from_micros(WORK.get())
}

/// Counts work. Like an LSM tree, it stores a deletion as an entry that cursors silently step over.
struct Counting<T>(T);

impl Engine for Counting<MemoryEngine> {
    fn snapshot(&self) -> Box<dyn Reader> {
        Box::new(Counting(self.0.snapshot()))
    }

    fn write(&self, mut batch: WriteBatch) -> Result<(), EngineError> {
        batch.ops.iter_mut().for_each(|op| _ = op.value.get_or_insert_default());
        self.0.write(batch)
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.0.sync()
    }
}

impl Reader for Counting<Box<dyn Reader>> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(self.0.get(key)?.filter(|value| !value.is_empty()))
    }

    fn cursor(&self, start: &[u8], end: &[u8], reverse: bool) -> Box<dyn Cursor + '_> {
        WORK.set(WORK.get() + SEEK);
        Box::new(Counting(self.0.cursor(start, end, reverse)))
    }
}

impl Cursor for Counting<Box<dyn Cursor + '_>> {
    fn advance(&mut self) -> Result<bool, EngineError> {
        while self.0.advance()? {
            WORK.set(WORK.get() + 1);
            if !self.0.value().is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn key(&self) -> &[u8] {
        self.0.key()
    }

    fn value(&self) -> &[u8] {
        self.0.value()
    }
}

struct Table {
    engine: CachedEngine,
    now: u64,
}

impl Table {
    fn new() -> Self {
        let tuning = Tuning { now: work_clock, ..Tuning::DEFAULT };
        Table { engine: CachedEngine::tuned(Arc::new(Counting(MemoryEngine::new())), 32 << 20, 7, tuning), now: 0 }
    }

    fn with_deleted(rows: Range<u64>) -> Self {
        let mut table = Table::new();
        table.write(rows.clone(), true);
        table.write(rows, false);
        table
    }

    fn write(&mut self, rows: impl IntoIterator<Item = u64>, is_live: bool) {
        self.now += 1;
        let ops = rows.into_iter().map(|number| version(number, self.now, is_live.then_some(&b"job"[..]), false));
        self.engine.write(WriteBatch { ops: ops.collect() }).unwrap();
    }

    fn scan(&self, reverse: bool, max_rows: u64) -> Vec<u64> {
        rows_at(&*self.engine.snapshot(), self.now, reverse, max_rows)
    }
}

fn rows_at(reader: &dyn Reader, time: u64, reverse: bool, max_rows: u64) -> Vec<u64> {
    let limits = ScanLimits { max_rows, max_bytes: 0 };
    let found = scan(reader, &row(0), &row(u64::MAX), reverse, &ReadAt::timestamp(at(time)), limits).unwrap();
    found.rows.iter().map(|row| row_number(&row.key)).collect()
}

/// Runs a queue with bursts of new jobs, whose first three jobs are never taken. Returns the work per job of each burst.
fn run_queue(reverse: bool, page: u64, key_of_job: impl Fn(u64) -> u64) -> Vec<u64> {
    const BURST: u64 = 300;
    let mut table = Table::new();
    let stuck = [0, 1, 2].map(&key_of_job);
    table.write(stuck, true);

    let burst = |number: u64| {
        let mut jobs = BTreeSet::from_iter((0..BURST).map(|job| key_of_job(3 + number * BURST + job)));
        table.write(jobs.clone(), true);
        let work = work_of(|| {
            while let Some(next) = if reverse { jobs.pop_last() } else { jobs.pop_first() } {
                let (before, then) = (table.engine.snapshot(), table.now);
                let rows = table.scan(reverse, page);
                assert_eq!(rows.iter().find(|job| !stuck.contains(job)), Some(&next));
                table.write([next], false);

                // One consumer sees the deletion before another reads from its older snapshot.
                assert!(!table.scan(reverse, page).contains(&next));
                assert_eq!(rows_at(&*before, then, reverse, page), rows);
            }
        });
        work / BURST
    };
    (0..12).map(burst).collect()
}

#[test]
#[ignore = "slow"]
fn taking_a_job_costs_the_same_however_many_were_taken() {
    let random = Random::from_seed(1);
    for (reverse, page) in [(false, 4), (true, 4), (false, 64)] {
        let orders: [&dyn Fn(u64) -> u64; 3] = [&|job| job, &|job| (1 << 20) - job, &|_| random.range(0, 1 << 60)];
        for (order, key_of_job) in orders.into_iter().enumerate() {
            let work = run_queue(reverse, page, key_of_job);
            let bound = 3 * (page + 8) * (SEEK + 1);
            assert!(work.iter().all(|work| *work < bound), "order {order}, reverse {reverse}, page {page}: {work:?}");
        }
    }
}

#[test]
fn scans_refreshes_and_searches_for_intents_skip_what_a_sweep_found_dead() {
    let mut table = Table::with_deleted(0..20_000);
    table.write([5, 10_000], true);
    let (start, end) = (row(0), row(u64::MAX));
    let reader = table.engine.snapshot();
    let mut rest = Some(Bytes::from(start.clone()));
    while let Some(from) = rest {
        rest = index_history(&*reader, (&from, &end), 3_000).unwrap();
    }

    let work = work_of(|| {
        assert_eq!((table.scan(false, 0), table.scan(true, 0)), (vec![5, 10_000], vec![10_000, 5]));
        let refreshed = refresh(&*reader, &start, &end, at(3), &ReadAt::timestamp(at(9)), Changes::Any);
        assert_eq!(refreshed.unwrap(), RefreshOutcome::Unchanged);
        assert_eq!(first_intents(&*reader, &start, &end).unwrap(), []);
    });
    assert!(work < 200, "{work}");
    assert_eq!(rows_at(&*reader, 1, false, 0).len(), 20_000);
}

#[test]
fn hot_rows_cost_a_lookup_each() {
    for reverse in [false, true] {
        let mut table = Table::new();
        (0..300).for_each(|_| table.write(0..100, true));
        let work = [(); 3].map(|()| work_of(|| assert_eq!(table.scan(reverse, 0).len(), 100)));
        assert!(work[0] < 100 * 4 * SEEK && work[2] <= 100 * (SEEK + 2), "{work:?}");
    }
}

#[test]
fn the_engines_own_tombstones_are_crossed_by_one_scan_only() {
    for reverse in [false, true] {
        let mut table = Table::new();
        let ops = (0..20_000).map(|number| WriteOp { key: key::prefix(&row(number)).into(), value: None });
        table.engine.write(WriteBatch { ops: ops.collect() }).unwrap();
        table.write([10_000], true);

        let work = [(); 2].map(|()| work_of(|| assert_eq!(table.scan(reverse, 1), [10_000])));
        assert!(work[0] > 10_000 && work[1] < 50, "{work:?}");
    }
}

#[test]
fn a_table_that_is_filled_again_is_read_by_a_cursor() {
    let mut table = Table::with_deleted(0..5_000);
    assert!(table.scan(false, 0).is_empty());
    table.write(0..10_000, true);

    let work = [(); 2].map(|()| work_of(|| assert_eq!(table.scan(false, 0).len(), 10_000)));
    assert!(work[1] < 25_000, "{work:?}");
}

#[test]
fn neighbouring_keys_with_a_few_versions_share_one_cursor() {
    let mut table = Table::new();
    (0..3).for_each(|_| table.write(0..2_000, true));
    let prefixes = Vec::from_iter((0..1_000).map(|number| Bytes::from(key::prefix(&row(2 * number)))));
    let reader = table.engine.snapshot();
    let mut overlay = Overlay::new(&*reader);

    let work = work_of(|| {
        assert_eq!(overlay.prefetch_heads(&prefixes).unwrap(), 1_000);
        (0..1_000).for_each(|number| assert_eq!(newest_version(&overlay, &row(2 * number)).unwrap(), Some(at(3))));
    });
    assert!(work <= SEEK + 6_000, "{work}");
}
