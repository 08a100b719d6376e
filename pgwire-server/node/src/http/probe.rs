//! Asks a running node for its state without hanging when the node does.
//!
//! The questions run on the runtime that serves clients, so they are delayed by whatever would delay a statement.

use std::sync::{Arc, Weak};
use std::time::Duration;

use clock::Tasks;
use kv::liveness::Membership;
use kv::node::{Admin, StatusInfo};
use kv::stall::StallMonitor;
use parking_lot::Mutex;
use tokio::time::timeout;

use crate::connection::Shared;

/// How long the runtime may take to answer.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The same during a disk stall, when the verdict is known and only the figures could change.
const STALLED_TIMEOUT: Duration = Duration::from_millis(100);

/// How long the renewal of an expired catalog lease may take.
const LEASE_TIMEOUT: Duration = Duration::from_millis(750);

/// A started node, as the HTTP port sees it. An open HTTP connection does not keep the node alive.
pub struct NodeProbe {
    admin: Weak<dyn Admin>,
    clients: Weak<Shared>,
    stalls: Arc<StallMonitor>,
    tasks: Tasks,
    latest: Mutex<Observation>,
}

/// The node's state at one moment.
#[derive(Clone)]
pub(super) struct Observation {
    pub status: StatusInfo,
    pub nodes: usize,
    pub live_nodes: usize,
    pub sql_memory_bytes: usize,
    pub jobs: sql::jobs::JobCounts,
    pub backups: sql::BackupHealth,
    pub replication: sql::ReplicationHealth,
    /// Why no statement can run.
    pub unavailable: Option<String>,
    /// The node is cut off, but still serves stale reads.
    pub serves_stale_reads: bool,
}

impl Observation {
    fn of(admin: &dyn Admin, clients: &Shared, unavailable: Option<String>) -> Self {
        let nodes = admin.nodes();
        Observation {
            status: admin.status(),
            nodes: nodes.iter().filter(|node| node.membership != Membership::Decommissioned).count(),
            live_nodes: nodes.iter().filter(|node| node.live).count(),
            sql_memory_bytes: clients.sql.reserved_memory_bytes(),
            jobs: clients.sql.jobs().counts(),
            backups: clients.sql.backup_health(),
            replication: clients.sql.replication_health(),
            unavailable,
            serves_stale_reads: clients.sql.serves_only_stale_reads(),
        }
    }

    /// The `status` and `reason` of `/health`, unless the node is ready.
    pub fn problem(&self) -> Option<(&'static str, &str)> {
        let status = &self.status;
        let problems = [
            ("failed", status.failure.as_deref()),
            ("clock fenced", status.clock_fault.as_deref()),
            ("disk stalled", status.stall.as_deref()),
            ("draining", status.draining.then_some("the node is shutting down and accepts no new clients")),
            ("disk full", status.disk_full.then_some("writes are refused until disk space is freed")),
            ("unavailable", self.unavailable.as_deref()),
        ];
        problems.into_iter().find_map(|(name, reason)| Some((name, reason?)))
    }
}

impl NodeProbe {
    /// A probe of a node that has just started to serve.
    pub fn new(node: &kv::Node, clients: &Arc<Shared>) -> Self {
        let admin = node.admin();
        NodeProbe {
            admin: Arc::downgrade(&admin),
            clients: Arc::downgrade(clients),
            stalls: Arc::clone(node.stalls()),
            tasks: clients.tasks.clone(),
            latest: Mutex::new(Observation::of(&*admin, clients, None)),
        }
    }

    /// What the node's SQL clients share. `None` once it has stopped.
    pub(super) fn clients(&self) -> Option<Arc<Shared>> {
        self.clients.upgrade()
    }

    /// The current state, with the previous figures if the node does not respond. `None` once it has stopped.
    pub(super) async fn observe(&self) -> Option<Observation> {
        let admin = self.admin.upgrade()?;
        let clients = self.clients.upgrade()?;
        let stall = self.stalls.stall();
        let limit = if stall.is_some() { STALLED_TIMEOUT } else { RESPONSE_TIMEOUT };

        let mut task = self.tasks.spawn("health probe", async move {
            let unavailable = if stall.is_some() { stall } else { check_sql(&clients).await.err() };
            Observation::of(&*admin, &clients, unavailable)
        });
        if let Ok(finished) = timeout(limit, &mut task).await {
            return finished.ok().inspect(|observation| self.latest.lock().clone_from(observation));
        }

        task.abort();
        let mut observation = self.latest.lock().clone();
        observation.status.stall = self.stalls.stall();
        observation.serves_stale_reads = false;
        observation.unavailable = Some("the threads that serve clients do not respond".to_owned());
        Some(observation)
    }
}

async fn check_sql(clients: &Shared) -> Result<(), String> {
    match timeout(LEASE_TIMEOUT, clients.sql.ensure_ready()).await {
        Ok(ready) => ready.map_err(|error| error.to_string()),
        Err(_) => Err("the node cannot renew its catalog lease: no quorum of the system ranges responds".to_owned()),
    }
}
