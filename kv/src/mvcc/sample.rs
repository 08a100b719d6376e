//! Chooses a systematic random sample of a span, without reading the rest of it.
//!
//! ```text
//!   position, in bytes   ├──▓▓▓─────────▓▓▓─────────▓▓▓──────┤   windows: one part wide, one stride apart, at a random phase
//!   bisection            ├────────────────┼──────────────────┤
//!                        ├───────┼────────┤        ...            a piece that meets no window is skipped
//!                        ├─┼▓▓┼──┤                                a small piece is chosen if it starts in a window
//! ```
//!
//! Invariant (`sample_is_uniform`): every key is chosen with the same probability. The pieces and their positions depend on the
//! engine's estimates, but not on the phase. Wrong estimates therefore make parts uneven, and never bias the sample.

#[cfg(test)]
mod tests;

use bytes::Bytes;
use kv_engine::SpanSizes;

use super::key;
use crate::api::{Sampled, Sampling, Span};
use crate::engine::{EngineError, Reader};
use crate::keys;

/// After so many bisections that leave one side empty, the piece's first and last keys are looked up. Each lookup reads blocks.
const BLIND_BISECTIONS: usize = 4;

/// Samples a span of a range, which holds `range_bytes` before compression.
///
/// # Errors
/// [`EngineError`] when the store cannot be read.
pub(crate) fn sample(
    reader: &dyn Reader,
    (range, range_bytes): (&Span, u64),
    span: Span,
    sampling: Sampling,
) -> Result<Sampled, EngineError> {
    let (range_start, range_end) = key::span(&range.start, &range.end);
    let sampler = Sampler { reader, sizes: reader.span_sizes(&range_start, &range_end)?, sampling };

    let estimate = |span: &Span| sampler.estimate(&span.start, &span.end);
    let bytes = share(range_bytes, estimate(&span), estimate(range));
    let end = span.end.clone();
    let parts =
        if sampling.part_bytes == 0 { Vec::new() } else { sampler.choose(Piece { span, position: 0, bytes })? };
    Ok(Sampled { parts, bytes, end })
}

/// A span, with its place among the bytes of all that is sampled.
struct Piece {
    span: Span,
    position: u64,
    bytes: u64,
}

struct Sampler<'a> {
    reader: &'a dyn Reader,
    sizes: SpanSizes<'a>,
    sampling: Sampling,
}

impl Sampler<'_> {
    fn choose(&self, whole: Piece) -> Result<Vec<Span>, EngineError> {
        let (mut pending, mut parts) = (vec![whole], Vec::<Span>::new());
        while let Some(piece) = pending.pop() {
            let distance = self.distance_to_window(piece.position);
            if distance > piece.bytes {
                continue;
            }

            if piece.bytes > self.sampling.part_bytes
                && let Some((left, right)) = self.bisect(&piece)?
            {
                pending.extend([right, left]);
            } else if distance == 0 {
                match parts.last_mut() {
                    Some(last) if last.end == piece.span.start => last.end = piece.span.end,
                    _ => parts.push(piece.span),
                }
            }
        }
        Ok(parts)
    }

    /// The bytes from a position to the next window; 0 within one.
    fn distance_to_window(&self, position: u64) -> u64 {
        let Sampling { part_bytes, stride_bytes, phase } = self.sampling;
        let offset = (position + phase % stride_bytes) % stride_bytes;
        if offset < part_bytes { 0 } else { stride_bytes - offset }
    }

    /// Divides a piece so that both sides hold something. `None` if its bytes belong to one key.
    fn bisect(&self, Piece { span, position, bytes }: &Piece) -> Result<Option<(Piece, Piece)>, EngineError> {
        let mut bounds = span.clone();
        loop {
            for _ in 0..BLIND_BISECTIONS {
                let Some(middle) = key_between(&bounds.start, &bounds.end) else { return Ok(None) };
                match (self.estimate(&span.start, &middle), self.estimate(&middle, &span.end)) {
                    (0, 0) => return Ok(None),
                    (0, _) => bounds.start = middle,
                    (_, 0) => bounds.end = middle,
                    (left, right) => {
                        let left_bytes = share(*bytes, left, left + right);
                        let left = Span { start: span.start.clone(), end: middle.clone() };
                        let right = Span { start: middle, end: span.end.clone() };
                        return Ok(Some((
                            Piece { span: left, position: *position, bytes: left_bytes },
                            Piece { span: right, position: position + left_bytes, bytes: bytes - left_bytes },
                        )));
                    }
                }
            }

            // The keys may share a long prefix, which would take eight bisections for each byte.
            let (Some(first), Some(last)) = (self.outermost_key(&bounds, false)?, self.outermost_key(&bounds, true)?)
            else {
                return Ok(None);
            };
            bounds = Span { start: first, end: keys::next(&last) };
        }
    }

    fn estimate(&self, start: &[u8], end: &[u8]) -> u64 {
        (self.sizes)(&key::prefix(start), &key::prefix(end))
    }

    fn outermost_key(&self, span: &Span, reverse: bool) -> Result<Option<Bytes>, EngineError> {
        let (start, end) = key::span(&span.start, &span.end);
        let mut cursor = self.reader.cursor(&start, &end, reverse);
        cursor.advance()?.then(|| key::decode(cursor.key()).map(|(key, _)| key)).transpose()
    }
}

/// `part / whole` of the bytes, and at most all of them.
fn share(bytes: u64, part: u64, whole: u64) -> u64 {
    (u128::from(bytes) * u128::from(part.min(whole)) / u128::from(whole.max(1))) as u64
}

/// A key about halfway between two others, and equal to neither.
fn key_between(start: &[u8], end: &[u8]) -> Option<Bytes> {
    let shared = start.iter().zip(end).take_while(|(one, other)| one == other).count();
    let digits = |key: &[u8]| u64::from_be_bytes(std::array::from_fn(|at| key.get(shared + at).copied().unwrap_or(0)));

    let halfway = [&start[..shared], &digits(start).midpoint(digits(end)).to_be_bytes()].concat();
    // Keys such as `01 ff ff …` and `02 00 00 …` are too close for that.
    let first_difference = end.get(..=shared)?.to_vec();
    [halfway, first_difference].into_iter().find(|key| start < &key[..] && &key[..] < end).map(Bytes::from)
}
