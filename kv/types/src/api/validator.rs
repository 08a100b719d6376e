//! Conditional scans: a client that has kept a page asks whether it still holds, as HTTP's clients do with an entity tag.

use clock::Timestamp;

/// Says of a page that it had the newest version of each of its keys, and no intent, and as of when. It holds for any later read of
/// that span, or of a part of it, at or above `newest`, until the span is written to. Two pages of one span that have the same
/// validator have the same rows.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Validator {
    /// The node that gave it.
    #[prost(uint64, tag = "1")]
    pub node_id: u64,
    /// When that opened the replica. No other replica, and no other life of this one, knows it.
    #[prost(message, required, tag = "2")]
    pub opened: Timestamp,
    /// The last entry of the log that may have written to the span.
    #[prost(uint64, tag = "3")]
    pub index: u64,
    /// The newest version in the span, tombstones included.
    #[prost(message, required, tag = "4")]
    pub newest: Timestamp,
}
