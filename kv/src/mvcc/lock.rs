//! Replicated locks: what `SELECT … FOR UPDATE` and its kin leave in the engine.
//!
//! ```text
//!   \x01 k <key> l    ─▶    [T1 share, sequence 3] [T2 share, sequence 1] [T1 …]
//! ```
//!
//! They lie apart from the versions, so that readers never meet them, and among what a range keeps by key, so that they go wherever
//! the key does. One entry holds all locks on a key: a write, which must look, pays a point lookup that a filter answers.
//!
//! They are resolved as intents are, by the same requests, and have sequence numbers as writes do. So a release that arrives late
//! cannot take away a lock that was taken again since. Source: CockroachDB's replicated lock table.

use bytes::Bytes;
use prost::Message;

use super::{Resolution, Search};
use crate::api::{LockStrength, SequenceSpan, Span, TxnId, TxnMeta, TxnStatus};
use crate::engine::{EngineError, Overlay, Reader};
use crate::keys;

/// One transaction's lock on a key. It has one for each strength that it has asked for.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ReplicatedLock {
    /// Whose it is; `sequence` is the lock's own.
    #[prost(message, required, tag = "1")]
    pub txn: TxnMeta,
    /// How strong.
    #[prost(enumeration = "LockStrength", tag = "2")]
    pub strength: i32,
}

#[derive(Clone, PartialEq, prost::Message)]
struct StoredLocks {
    #[prost(message, repeated, tag = "1")]
    locks: Vec<ReplicatedLock>,
}

impl ReplicatedLock {
    fn is_among(&self, ignored: &[SequenceSpan]) -> bool {
        ignored.iter().any(|span| span.contains(self.txn.sequence))
    }
}

fn decode(bytes: &[u8]) -> Result<Vec<ReplicatedLock>, EngineError> {
    let corrupt = |error| EngineError::Corrupt(format!("the locks on a key do not decode: {error}"));
    StoredLocks::decode(bytes).map(|stored| stored.locks).map_err(corrupt)
}

fn store(overlay: &mut Overlay<'_>, key: &[u8], locks: Vec<ReplicatedLock>) {
    match locks.is_empty() {
        true => overlay.delete(keys::replicated_locks(key)),
        false => overlay.put(keys::replicated_locks(key), StoredLocks { locks }.encode_to_vec()),
    }
}

/// The replicated locks on a key. One point lookup.
///
/// # Errors
/// [`EngineError`] when the store cannot be read.
pub fn locks_on(reader: &dyn Reader, key: &[u8]) -> Result<Vec<ReplicatedLock>, EngineError> {
    reader.get(&keys::replicated_locks(key))?.map_or(Ok(Vec::new()), |bytes| decode(&bytes))
}

/// Adds a lock, unless its transaction has one of that strength that counts. REQUIRES: nobody else has one that conflicts.
///
/// # Errors
/// As [`locks_on`].
pub fn acquire_lock(
    overlay: &mut Overlay<'_>,
    key: &[u8],
    txn: &TxnMeta,
    strength: LockStrength,
    sequence: u32,
) -> Result<(), EngineError> {
    let mut locks = locks_on(overlay, key)?;
    let is_compatible = |lock: &ReplicatedLock| lock.txn.id == txn.id || !lock.strength().conflicts_with(strength);
    assert!(locks.iter().all(is_compatible), "lock_exclusive: another holds the key that {} locks", txn.id);
    // One that it has gone back over does not serve: its release may be on the way.
    locks.retain(|lock| lock.txn.id != txn.id || !lock.is_among(&txn.ignored));
    let serves = |lock: &ReplicatedLock| lock.txn.id == txn.id && lock.strength() == strength;
    if !locks.iter().any(serves) {
        let txn = TxnMeta { sequence, ignored: Vec::new(), held_since: None, ..txn.clone() };
        locks.push(ReplicatedLock { txn, strength: strength as i32 });
        store(overlay, key, locks);
    }
    Ok(())
}

/// Removes a transaction's locks on a key: all if it has ended, else those that it has gone back over. Answers how strongly it held
/// the key before, and how strongly it does now.
///
/// # Errors
/// As [`locks_on`].
pub fn resolve_locks(
    overlay: &mut Overlay<'_>,
    key: &[u8],
    resolution: &Resolution,
) -> Result<(LockStrength, LockStrength), EngineError> {
    let has_ended = matches!(resolution.status, TxnStatus::Committed | TxnStatus::Aborted);
    let strongest = |locks: &[ReplicatedLock]| {
        let own = locks.iter().filter(|lock| lock.txn.id == resolution.txn);
        own.map(ReplicatedLock::strength).max().unwrap_or(LockStrength::None)
    };
    let mut locks = locks_on(overlay, key)?;
    let (count, before) = (locks.len(), strongest(&locks));
    locks.retain(|lock| lock.txn.id != resolution.txn || !(has_ended || lock.is_among(&resolution.ignored)));
    let after = strongest(&locks);
    if locks.len() < count {
        store(overlay, key, locks);
    }
    Ok((before, after))
}

/// As [`super::find_intents`], of the keys on which the transaction has replicated locks.
///
/// # Errors
/// As [`locks_on`].
pub fn find_locked_keys(
    reader: &dyn Reader,
    (start, end): (&[u8], &[u8]),
    txn: TxnId,
    search: &mut Search,
    found: &mut Vec<Span>,
) -> Result<Option<Bytes>, EngineError> {
    let (from, to) = keys::key_local_span(start, end);
    let mut cursor = reader.cursor(&from, &to, false);
    while cursor.advance()? {
        let is_spent = search.entries == 0 || search.bytes == 0;
        search.count_entry();
        let Some(key) = keys::decode_replicated_locks(cursor.key()) else { continue };
        if is_spent {
            return Ok(Some(key.into()));
        }
        if decode(cursor.value())?.iter().any(|lock| lock.txn.id == txn) {
            search.bytes = search.bytes.saturating_sub(cursor.key().len() + cursor.value().len());
            found.push(Span { start: key.into(), end: Bytes::new() });
        }
    }
    Ok(None)
}

#[cfg(test)]
mod formats;
