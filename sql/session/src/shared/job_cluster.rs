//! Connects the job registry to the node's view of the cluster.

use std::sync::Arc;

use async_methods::async_methods;
use bytes::Bytes;
use kv_types::version::Feature;
use sql_catalog::CatalogManager;
use sql_catalog::locks::{LockReport, Wait, waits_where};
use sql_catalog::peer_message::SessionReport;
use sql_catalog::prepared::{self, Entry};
use sql_context::activity::Sessions;
use sql_error::SqlError;
use sql_jobs::{JobCluster, JobId};
use sql_peers::Peers;
use sql_schema::cluster::ClusterView;
use txn::{Database, Span};

pub(super) struct Adapter {
    cluster: Arc<dyn ClusterView>,
    database: Database,
    manager: Arc<CatalogManager>,
    peers: Arc<Peers>,
    sessions: Arc<Sessions>,
}

#[async_methods]
impl JobCluster for Adapter {
    fn require_jobs(&self) -> Result<(), SqlError> {
        self.cluster.require(Feature::JOBS)
    }

    fn is_live(&self, node_id: u64) -> bool {
        self.cluster.peers().iter().any(|peer| peer.node_id == node_id && peer.is_live)
    }

    async fn range_starts(&self, span: Span) -> Result<Vec<Bytes>, SqlError> {
        Ok(self.cluster.ranges(span.start, span.end).await?.into_iter().map(|range| range.start).collect())
    }

    async fn blocker(&self, job: JobId, spans: Vec<Span>) -> Option<String> {
        let locks = self.peers.locks(None, true).await;
        let wait = self.longest_wait(job, &spans, &locks)?;
        let prepared = prepared::list(&self.database).await.unwrap_or_default();
        Some(self.describe(wait.blocker, &prepared))
    }
}

impl Adapter {
    pub fn new(
        cluster: &Arc<dyn ClusterView>,
        database: &Database,
        manager: &Arc<CatalogManager>,
        peers: &Arc<Peers>,
        sessions: &Arc<Sessions>,
    ) -> Self {
        Adapter {
            cluster: cluster.clone(),
            database: database.clone(),
            manager: manager.clone(),
            peers: peers.clone(),
            sessions: sessions.clone(),
        }
    }

    fn longest_wait<'a>(&self, job: JobId, spans: &[Span], locks: &'a [LockReport]) -> Option<Wait<'a>> {
        let name = format!("job {job}");
        let sessions = self.sessions.all();
        let reports = sessions.iter().map(|session| SessionReport::of(self.database.gateway(), session));
        let own = Vec::from_iter(reports.filter(|report| report.client.is_none() && report.application_name == name));

        let is_own = |lock: &LockReport| match lock.backend_pid {
            Some(pid) => own.iter().any(|report| report.backend_pid == pid),
            None => spans.iter().any(|span| span.start[..] <= lock.key[..] && lock.key[..] < span.end[..]),
        };
        // A holder without a session has no age, and does not end by itself.
        waits_where(locks, is_own)
            .filter(|wait| !wait.blocker.is_job || wait.blocker.backend_pid.is_some())
            .max_by_key(|wait| (wait.blocker.is_granted, wait.blocker.backend_pid.is_none(), wait.blocker.age_micros))
    }

    /// Names only what `pg_locks` and `pg_prepared_xacts` show to every role.
    fn describe(&self, lock: &LockReport, prepared: &[Entry]) -> String {
        let holds = |entry: &&Entry| {
            entry.advisory_record.iter().chain([&entry.record]).any(|record| record.id == lock.transaction)
        };
        let holder = match (prepared.iter().find(holds), lock.backend_pid) {
            (Some(entry), _) => format!("prepared transaction \"{}\"", entry.gid),
            (None, Some(pid)) => format!("process {pid}"),
            (None, None) => format!("transaction {}", lock.transaction_id()),
        };

        let catalog = self.manager.current();
        let table_of_key = || u32::try_from(kv_types::keys::decode_index_prefix(&lock.key)?.0).ok();
        match lock.table.map(|(id, _)| id).or_else(table_of_key).and_then(|id| catalog.table(id)) {
            Some(table) => format!("a lock of {holder} on table \"{}\"", table.name),
            None => format!("a lock of {holder}"),
        }
    }
}
