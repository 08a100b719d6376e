//! Key spans, and the request that checks whether one has changed.

use bytes::Bytes;
use clock::Timestamp;

/// A key span `[start, end)`; an empty `end` means the one key `start`.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Message)]
pub struct Span {
    /// First key, inclusive.
    #[prost(bytes = "bytes", tag = "1")]
    pub start: Bytes,
    /// End, exclusive; empty for the one key `start`.
    #[prost(bytes = "bytes", tag = "2")]
    pub end: Bytes,
}

/// See [`super::RequestKind::Refresh`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Refresh {
    /// What was read.
    #[prost(message, required, tag = "1")]
    pub span: Span,
    /// The timestamp it was read at, exclusive.
    #[prost(message, required, tag = "2")]
    pub from: Timestamp,
    // The upper end, inclusive, is the read timestamp of the batch's transaction.
    /// All that was read is that keys exist: only deletions count.
    #[prost(bool, tag = "3")]
    pub only_deletions: bool,
    /// As [`super::Put::locked_at`], for one key that was locked against deletion.
    #[prost(uint32, optional, tag = "4")]
    pub locked_at: Option<u32>,
}
