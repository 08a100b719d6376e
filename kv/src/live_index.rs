//! The live-key index: for spans that hold mostly history, a list of the keys that a current read has to look at.
//!
//! ```text
//!   engine   a† b† c d† e† f† g† h h' h" h‴ i† j k l m        † deleted    ' older version
//!   index    ├────── c ───────── h ──────────┤                a scan looks up c and h, and opens a cursor at j
//! ```
//!
//! Readers add the spans in which they stepped over much history, and unlist the keys that they find deleted. A writer lists its keys
//! before the engine has them, whatever it writes. The index holds no values, so a key that is listed needlessly costs one lookup.
//!
//! A reader can be behind the index in two ways, and the index can be ahead of a reader that changes it:
//!
//! | Case | Additional keys |
//! |---|---|
//! | Its timestamp is below a deletion | The span's recent deletions above that timestamp |
//! | Its snapshot is older than that of a reader who unlisted keys | The keys written in between, from the write log |
//! | It adds a span or unlists keys | The keys written since its snapshot stay listed |
//!
//! Where those records do not reach back far enough, the reader uses a cursor and leaves the index unchanged.
//!
//! Invariant: `skipped_is_dead` (a key that a read skips has no intent, and no version but a tombstone at or below the read timestamp as
//! its newest). The index is per store and in memory. It knows nothing of ranges or leases, so splits and transfers do not affect it.

mod span;
mod span_map;
mod write_log;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use clock::Timestamp;
use parking_lot::Mutex;
use tokio::time::Instant;

use self::span::IndexedSpan;
use self::span_map::SpanMap;
use self::write_log::{WriteLog, Written};
use crate::mutation::{self, Mutant};

/// The engine key prefix that a key's intent and versions share. The bounds of spans are such prefixes too.
pub(crate) type Prefix = Arc<[u8]>;

/// The write log's share of the memory is one in this many.
const LOG_SHARE: usize = 8;

/// The thresholds of an index.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tuning {
    /// Cursor steps that cost as much as looking up one key.
    pub steps_per_lookup: usize,
    /// A reader decides whether to index what it has walked after this many live keys. A span lists at most four times as many.
    pub window_keys: usize,
    /// Recent deletions that a span remembers.
    pub deletions_max: usize,
    /// Whether readers assert `skipped_is_dead`, which reads everything that they skip.
    pub is_checked: bool,
    /// The clock that times cursors.
    pub now: fn() -> Instant,
}

impl Tuning {
    pub const DEFAULT: Tuning = Tuning {
        steps_per_lookup: 16,
        window_keys: 32,
        deletions_max: 8_192,
        is_checked: false,
        now: crate::pace::now,
    };

    /// For the simulator, whose tables are too small to reach the default thresholds.
    pub fn simulated(seed: u64) -> Tuning {
        let (steps_per_lookup, window_keys, deletions_max) = [(0, 1, 2), (1, 2, 64), (2, 4, 8)][(seed % 3) as usize];
        Tuning { steps_per_lookup, window_keys, deletions_max, is_checked: true, ..Tuning::DEFAULT }
    }
}

/// Upper bounds of the timestamps of some tombstones; `MIN` if there are none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tombstones {
    pub newest: Timestamp,
    /// Of those written by strict transactions.
    pub newest_strict: Timestamp,
}

impl Tombstones {
    pub fn include(&mut self, other: Tombstones) {
        self.newest = self.newest.max(other.newest);
        self.newest_strict = self.newest_strict.max(other.newest_strict);
    }
}

/// What a reader found on a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Liveness {
    /// An intent, or a newest version with a value.
    Live,
    /// A tombstone as the newest version, or nothing.
    Dead(Tombstones),
}

/// How to read the next part of a span.
pub(crate) struct Segment {
    /// Where the part ends in the direction of the read; `None` if it is all of the span.
    pub boundary: Option<Prefix>,
    /// `None` if it needs a cursor.
    pub listing: Option<Listing>,
}

/// The keys to look up in a segment.
pub(crate) struct Listing {
    /// Unordered, possibly with duplicates.
    pub keys: Vec<Prefix>,
    /// The tombstones of the other keys.
    pub skipped: Tombstones,
    /// Until then, nobody should test whether a cursor has become cheaper.
    pub probe_after: Option<Instant>,
}

/// See the module.
pub(crate) struct LiveIndex {
    tuning: Tuning,
    state: Mutex<State>,
    /// All writes with lower numbers have ended.
    settled: AtomicU64,
}

struct State {
    spans: SpanMap,
    log: WriteLog,
}

/// A write to the engine that has not ended. Dropping it ends it.
pub(crate) struct PendingWrite<'a> {
    index: &'a LiveIndex,
    number: u64,
}

impl LiveIndex {
    /// An empty index that uses about `bytes` of memory at most.
    pub fn new(bytes: usize, tuning: Tuning) -> Self {
        let spans = SpanMap::new(bytes - bytes / LOG_SHARE, 4 * tuning.window_keys);
        let log = WriteLog::new(bytes / LOG_SHARE);
        LiveIndex { tuning, state: Mutex::new(State { spans, log }), settled: AtomicU64::new(0) }
    }

    /// The position of a snapshot that is taken after this call.
    pub fn position(&self) -> u64 {
        self.settled.load(Ordering::SeqCst)
    }

    /// The index for a reader whose snapshot has this [position](Self::position).
    pub fn view(&self, position: u64) -> LiveView<'_> {
        LiveView { index: self, position }
    }

    /// Begins a write of these keys, if there are any.
    pub fn begin_write<'k>(&self, prefixes: impl Iterator<Item = &'k [u8]>) -> Option<PendingWrite<'_>> {
        let written = Written::of_keys(prefixes)?;
        let mut state = self.state.lock();
        if !mutation::is(Mutant::LiveIndexMissesWrites) {
            state.spans.list(written.keys());
        }
        Some(PendingWrite { index: self, number: state.log.begin(written) })
    }

    /// Begins a write of any keys in `[start, end)`, and returns whether some of that span is indexed. If so, the caller must
    /// [list](PendingWrite::list) the keys or [forget](PendingWrite::forget) the span.
    pub fn begin_span_write(&self, start: &[u8], end: &[u8]) -> (PendingWrite<'_>, bool) {
        let mut state = self.state.lock();
        let number = state.log.begin(Written::Span(start.into(), end.into()));
        (PendingWrite { index: self, number }, state.spans.first_in(start, end, false).is_some())
    }

    /// Memory used by the spans.
    #[cfg(test)]
    pub fn span_bytes(&self) -> usize {
        self.state.lock().spans.recount_bytes()
    }
}

impl PendingWrite<'_> {
    pub fn list(&self, prefix: &[u8]) {
        self.index.state.lock().spans.list(std::iter::once(prefix));
    }

    /// Removes every span that overlaps `[start, end)`.
    pub fn forget(&self, start: &[u8], end: &[u8]) {
        let spans = &mut self.index.state.lock().spans;
        while spans.take_first_in(start, end).is_some() {}
    }
}

impl Drop for PendingWrite<'_> {
    fn drop(&mut self) {
        let mut state = self.index.state.lock();
        self.index.settled.store(state.log.end(self.number), Ordering::SeqCst);
    }
}

/// The live-key index as one reader uses it. Its methods require spans that are not empty.
#[derive(Clone, Copy)]
pub struct LiveView<'a> {
    index: &'a LiveIndex,
    /// The reader's snapshot has all writes with lower numbers, and possibly others.
    position: u64,
}

impl LiveView<'_> {
    pub(crate) fn tuning(self) -> Tuning {
        self.index.tuning
    }

    /// Whether some of `[start, end)` is indexed.
    pub(crate) fn overlaps(self, start: &[u8], end: &[u8]) -> bool {
        self.index.state.lock().spans.first_in(start, end, false).is_some()
    }

    /// The first segment of `[start, end)`, or the last, for a reader that may skip keys deleted at or below `horizon`.
    pub(crate) fn segment(self, start: &[u8], end: &[u8], reverse: bool, horizon: Timestamp) -> Segment {
        let State { spans, log } = &mut *self.index.state.lock();
        let Some(span) = spans.use_first_in(start, end, reverse) else {
            return Segment { boundary: None, listing: None };
        };

        let inner_start = (*span.start > *start).then(|| span.start.clone());
        let inner_end = (*span.end < *end).then(|| span.end.clone());
        let (near, far) = if reverse { (inner_end, inner_start) } else { (inner_start, inner_end) };
        if near.is_some() {
            return Segment { boundary: near, listing: None };
        }

        let (start, end) = (start.max(&span.start), end.min(&span.end));
        let listing = span.listing(start, end, horizon).and_then(|mut listing| {
            listing
                .keys
                .extend(log.keys_written(self.position..span.position, start, end)?.into_iter().map(Prefix::from));
            Some(listing)
        });
        Segment { boundary: far, listing }
    }

    /// Indexes `[start, end)`, given every key that the reader's snapshot has there.
    pub(crate) fn add_span<'k>(self, start: &[u8], end: &[u8], found: impl Iterator<Item = (&'k [u8], Liveness)>) {
        if self.overlaps(start, end) {
            return;
        }
        let mut span = IndexedSpan::new(start.into(), end.into(), self.position, self.index.tuning.deletions_max);
        for (prefix, liveness) in found {
            match liveness {
                Liveness::Live => span.list(prefix),
                Liveness::Dead(tombstone) => span.note_deletion(prefix.into(), tombstone),
            }
        }

        let State { spans, log } = &mut *self.index.state.lock();
        if spans.first_in(start, end, false).is_none()
            && let Some(written) = log.keys_written(self.position..u64::MAX, start, end)
        {
            written.into_iter().for_each(|prefix| span.list(prefix));
            spans.insert_joined(span);
        }
    }

    /// Unlists keys in `[start, end)` that are dead in the reader's snapshot.
    pub(crate) fn unlist(self, start: &[u8], end: &[u8], dead: Vec<(Prefix, Tombstones)>) {
        let State { spans, log } = &mut *self.index.state.lock();
        let Some(written) = log.keys_written(self.position..u64::MAX, start, end) else { return };
        let Some(mut span) = spans.take_first_in(start, end) else { return };

        for (prefix, tombstone) in dead {
            if written.binary_search(&&prefix[..]).is_err() && span.unlist(&prefix) {
                span.note_deletion(prefix, tombstone);
                span.position = span.position.max(self.position);
            }
        }
        spans.insert_joined(span);
    }

    /// Stops indexing `[start, end)`.
    pub(crate) fn remove_span(self, start: &[u8], end: &[u8]) {
        self.index.state.lock().spans.cut_out(start, end);
    }

    /// Sets [`Listing::probe_after`] for `[start, end)`.
    pub(crate) fn delay_probe(self, start: &[u8], end: &[u8], until: Instant) {
        if let Some(span) = self.index.state.lock().spans.use_first_in(start, end, false) {
            span.probe_after = Some(until);
        }
    }
}
