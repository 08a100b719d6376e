//! The operators that work on Arrow batches: large sorts, aggregates, hash joins, windows and set operations.
//!
//! ```text
//!   PhysicalPlan ─ builder ─▶ DataFusion's ExecutionPlan ─▶ batches ─▶ rows
//!                                └ leaves: whatever else the plan has, asked for a batch at a time
//! ```
//!
//! Only what DataFusion computes exactly as PostgreSQL does is left to it. Expressions are ours, as its functions; and where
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

mod builder;
mod expressions;
mod fragment;
mod grouping;
mod leaves;
pub(super) mod over_nodes;
mod plan;
mod set_operation;
mod site;
mod window;

use arrow::array::RecordBatch;
use futures::future::BoxFuture;
use sql_bind::tree::ColumnId;
use sql_plan::physical::{PhysicalNode, PhysicalPlan};

use super::cursor::{Batches, Opened, Operator};
use super::{Execution, Result};
use crate::columns::{BatchBuilder, load_datum};
use plan::RunningPlan;

/// REQUIRES: the operator has a batch form of its own.
pub(super) async fn open<'p>(rel: &'p PhysicalPlan, run: &mut Execution<'p>) -> Result<Opened<'p>> {
    let source: Box<dyn Batches<'p> + 'p> = match &rel.node {
        PhysicalNode::Window(window) => Box::new(window::Windows::new(rel, window, run).await?),
        PhysicalNode::SetOperation(set) => set_operation::open(rel, set, run)?,
        _ => Box::new(RunningPlan::start(rel, run, |builder| builder.whole())?),
    };
    let builder = leaves::builder_for(rel, run.plan);
    Ok(Box::new(Vectorized {
        source,
        batch: RecordBatch::new_empty(builder.schema()),
        builder,
        at: 0,
        ids: &rel.columns,
    }))
}

/// Gives the batches of a source either whole or row by row.
struct Vectorized<'p> {
    source: Box<dyn Batches<'p> + 'p>,
    builder: BatchBuilder,
    /// The one at hand, and how many of its rows are passed.
    batch: RecordBatch,
    at: usize,
    ids: &'p [ColumnId],
}

impl<'p> Operator<'p> for Vectorized<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            if self.at == self.batch.num_rows() {
                (self.batch, self.at) = (self.source.next_batch(&mut self.builder, run).await?, 0);
            }
            Ok(self.next_now(run)?.is_some())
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
        let rows = self.batch.num_rows();
        match std::mem::replace(&mut self.at, rows) {
            at if at < rows => Box::pin(std::future::ready(builder.adopt(self.batch.slice(at, rows - at)))),
            _ => self.source.next_batch(builder, run),
        }
    }
}
