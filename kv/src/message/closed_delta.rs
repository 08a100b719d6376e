//! Lists of closed timestamps, as differences.

use clock::Timestamp;
use prost::Message;

/// See [`super::NodeRequestKind::ClosedDelta`].
#[derive(Clone, PartialEq, Message)]
pub struct ClosedDelta {
    /// The promises are to be confirmed, not learned.
    #[prost(bool, tag = "1")]
    pub is_question: bool,
    /// The difference is from an empty list.
    #[prost(bool, tag = "2")]
    pub is_whole: bool,
    /// The timestamps that most entries have.
    #[prost(message, repeated, tag = "3")]
    pub shared: Vec<Timestamp>,
    /// New and changed entries.
    #[prost(message, repeated, tag = "4")]
    pub changed: Vec<ClosedEntry>,
    /// The ranges that are no longer listed.
    #[prost(uint64, repeated, tag = "5")]
    pub removed: Vec<u64>,
    /// Of all entries of the resulting list.
    #[prost(fixed64, tag = "6")]
    pub checksum: u64,
}

/// A [promise](crate::replica::ClosedTimestamp) that stays the same while a shared timestamp advances.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct ClosedEntry {
    /// Which range.
    #[prost(uint64, tag = "1")]
    pub range_id: u64,
    /// The promise's log index.
    #[prost(uint64, tag = "2")]
    pub index: u64,
    /// The position of its timestamp in [`ClosedDelta::shared`].
    #[prost(uint32, tag = "3")]
    pub shared: u32,
    /// Its timestamp, if that is not among them.
    #[prost(message, optional, tag = "4")]
    pub own: Option<Timestamp>,
}

/// See [`super::NodeAnswerKind::ClosedDelta`].
#[derive(Clone, PartialEq, Message)]
pub struct ClosedDeltaAnswer {
    /// Whether the receiver had the list that the difference is from.
    #[prost(bool, tag = "1")]
    pub is_understood: bool,
    /// For a question, the ranges whose promises it does not confirm, ascending.
    #[prost(uint64, repeated, tag = "2")]
    pub unconfirmed: Vec<u64>,
}
