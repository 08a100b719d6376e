//! A DataFusion plan that runs at the gateway.

use arrow::array::RecordBatch;
use datafusion::logical_expr::LogicalPlanBuilder;
use futures::TryStreamExt;
use futures::future::BoxFuture;
use sql_context::apart::Items;
use sql_context::memory::Account;
use sql_plan::physical::PhysicalPlan;
use tokio::sync::OwnedSemaphorePermit;

use super::leaves::{Leaves, pass};
use super::lower::Lowering;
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
    pub async fn start(
        rel: &'p PhysicalPlan,
        run: &mut Execution<'p>,
        lower: impl FnOnce(&mut Lowering<'_, 'p>) -> datafusion::error::Result<LogicalPlanBuilder>,
    ) -> Result<Self> {
        let (logical, leaves, key_filters, workers) = {
            let mut lowering = Lowering::new(run);
            let logical = lower(&mut lowering).and_then(LogicalPlanBuilder::build).map_err(from_datafusion)?;
            (logical, lowering.leaves, lowering.key_filters, lowering.workers)
        };

        let resources = &run.running.resources;
        let threads = (!workers.is_empty()).then(|| Threads { apart: run.running.apart(), levels: run.running.levels });
        if let Some(statistics) = run.statistics.as_mut().filter(|_| threads.is_some()) {
            statistics.entry(rel.id).or_default().workers = workers.iter().map(OwnedSemaphorePermit::num_permits).sum();
        }

        let account = run
            .account
            .clone()
            .filter(|_| threads.is_none())
            .unwrap_or_else(|| Account::open(run.running.memory.pool()));
        let batches = resources.engine.start(&logical, key_filters, account, threads, run.spill_space());
        let batches = Box::pin(batches.await.map_err(from_datafusion)?.map_err(from_datafusion));
        Ok(RunningPlan { batches, leaves, workers })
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
