//! The point read: the hottest path of the database. The intent and the newest version answer nearly all, and the
//! [row cache](super::CachedEngine) has those; only a read of the past seeks among the versions.

use bytes::{Buf, Bytes};
use clock::Timestamp;

use super::value::{Intent, VersionRef};
use super::{FoundIntent, ReadAt, key};
use crate::engine::{EngineError, Head, Reader};
use crate::mutation::{self, Mutant};

/// What a point read found.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GetOutcome {
    /// The value; `None` when the key does not exist at the read timestamp. Void when `blocked` or `uncertain` is set.
    pub value: Option<Bytes>,
    /// The timestamp of the committed version that was seen, a tombstone's too; `MIN` for none.
    pub observed: Timestamp,
    /// Whether a relaxed transaction wrote that version.
    pub is_relaxed: bool,
    /// Another transaction's intent at or below the read timestamp.
    pub blocked: Option<FoundIntent>,
    /// The newest uncertain version or intent. To be sure, read again at or above it.
    pub uncertain: Option<Timestamp>,
}

/// Reads a key.
///
/// # Errors
/// [`EngineError`] when the store cannot be read.
pub fn get(reader: &dyn Reader, key: &[u8], at: &ReadAt<'_>) -> Result<GetOutcome, EngineError> {
    let prefix = key::prefix(key);
    let mut outcome = GetOutcome::default();
    let Head { own: intent, first: newest } = reader.head(&prefix)?;
    if let Some(intent) = intent {
        match judge(&intent, at)? {
            Verdict::Pass => {}
            Verdict::Blocked(txn) => {
                outcome.blocked = Some(FoundIntent { key: Bytes::copy_from_slice(key), txn });
            }
            Verdict::Uncertain(timestamp) => outcome.uncertain = Some(timestamp),
            Verdict::Visible { value, observed, is_relaxed } => {
                return Ok(GetOutcome { value, observed, is_relaxed, ..outcome });
            }
        }
    }
    let Some((suffix, encoded)) = newest else { return Ok(outcome) };
    let timestamp = key::timestamp_of(&suffix)?;
    if timestamp <= at.read_timestamp {
        let is_relaxed = VersionRef::decode(&encoded)?.is_relaxed();
        return Ok(GetOutcome { observed: timestamp, is_relaxed, value: value_of(encoded)?, ..outcome });
    }
    let (start, end) = key::versions_of_prefix(&prefix, at.read_timestamp.max(at.uncertainty_limit));
    let mut cursor = reader.cursor(&start, &end, false);
    while cursor.advance()? {
        let timestamp = key::version_timestamp(cursor.key(), prefix.len())?;
        if timestamp <= at.read_timestamp {
            outcome.observed = timestamp;
            outcome.is_relaxed = VersionRef::decode(cursor.value())?.is_relaxed();
            outcome.value = value_of(cursor.value_bytes())?;
            break;
        }
        if timestamp <= at.uncertainty_limit && VersionRef::decode(cursor.value())?.is_relaxed() {
            outcome.uncertain = outcome.uncertain.max(Some(timestamp));
        }
    }
    Ok(outcome)
}

/// The value of a version.
fn value_of(mut encoded: Bytes) -> Result<Option<Bytes>, EngineError> {
    if VersionRef::decode(&encoded)?.is_tombstone() {
        return Ok(None);
    }
    encoded.advance(1);
    Ok(Some(encoded))
}

/// What an intent is to a reader.
pub(super) enum Verdict {
    /// Nothing: it lies above the reader, or belongs to an epoch or sequence of its own that does not count.
    Pass,
    /// It stands above all versions: the reader's own write, or one that has committed at `observed`.
    Visible { value: Option<Bytes>, observed: Timestamp, is_relaxed: bool },
    /// In the way.
    Blocked(crate::api::TxnMeta),
    /// Possibly committed before the reader began.
    Uncertain(Timestamp),
}

/// Judges an intent by its engine value.
pub(super) fn judge(encoded: &[u8], at: &ReadAt<'_>) -> Result<Verdict, EngineError> {
    let intent = Intent::decode_from(encoded)?;
    if let Some(own) = at.txn.filter(|txn| txn.id == intent.txn.id) {
        return Ok(match intent.own_value(own) {
            Some(value) => Verdict::Visible { value: value.cloned(), observed: Timestamp::MIN, is_relaxed: false },
            None => Verdict::Pass,
        });
    }
    let timestamp = match at.known.iter().find(|known| known.txn == intent.txn.id) {
        Some(known) => match known.committed_value(&intent) {
            None => return Ok(Verdict::Pass),
            Some(value) if known.timestamp <= at.read_timestamp => {
                return Ok(Verdict::Visible {
                    value: value.cloned(),
                    observed: known.timestamp,
                    is_relaxed: intent.txn.relaxed,
                });
            }
            Some(_) => known.timestamp,
        },
        None => intent.write_timestamp(),
    };
    if timestamp <= at.read_timestamp && !mutation::is(Mutant::IntentPassedOver) {
        return Ok(Verdict::Blocked(intent.txn));
    }
    if timestamp <= at.uncertainty_limit && intent.txn.relaxed {
        return Ok(Verdict::Uncertain(timestamp));
    }
    Ok(Verdict::Pass)
}

/// The timestamp of the newest committed version of a key, tombstones included.
///
/// # Errors
/// [`EngineError`] when the store cannot be read.
pub fn newest_version(reader: &dyn Reader, key: &[u8]) -> Result<Option<Timestamp>, EngineError> {
    reader.head(&key::prefix(key))?.first.map(|(suffix, _)| key::timestamp_of(&suffix)).transpose()
}
