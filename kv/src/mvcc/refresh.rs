//! Refresh: whether what was read at one timestamp would read the same at a later one.

use bytes::Bytes;
use clock::Timestamp;

use super::key_walk::{Next, walk_keys};
use super::value::{Intent, VersionRef};
use super::{FoundIntent, MAX_BLOCKED, ReadAt, key};
use crate::api::TxnStatus;
use crate::engine::{EngineError, Head, Reader};

/// Whether a span is as it was.
#[derive(Clone, Debug, PartialEq)]
pub enum RefreshOutcome {
    /// Nothing was written to it.
    Unchanged,
    /// Something was.
    Changed {
        /// Where.
        key: Bytes,
        /// The version met.
        timestamp: Timestamp,
    },
    /// Other transactions' intents may yet commit in between; nothing committed was met.
    Blocked(Vec<FoundIntent>),
}

/// Which versions a refresh minds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Changes {
    /// All.
    Any,
    /// Tombstones.
    Deletions,
}

impl Changes {
    fn include(self, version: &[u8]) -> Result<bool, EngineError> {
        Ok(self == Changes::Any || VersionRef::decode(version)?.is_tombstone())
    }
}

/// Checks that nothing was written to `[start, end)` above `from` and at or below the read timestamp of `to`, save by its transaction. An
/// empty `end` is the end of the keyspace. REQUIRES: `from` at or above the garbage collection threshold.
///
/// # Errors
/// [`EngineError`] when the store cannot be read.
pub fn refresh(
    reader: &dyn Reader,
    start: &[u8],
    end: &[u8],
    from: Timestamp,
    to: &ReadAt<'_>,
    changes: Changes,
) -> Result<RefreshOutcome, EngineError> {
    if start.len() + 1 == end.len() && end.starts_with(start) && end.ends_with(&[0]) {
        return refresh_key(reader, start, from, to, changes);
    }
    let mut blocked = Vec::new();
    let mut changed = None;
    walk_keys(reader, (start, end), false, from, &mut |prefix, timestamp, value| {
        match timestamp {
            None => match refresh_intent(prefix, value, from, to, changes)? {
                RefreshOutcome::Unchanged => {}
                RefreshOutcome::Blocked(intents) => blocked.extend(intents),
                found => changed = Some(found),
            },
            Some(timestamp) if timestamp <= from => return Ok(Next::Key),
            Some(timestamp) if timestamp <= to.read_timestamp && changes.include(value)? => {
                changed = Some(RefreshOutcome::Changed { key: key::unescaped(prefix), timestamp });
            }
            Some(_) => {}
        }
        Ok(if changed.is_none() && blocked.len() < MAX_BLOCKED { Next::Version } else { Next::Stop })
    })?;
    Ok(match changed {
        Some(changed) => changed,
        None if blocked.is_empty() => RefreshOutcome::Unchanged,
        None => RefreshOutcome::Blocked(blocked),
    })
}

/// The same for one key, as a point read goes about it.
fn refresh_key(
    reader: &dyn Reader,
    key: &[u8],
    from: Timestamp,
    to: &ReadAt<'_>,
    changes: Changes,
) -> Result<RefreshOutcome, EngineError> {
    let prefix = key::prefix(key);
    let Head { own: intent, first: newest } = reader.head(&prefix)?;
    if newest.map(|(suffix, _)| key::timestamp_of(&suffix)).transpose()? > Some(from) {
        let (start, end) = key::versions_of_prefix(&prefix, to.read_timestamp);
        let mut cursor = reader.cursor(&start, &end, false);
        while cursor.advance()? {
            let timestamp = key::version_timestamp(cursor.key(), prefix.len())?;
            if timestamp <= from {
                break;
            }
            if changes.include(cursor.value())? {
                return Ok(RefreshOutcome::Changed { key: Bytes::copy_from_slice(key), timestamp });
            }
        }
    }
    match intent {
        Some(encoded) => refresh_intent(&prefix, &encoded, from, to, changes),
        None => Ok(RefreshOutcome::Unchanged),
    }
}

/// The same for one intent. That of a transaction which is known to have committed is the version that it will be.
fn refresh_intent(
    prefix: &[u8],
    encoded: &[u8],
    from: Timestamp,
    to: &ReadAt<'_>,
    changes: Changes,
) -> Result<RefreshOutcome, EngineError> {
    let owner = Intent::owner_of(encoded)?;
    if to.txn.is_some_and(|txn| txn.id == owner) {
        return Ok(RefreshOutcome::Unchanged);
    }
    let (intent, key) = (Intent::decode_from(encoded)?, || key::unescaped(prefix));
    Ok(match to.known.iter().find(|known| known.txn == owner && known.status == TxnStatus::Committed) {
        Some(commit) => {
            let is_minded =
                commit.committed_value(&intent).is_some_and(|value| changes == Changes::Any || value.is_none());
            match commit.timestamp {
                timestamp if is_minded && timestamp > from && timestamp <= to.read_timestamp => {
                    RefreshOutcome::Changed { key: key(), timestamp }
                }
                _ => RefreshOutcome::Unchanged,
            }
        }
        None if intent.write_timestamp() > to.read_timestamp => RefreshOutcome::Unchanged,
        None => RefreshOutcome::Blocked(vec![FoundIntent { key: key(), txn: intent.txn }]),
    })
}
