//! Why a store must not be used, and what the operator does about it.

use raft_groups::WalError;

use crate::engine::EngineError;

const REMEDY: &str = "Put the current files back, or start this node on an empty data directory and decommission its \
    old ID. See \"Replace a node's store\" in docs/operations/disaster-recovery.md, also if this is the only copy";

/// Why a store was refused, or could not be checked.
#[derive(Debug, thiserror::Error)]
pub enum LineageError {
    /// Another node has seen a state of this store that the store does not contain.
    #[error(
        "the data directory of n{node} is an older image or a copy: n{witness} has seen n{node} make writes that are \
         not in it. {}",
        REMEDY
    )]
    Stale {
        /// This node.
        node: u64,
        /// The node that knows of the missing writes.
        witness: u64,
    },
    /// Another process runs under this store's node ID.
    #[error(
        "n{node} is already running at {address}, and this data directory is a copy of its store. To add a node, start \
         it on an empty data directory. To move a node, stop it before you copy its directory"
    )]
    Duplicate {
        /// This node.
        node: u64,
        /// The other process.
        address: String,
    },
    /// The log lacks records that the engine depends on.
    #[error(
        "the write-ahead log (log/ in the data directory) is missing, incomplete, older than engine/ or from another \
         store, so acknowledged writes may be lost. {}",
        REMEDY
    )]
    LogMismatch,
    /// The engine lacks data that the log no longer has.
    #[error(
        "the storage engine (engine/ in the data directory) is older than log/ or from another store: it lacks writes \
         to range {range} that the log cannot replay. {}",
        REMEDY
    )]
    EngineBehind {
        /// The first such range.
        range: u64,
    },
    /// The log has been used, but the engine is new.
    #[error("the storage engine (engine/ in the data directory) is missing or empty, but log/ has data. {}", REMEDY)]
    EngineMissing,
    /// A record cannot be decoded.
    #[error("the store's history cannot be decoded")]
    Decode(#[from] prost::DecodeError),
    /// The engine failed.
    #[error("the storage engine failed")]
    Engine(#[from] EngineError),
    /// The log failed.
    #[error("the write-ahead log failed")]
    Log(#[from] WalError),
}
