//! The operators of ours below those of DataFusion. They run on the query's thread, a batch at a time, when they are asked to.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use futures::StreamExt;
use futures::future::BoxFuture;
use sql_bind::tree::{Aggregate, ColumnId, Columns};
use sql_context::memory::Account;
use sql_plan::QueryPlan;
use sql_plan::physical::{NodeId, PhysicalNode, PhysicalPlan};
use sql_types::Datum;
use tokio::sync::{mpsc, oneshot};

use crate::columns::{BatchBuilder, copy_batch};
use crate::engine::KeyFilter;
use crate::executor::cursor::{Batches, Cursor};
use crate::executor::function::column_name;
use crate::executor::{Execution, Result, aside, aside_async};

/// Which leaf is to give its next batch, and to whom. At its end it gives nothing.
type Request = (usize, oneshot::Sender<RecordBatch>);

/// Those of one plan.
pub(super) struct Leaves<'p> {
    all: Vec<Leaf<'p>>,
    /// Lent to the execution while a leaf runs.
    pub key_filters: BTreeMap<NodeId, Vec<(ColumnId, Arc<KeyFilter>)>>,
    requests: mpsc::UnboundedSender<Request>,
    requested: mpsc::UnboundedReceiver<Request>,
}

struct Leaf<'p> {
    source: Box<dyn Batches<'p> + 'p>,
    builder: BatchBuilder,
    /// It runs ahead of the operators above, and so has a row of its own.
    row: Vec<Datum>,
}

/// A builder for an operator's columns. Only those of tables are certain to have the scale that their type declares.
pub(super) fn builder_for(rel: &PhysicalPlan, plan: &QueryPlan) -> BatchBuilder {
    let mut stored = Columns::new();
    rel.walk(&mut |rel| {
        if matches!(rel.node, PhysicalNode::Scan(_)) {
            stored.extend(&rel.columns);
        }
    });
    BatchBuilder::new(rel.columns.iter().map(|id| {
        let ty = &plan.columns[*id].ty;
        (column_name(*id), if stored.contains(id) { ty.clone() } else { ty.base.into() })
    }))
}

impl<'p> Leaves<'p> {
    pub fn new() -> Self {
        let (requests, requested) = mpsc::unbounded_channel();
        Leaves { all: Vec::new(), key_filters: BTreeMap::new(), requests, requested }
    }

    /// Adds one, and gives it as a table each of whose partitions takes the next batch when it is ready for one.
    pub fn add(
        &mut self,
        source: Box<dyn Batches<'p> + 'p>,
        builder: BatchBuilder,
        row: Vec<Datum>,
        partitions: usize,
    ) -> datafusion::error::Result<StreamingTableExec> {
        let schema = builder.schema();
        let stream =
            Arc::new(LeafStream { place: self.all.len(), schema: schema.clone(), requests: self.requests.clone() });
        self.all.push(Leaf { source, builder, row });
        StreamingTableExec::try_new(schema, vec![stream; partitions], None, [], false, None)
    }

    async fn next_batch(&mut self, place: usize, run: &mut Execution<'p>) -> Result<RecordBatch> {
        let Leaf { source, builder, row } = &mut self.all[place];
        let mut swap = |run: &mut Execution<'p>| {
            std::mem::swap(&mut run.row, row);
            std::mem::swap(&mut run.key_filters, &mut self.key_filters);
        };
        swap(run);
        let batch = source.next_batch(builder, run).await;
        swap(run);
        batch
    }

    /// Gives the batches that are asked for until some work is done, which never finds a leaf halfway through one. With an account
    /// the work is done by other threads, and gets copies.
    pub async fn feed<T>(
        &mut self,
        work: impl Future<Output = T>,
        account: Option<&Account>,
        run: &mut Execution<'p>,
    ) -> Result<T> {
        let mut work = pin!(aside_async(account, work));
        loop {
            let (place, answer) = tokio::select! {
                biased;
                done = &mut work => return Ok(done),
                Some(request) = self.requested.recv() => request,
            };
            let batch = self.next_batch(place, run).await?;
            if batch.num_rows() > 0 {
                // An operator that has enough no longer listens.
                aside(account, || pass(&batch, account).map(|batch| _ = answer.send(batch)))?;
            }
        }
    }
}

/// A batch for the other side: a copy, if that is other threads than the one whose memory an account counts.
pub(super) fn pass(batch: &RecordBatch, account: Option<&Account>) -> Result<RecordBatch> {
    if account.is_some() { copy_batch(batch) } else { Ok(batch.clone()) }
}

impl<'p> Batches<'p> for Cursor<'p> {
    fn next_batch<'a>(
        &'a mut self,
        builder: &'a mut BatchBuilder,
        run: &'a mut Execution<'p>,
    ) -> BoxFuture<'a, Result<RecordBatch>> {
        Box::pin(Cursor::next_batch(self, builder, run))
    }
}

/// The keys and arguments of an aggregate, for arguments that only the row executor can evaluate, such as calls of routines.
pub(super) struct Arguments<'p> {
    pub input: Cursor<'p>,
    pub keys: Vec<ColumnId>,
    pub aggregate: &'p Aggregate,
}

impl<'p> Batches<'p> for Arguments<'p> {
    fn next_batch<'a>(
        &'a mut self,
        builder: &'a mut BatchBuilder,
        run: &'a mut Execution<'p>,
    ) -> BoxFuture<'a, Result<RecordBatch>> {
        Box::pin(async move {
            let mut values = Vec::new();
            while !builder.is_full() && self.input.next(run).await? {
                values.clear();
                for (_, call) in &self.aggregate.calls {
                    values.push(match (run.all_hold(call.filter.as_slice()).await?, call.args.first()) {
                        (false, _) => Datum::Null,
                        (true, Some(arg)) => run.eval(arg).await?,
                        (true, None) => Datum::Bool(true),
                    });
                }
                builder.push(run.values(&self.keys).chain(&values));
            }
            builder.finish()
        })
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
