//! The scan: a [walk over the keys](super::key_walk) of a span, with the rows gathered in one buffer that they then share.

use bytes::Bytes;
use clock::Timestamp;

use super::get::{Verdict, judge};
use super::key_walk::{Next, walk_keys};
use super::value::VersionRef;
use super::{FoundIntent, ReadAt, key};
use crate::api::{KeyValue, Span};
use crate::engine::{EngineError, Reader};
use crate::keys;
use crate::mutation::{self, Mutant};

/// Up to this size a scan's buffer may be three quarters empty.
const SMALL_BUFFER_BYTES: usize = 32 << 10;

/// When a scan stops early.
#[derive(Clone, Copy, Debug, Default)]
pub struct ScanLimits {
    /// Rows; 0 for no limit.
    pub max_rows: u64,
    /// Bytes of keys and values after which it stops, having returned at least one row; 0 for no limit.
    pub max_bytes: u64,
}

/// What a scan found.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ScanOutcome {
    /// The rows, in the direction of the scan.
    pub rows: Vec<KeyValue>,
    /// Bytes of keys and values of the rows.
    pub bytes: u64,
    /// What is left of the span when a limit stopped the scan; never empty.
    pub resume: Option<Span>,
    /// The newest version that was seen, tombstones included; `MIN` for none. A skipped tombstone near the span may raise it, but not
    /// above the read timestamp.
    pub observed: Timestamp,
    /// The newest of those that a strict transaction wrote.
    pub observed_strict: Timestamp,
    /// Other transactions' intents at or below the read timestamp. Their keys are not among the rows.
    pub blocked: Vec<FoundIntent>,
    /// The newest uncertain version or intent, and its key. To be sure, read again at or above it.
    pub uncertain: Option<(Bytes, Timestamp)>,
    /// It has met an intent, or a version above the read timestamp: another reader may find other rows.
    pub has_met_newer: bool,
}

/// Reads the keys in `[start, end)`, from the end when `reverse`. An empty `end` is the end of the keyspace.
///
/// # Errors
/// [`EngineError`] when the store cannot be read.
pub fn scan(
    reader: &dyn Reader,
    start: &[u8],
    end: &[u8],
    reverse: bool,
    at: &ReadAt<'_>,
    limits: ScanLimits,
) -> Result<ScanOutcome, EngineError> {
    let mut gatherer = Gatherer::new(at, limits);
    let stopped = gather(reader, start, end, reverse, &mut gatherer)?;
    let mut outcome = gatherer.into_outcome();
    if let Some(mut last) = stopped {
        if mutation::is(Mutant::PageSkipsRow) && !reverse {
            let one = ScanLimits { max_rows: 1, max_bytes: 0 };
            let skipped = gather(reader, &keys::next(&last), end, false, &mut Gatherer::new(at, one))?;
            last = skipped.unwrap_or(last);
        }
        let end = if end.is_empty() { keys::MAX } else { end };
        let left = if reverse {
            Span { start: Bytes::copy_from_slice(start), end: last }
        } else {
            Span { start: keys::next(&last), end: Bytes::copy_from_slice(end) }
        };
        outcome.resume = (left.start < left.end).then_some(left);
    }
    Ok(outcome)
}

/// Returns the last key that was dealt with, if a limit stopped the scan.
fn gather(
    reader: &dyn Reader,
    start: &[u8],
    end: &[u8],
    reverse: bool,
    gatherer: &mut Gatherer<'_>,
) -> Result<Option<Bytes>, EngineError> {
    let mut last = None;
    let skipped =
        walk_keys(reader, (start, end), reverse, gatherer.at.read_timestamp, &mut |prefix, timestamp, value| {
            let is_decided = match timestamp {
                None => gatherer.intent(prefix, value)?,
                Some(timestamp) => gatherer.version(prefix, timestamp, value)?,
            };
            if !is_decided {
                return Ok(Next::Version);
            }
            if !gatherer.finish_key() {
                return Ok(Next::Key);
            }
            last = Some(key::unescaped(prefix));
            Ok(Next::Stop)
        })?;

    // The reader has seen the effect of those deletions, and inherits their commit wait.
    let outcome = &mut gatherer.outcome;
    outcome.observed = outcome.observed.max(skipped.newest);
    outcome.observed_strict = outcome.observed_strict.max(skipped.newest_strict);
    Ok(last)
}

/// Gathers rows. The bytes of the present key's candidate stand at the end of the buffer until the key is finished.
struct Gatherer<'a> {
    at: &'a ReadAt<'a>,
    limits: ScanLimits,
    buffer: Vec<u8>,
    /// Where each row's key and value end in the buffer; a row begins where the one before it ends.
    ends: Vec<(usize, usize)>,
    /// Where the candidate's key ends, if the present key has one.
    candidate: Option<usize>,
    observed_here: Timestamp,
    is_relaxed_here: bool,
    blocked_here: bool,
    outcome: ScanOutcome,
}

impl<'a> Gatherer<'a> {
    fn new(at: &'a ReadAt<'a>, limits: ScanLimits) -> Self {
        Gatherer {
            at,
            limits,
            buffer: Vec::new(),
            ends: Vec::new(),
            candidate: None,
            observed_here: Timestamp::MIN,
            is_relaxed_here: false,
            blocked_here: false,
            outcome: ScanOutcome::default(),
        }
    }

    fn set_candidate(&mut self, prefix: &[u8], value: Option<&[u8]>) {
        if let Some(value) = value {
            self.make_room(prefix.len() + value.len());
            key::put_unescaped(&mut self.buffer, prefix);
            self.candidate = Some(self.buffer.len());
            self.buffer.extend_from_slice(value);
        }
    }

    /// A small buffer grows faster than a vector would: most scans end after a row or a few hundred, and each step copies them all.
    fn make_room(&mut self, bytes: usize) {
        let wanted = self.buffer.len() + bytes;
        if wanted > self.buffer.capacity() && !self.buffer.is_empty() && wanted < SMALL_BUFFER_BYTES {
            self.buffer.reserve_exact((4 * wanted).min(SMALL_BUFFER_BYTES) - self.buffer.len());
        } else {
            self.buffer.reserve(bytes);
        }
    }

    fn uncertain(&mut self, prefix: &[u8], timestamp: Timestamp) {
        if self.outcome.uncertain.as_ref().is_none_or(|(_, newest)| *newest < timestamp) {
            self.outcome.uncertain = Some((key::unescaped(prefix), timestamp));
        }
    }

    /// Takes a version; true when it is visible.
    fn version(&mut self, prefix: &[u8], timestamp: Timestamp, encoded: &[u8]) -> Result<bool, EngineError> {
        let version = VersionRef::decode(encoded)?;
        if timestamp <= self.at.read_timestamp {
            (self.observed_here, self.is_relaxed_here) = (timestamp, version.is_relaxed());
            self.set_candidate(prefix, version.value());
            return Ok(true);
        }
        self.outcome.has_met_newer = true;
        if timestamp <= self.at.uncertainty_limit && version.is_relaxed() {
            self.uncertain(prefix, timestamp);
        }
        Ok(false)
    }

    /// Takes an intent; true when it decides the key.
    fn intent(&mut self, prefix: &[u8], encoded: &[u8]) -> Result<bool, EngineError> {
        self.outcome.has_met_newer = true;
        match judge(encoded, self.at)? {
            Verdict::Pass => return Ok(false),
            Verdict::Uncertain(timestamp) => {
                self.uncertain(prefix, timestamp);
                return Ok(false);
            }
            Verdict::Visible { value, observed, is_relaxed } => {
                self.set_candidate(prefix, value.as_deref());
                (self.observed_here, self.is_relaxed_here) = (observed, is_relaxed);
            }
            Verdict::Blocked(txn) => {
                self.blocked_here = true;
                self.outcome.blocked.push(FoundIntent { key: key::unescaped(prefix), txn });
            }
        }
        Ok(true)
    }

    /// The present key is decided. True when a limit is reached by it.
    fn finish_key(&mut self) -> bool {
        self.outcome.observed = self.outcome.observed.max(self.observed_here);
        if !self.is_relaxed_here {
            self.outcome.observed_strict = self.outcome.observed_strict.max(self.observed_here);
        }
        self.observed_here = Timestamp::MIN;
        let taken = self.candidate.take();
        if let Some(key_end) = taken {
            self.ends.push((key_end, self.buffer.len()));
        }
        let blocked = std::mem::take(&mut self.blocked_here);
        if taken.is_none() && !blocked {
            return false;
        }
        let counted = self.ends.len() + self.outcome.blocked.len();
        (self.limits.max_rows > 0 && counted as u64 >= self.limits.max_rows)
            || (self.limits.max_bytes > 0 && self.buffer.len() as u64 >= self.limits.max_bytes)
            || self.outcome.blocked.len() >= super::MAX_BLOCKED
    }

    fn into_outcome(self) -> ScanOutcome {
        let mut outcome = self.outcome;
        outcome.bytes = self.buffer.len() as u64;
        let buffer = Bytes::from(self.buffer);
        let mut row_start = 0;
        outcome.rows.reserve_exact(self.ends.len());
        for (key_end, value_end) in self.ends {
            outcome
                .rows
                .push(KeyValue { key: buffer.slice(row_start..key_end), value: buffer.slice(key_end..value_end) });
            row_start = value_end;
        }
        outcome
    }
}
