//! The inputs that all stages of a job share.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use sql_catalog::{CatalogManager, Descriptor, IndexDescriptor, SUPERUSER_OID, Table};
use sql_context::activity::{Activity, Sessions};
use sql_coordination::NodeSequences;
use sql_error::{SqlError, code};
use sql_execute::Running;
use sql_execute::detached::{DetachedOptions, DetachedSession, DetachedSessions};
use sql_jobs::{Job, Jobs};
use sql_peers::Peers;
use sql_types::JsonbForm;
use tokio::sync::Semaphore;
use txn::{Span, Timestamp, TxnOptions};

use super::payload::{Checkpoint, Payload};
use super::scan_slots::ScanSlots;
use crate::change::residency;
use crate::change::scan::{Pages, span_of};

/// Jobs exist only at cluster versions that read binary jsonb. A fixed form lets any node repeat or verify a chunk.
pub(super) const JSONB_FORM: JsonbForm = JsonbForm::Binary;

/// The node's services.
pub(super) struct Services {
    pub database: txn::Database,
    pub cluster: Arc<dyn crate::cluster::ClusterView>,
    pub manager: Arc<CatalogManager>,
    pub sequences: Arc<NodeSequences>,
    pub sessions: Arc<dyn DetachedSessions>,
    pub activities: Arc<Sessions>,
    /// Limits the jobs that scan tables at the same time.
    pub scans: ScanSlots,
    /// Limits the tasks that run at the same time. They never wait for a lock.
    pub task_slots: Semaphore,
    pub peers: Arc<Peers>,
    /// It owns these services.
    pub jobs: Weak<Jobs>,
}

/// One claimed job.
pub(super) struct JobContext<'a> {
    pub node: &'a Services,
    pub job: &'a Job,
    /// The job's identity in `pg_locks`.
    pub activity: Arc<Activity>,
    pub payload: Payload,
    pub source: Arc<Table>,
    /// The target with only the indexes and checks that need row work.
    pub additions: Arc<Table>,
    counted_rows: OnceLock<u64>,
    /// The table is locked, so expressions must not wait long for other tables: their holders may be waiting for it.
    pub holds_lock: AtomicBool,
}

impl<'a> JobContext<'a> {
    pub async fn load(node: &'a Services, job: &'a Job) -> Result<Self, SqlError> {
        // The previous worker may have published a version that this node has not seen.
        node.manager.refresh().await?;

        let payload: Payload = job.payload()?;
        let source = Arc::new(Table::new(payload.plan.source.clone()));
        let additions = Arc::new(Table::new(payload.plan.additions()));

        // A job whose owner was dropped must still be able to revert.
        let catalog = node.manager.current();
        let owner = catalog.role(job.owner()).or(catalog.role(SUPERUSER_OID));
        let user = owner.ok_or_else(|| SqlError::internal("the bootstrap superuser is missing"))?.user();
        let activity =
            Activity::open(&node.activities, node.database.gateway(), 0, user, payload.environment.database_id)?;
        activity.state.lock().application_name = format!("job {}", job.id());

        Ok(JobContext {
            node,
            job,
            activity,
            payload,
            source,
            additions,
            counted_rows: OnceLock::new(),
            holds_lock: AtomicBool::new(false),
        })
    }

    /// Moves a change log, or the row index with all new indexes, to where the table's zones confine them.
    pub async fn place_new_spans(&self, keyed_like_source: u32) -> Result<(), SqlError> {
        let (catalog, plan) = (self.node.manager.current(), &self.payload.plan);
        let temporary = IndexDescriptor { index_id: keyed_like_source, ..plan.source.primary.clone() };
        let new_indexes = Vec::from_iter(plan.new_indexes().filter(|_| keyed_like_source == self.payload.row_index_id));
        let mut indexes = residency::confined_zones(&catalog, &plan.target, new_indexes);
        if !plan.target.has_index_at(keyed_like_source) {
            indexes.extend(residency::confined_zones(&catalog, &plan.source, [&temporary]));
        }

        let tables = [(self.source.id, indexes)];
        if let Some(warning) = Box::pin(residency::place(&self.node.database, &*self.node.cluster, &tables)).await? {
            tracing::warn!(%warning, job = %self.job.id(), "a schema change cannot keep rows within their constraints");
        }
        Ok(())
    }

    pub async fn checkpoint(&self) -> Result<Checkpoint, SqlError> {
        Checkpoint::of(&self.job.progress().await?)
    }

    /// The new indexes that are derived from the row index.
    pub fn derived_indexes(&self) -> Vec<IndexDescriptor> {
        self.additions.all_indexes().filter(|index| index.index_id != self.payload.row_index_id).cloned().collect()
    }

    /// Whether a rewrite can derive all indexes from the source, without filling its temporary row index.
    pub fn skips_copy(&self) -> bool {
        self.payload.row_index_id != self.additions.primary.index_id && self.payload.plan.only_changes_keys()
    }

    pub fn span(&self, index_id: u32) -> Span {
        span_of(self.source.id, index_id)
    }

    /// The key in the row index that corresponds to a key of the source or of a change log.
    pub fn row_index_key(&self, key: &[u8]) -> Bytes {
        sql_execute::codec::moved_key(key, self.payload.row_index_id)
    }

    /// The table's size by its statistics, or by a count if it has none. REQUIRES: the job has a protected timestamp.
    pub async fn estimated_rows(&self) -> Result<u64, SqlError> {
        let analyzed = self.node.manager.current().statistics.of(&self.source).map(|statistics| statistics.rows);
        if let Some(rows) = analyzed.filter(|rows| *rows > 0).or(self.counted_rows.get().copied()) {
            return Ok(rows);
        }

        let (_session, running) = self.snapshot(self.source.owner).await?;
        let rows = Pages::new(&running, &self.source, &self.source.primary).count_up_to(u32::MAX.into()).await?;
        Ok(*self.counted_rows.get_or_init(|| rows))
    }

    /// See [`Checkpoint::base_timestamp`].
    pub async fn base_timestamp(&self) -> Result<Option<Timestamp>, SqlError> {
        Ok(self.checkpoint().await?.base_timestamp.map(|(wall_ns, logical)| Timestamp::new(wall_ns, logical)))
    }

    /// A snapshot at that timestamp.
    pub async fn base_snapshot(&self) -> Result<Option<Arc<txn::Transaction>>, SqlError> {
        let begin = |at| self.node.database.begin(TxnOptions { as_of: Some(at), ..Default::default() });
        Ok(self.base_timestamp().await?.map(begin).transpose()?)
    }

    /// Moves the protected timestamp of the job's tables to the present, and returns it. It stays at a base timestamp.
    pub async fn protect_present(&self) -> Result<Timestamp, SqlError> {
        let catalog = self.node.manager.current();
        let bounds = self.payload.tables.iter().filter_map(|id| Some(catalog.table(*id)?.span()));
        let spans = Vec::from_iter(bounds.map(|(start, end)| Span { start, end }));

        if let Some(base) = self.base_timestamp().await? {
            return self.job.protect(spans, base).await.map(|()| base);
        }
        loop {
            let now = self.node.database.now()?;
            match self.job.protect(spans.clone(), now).await {
                // Garbage collection passed the timestamp before the protection was written.
                Err(error) if error.code == code::OBJECT_NOT_IN_PREREQUISITE_STATE => {}
                protected => return protected.map(|()| now),
            }
        }
    }

    /// Opens a read-only snapshot of the present. Its reads push writers and do not wait for them.
    ///
    /// It includes the commits of all transactions that the job has waited for, because messages carry their clocks.
    pub async fn snapshot(&self, role: u32) -> Result<(Box<dyn DetachedSession>, Running), SqlError> {
        self.open(self.node.database.now()?, role).await
    }

    /// Opens a snapshot at a timestamp. REQUIRES: the job protects that.
    pub async fn snapshot_at(
        &self,
        read_timestamp: Timestamp,
        role: u32,
    ) -> Result<(Box<dyn DetachedSession>, Running), SqlError> {
        let (mut session, running) = self.open(read_timestamp, role).await?;
        // A parallel job calls no routines, so it reads only its own tables.
        if self.payload.environment.is_parallel {
            session.rely_on_job_protection();
        }
        Ok((session, running))
    }

    /// Opens a snapshot in which expressions run as `role`, and see the sequences that the change creates.
    async fn open(
        &self,
        read_timestamp: Timestamp,
        role: u32,
    ) -> Result<(Box<dyn DetachedSession>, Running), SqlError> {
        let mut catalog = self.node.manager.current();
        for other in self.payload.others.iter().filter(|other| other.before.is_none()) {
            if let Some(Descriptor::Sequence(sequence)) = &other.after {
                Arc::make_mut(&mut catalog).insert_uncommitted_sequence(sequence.clone());
            }
        }

        let environment = &self.payload.environment;
        let mut settings = environment.settings.clone();
        if self.holds_lock.load(Ordering::Relaxed) {
            settings.push(("lock_timeout".to_owned(), "200ms".to_owned()));
        }
        // A rewrite reads its copy at the timestamp at which it has written it.
        let snapshot = TxnOptions { as_of: Some(read_timestamp), reads_backfill: true, ..Default::default() };
        let options = DetachedOptions {
            transaction: self.node.database.begin(snapshot)?,
            catalog,
            database_id: environment.database_id,
            role,
            settings,
        };
        let session = self.node.sessions.open(options).await?;

        let mut running = session.running();
        self.node.manager.report_as_job(&running.view.activity, &self.activity);
        Arc::make_mut(&mut running.view).types.transaction_micros = environment.transaction_micros;
        Ok((session, running))
    }
}
