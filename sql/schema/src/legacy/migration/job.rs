//! The job that rewrites the remaining text definitions once version 5 is finalized, and then scans older tables for
//! [deep jsonb](super::deep_jsonb).
//!
//! A tree means the same as its text, so nodes may use either, and no table is locked against reads or writes. The catalog
//! itself shows what is left to do, so the job can be repeated from the start.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;
use futures::FutureExt;
use futures::future::BoxFuture;
use kv_types::version::Feature;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Catalog, CatalogManager, Descriptor, JobLocks, SUPERUSER_OID};
use sql_error::{SqlError, code};
use sql_execute::detached::{DetachedOptions, DetachedSessions};
use sql_jobs::{Job, JobKind, Jobs, NewJob};
use sql_pg_catalog::legacy;
use txn::{Span, TxnOptions};

use super::deep_jsonb::affected_indexes;
use crate::context::Node;

/// The `job_type` in SHOW JOBS.
const JOB_KIND: &str = "MIGRATION";
/// The descriptors that one transaction rewrites.
const BATCH_SIZE: usize = 32;
/// How often a node looks at its cached catalog for text to migrate.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Lets the node run the migration. The returned task creates the job when it is needed, and ends with the node.
pub fn start_migration(node: &Node, sessions: Arc<dyn DetachedSessions>) -> impl Future<Output = ()> + use<> {
    let migration = Arc::new(Migration { database: node.database.clone(), manager: node.manager.clone(), sessions });
    node.jobs.register(JOB_KIND, migration.clone());

    let cluster = node.cluster.clone();
    let is_finalized = move || cluster.require(Feature::RESOLVED_DEFINITIONS).is_ok();
    let jobs = Arc::downgrade(&node.jobs);

    async move {
        if is_finalized() && migration.pending().is_empty() {
            return;
        }

        // Polling goes on afterwards, because a transaction that was open during finalization may still commit text.
        let mut skipped = BTreeSet::new();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let Some(jobs) = jobs.upgrade() else { return };
            if is_finalized()
                && let Err(error) = migration.run_if_needed(&jobs, &mut skipped).await
            {
                tracing::debug!(%error, "failed to start the migration of stored definitions");
            }
        }
    }
}

struct Migration {
    database: txn::Database,
    manager: Arc<CatalogManager>,
    sessions: Arc<dyn DetachedSessions>,
}

impl Migration {
    /// The descriptors with text, and the tables to scan. A table that an online change has reserved is left for later.
    fn pending(&self) -> BTreeSet<u32> {
        let catalog = self.manager.current();
        let unscanned = catalog.tables().filter(|table| table.needs_jsonb_scan()).map(|table| table.id);
        catalog.legacy_descriptors().chain(unscanned).filter(|id| !is_reserved(&catalog, *id)).collect()
    }

    /// Runs a job if any text resolves or a table needs a scan. Other descriptors are logged and added to `skipped`.
    async fn run_if_needed(&self, jobs: &Jobs, skipped: &mut BTreeSet<u32>) -> Result<(), SqlError> {
        let pending = &self.pending() - skipped;

        for &id in &pending {
            let context = self.context(self.manager.current()).await?;
            let (migrated, errors) = migrate(&context, id);
            if migrated.is_none() && !context.catalog.table(id).is_some_and(|table| table.needs_jsonb_scan()) {
                for error in errors {
                    tracing::warn!(oid = id, error = ?error.message, "a stored definition does not resolve and stays as text");
                }
                skipped.insert(id);
                continue;
            }

            let description = "resolve the definitions stored as SQL text, and check jsonb indexes".to_owned();
            let job =
                jobs.ensure(NewJob { kind: JOB_KIND, description, owner: SUPERUSER_OID, ..NewJob::default() }).await?;
            if let Err(error) = jobs.wait(job).await {
                tracing::warn!(%job, error = ?error.message, "the migration did not finish; it runs again when a node restarts");
                skipped.extend(&pending);
            }
            break;
        }
        Ok(())
    }

    /// Scans a table for deep jsonb as its owner, if it needs that.
    fn scan<'a>(&'a self, job: &'a Job, id: u32) -> BoxFuture<'a, Result<Option<Vec<u32>>, SqlError>> {
        async move {
            let catalog = self.manager.current();
            let Some(table) = catalog.table(id).filter(|table| table.needs_jsonb_scan()) else { return Ok(None) };
            let Some(schema) = catalog.schema_by_id(table.schema_id) else { return Ok(None) };

            let (start, end) = table.span();
            let now = self.database.now()?;
            job.protect(vec![Span { start, end }], now).await?;
            let options = DetachedOptions {
                transaction: self.database.begin(TxnOptions { as_of: Some(now), ..TxnOptions::default() })?,
                database_id: schema.database_id,
                catalog: catalog.clone(),
                role: table.owner,
                settings: Vec::new(),
            };
            let mut session = self.sessions.open(options).await?;
            let running = session.running();

            let mut affected = None;
            let scan = async { affected_indexes(&running, table).await.map(|found| affected = Some(found)) };
            session.serve(id, Box::pin(scan)).await?;
            Ok(affected)
        }
        .boxed()
    }

    /// Any session will do: text is resolved in the database of its own object.
    async fn context(&self, catalog: Arc<Catalog>) -> Result<Context, SqlError> {
        let database_id = catalog.databases().next().map(|database| database.id);
        let options = DetachedOptions {
            transaction: self.database.begin(TxnOptions::default())?,
            database_id: database_id
                .ok_or_else(|| SqlError::new(code::INVALID_CATALOG_NAME, "there is no database"))?,
            catalog,
            role: SUPERUSER_OID,
            settings: Vec::new(),
        };
        Ok(self.sessions.open(options).await?.running().functions().to_owned())
    }
}

#[async_methods]
impl JobKind for Migration {
    async fn resume(&self, job: &Job) -> Result<(), SqlError> {
        if !self.manager.has_object_locks() {
            return Err(SqlError::new(code::SERIALIZATION_FAILURE, "this node has not seen the finalization yet"));
        }

        self.manager.refresh().await?;
        let pending = Vec::from_iter(self.pending());
        let total = job.progress().await?.done + pending.len() as u64;

        let session = self.context(self.manager.current()).await?.session;
        session.activity.state.lock().application_name = format!("job {}", job.id());
        let mut locks = JobLocks::new(&self.manager, &session.activity, &[sql_catalog::job_lock_id(job.id().0)]);

        for batch in pending.chunks(BATCH_SIZE) {
            let mut step = locks.begin().await?;
            let context = Context { catalog: step.catalog().clone(), session: session.clone() };
            for &id in batch {
                if let (Some(migrated), _) = migrate(&context, id) {
                    step.put(migrated).await?;
                }
            }

            job.checkpoint_in(&step.transaction, |progress| {
                progress.done += batch.len() as u64;
                progress.total = total;
            })
            .await?;
            locks.commit(step).await?;
        }

        for id in pending {
            let Some(affected) = self.scan(job, id).await? else { continue };
            let mut step = locks.begin().await?;
            if let Some(Descriptor::Table(mut table)) = step.catalog().descriptor(id)
                && table.pending.is_none()
            {
                table.deep_jsonb_indexes = Some(affected);
                step.put(Descriptor::Table(table)).await?;
            }
            job.verify(&step.transaction).await?;
            locks.commit(step).await?;
        }
        Ok(())
    }

    /// Migrated descriptors are valid on their own, so they stay.
    async fn revert(&self, _: &Job) -> Result<(), SqlError> {
        Ok(())
    }
}

/// The descriptor to store, if any of its text resolves, and the errors of the text that does not.
fn migrate(context: &Context, id: u32) -> (Option<Descriptor>, Vec<SqlError>) {
    let stored = context.catalog.descriptor(id).filter(|_| !is_reserved(&context.catalog, id));
    let Some(stored) = stored else { return Default::default() };

    let mut resolved = stored.clone();
    let errors = legacy::resolve(context, &mut resolved);
    ((resolved != stored).then_some(resolved), errors)
}

fn is_reserved(catalog: &Catalog, id: u32) -> bool {
    catalog.table(id).is_some_and(|table| table.pending.is_some())
}
