//! The versions of a sorted run, made without a look-up for each key.
//!
//! One cursor goes along with the run to find the keys that exist. Mostly there are none, and it ends at its first step.

use bytes::BytesMut;
use clock::Timestamp;

use super::value::put_version;
use super::{MvccStats, key};
use crate::api::Ingest;
use crate::engine::{EngineError, Reader, WriteBatch};

/// Entries that are stepped over on the way to a key before it is sought.
const STEPS_BEFORE_SEEK: usize = 16;

/// Keys and values share buffers of this size.
const BUFFER_BYTES: usize = 64 << 10;

type Entry<'a> = (&'a [u8], &'a [u8]);

/// Adds a version to the batch for each key of which the reader holds nothing. Answers the other entries, which are left to
/// [`write`](super::write()). REQUIRES: the run is well formed.
///
/// # Errors
/// [`EngineError`] when the store cannot be read.
pub fn ingest<'a>(
    reader: &dyn Reader,
    run: &'a Ingest,
    timestamp: Timestamp,
    batch: &mut WriteBatch,
    stats: &mut MvccStats,
) -> Result<Vec<Entry<'a>>, EngineError> {
    let (from, to) = key::span(&run.span.start, &run.span.end);
    let mut cursor = reader.cursor(&from, &to, false);
    let mut has_entry = cursor.advance()?;
    let (mut existing, mut encoded, mut buffer) = (Vec::new(), Vec::new(), BytesMut::new());
    batch.ops.reserve(run.entries().count());
    for (key, value) in run.entries() {
        encoded.clear();
        key::put_prefix(&mut encoded, key);
        let mut steps = 0;
        while has_entry && cursor.key() < &encoded[..] {
            steps += 1;
            if steps == STEPS_BEFORE_SEEK {
                cursor = reader.cursor(&encoded, &to, false);
            }
            has_entry = cursor.advance()?;
        }
        if has_entry && cursor.key().starts_with(&encoded) {
            existing.push((key, value));
            continue;
        }
        key::put_timestamp(&mut encoded, timestamp);
        let key_len = encoded.len();
        put_version(&mut encoded, Some(value), false);
        stats.key(1, key.len());
        stats.version(1, encoded.len() - key_len);
        stats.live(1, key.len(), encoded.len() - key_len);
        if buffer.capacity() < encoded.len() {
            buffer = BytesMut::with_capacity(encoded.len().max(BUFFER_BYTES));
        }
        buffer.extend_from_slice(&encoded);
        batch.put(buffer.split_to(key_len), buffer.split());
    }
    Ok(existing)
}
