//! A DataFusion plan that runs at the gateway.

use arrow::array::RecordBatch;
use futures::TryStreamExt;
use futures::future::BoxFuture;
use sql_context::apart::Items;
use sql_context::memory::Account;
use sql_plan::physical::PhysicalPlan;
use tokio::sync::OwnedSemaphorePermit;

use super::builder::Builder;
use super::fragment::Fragment;
use super::leaves::{Leaves, pass};
use crate::columns::BatchBuilder;
use crate::engine::{Threads, from_datafusion};
use crate::executor::cursor::Batches;
use crate::executor::{Execution, Result, aside};

pub(super) struct RunningPlan<'p> {
    batches: Items<RecordBatch>,
    leaves: Leaves<'p>,
    /// Of each pipeline that has any. With them, batches pass between this thread and others.
    workers: Vec<OwnedSemaphorePermit>,
}

impl<'p> RunningPlan<'p> {
    pub fn start(
        rel: &'p PhysicalPlan,
        run: &mut Execution<'p>,
        build: impl FnOnce(&mut Builder<'_, 'p>) -> datafusion::error::Result<Fragment>,
    ) -> Result<Self> {
        let threads = Threads { apart: run.running.apart(), levels: run.running.levels };
        let mut builder = Builder::at_gateway(rel, threads.clone(), run);
        let mut plan = build(&mut builder).map_err(from_datafusion)?.plan;
        let Builder { leaves, workers, .. } = builder;

        // With workers, no operator runs on the query's thread.
        if !workers.is_empty() {
            plan = threads.gather(plan).map_err(from_datafusion)?;
            if let Some(statistics) = &mut run.statistics {
                statistics.entry(rel.id).or_default().workers =
                    workers.iter().map(OwnedSemaphorePermit::num_permits).sum();
            }
        }

        let account = run.account.clone().filter(|_| workers.is_empty());
        let account = account.unwrap_or_else(|| Account::open(run.running.memory.pool()));
        let batches = run.running.resources.engine.start(&plan, account, run.spill_space()).map_err(from_datafusion)?;
        Ok(RunningPlan { batches: Box::pin(batches.map_err(from_datafusion)), leaves, workers })
    }

    /// The next batch, which may be empty.
    pub async fn next(&mut self, run: &mut Execution<'p>) -> Result<Option<RecordBatch>> {
        let account = run.account.clone().filter(|_| !self.workers.is_empty());
        let account = account.as_deref();
        let computed = self.leaves.feed(self.batches.try_next(), account, run).await??;
        let own = computed.as_ref().map(|batch| pass(batch, account)).transpose();
        aside(account, || drop(computed));
        own
    }
}

impl<'p> Batches<'p> for RunningPlan<'p> {
    fn next_batch<'a>(
        &'a mut self,
        builder: &'a mut BatchBuilder,
        run: &'a mut Execution<'p>,
    ) -> BoxFuture<'a, Result<RecordBatch>> {
        Box::pin(async move {
            while let Some(batch) = self.next(run).await? {
                if batch.num_rows() > 0 {
                    return builder.adopt(batch);
                }
            }
            builder.finish()
        })
    }
}
