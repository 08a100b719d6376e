//! How much a range holds, kept exactly by deltas.

use clock::Timestamp;

use super::key;
use super::value::VersionRef;
use crate::api::MvccStats;
use crate::engine::{EngineError, Reader};

/// One engine entry of a walk over versioned keys.
pub(super) struct Entry<'a> {
    /// Bytes up to and including the terminator; changes exactly when the key does.
    pub prefix: &'a [u8],
    /// Whether the key differs from the entry before.
    pub first_of_key: bool,
    /// `None` for the intent.
    pub timestamp: Option<Timestamp>,
    /// The engine key.
    pub engine_key: &'a [u8],
    /// The engine value.
    pub value: &'a [u8],
}

/// Walks the engine entries of keys in `[start, end)` in order, until `visit` returns false.
pub(super) fn walk(
    reader: &dyn Reader,
    start: &[u8],
    end: &[u8],
    mut visit: impl FnMut(&Entry<'_>) -> Result<bool, EngineError>,
) -> Result<(), EngineError> {
    let (from, to) = key::span(start, end);
    let mut cursor = reader.cursor(&from, &to, false);
    let mut prefix: Vec<u8> = Vec::new();
    while cursor.advance()? {
        let engine_key = cursor.key();
        let first_of_key = prefix.is_empty() || !engine_key.starts_with(&prefix);
        if first_of_key {
            let length = key::prefix_len(engine_key)?;
            prefix.clear();
            prefix.extend_from_slice(&engine_key[..length]);
        }
        let timestamp = key::suffix_timestamp(engine_key, prefix.len())?;
        let entry = Entry { prefix: &prefix, first_of_key, timestamp, engine_key, value: cursor.value() };
        if !visit(&entry)? {
            break;
        }
    }
    Ok(())
}

/// Counts what stands on the keys in `[start, end)`; an empty `end` is the end of the keyspace. Reads all of it.
///
/// # Errors
/// [`EngineError`] when the store cannot be read.
pub fn compute_stats(reader: &dyn Reader, start: &[u8], end: &[u8]) -> Result<MvccStats, EngineError> {
    let mut stats = MvccStats::default();
    let mut newest_is_ahead = true;
    let mut key = Vec::new();
    walk(reader, start, end, |entry| {
        if entry.first_of_key {
            key.clear();
            key::put_unescaped(&mut key, entry.prefix);
            stats.key(1, key.len());
            newest_is_ahead = true;
        }
        if entry.timestamp.is_none() {
            stats.intent(1, entry.value.len());
            return Ok(true);
        }
        stats.version(1, entry.value.len());
        if newest_is_ahead && !VersionRef::decode(entry.value)?.is_tombstone() {
            stats.live(1, key.len(), entry.value.len());
        }
        newest_is_ahead = false;
        Ok(true)
    })?;
    Ok(stats)
}
