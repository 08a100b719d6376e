//! The parts of a plan that DataFusion executes: large sorts, aggregates and hash joins, and what lies between them.
//!
//! ```text
//!   Rel ─ lower ─▶ LogicalPlan ─ DataFusion's physical planner ─▶ its operators ─▶ batches ─▶ rows
//!                      └ leaves: whatever else the plan has, asked for a batch at a time
//! ```
//!
//! Only what DataFusion computes exactly as PostgreSQL does is left to it. Every expression is ours, as one of its functions; and where
//! equal values may differ in their bytes, it sorts and joins by their keys.
//!
//! A large scan whose order does not matter is shared out among workers, each of which takes the next batch when it is ready for one:
//!
//! ```text
//!   the query's thread     workers, with one hash table among them
//!   leaf ─┬──────────────▶ join ─▶ partial aggregate ─┬─▶ final aggregate ─▶ sort ─▶ the query's thread
//!         └──────────────▶ join ─▶ partial aggregate ─┘
//! ```
//!
//! Workers never touch the transaction. What a query holds is counted by its thread, so such a plan has an account of its own, and a batch is
//! copied on its way in and out. Otherwise all that the leaves ever gave would count as held.
//!
//! Where other nodes hold the leases of its large scans, all of a plan may be left to [flows](super::flow).
//!
//! Source: Leis and others, "Morsel-Driven Parallelism" (2014).

mod leaves;
mod lower;
pub(super) mod over_nodes;

pub(super) use lower::{gives_batches, outline, takes};

use arrow::array::RecordBatch;
use datafusion::logical_expr::LogicalPlanBuilder;
use futures::TryStreamExt;
use futures::future::BoxFuture;
use sql_bind::tree::{ColumnId, Rel};
use sql_context::apart::Items;
use sql_context::memory::Account;
use tokio::sync::OwnedSemaphorePermit;

use super::cursor::{Batches, Cursor, Opened, Operator};
use super::{Execution, Result, aside, identity};
use crate::columns::{BatchBuilder, load_datum};
use crate::engine::{Threads, from_datafusion};
use leaves::{Leaves, pass};
use lower::Lowering;

pub(super) async fn open<'p>(rel: &'p Rel, run: &mut Execution<'p>) -> Result<Opened<'p>> {
    start(rel, run, |lowering| lowering.whole(rel)).await
}

/// The rows that a cursor has left, sorted by these columns; those that are alike stay in their order.
pub(super) async fn stable_sort<'p>(
    input: Cursor<'p>,
    keys: &[ColumnId],
    run: &mut Execution<'p>,
) -> Result<Opened<'p>> {
    start(input.rel, run, |lowering| lowering.stable_sort(input, keys)).await
}

async fn start<'p>(
    rel: &'p Rel,
    run: &mut Execution<'p>,
    lower: impl FnOnce(&mut Lowering<'_, 'p>) -> datafusion::error::Result<LogicalPlanBuilder>,
) -> Result<Opened<'p>> {
    let (logical, leaves, workers) = {
        let mut lowering = Lowering::new(run);
        let logical = lower(&mut lowering).and_then(LogicalPlanBuilder::build).map_err(from_datafusion)?;
        (logical, lowering.leaves, lowering.workers)
    };
    let resources = &run.running.resources;
    let threads = (!workers.is_empty()).then(|| Threads { apart: resources.apart.clone(), levels: run.running.levels });
    if let Some(statistics) = run.statistics.as_mut().filter(|_| threads.is_some()) {
        statistics.entry(identity(rel)).or_default().workers =
            workers.iter().map(OwnedSemaphorePermit::num_permits).sum();
    }
    let account = run.account.clone().filter(|_| threads.is_none()).unwrap_or_else(|| Account::open(&resources.memory));
    let temp_file_limit = run.running.view.settings.integer("temp_file_limit");
    let batches = resources.engine.start(&logical, account, threads, temp_file_limit).await.map_err(from_datafusion)?;
    let plan = Vectorized::new(rel, Box::pin(batches.map_err(from_datafusion)), leaves);
    Ok(Box::new(Vectorized { is_apart: !workers.is_empty(), _workers: workers, ..plan }))
}

struct Vectorized<'p> {
    batches: Items<RecordBatch>,
    /// The one at hand, and how many of its rows are passed.
    batch: Option<RecordBatch>,
    at: usize,
    ids: &'p [ColumnId],
    leaves: Leaves<'p>,
    /// Batches pass between this thread and others.
    is_apart: bool,
    /// Of each pipeline that has any.
    _workers: Vec<OwnedSemaphorePermit>,
}

impl<'p> Vectorized<'p> {
    fn new(rel: &'p Rel, batches: Items<RecordBatch>, leaves: Leaves<'p>) -> Self {
        Vectorized { batches, batch: None, at: 0, ids: &rel.columns, leaves, is_apart: false, _workers: Vec::new() }
    }

    /// DataFusion's next batch, which may be empty.
    async fn compute(&mut self, run: &mut Execution<'p>) -> Result<Option<RecordBatch>> {
        let account = run.account.clone().filter(|_| self.is_apart);
        let account = account.as_deref();
        let computed = self.leaves.feed(self.batches.try_next(), account, run).await??;
        let own = computed.as_ref().map(|batch| pass(batch, account)).transpose();
        aside(account, || drop(computed));
        own
    }
}

impl<'p> Operator<'p> for Vectorized<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            while self.next_now(run)?.is_none() {
                let Some(batch) = Box::pin(self.compute(run)).await? else { return Ok(false) };
                (self.batch, self.at) = (Some(batch), 0);
            }
            Ok(true)
        })
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        let Some(batch) = self.batch.as_ref().filter(|batch| self.at < batch.num_rows()) else { return Ok(None) };
        for (id, array) in self.ids.iter().zip(batch.columns()) {
            load_datum(run.plan.columns[*id].ty.base, array, self.at, &mut run.row[*id])?;
        }
        self.at += 1;
        Ok(Some(true))
    }

    fn batches(&mut self) -> Option<&mut dyn Batches<'p>> {
        Some(self)
    }
}

impl<'p> Batches<'p> for Vectorized<'p> {
    fn next_batch<'a>(
        &'a mut self,
        builder: &'a mut BatchBuilder,
        run: &'a mut Execution<'p>,
    ) -> BoxFuture<'a, Result<RecordBatch>> {
        Box::pin(async move {
            if let Some(batch) = self.batch.take().filter(|batch| self.at < batch.num_rows()) {
                return builder.adopt(batch.slice(self.at, batch.num_rows() - self.at));
            }
            while let Some(batch) = self.compute(run).await? {
                if batch.num_rows() > 0 {
                    return builder.adopt(batch);
                }
            }
            builder.finish()
        })
    }
}
