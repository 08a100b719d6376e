//! The stored values that describe a tree.

use bytes::Bytes;
use prost::Message;

use super::{Result, corrupt};

/// The state of a tree that has split its initial leaf. Every search and every writer reads it.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Head {
    /// Decides the rotation of all points. It never changes.
    #[prost(fixed64, tag = "1")]
    pub seed: u64,
    /// The [`NodeRecord::stamp`] of the root.
    #[prost(fixed64, tag = "2")]
    pub root_stamp: u64,
    /// The leaves that take new entries; at least one.
    #[prost(uint64, tag = "3")]
    pub open_leaves: u64,
    /// The initial leaf is still draining.
    #[prost(bool, tag = "4")]
    pub has_initial_leaf: bool,
    /// The epoch whose fence writers lock. It is 0 in a tree without a head, too.
    #[prost(uint64, tag = "5")]
    pub epoch: u64,
    /// When that began, in nanoseconds since 1970.
    #[prost(uint64, tag = "6")]
    pub epoch_start_ns: u64,
}

/// An inner node.
#[derive(Clone, PartialEq, Message)]
pub(super) struct NodeRecord {
    /// Drawn anew whenever the node or one below it changes, so that a cached copy never needs to be invalidated.
    #[prost(fixed64, tag = "1")]
    pub stamp: u64,
    /// 0 if its children are leaves.
    #[prost(uint32, tag = "2")]
    pub level: u32,
    #[prost(message, repeated, tag = "3")]
    pub children: Vec<ChildRecord>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ChildRecord {
    #[prost(fixed64, tag = "1")]
    pub id: u64,
    /// Of an inner node: its stamp.
    #[prost(fixed64, tag = "2")]
    pub stamp: u64,
    /// Of a leaf: searches read it, but writers no longer choose it.
    #[prost(bool, tag = "3")]
    pub is_draining: bool,
}

pub(super) fn decode<T: Message + Default>(value: &[u8]) -> Result<T> {
    T::decode(value).map_err(corrupt)
}

pub(super) fn encode(record: &impl Message) -> Bytes {
    record.encode_to_vec().into()
}

/// The value of a fence or of a draining leaf's key.
pub(super) fn encode_epoch(epoch: u64) -> Bytes {
    Bytes::copy_from_slice(&epoch.to_be_bytes())
}

pub(super) fn decode_epoch(value: &[u8]) -> Result<u64> {
    Ok(u64::from_be_bytes(value.try_into().map_err(corrupt)?))
}

pub(super) fn encode_centroid(centroid: &[f32]) -> Bytes {
    centroid.iter().flat_map(|x| x.to_le_bytes()).collect()
}

pub(super) fn decode_centroid(value: &[u8]) -> impl Iterator<Item = f32> {
    value.as_chunks().0.iter().map(|bytes| f32::from_le_bytes(*bytes))
}
