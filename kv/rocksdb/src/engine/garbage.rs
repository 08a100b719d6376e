//! Returns the disk space of deleted rows, by compacting the spans that hold much garbage.
//!
//! RocksDB compacts as data arrives, so a span that nobody writes any more would keep its space. The replicas report what they have
//! freed, and the reports add up until they are worth the rewriting. They are kept in memory only: after a restart, such garbage waits
//! for an ordinary compaction.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;

use parking_lot::Mutex;
use rocksdb::{BottommostLevelCompaction, CompactOptions, properties};
use shortcuts::Shortcut;

use super::database::{Database, Family};
use super::options::{LEVELS, TABLE_BYTES};

/// A span is compacted once its garbage is at least this fraction of what must be rewritten.
const REWRITTEN_PER_FREED_BYTE: u64 = 4;

/// A compaction rewrites whole files. The one at a span's end overlaps about so many in the level below.
const FILES_OVERLAPPED: u64 = 10;

/// Garbage comes in bursts. The spans are looked at after so many ticks without a report, or so many in all.
const QUIET_TICKS: u32 = 3;
const WAITING_TICKS_MAX: u32 = 60;

/// With more spans, the one with the least garbage is forgotten.
const SPANS_MAX: usize = 4_096;

/// Collects reports, and compacts on a thread of its own.
pub(super) struct Reclaimer {
    reports: Arc<Mutex<Reports>>,
    database: Arc<Database>,
    worker: Option<(mpsc::SyncSender<()>, JoinHandle<()>)>,
}

/// Disjoint spans by their start.
#[derive(Default)]
struct Reports {
    spans: BTreeMap<Vec<u8>, Garbage>,
    /// The ticks since the first and since the last report that the worker has not seen.
    ticks: Option<(u32, u32)>,
}

struct Garbage {
    end: Vec<u8>,
    bytes: u64,
}

impl Reclaimer {
    pub fn start(database: Arc<Database>) -> io::Result<Self> {
        let reports = Arc::new(Mutex::new(Reports::default()));
        let (wake, woken) = mpsc::sync_channel(1);

        let (shared, store) = (Arc::clone(&reports), Arc::clone(&database));
        let work = move || woken.iter().for_each(|()| reclaim(&store, &shared));
        let thread = std::thread::Builder::new().name("rocksdb:reclaim".to_owned()).spawn(work)?;
        Ok(Reclaimer { reports, database, worker: Some((wake, thread)) })
    }

    /// REQUIRES: `start < end`, among the rows.
    pub fn note(&self, start: &[u8], end: &[u8], bytes: u64) {
        let mut reports = self.reports.lock();
        reports.add(start.to_vec(), Garbage { end: end.to_vec(), bytes });
        reports.ticks = Some((reports.ticks.map_or(0, |(waiting, _)| waiting), 0));
    }

    /// Called about once a second.
    pub fn tick(&self) {
        let mut reports = self.reports.lock();
        let Some((waiting, quiet)) = reports.ticks else { return };

        let waiting_max = Shortcut::SpaceReclamation.select(WAITING_TICKS_MAX, WAITING_TICKS_MAX, QUIET_TICKS);
        let is_due = quiet >= QUIET_TICKS || waiting >= waiting_max;
        reports.ticks = (!is_due).then_some((waiting + 1, quiet + 1));
        if let Some((wake, _)) = self.worker.as_ref().filter(|_| is_due) {
            // If the channel is full, the worker will run again anyway.
            let _ = wake.try_send(());
        }
    }
}

impl Drop for Reclaimer {
    fn drop(&mut self) {
        // This ends a compaction that is under way. Readers keep working.
        self.database.rocksdb.cancel_all_background_work(false);
        if let Some((wake, thread)) = self.worker.take() {
            drop(wake);
            let _ = thread.join();
        }
    }
}

impl Reports {
    fn add(&mut self, mut start: Vec<u8>, mut garbage: Garbage) {
        while let Some((other_start, _)) =
            self.spans.range(..=garbage.end.clone()).next_back().filter(|(_, other)| other.end >= start)
        {
            let other_start = other_start.clone();
            let other = self.spans.remove(&other_start).expect("it was found just now");
            start = start.min(other_start);
            garbage = Garbage { end: garbage.end.max(other.end), bytes: garbage.bytes + other.bytes };
        }
        self.spans.insert(start, garbage);

        if self.spans.len() > SPANS_MAX {
            let least = self.spans.iter().min_by_key(|(_, garbage)| garbage.bytes).map(|(start, _)| start.clone());
            self.spans.remove(&least.expect("there are spans"));
        }
    }
}

/// Compacts the spans that are worth it, and puts the others back.
fn reclaim(database: &Database, reports: &Mutex<Reports>) {
    let spans = std::mem::take(&mut reports.lock().spans);
    let size = |start: &[u8], end: &[u8]| database.span_bytes(Family::Rows, start, end);

    // The commands of one collection report neighboring spans.
    let mut joined: Vec<(Vec<u8>, Garbage)> = Vec::new();
    for (start, garbage) in spans {
        match joined.last_mut() {
            Some((_, before)) if size(&before.end, &start) <= garbage.bytes.min(before.bytes) => {
                *before = Garbage { end: garbage.end, bytes: before.bytes + garbage.bytes };
            }
            _ => joined.push((start, garbage)),
        }
    }

    for (start, garbage) in joined {
        let pays = garbage.bytes * REWRITTEN_PER_FREED_BYTE >= rewritten_bytes(database, size(&start, &garbage.end));
        if !Shortcut::SpaceReclamation.is_taken_if(pays) {
            reports.lock().add(start, garbage);
            continue;
        }

        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        database.rocksdb.compact_range_cf_opt(database.family(Family::Rows), Some(start), Some(garbage.end), &options);
    }
}

/// About how much is rewritten to compact a span of this size.
fn rewritten_bytes(database: &Database, span_bytes: u64) -> u64 {
    let has_files = |level: &usize| database.property(Family::Rows, properties::num_files_at_level(*level)) > 0;
    let upper_levels = (1..LEVELS - 1).filter(has_files).count() as u64;
    let edge_bytes = (1 + upper_levels * FILES_OVERLAPPED) * TABLE_BYTES;
    (span_bytes + edge_bytes).min(database.property(Family::Rows, properties::LIVE_SST_FILES_SIZE))
}
