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
//! Source: Leis and others, "Morsel-Driven Parallelism" (2014).

mod function;
mod lower;
mod sum;

pub(super) use lower::takes;

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::LogicalPlanBuilder;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::PartitionStream;
use futures::StreamExt;
use futures::future::BoxFuture;
use sql_bind::tree::{ColumnId, Rel};
use sql_context::memory::Account;
use sql_types::Datum;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};

use super::cursor::{Batches, Cursor, Opened, Operator};
use super::distributed::DistributedScan;
use super::{Execution, Result, aside, aside_async, identity};
use crate::columns::{BatchBuilder, copy_batch, load_datum};
use crate::engine::{Threads, from_datafusion};
use lower::Lowering;

pub(super) async fn open<'p>(rel: &'p Rel, run: &mut Execution<'p>) -> Result<Opened<'p>> {
    let mut distributed = BTreeMap::new();
    for reduction in lower::sorts_and_aggregates(rel, run.plan) {
        distributed.extend(DistributedScan::plan(reduction, run).await.map(|scan| (identity(reduction), scan)));
    }
    start(rel, run, |lowering| lowering.whole(rel, distributed)).await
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
    let (requests, requested) = mpsc::unbounded_channel();
    let (logical, leaves, workers) = {
        let mut lowering = Lowering::new(run, requests);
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
    let batches = resources.engine.start(&logical, account, threads).await.map_err(from_datafusion)?;
    let batch = RecordBatch::new_empty(batches.schema());
    Ok(Box::new(Vectorized { batch, at: 0, batches, ids: &rel.columns, leaves, requested, workers }))
}

/// Which leaf is to give its next batch, and to whom. At its end it gives nothing.
type Request = (usize, oneshot::Sender<RecordBatch>);

/// An operator of ours below those of DataFusion.
struct Leaf<'p> {
    cursor: Cursor<'p>,
    /// It runs ahead of the operators above, and so has a row of its own.
    row: Vec<Datum>,
    builder: BatchBuilder,
    /// Its batches have a column more, which numbers the rows.
    is_numbered: bool,
}

impl<'p> Leaf<'p> {
    async fn next_batch(&mut self, run: &mut Execution<'p>) -> Result<RecordBatch> {
        std::mem::swap(&mut run.row, &mut self.row);
        let batch = match self.is_numbered {
            true => self.cursor.gather(&mut self.builder, run).await,
            false => self.cursor.next_batch(&mut self.builder, run).await,
        };
        std::mem::swap(&mut run.row, &mut self.row);
        batch
    }
}

/// A leaf as DataFusion sees it.
#[derive(Debug)]
struct LeafStream {
    place: usize,
    schema: SchemaRef,
    requests: mpsc::UnboundedSender<Request>,
}

impl PartitionStream for LeafStream {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let place = self.place;
        let batches = futures::stream::unfold(self.requests.clone(), move |requests| async move {
            let (answer, answered) = oneshot::channel();
            requests.send((place, answer)).ok()?;
            Some((Ok(answered.await.ok()?), requests))
        });
        Box::pin(RecordBatchStreamAdapter::new(self.schema.clone(), batches.fuse()))
    }
}

struct Vectorized<'p> {
    batches: SendableRecordBatchStream,
    batch: RecordBatch,
    at: usize,
    ids: &'p [ColumnId],
    leaves: Vec<Leaf<'p>>,
    requested: mpsc::UnboundedReceiver<Request>,
    /// Of each pipeline that has any.
    workers: Vec<OwnedSemaphorePermit>,
}

impl<'p> Vectorized<'p> {
    /// DataFusion's next batch, which may be empty.
    async fn compute(&mut self, run: &mut Execution<'p>) -> Result<Option<RecordBatch>> {
        // Where batches pass between this thread and others.
        let account = run.account.clone().filter(|_| !self.workers.is_empty());
        let account = account.as_deref();
        let pass = |batch: &RecordBatch| if account.is_some() { copy_batch(batch) } else { Ok(batch.clone()) };
        let computed = loop {
            let (place, answer) = tokio::select! {
                biased;
                batch = aside_async(account, self.batches.next()) => break batch.transpose().map_err(from_datafusion)?,
                Some(request) = self.requested.recv() => request,
            };
            let batch = self.leaves[place].next_batch(run).await?;
            if batch.num_rows() > 0 {
                // An operator that has enough no longer listens.
                aside(account, || pass(&batch).map(|batch| _ = answer.send(batch)))?;
            }
        };
        let own = computed.as_ref().map(pass).transpose();
        aside(account, || drop(computed));
        own
    }
}

impl<'p> Operator<'p> for Vectorized<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            while self.next_now(run)?.is_none() {
                let Some(batch) = Box::pin(self.compute(run)).await? else { return Ok(false) };
                (self.batch, self.at) = (batch, 0);
            }
            Ok(true)
        })
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        if self.at == self.batch.num_rows() {
            return Ok(None);
        }
        for (id, array) in self.ids.iter().zip(self.batch.columns()) {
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
            while let Some(batch) = self.compute(run).await? {
                if batch.num_rows() > 0 {
                    return Ok(batch);
                }
            }
            builder.finish()
        })
    }
}
