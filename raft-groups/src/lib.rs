//! Many Raft groups on one shared log.
//!
//! ```text
//!   Group::propose ─▶ openraft ─┬▶ shared write-ahead log ─▶ disk seam      (one sync for many groups)
//!                               └▶ network seam ─▶ the group's other replicas
//!                     committed ─▶ StateMachine::apply
//! ```
//!
//! The crate holds the seams of network and disk with their simulated twins, and everything that knows
//! of openraft. It knows nothing of keys or transactions.

mod config;
pub mod disk;
pub mod group;
mod ids;
mod multi_raft;
pub mod mutation;
pub mod network;
mod position;
pub mod progress;
pub mod state_machine;
mod status;
pub mod wal;

pub use config::GroupConfig;
pub use group::{Group, GroupEnd, GroupError, ProposeError, describe_message, initial_state};
pub use ids::{GroupId, NodeId, ReplicaId};
pub use multi_raft::{AbsentGroupCallback, GroupEndCallback, MultiRaft};
pub use network::{
    Class, GrpcConfig, GrpcTransport, Handler, LinkFaults, NetworkError, Passage, SimNetwork, SimTransport, Stage,
    Transport, WireVersions,
};
pub use position::LogPosition;
pub use state_machine::{
    AppliedState, CommittedEntry, EntryKind, SnapshotSink, SnapshotSource, StateMachine, StateMachineError,
};
pub use status::{GroupStatus, PeerProgress};
pub use wal::{GroupLog, LogEntry, LogSize, LogState, Wal, WalError, WalOptions};
