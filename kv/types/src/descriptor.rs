//! What a range is: its bounds, and who holds copies of it.

use std::time::Duration;

use bytes::Bytes;

/// A range's identity, bounds and replicas.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RangeDescriptor {
    /// Identity; never reused.
    #[prost(uint64, tag = "1")]
    pub range_id: u64,
    /// First key, inclusive.
    #[prost(bytes = "bytes", tag = "2")]
    pub start: Bytes,
    /// End, exclusive. Empty stands for the end of the keyspace.
    #[prost(bytes = "bytes", tag = "3")]
    pub end: Bytes,
    /// Rises with each change, and over splits and merges: of two descriptors that share a key, the later one has the higher.
    #[prost(uint64, tag = "4")]
    pub generation: u64,
    /// The copies.
    #[prost(message, repeated, tag = "5")]
    pub replicas: Vec<ReplicaDescriptor>,
    /// The replica ID the next copy gets. Replica IDs are never reused within a range.
    #[prost(uint64, tag = "6")]
    pub next_replica_id: u64,
    /// It was split off by hand, and is not merged into its left neighbour.
    #[prost(bool, tag = "7")]
    pub is_sticky: bool,
    /// It serves nothing, and does not change, until it is known whether it was merged.
    #[prost(message, optional, boxed, tag = "8")]
    pub freeze: Option<Box<Freeze>>,
    /// How far ahead of the present a GLOBAL range closes timestamps; 0 for any other. Requires cluster version 5.
    #[prost(uint32, tag = "9")]
    pub lead_ms: u32,
}

/// Which range a frozen one may be merged into.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Freeze {
    /// The left neighbour.
    #[prost(uint64, tag = "1")]
    pub left_range_id: u64,
    /// Its first key. Whichever range has that key knows what came of the merge.
    #[prost(bytes = "bytes", tag = "2")]
    pub left_start: Bytes,
    /// The one generation of it that may merge.
    #[prost(uint64, tag = "3")]
    pub left_generation: u64,
}

impl Freeze {
    /// Whether this is the left neighbour as it may merge.
    pub fn names(&self, left: &RangeDescriptor) -> bool {
        (self.left_range_id, self.left_generation) == (left.range_id, left.generation)
    }
}

/// One copy of a range.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct ReplicaDescriptor {
    /// Which copy; unique within the range for all time.
    #[prost(uint64, tag = "1")]
    pub replica_id: u64,
    /// The node that holds it.
    #[prost(uint64, tag = "2")]
    pub node_id: u64,
    /// What it takes part in.
    #[prost(enumeration = "ReplicaRole", tag = "3")]
    pub role: i32,
    /// Of a learner: the voter that leaves once this copy votes, so that whoever leads by then knows; 0 for none.
    #[prost(uint64, tag = "4")]
    pub replaces: u64,
}

/// What a replica takes part in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum ReplicaRole {
    /// It votes, and counts for the quorum.
    Voter = 0,
    /// It receives the log, to become a voter.
    Learner = 1,
    /// It receives the log, and stays so: a copy that no write waits for.
    NonVoter = 2,
}

impl RangeDescriptor {
    /// Whether it is that of a replica with data: one that neither waits for its first snapshot, nor has given its keys to a neighbour.
    pub fn is_initialized(&self) -> bool {
        !self.replicas.is_empty()
    }

    /// The lead time of a GLOBAL range.
    pub fn lead(&self) -> Option<Duration> {
        (self.lead_ms > 0).then(|| Duration::from_millis(self.lead_ms.into()))
    }

    /// Whether the key lies in the range.
    pub fn contains(&self, key: &[u8]) -> bool {
        key >= &self.start[..] && (self.end.is_empty() || key < &self.end[..])
    }

    /// Whether the two have a key in common.
    pub fn overlaps(&self, other: &RangeDescriptor) -> bool {
        self.contains(&other.start) || other.contains(&self.start)
    }

    /// Whether this descriptor proves that another range was merged away: a range keeps its first key for as long as it exists.
    pub fn supersedes(&self, other: &RangeDescriptor) -> bool {
        self.range_id != other.range_id && self.contains(&other.start) && self.generation > other.generation
    }

    /// Whether a range begins where this one ends, and both have the same kinds of copies on the same nodes, and no learner.
    pub fn is_aligned_with(&self, right: &RangeDescriptor) -> bool {
        let has_twin =
            |own: &&ReplicaDescriptor| right.replica_on(own.node_id).is_some_and(|twin| twin.role == own.role);
        let shared = self.voters().chain(self.non_voters()).filter(has_twin).count();
        self.end == right.start && shared == self.replicas.len() && shared == right.replicas.len()
    }

    /// The copy on a node.
    pub fn replica_on(&self, node_id: u64) -> Option<&ReplicaDescriptor> {
        self.replicas.iter().find(|replica| replica.node_id == node_id)
    }

    /// The copies that are not meant to vote.
    pub fn non_voters(&self) -> impl Iterator<Item = &ReplicaDescriptor> {
        self.replicas.iter().filter(|replica| replica.role() == ReplicaRole::NonVoter)
    }

    /// Whether a copy is on its way to becoming a voter.
    pub fn has_learners(&self) -> bool {
        self.replicas.iter().any(|replica| replica.role() == ReplicaRole::Learner)
    }

    /// The copies that vote.
    pub fn voters(&self) -> impl Iterator<Item = &ReplicaDescriptor> {
        self.replicas.iter().filter(|replica| replica.role() == ReplicaRole::Voter)
    }
}
