//! Resolution: intents become what their transaction came to.

use bytes::Bytes;
use clock::Timestamp;
use tokio::time::Instant;

use super::key;
use super::key_walk::{Next, walk_keys};
use super::value::Intent;
use super::write::KeyState;
use super::{CommittedRun, FoundIntent, MvccStats};
use crate::api::{ResolveIntents, SequenceSpan, Span, TxnId, TxnStatus};
use crate::engine::{EngineError, Overlay, Reader};
use crate::keys;

/// What a transaction came to.
#[derive(Clone, Debug, PartialEq)]
pub struct Resolution {
    /// Which transaction.
    pub txn: TxnId,
    /// The epoch whose intents count; those of others are removed when it ended, those of lower ones always.
    pub epoch: u32,
    /// `Committed` makes versions of its intents, `Aborted` removes them, otherwise they are moved; or removed, where nothing that
    /// they say counts.
    pub status: TxnStatus,
    /// The commit timestamp, or the one it was pushed to.
    pub timestamp: Timestamp,
    /// Writes that do not count, having been rolled back to a savepoint.
    pub ignored: Vec<SequenceSpan>,
}

impl From<&ResolveIntents> for Resolution {
    /// REQUIRES: its status is a known one.
    fn from(resolve: &ResolveIntents) -> Self {
        let ResolveIntents { txn, epoch, timestamp, .. } = *resolve;
        Resolution { txn, epoch, status: resolve.status(), timestamp, ignored: resolve.ignored.clone() }
    }
}

impl Resolution {
    /// The version that it makes of an intent of its transaction, if any; that is `None` for a deletion.
    pub(super) fn committed_value<'a>(&self, intent: &'a Intent) -> Option<Option<&'a Bytes>> {
        let counts = self.status == TxnStatus::Committed && intent.txn.epoch == self.epoch;
        intent.newest(u32::MAX, &self.ignored).filter(|_| counts)
    }
}

/// What became of a span's intents.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ResolveOutcome {
    /// Intents resolved.
    pub resolved: u64,
    /// What is left of the span when the limit was reached.
    pub resume: Option<Span>,
}

/// The intent on a key.
///
/// # Errors
/// [`EngineError`] when the store cannot be read.
pub fn find_intent(reader: &dyn Reader, key: &[u8]) -> Result<Option<Intent>, EngineError> {
    reader.head(&key::prefix(key))?.own.map(|encoded| Intent::decode_from(&encoded)).transpose()
}

/// The intents of any transaction in `[start, end)`: as many as are waited for at a time.
///
/// # Errors
/// [`EngineError`] when the store cannot be read.
pub fn first_intents(reader: &dyn Reader, start: &[u8], end: &[u8]) -> Result<Vec<FoundIntent>, EngineError> {
    let mut found = Vec::new();
    walk_keys(reader, (start, end), false, Timestamp::MAX, &mut |prefix, timestamp, value| {
        if timestamp.is_none() {
            found.push(FoundIntent { key: key::unescaped(prefix), txn: Intent::decode_from(value)?.txn });
        }
        Ok(if found.len() < super::MAX_BLOCKED { Next::Key } else { Next::Stop })
    })?;
    Ok(found)
}

/// Resolves the transaction's intent on a key. False when there is none: it was resolved before, or never written.
///
/// # Errors
/// [`EngineError`] when the store cannot be read; `Corrupt` when it would commit below a committed version.
pub fn resolve_key(
    overlay: &mut Overlay<'_>,
    stats: &mut MvccStats,
    key: &[u8],
    resolution: &Resolution,
) -> Result<bool, EngineError> {
    resolve_key_into(overlay, stats, key, resolution, None)
}

/// The same, but a version goes into `run` instead of the overlay where it can. It is counted in either case.
///
/// REQUIRES: the run has the resolution's timestamp and only lower keys, and the overlay has not written the key.
///
/// # Errors
/// As [`resolve_key`].
pub fn resolve_key_into(
    overlay: &mut Overlay<'_>,
    stats: &mut MvccStats,
    key: &[u8],
    resolution: &Resolution,
    run: Option<&mut CommittedRun>,
) -> Result<bool, EngineError> {
    let state = KeyState::load(overlay, key)?;
    resolve(overlay, stats, state, resolution, run)
}

fn resolve(
    overlay: &mut Overlay<'_>,
    stats: &mut MvccStats,
    mut state: KeyState,
    resolution: &Resolution,
    run: Option<&mut CommittedRun>,
) -> Result<bool, EngineError> {
    let Some((intent, _)) = state.intent.as_ref().filter(|(intent, _)| intent.txn.id == resolution.txn) else {
        return Ok(false);
    };
    match resolution.status {
        TxnStatus::Committed if intent.txn.epoch == resolution.epoch => {
            if resolution.timestamp <= state.newest_timestamp() {
                return Err(EngineError::Corrupt(format!(
                    "transaction {} committed at {}, below a version at {}",
                    resolution.txn,
                    resolution.timestamp,
                    state.newest_timestamp()
                )));
            }
            match resolution.committed_value(intent) {
                Some(value) => {
                    let (value, relaxed) = (value.cloned(), intent.txn.relaxed);
                    if run.is_some_and(|run| run.add(&key::unescaped(&state.prefix), value.as_deref(), relaxed)) {
                        state.count_out_intent(stats);
                        state.count_in_version(stats, resolution.timestamp, value.as_deref());
                    } else {
                        state.put_version(overlay, stats, resolution.timestamp, value.as_deref(), relaxed);
                    }
                }
                None => state.remove_intent(overlay, stats),
            }
        }
        TxnStatus::Committed | TxnStatus::Aborted => state.remove_intent(overlay, stats),
        TxnStatus::Pending | TxnStatus::Staging if intent.txn.epoch < resolution.epoch => {
            state.remove_intent(overlay, stats);
        }
        // It has gone back over all that it wrote here.
        TxnStatus::Pending
            if intent.txn.epoch == resolution.epoch && intent.newest(u32::MAX, &resolution.ignored).is_none() =>
        {
            state.remove_intent(overlay, stats);
        }
        TxnStatus::Pending | TxnStatus::Staging => {
            if resolution.timestamp > intent.write_timestamp() {
                let mut intent = intent.clone();
                intent.txn.write_timestamp = resolution.timestamp;
                state.put_intent(overlay, stats, intent);
            }
        }
    }
    Ok(true)
}

/// A search finds so many times as much of a span as of single keys. It is cheaper to resolve, and then is worth a file of the engine's.
const SPAN_FACTOR: usize = 10;

/// What a search for intents may still spend.
#[derive(Clone, Copy, Debug)]
pub struct Search {
    /// Bytes of the intents that it finds, with their keys; those of a span count for less. The first is found whatever its size.
    pub bytes: usize,
    /// Keys that it looks at.
    pub entries: usize,
    /// From so many intents on that have no other key between them, they are told as one span.
    pub neighbours_min: usize,
    /// When it stops early. It still looks at one key or more.
    pub deadline: Option<Instant>,
}

impl Search {
    /// One that finds all there is, key by key.
    pub const UNBOUNDED: Search =
        Search { bytes: usize::MAX, entries: usize::MAX, neighbours_min: usize::MAX, deadline: None };

    /// The keys between two readings of the clock.
    const CLOCK_INTERVAL: usize = 256;

    /// Counts one key. After the deadline, that uses up all the others too.
    pub(super) fn count_entry(&mut self) {
        self.entries = self.entries.saturating_sub(1);
        if self.entries.is_multiple_of(Self::CLOCK_INTERVAL) && self.deadline.is_some_and(|at| at <= Instant::now()) {
            self.entries = 0;
        }
    }
}

/// Adds to `found` where in `[start, end)` the transaction has intents, as single keys and as spans that hold no other key. Answers where
/// to go on once the search is spent, `None` at the end.
///
/// # Errors
/// [`EngineError`] when the store cannot be read.
pub fn find_intents(
    reader: &dyn Reader,
    (start, end): (&[u8], &[u8]),
    txn: TxnId,
    search: &mut Search,
    found: &mut Vec<Span>,
) -> Result<Option<Bytes>, EngineError> {
    // How many keys in a row have had one, and the prefix of the last.
    let (mut neighbours, mut last, mut resume) = (0, Vec::new(), None);
    let neighbours_min = search.neighbours_min;
    let end_neighbours = |found: &mut Vec<Span>, neighbours: &mut usize, last: &[u8]| {
        if std::mem::take(neighbours) >= neighbours_min {
            found.truncate(found.len() + 1 - neighbours_min);
            found.last_mut().expect("the first of them is left").end = keys::next(&key::unescaped(last));
        }
    };
    walk_keys(reader, (start, end), false, Timestamp::MAX, &mut |prefix, timestamp, value| {
        let is_own = timestamp.is_none() && Intent::owner_of(value)? == txn;
        let share = if neighbours < neighbours_min { 1 } else { SPAN_FACTOR };
        let bytes = if is_own { (prefix.len() + value.len()) / share } else { 0 };
        if search.entries == 0 || (bytes > search.bytes && !found.is_empty()) {
            resume = Some(key::unescaped(prefix));
            return Ok(Next::Stop);
        }
        search.count_entry();
        search.bytes = search.bytes.saturating_sub(bytes);
        if is_own {
            if neighbours < neighbours_min {
                found.push(Span { start: key::unescaped(prefix), end: Bytes::new() });
            }
            neighbours += 1;
            prefix.clone_into(&mut last);
        } else {
            end_neighbours(found, &mut neighbours, &last);
        }
        Ok(Next::Key)
    })?;
    end_neighbours(found, &mut neighbours, &last);
    Ok(resume)
}

/// Resolves the transaction's intents in `[start, end)`: at least one, and no more once they and the values written so far take
/// `max_bytes`. Reads the span in one pass. `run` is that of [`resolve_key_into`].
///
/// # Errors
/// As [`resolve_key`].
pub fn resolve_span(
    overlay: &mut Overlay<'_>,
    stats: &mut MvccStats,
    (start, end): (&[u8], &[u8]),
    resolution: &Resolution,
    max_bytes: usize,
    mut run: Option<&mut CommittedRun>,
) -> Result<ResolveOutcome, EngineError> {
    let rest_from = |key| {
        let end = if end.is_empty() { keys::MAX } else { end };
        Some(Span { start: key, end: Bytes::copy_from_slice(end) })
    };
    let mut found: Vec<KeyState> = Vec::new();
    let (mut outcome, mut bytes) = (ResolveOutcome::default(), overlay.put_bytes());
    bytes += run.as_deref().map_or(0, CommittedRun::size_bytes);
    walk_keys(overlay, (start, end), false, Timestamp::MAX, &mut |prefix, timestamp, value| {
        match timestamp {
            None => {
                let intent = Intent::decode_from(value)?;
                if intent.txn.id != resolution.txn {
                    return Ok(Next::Key);
                }
                if !found.is_empty() && bytes >= max_bytes {
                    outcome.resume = rest_from(key::unescaped(prefix));
                    return Ok(Next::Stop);
                }
                bytes += value.len();
                let (prefix, key_len) = (prefix.to_vec(), key::unescaped_len(prefix));
                found.push(KeyState { prefix, key_len, intent: Some((intent, value.len())), newest: None });
                return Ok(Next::Version);
            }
            Some(timestamp) => {
                if let Some(state) = found.last_mut().filter(|state| state.newest.is_none() && state.prefix == prefix) {
                    state.note_newest(timestamp, value)?;
                }
            }
        }
        Ok(Next::Key)
    })?;
    outcome.resolved = found.len() as u64;
    for state in found {
        resolve(overlay, stats, state, resolution, run.as_deref_mut())?;
    }
    Ok(outcome)
}
