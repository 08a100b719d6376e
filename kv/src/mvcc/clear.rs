//! Removal of everything in a span, versions and intents, without a trace.

use bytes::Bytes;

use super::MvccStats;
use super::key;
use super::stats::{compute_stats, walk};
use crate::api::Span;
use crate::engine::{EngineError, Overlay};
use crate::keys;

/// Bytes of engine keys after which a call stops, even among the versions of one key, so that its command can be proposed.
const REMOVED_BYTES_MAX: usize = 4 << 20;

/// Removes everything on the keys in `[start, end)`, at most `max_keys` of them (0 for no limit); returns what is left of the
/// span when a limit was reached. REQUIRES: nobody can read the span any more.
///
/// # Errors
/// [`EngineError`] when the store cannot be read.
pub fn clear_span(
    overlay: &mut Overlay<'_>,
    stats: &mut MvccStats,
    start: &[u8],
    end: &[u8],
    max_keys: u64,
) -> Result<Option<Span>, EngineError> {
    let mut removed: Vec<Bytes> = Vec::new();
    let mut keys_met = 0;
    let mut removed_bytes = 0;
    let mut rest_start = None;
    walk(overlay, start, end, |entry| {
        keys_met += u64::from(entry.first_of_key);
        if (max_keys > 0 && keys_met > max_keys) || removed_bytes >= REMOVED_BYTES_MAX {
            rest_start = Some(key::unescaped(entry.prefix));
            return Ok(false);
        }
        removed_bytes += entry.engine_key.len();
        removed.push(Bytes::copy_from_slice(entry.engine_key));
        Ok(true)
    })?;

    // The key where the walk stopped may lose some versions, so it is counted before and after.
    let counted_end = rest_start.as_deref().map_or_else(|| Bytes::copy_from_slice(end), keys::next);
    stats.subtract(&compute_stats(overlay, start, &counted_end)?);
    removed.into_iter().for_each(|engine_key| overlay.delete(engine_key));
    if let Some(last) = &rest_start {
        stats.add(&compute_stats(overlay, last, &counted_end)?);
    }

    let end = if end.is_empty() { keys::MAX } else { end };
    Ok(rest_start.map(|start| Span { start, end: Bytes::copy_from_slice(end) }))
}
