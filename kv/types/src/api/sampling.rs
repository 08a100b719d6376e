//! The choice of a random sample of a span, for ANALYZE. Requires cluster version 6.

use bytes::Bytes;

use super::span::Span;

/// Makes a historical [`Scan`](super::Scan) choose parts of its span instead of reading it. The batch has no other request.
///
/// Each key lies in a chosen part with the probability `part_bytes / stride_bytes`.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Sampling {
    /// The approximate size of a part. With 0, the span is only measured.
    #[prost(uint64, tag = "1")]
    pub part_bytes: u64,
    /// The approximate distance from one part's start to the next; at least `part_bytes`.
    #[prost(uint64, tag = "2")]
    pub stride_bytes: u64,
    /// A random number, which places the first part.
    #[prost(fixed64, tag = "3")]
    pub phase: u64,
}

/// The sample of a span's first range.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Sampled {
    /// The chosen parts, ascending and disjoint.
    #[prost(message, repeated, tag = "1")]
    pub parts: Vec<Span>,
    /// The estimated uncompressed size of the span within this range, old versions included.
    #[prost(uint64, tag = "2")]
    pub bytes: u64,
    /// Where the span or the range ends.
    #[prost(bytes = "bytes", tag = "3")]
    pub end: Bytes,
}
