//! Writes: an intent for a transaction still under way, or a committed version at once.

use bytes::Bytes;
use clock::Timestamp;
use prost::Message;

use super::MvccStats;
use super::value::{Intent, MARKS_LEN, VersionRef, encode_version};
use super::{FoundIntent, key};
use crate::api::TxnMeta;
use crate::engine::{EngineError, Head, Overlay, Reader};

/// In what form a write is left.
#[derive(Clone, Copy, Debug)]
pub enum WriteMode<'a> {
    /// As an intent, at or above the transaction's write timestamp.
    Intent {
        /// The transaction.
        txn: &'a TxnMeta,
        /// The number of the write within it.
        sequence: u32,
    },
    /// As a committed version, at exactly this timestamp.
    Committed {
        /// The commit timestamp.
        commit_timestamp: Timestamp,
        /// Whether it gives up commit wait.
        relaxed: bool,
        /// The transaction, if there is one; an intent of its own is replaced.
        txn: Option<&'a TxnMeta>,
    },
}

/// What became of a write.
#[derive(Clone, Debug, PartialEq)]
pub enum WriteOutcome {
    /// It is in the overlay.
    Written {
        /// Where it stands: for an intent possibly above the transaction's write timestamp.
        write_timestamp: Timestamp,
        /// The newest committed version below it, tombstones included; `MIN` for none. When it lies above the
        /// transaction's read timestamp, the transaction must refresh to it, or restart.
        newest: Timestamp,
        /// Since when the key had a value for this writer: `MIN` for one of its own, `None` if it had none.
        live_since: Option<Timestamp>,
    },
    /// A version stands at or above the commit timestamp. Nothing was written.
    TooOld {
        /// The newest committed version.
        newest: Timestamp,
    },
    /// Another transaction's intent stands in the way. Nothing was written.
    Blocked(FoundIntent),
    /// The transaction was restarted since: its intent is of a later epoch. Nothing was written.
    StaleEpoch,
}

/// Everything on a key that a write must know.
pub(super) struct KeyState {
    pub(super) prefix: Vec<u8>,
    pub(super) key_len: usize,
    /// With the length of its encoding.
    pub(super) intent: Option<(Intent, usize)>,
    /// The newest committed version: timestamp, whether it is live, length of its encoding.
    pub(super) newest: Option<(Timestamp, bool, usize)>,
}

impl KeyState {
    pub(super) fn load(reader: &dyn Reader, key: &[u8]) -> Result<Self, EngineError> {
        let prefix = key::prefix(key);
        let mut state = KeyState { prefix, key_len: key.len(), intent: None, newest: None };
        let Head { own: intent, first: newest } = reader.head(&state.prefix)?;
        if let Some(encoded) = intent {
            state.intent = Some((Intent::decode_from(&encoded)?, encoded.len()));
        }
        if let Some((suffix, encoded)) = newest {
            state.note_newest(key::timestamp_of(&suffix)?, &encoded)?;
        }
        Ok(state)
    }

    pub(super) fn note_newest(&mut self, timestamp: Timestamp, encoded: &[u8]) -> Result<(), EngineError> {
        self.newest = Some((timestamp, !VersionRef::decode(encoded)?.is_tombstone(), encoded.len()));
        Ok(())
    }

    pub(super) fn newest_timestamp(&self) -> Timestamp {
        self.newest.map_or(Timestamp::MIN, |(timestamp, ..)| timestamp)
    }

    /// See [`WriteOutcome::Written`]. REQUIRES: the intent, if there is one, is the writer's.
    fn live_since(&self, mode: WriteMode<'_>) -> Option<Timestamp> {
        let own = self.intent.as_ref().and_then(|(intent, _)| match mode {
            // Not the write itself, which may have come before.
            WriteMode::Intent { txn, sequence } => intent.own_value_through(txn, sequence.checked_sub(1)?),
            WriteMode::Committed { txn, .. } => intent.own_value(txn?),
        });
        match own {
            Some(value) => value.map(|_| Timestamp::MIN),
            None => self.newest.and_then(|(timestamp, is_live, _)| is_live.then_some(timestamp)),
        }
    }

    /// Sets the intent.
    pub(super) fn put_intent(&mut self, overlay: &mut Overlay<'_>, stats: &mut MvccStats, intent: Intent) {
        match &self.intent {
            Some((_, length)) => stats.intent(-1, *length),
            None if self.newest.is_none() => stats.key(1, self.key_len),
            None => {}
        }
        let encoded = intent.encode_to_vec();
        stats.intent(1, encoded.len());
        self.intent = Some((intent, encoded.len()));
        overlay.put(self.prefix.clone(), encoded);
    }

    /// Removes the intent, if there is one.
    pub(super) fn remove_intent(&mut self, overlay: &mut Overlay<'_>, stats: &mut MvccStats) {
        if self.count_out_intent(stats) {
            overlay.delete(self.prefix.clone());
        }
    }

    /// Takes it that the intent is gone; whether there was one.
    pub(super) fn count_out_intent(&mut self, stats: &mut MvccStats) -> bool {
        let Some((_, length)) = self.intent.take() else { return false };
        stats.intent(-1, length);
        if self.newest.is_none() {
            stats.key(-1, self.key_len);
        }
        true
    }

    /// Takes it that a version is added above all others. REQUIRES: there is no intent.
    pub(super) fn count_in_version(&mut self, stats: &mut MvccStats, timestamp: Timestamp, value: Option<&[u8]>) {
        assert!(timestamp > self.newest_timestamp(), "versions_rise: a version is only added above the newest");
        match self.newest {
            Some((_, true, length)) => stats.live(-1, self.key_len, length),
            Some(_) => {}
            None => stats.key(1, self.key_len),
        }
        let length = MARKS_LEN + value.map_or(0, <[u8]>::len);
        stats.version(1, length);
        if value.is_some() {
            stats.live(1, self.key_len, length);
        }
        self.newest = Some((timestamp, value.is_some(), length));
    }

    /// Adds a version above all others, in place of the intent if there is one.
    pub(super) fn put_version(
        &mut self,
        overlay: &mut Overlay<'_>,
        stats: &mut MvccStats,
        commit_timestamp: Timestamp,
        value: Option<&[u8]>,
        relaxed: bool,
    ) {
        self.remove_intent(overlay, stats);
        self.count_in_version(stats, commit_timestamp, value);
        let mut engine_key = Vec::with_capacity(self.prefix.len() + key::VERSION_SUFFIX_LEN);
        engine_key.extend_from_slice(&self.prefix);
        key::put_timestamp(&mut engine_key, commit_timestamp);
        overlay.put(engine_key, encode_version(value, relaxed));
    }
}

/// The state of a key that has no intent, and that the current batch has not written.
#[derive(Clone, Copy, Debug, Default)]
pub struct Unwritten {
    /// The timestamp of its newest version.
    pub newest: Option<Timestamp>,
    /// Whether that version has a value.
    pub is_live: bool,
}

impl Unwritten {
    /// `None` if the key has an intent, or had one that the overlay has resolved.
    ///
    /// # Errors
    /// [`EngineError`] when the store cannot be read.
    pub fn find(overlay: &Overlay<'_>, key: &[u8]) -> Result<Option<Self>, EngineError> {
        let state = KeyState::load(overlay, key)?;
        let is_live = state.newest.is_some_and(|(_, is_live, _)| is_live);
        let found = Unwritten { newest: state.newest.map(|(timestamp, ..)| timestamp), is_live };
        Ok((state.intent.is_none() && !overlay.is_written(&state.prefix)).then_some(found))
    }

    /// Counts the key if it is new, as it gets an intent.
    pub fn count_key(&self, stats: &mut MvccStats, key: &[u8]) {
        if self.newest.is_none() {
            stats.key(1, key.len());
        }
    }
}

/// Writes a committed version in the past, unless the key has one that is at least as new. An intent above it stays.
///
/// # Errors
/// [`EngineError`] when the store cannot be read.
pub fn backfill(
    overlay: &mut Overlay<'_>,
    stats: &mut MvccStats,
    key: &[u8],
    value: &[u8],
    write_timestamp: Timestamp,
) -> Result<WriteOutcome, EngineError> {
    let mut state = KeyState::load(overlay, key)?;
    let newest = state.newest_timestamp();
    if write_timestamp <= newest {
        return Ok(WriteOutcome::TooOld { newest });
    }

    let intent = state.intent.as_ref().map(|(intent, _)| intent.clone());
    if let Some(intent) = intent.as_ref().filter(|intent| intent.write_timestamp() <= write_timestamp) {
        return Ok(WriteOutcome::Blocked(FoundIntent { key: Bytes::copy_from_slice(key), txn: intent.txn.clone() }));
    }

    let live_since = state.newest.and_then(|(timestamp, is_live, _)| is_live.then_some(timestamp));
    state.put_version(overlay, stats, write_timestamp, Some(value), false);
    if let Some(intent) = intent {
        state.put_intent(overlay, stats, intent);
    }
    Ok(WriteOutcome::Written { write_timestamp, newest, live_since })
}

/// Writes a key; without a value it deletes it. The statistics are adjusted by what changed.
///
/// # Errors
/// [`EngineError`] when the store cannot be read.
pub fn write(
    overlay: &mut Overlay<'_>,
    stats: &mut MvccStats,
    key: &[u8],
    value: Option<Bytes>,
    mode: WriteMode<'_>,
) -> Result<WriteOutcome, EngineError> {
    let mut state = KeyState::load(overlay, key)?;
    let txn = match mode {
        WriteMode::Intent { txn, .. } => Some(txn),
        WriteMode::Committed { txn, .. } => txn,
    };
    if let Some((intent, _)) = &state.intent {
        match txn {
            Some(txn) if txn.id == intent.txn.id && txn.epoch < intent.txn.epoch => {
                return Ok(WriteOutcome::StaleEpoch);
            }
            Some(txn) if txn.id == intent.txn.id => {}
            _ => {
                let found = FoundIntent { key: Bytes::copy_from_slice(key), txn: intent.txn.clone() };
                return Ok(WriteOutcome::Blocked(found));
            }
        }
    }
    let (newest, live_since) = (state.newest_timestamp(), state.live_since(mode));
    match mode {
        WriteMode::Committed { commit_timestamp, relaxed, .. } => {
            if commit_timestamp <= newest {
                return Ok(WriteOutcome::TooOld { newest });
            }
            state.put_version(overlay, stats, commit_timestamp, value.as_deref(), relaxed);
            Ok(WriteOutcome::Written { write_timestamp: commit_timestamp, newest, live_since })
        }
        WriteMode::Intent { txn, sequence } => {
            let before = state.intent.as_ref().map(|(intent, _)| intent);
            let above_newest = if newest.is_min() { newest } else { newest.next() };
            let stood_at = before.map_or(Timestamp::MIN, Intent::write_timestamp);
            let write_timestamp = txn.write_timestamp.max(above_newest).max(stood_at);
            let mut intent = match before {
                Some(intent) if intent.txn.epoch == txn.epoch => {
                    let mut intent = intent.clone();
                    intent.add(sequence, value);
                    intent.txn = TxnMeta { sequence: intent.txn.sequence, ..txn.clone() };
                    intent
                }
                _ => Intent { txn: TxnMeta { sequence, ..txn.clone() }, value, history: Vec::new() },
            };
            intent.txn.write_timestamp = write_timestamp;
            // What counts is said by whoever reads or resolves.
            intent.txn.ignored = Vec::new();
            intent.txn.held_since = None;
            state.put_intent(overlay, stats, intent);
            Ok(WriteOutcome::Written { write_timestamp, newest, live_since })
        }
    }
}
