//! Decides which parts of a cursor's way enter the live-key index: those where looking up the live keys would have been cheaper.
//!
//! Old versions and MVCC tombstones are counted. The engine's own tombstones and shadowed entries, left by resolved intents and garbage
//! collection, are invisible above it and show only as time. A slow window is therefore read a second time, which rules out a cold cache
//! or a preempted thread. Time affects which spans are indexed, never the rows of a read.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

use super::pending_prefixes;
use crate::engine::{EngineError, Reader};
use crate::live_index::{LiveView, Liveness, Tuning};

/// Bytes of keys after which a window ends, however few are live.
const WINDOW_BYTES_MAX: usize = 64 << 10;

/// Generous times for opening a cursor, for a step, and for a byte of a value, in nanoseconds.
const CURSOR_NS: usize = 100_000;
const STEP_NS: usize = 4_000;
const BYTE_NS: usize = 4;

/// The work of a cursor since some moment.
struct Effort {
    begun: Instant,
    steps: usize,
    value_bytes: usize,
}

impl Effort {
    fn begin(tuning: &Tuning) -> Self {
        Effort { begun: (tuning.now)(), steps: 0, value_bytes: 0 }
    }

    /// An indexed span also costs a search of the index and a new cursor after it.
    fn exceeds_lookups(&self, tuning: &Tuning, live_keys: usize) -> bool {
        self.steps > tuning.steps_per_lookup * (live_keys + 2)
    }

    fn is_slow(&self, tuning: &Tuning) -> bool {
        let expected_ns = CURSOR_NS + STEP_NS * self.steps + BYTE_NS * self.value_bytes;
        (tuning.now)() - self.begun > Duration::from_nanos(expected_ns as u64)
    }
}

/// Tests with a cursor whether looking up the live keys of `[start, end)` is cheaper than stepping through it.
pub(super) fn is_mostly_history(
    reader: &dyn Reader,
    tuning: &Tuning,
    start: &[u8],
    end: &[u8],
    live_keys: usize,
) -> Result<bool, EngineError> {
    let mut effort = Effort::begin(tuning);
    let mut cursor = reader.cursor(start, end, false);
    while cursor.advance()? {
        effort.steps += 1;
        effort.value_bytes += cursor.value().len();
        if effort.exceeds_lookups(tuning, live_keys) {
            return Ok(true);
        }
    }
    Ok(effort.is_slow(tuning))
}

/// The keys that a cursor has passed since its last decision.
pub(super) struct Window<'a> {
    reader: &'a dyn Reader,
    index: Option<LiveView<'a>>,
    tuning: Tuning,
    /// The bound at which the window begins, followed by the prefixes of its keys.
    bytes: Vec<u8>,
    edge_len: usize,
    keys: Vec<(Range<usize>, Liveness)>,
    live_keys: usize,
    effort: Effort,
    /// It begins where an indexed span ends.
    follows_index: bool,
}

impl<'a> Window<'a> {
    pub fn new(reader: &'a dyn Reader, index: Option<LiveView<'a>>, edge: &[u8], follows_index: bool) -> Self {
        let tuning = index.map_or(Tuning::DEFAULT, LiveView::tuning);
        let mut bytes = Vec::with_capacity(512);
        bytes.extend_from_slice(edge);
        let effort = Effort::begin(&tuning);
        Window {
            reader,
            index,
            tuning,
            bytes,
            edge_len: edge.len(),
            keys: Vec::new(),
            live_keys: 0,
            effort,
            follows_index,
        }
    }

    pub fn count(&mut self, steps: usize, value_bytes: usize) {
        self.effort.steps += steps;
        self.effort.value_bytes += value_bytes;
    }

    pub fn add_key(&mut self, prefix: &[u8], liveness: Liveness) {
        let at = self.bytes.len();
        self.bytes.extend_from_slice(prefix);
        self.keys.push((at..self.bytes.len(), liveness));
        self.live_keys += usize::from(liveness == Liveness::Live);
    }

    pub fn is_full(&self) -> bool {
        self.live_keys >= self.tuning.window_keys || self.bytes.len() >= WINDOW_BYTES_MAX
    }

    /// Closes the window at `edge`, and begins the next one there.
    pub fn advance_to(&mut self, edge: &[u8]) -> Result<(), EngineError> {
        self.close(edge, false)?;

        edge.clone_into(&mut self.bytes);
        self.edge_len = edge.len();
        self.keys.clear();
        self.live_keys = 0;
        self.effort = Effort::begin(&self.tuning);
        Ok(())
    }

    /// Indexes the window if that pays. REQUIRES: it has every key up to `edge`.
    pub fn close(&mut self, edge: &[u8], precedes_index: bool) -> Result<(), EngineError> {
        let first_edge = &self.bytes[..self.edge_len];
        let (start, end) = if first_edge < edge { (first_edge, edge) } else { (edge, first_edge) };
        let Some(index) = self.index.filter(|_| start < end) else { return Ok(()) };

        // Small holes between spans would otherwise accumulate, at a seek each.
        let is_hole = self.follows_index && precedes_index && self.live_keys <= self.tuning.window_keys / 8;
        let has_long_dead_keys = self.live_keys == 0 && self.is_full();
        self.follows_index = is_hole
            || has_long_dead_keys
            || self.effort.exceeds_lookups(&self.tuning, self.live_keys)
            || (self.effort.is_slow(&self.tuning)
                && is_mostly_history(self.reader, &self.tuning, start, end, self.live_keys)?);

        if self.follows_index {
            let pending = pending_prefixes(self.reader, start, end)?;
            let found = self.keys.iter().map(|(at, liveness)| (&self.bytes[at.clone()], *liveness));
            let stored = found.filter(|(prefix, _)| pending.binary_search_by(|other| other[..].cmp(prefix)).is_err());
            index.add_span(start, end, stored.chain(pending.iter().map(|prefix| (&prefix[..], Liveness::Live))));
        }
        Ok(())
    }
}
