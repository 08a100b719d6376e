//! How a node divides its file descriptors, so that clients cannot take those that storage and replication need.
//!
//! | for a limit of | 256 | 1,024 | 65,536 |
//! |---|--:|--:|--:|
//! | Raft log, journals, compactions, runtimes | 64 | 64 | 64 |
//! | the engine's cache of open files | 16 | 64 | 900 |
//! | temporary files of queries | 16 | 32 | 2,048 |
//! | connections with other nodes | 40 | 64 | 4,096 |
//! | unauthenticated sockets on the SQL, RPC and HTTP ports, each | 12 | 16 | 1,024 |
//! | left for SQL sessions | 84 | 752 | 55,356 |
//!
//! The engine also gets the descriptors that even the most sessions would leave unused.

use anyhow::{Result, ensure};
use raft_groups::network::SocketLimits;
use sql::ConnectionLimits;

const FIXED_FILES: usize = 64;
/// A node takes this many sessions even if that cuts into its reserves.
const SESSIONS_MIN: usize = 10;
/// PostgreSQL's upper bound for `max_connections`.
const SESSIONS_MAX: usize = 262_143;
/// The machine's memory per session, for the default limit.
const SESSION_BYTES: usize = 128 << 10;

/// The file descriptors that each part of a node may hold.
#[derive(Clone, Copy, Debug)]
pub struct FileBudget {
    /// The limit of the whole process.
    pub process_limit: usize,
    /// The engine's cache of open files.
    pub engine: usize,
    /// SQL sessions.
    pub connections: ConnectionLimits,
    /// The highest `max_connections` that leaves the reserves intact.
    session_room: usize,
    peers: usize,
    pending: usize,
}

impl FileBudget {
    /// For one of `nodes` nodes that share a process with this limit and memory.
    pub fn of(process_limit: usize, memory_bytes: usize, nodes: usize) -> Self {
        let files = process_limit / nodes;
        let engine = (files / 16).clamp(16, 900);
        let temporary = (files / 32).clamp(16, 4_096);
        let peers = (files / 16).clamp(40, 4_096);
        let pending = (files / 64).clamp(12, 1_024);

        let reserved_files = FIXED_FILES + engine + temporary + peers + 3 * pending;
        let session_room = files.saturating_sub(reserved_files).clamp(SESSIONS_MIN, SESSIONS_MAX);
        let usual = ConnectionLimits::default();
        let max = (memory_bytes / nodes / SESSION_BYTES).max(usual.max).min(session_room);
        FileBudget {
            process_limit,
            engine: engine + files.saturating_sub(reserved_files + SESSIONS_MAX),
            connections: ConnectionLimits { max, ..usual },
            session_room,
            peers,
            pending,
        }
    }

    /// Applies `--max-connections` and `--superuser-reserved-connections`.
    ///
    /// # Errors
    /// When the descriptors do not suffice, or no slot would be left for ordinary roles.
    pub fn with_connections(self, max: Option<u32>, reserved: Option<u32>) -> Result<Self> {
        let max = max.map_or(self.connections.max, |max| max as usize);
        ensure!(
            max <= self.session_room,
            "--max-connections is {max}, but the limit of {} open files leaves room for {}: raise the hard limit (ulimit -n, \
             or LimitNOFILE in systemd), or lower --max-connections",
            self.process_limit,
            self.session_room
        );

        let reserved = reserved.map_or(self.connections.reserved.min(max.saturating_sub(1)), |count| count as usize);
        ensure!(
            reserved < max,
            "--superuser-reserved-connections ({reserved}) must be less than --max-connections ({max})"
        );
        Ok(FileBudget { connections: ConnectionLimits { max, reserved }, ..self })
    }

    pub(super) fn sql_sockets(&self) -> SocketLimits {
        SocketLimits { admitted: self.connections.max, pending: self.pending }
    }

    /// The other half of the peers' share is for outgoing connections.
    pub(super) fn rpc_sockets(&self) -> SocketLimits {
        SocketLimits { admitted: self.peers / 2, pending: self.pending }
    }

    pub(super) fn http_sockets(&self) -> SocketLimits {
        SocketLimits { admitted: 0, pending: self.pending }
    }
}

#[cfg(test)]
mod tests {
    use super::FileBudget;

    #[test]
    fn the_default_follows_descriptors_and_memory() {
        let sessions = |files, gib: usize, nodes| FileBudget::of(files, gib << 30, nodes).connections.max;
        assert_eq!([256, 1_024, 65_536].map(|files| sessions(files, 64, 1)), [84, 752, 55_356]);
        assert_eq!(sessions(3 * 1_024, 64, 3), 752);
        assert_eq!([1, 4].map(|gib| sessions(1 << 20, gib, 1)), [10_000, 32_768]);
    }

    #[test]
    fn flags_cannot_take_the_reserves() {
        let budget = FileBudget::of(1_024, 1 << 30, 1);
        assert!(budget.with_connections(Some(753), None).is_err());
        assert!(budget.with_connections(Some(5), Some(5)).is_err());
        assert_eq!(budget.with_connections(Some(1), None).unwrap().connections.reserved, 0);
    }
}
