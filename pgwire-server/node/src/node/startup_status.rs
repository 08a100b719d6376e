//! Decides whether a client that arrives before the node serves SQL keeps waiting or gets 57P03.
//!
//! Scripts connect as soon as the port is open, or right after `meridian init`, so an ordinary startup refuses nobody.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use kv::node::{Waiting, has_cluster};
use raft_groups::{NodeId, Transport};
use sql::SqlError;
use tokio::time::Instant;

/// A startup that keeps clients waiting for longer is not an ordinary one.
const STARTUP_MAX: Duration = Duration::from_secs(20);

/// What a starting node knows of its progress.
pub(super) struct StartupStatus {
    transport: Arc<dyn Transport>,
    /// If the store is new and has to join a cluster: the `--join` addresses and the node's own.
    join: Option<Vec<String>>,
    waiting: Waiting,
    first_wait: OnceLock<Instant>,
}

impl StartupStatus {
    pub fn new(transport: Arc<dyn Transport>, join: Option<Vec<String>>, waiting: Waiting) -> Self {
        StartupStatus { transport, join, waiting, first_wait: OnceLock::new() }
    }

    /// The error for waiting clients, unless the node is expected to serve soon.
    pub async fn refusal(&self) -> Option<SqlError> {
        if self.awaits_init().await {
            return Some(SqlError::new("57P03", "the database system is waiting for the cluster to be initialized").hint(
                "For a new cluster, run `meridian init` once. If the cluster exists, this node's log says why it cannot join.",
            ));
        }
        if self.first_wait.get_or_init(Instant::now).elapsed() < STARTUP_MAX {
            return None;
        }

        let error = SqlError::new("57P03", "the database system is starting up");
        Some(match self.waiting.told() {
            Some(reason) => error.detail(reason),
            None => error.hint("Check that a majority of the nodes is running and reachable, and see this node's log."),
        })
    }

    async fn awaits_init(&self) -> bool {
        let Some(addresses) = &self.join else { return false };
        if self.transport.node_id() != NodeId(0) {
            return false;
        }

        let probes: Vec<_> = addresses.iter().map(|address| has_cluster(&*self.transport, address)).collect();
        !futures::future::join_all(probes).await.contains(&true) && self.transport.node_id() == NodeId(0)
    }
}
