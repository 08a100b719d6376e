//! Which nodes there are, where they listen, and which of them live.
//!
//! ```text
//!   \x03 n <node> ─▶ NodeDescriptor {address, locality}        written when the node starts
//!   \x03 l <node> ─▶ NodeStatus {heartbeat, capacity, …}       written every liveness_interval_ms
//!   \x03 m <node> ─▶ NodeMembership {membership}               written when an operator decommissions the node
//! ```
//!
//! Safety never rests on the timing of heartbeats: leases live in timestamp space, and Raft counts its own votes. They
//! steer placement, and name the missing nodes in errors. Descriptors also tell whether all nodes read one clock.

mod records;
mod regions;
mod registry;
mod round_trips;

use clock::Timestamp;

use crate::locality::Locality;
use crate::placement::DiskRoom;

pub(crate) use records::Records;
pub(crate) use regions::missing_quorum;
pub use registry::{Member, Registry, write_descriptor, write_membership, write_status};

/// The counter that node IDs come from.
pub const NODE_ID_COUNTER: &str = "node-id";

/// Who a node is, as it said when it started.
#[derive(Clone, PartialEq, prost::Message)]
pub struct NodeDescriptor {
    /// Identity; allocated by the cluster, never reused.
    #[prost(uint64, tag = "1")]
    pub node_id: u64,
    /// Where its peers reach it.
    #[prost(string, tag = "2")]
    pub address: String,
    /// Where clients reach it.
    #[prost(string, tag = "3")]
    pub sql_address: String,
    /// Where it stands.
    #[prost(message, required, tag = "4")]
    pub locality: Locality,
    /// When its process started, by its own clock; a newer descriptor replaces an older one.
    #[prost(message, required, tag = "5")]
    pub started: Timestamp,
    /// The version of the program.
    #[prost(string, tag = "6")]
    pub version: String,
    /// The [identity](clock::TimeSource::identity) of its clock.
    #[prost(string, tag = "7")]
    pub clock_identity: String,
    /// The newest cluster version that its binary supports.
    #[prost(uint32, tag = "8")]
    pub newest_version: u32,
    /// The format of its store when it started.
    #[prost(uint32, tag = "9")]
    pub store_version: u32,
}

/// That a node lives, and what room it has.
#[derive(Clone, PartialEq, prost::Message)]
pub struct NodeStatus {
    /// Which node.
    #[prost(uint64, tag = "1")]
    pub node_id: u64,
    /// When it said so, by its own clock.
    #[prost(message, required, tag = "2")]
    pub heartbeat: Timestamp,
    /// Free room on its disk, in bytes.
    #[prost(uint64, tag = "3")]
    pub free_bytes: u64,
    /// How many replicas it holds.
    #[prost(uint64, tag = "4")]
    pub replicas: u64,
    /// How many leases it holds.
    #[prost(uint64, tag = "5")]
    pub leases: u64,
    /// It refuses writes, since its disk is full.
    #[prost(bool, tag = "6")]
    pub disk_full: bool,
    /// It is about to stop: give it nothing.
    #[prost(bool, tag = "7")]
    pub draining: bool,
    /// How many of its replicas are still on their way to it.
    #[prost(uint64, tag = "8")]
    pub receiving: u64,
    /// Bytes of keys and values that its replicas hold.
    #[prost(uint64, tag = "9")]
    pub bytes: u64,
    /// Requests a second that it serves under its leases.
    #[prost(uint64, tag = "10")]
    pub requests: u64,
    /// None of its readers reads below this, nor will one of the present; `None` for a node that has never had any.
    #[prost(message, optional, tag = "11")]
    pub protected: Option<Timestamp>,
    /// The format that its store has durably reached.
    #[prost(uint32, tag = "12")]
    pub store_version: u32,
    /// The heartbeat since which it has [resembled](NodeStatus::resembles) this status.
    #[prost(message, optional, tag = "13")]
    pub changed: Option<Timestamp>,
    /// The size of its disk, in bytes; 0 if the node does not say.
    #[prost(uint64, tag = "14")]
    pub capacity_bytes: u64,
}

impl NodeStatus {
    /// Whether a node that knows the other status need not be sent this one, apart from its timestamps.
    pub(crate) fn resembles(&self, other: &NodeStatus) -> bool {
        let exact = |status: &NodeStatus| {
            let flags = (status.disk_full, status.draining, status.protected.is_some(), status.room());
            (flags, status.replicas, status.leases, status.receiving, status.store_version)
        };
        let is_near = |one: u64, other: u64, noise: u64| one.abs_diff(other) <= noise.max(one / 100);

        exact(self) == exact(other)
            && is_near(self.free_bytes, other.free_bytes, 0)
            && is_near(self.bytes, other.bytes, 256 << 10)
            && is_near(self.requests, other.requests, 10)
    }

    /// How full its disk is.
    pub fn room(&self) -> DiskRoom {
        DiskRoom::of(self.free_bytes, self.capacity_bytes)
    }
}

/// The heartbeats of all nodes, for a node that knows their earlier ones. Its size depends on the news, not on the cluster.
#[derive(Clone, PartialEq, prost::Message)]
pub struct LivenessSummary {
    /// The timestamp at which the records were read.
    #[prost(message, required, tag = "1")]
    pub read_timestamp: Timestamp,
    /// How long before this answer that read began, at most.
    #[prost(uint64, tag = "2")]
    pub age_ms: u64,
    /// A checksum of the descriptors, memberships, settings and the cluster version.
    #[prost(fixed32, tag = "3")]
    pub digest: u32,
    /// The statuses that have changed, are late, or protect an old snapshot.
    #[prost(message, repeated, tag = "4")]
    pub statuses: Vec<NodeStatus>,
    /// The nodes that have written no status lately.
    #[prost(uint64, repeated, tag = "5")]
    pub silent: Vec<u64>,
    /// The oldest heartbeat of all other nodes.
    #[prost(message, required, tag = "6")]
    pub heartbeat: Timestamp,
    /// The oldest timestamp that they protect.
    #[prost(message, required, tag = "7")]
    pub protected: Timestamp,
}

/// Whether a node is to stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Membership {
    /// It is.
    Active = 0,
    /// It is to go: its replicas move to other nodes, and it gets no new ones. It serves until they are gone.
    Decommissioning = 1,
    /// It has gone, for good: its ID is never used again.
    Decommissioned = 2,
}

impl Membership {
    /// The word for it.
    pub fn word(self) -> &'static str {
        match self {
            Membership::Active => "active",
            Membership::Decommissioning => "decommissioning",
            Membership::Decommissioned => "decommissioned",
        }
    }
}

/// What operators decided about a node. One without a record is active.
#[derive(Clone, PartialEq, prost::Message)]
pub struct NodeMembership {
    /// Which node.
    #[prost(uint64, tag = "1")]
    pub node_id: u64,
    /// What they decided.
    #[prost(enumeration = "Membership", tag = "2")]
    pub membership: i32,
}

#[cfg(test)]
mod tests;
