//! The operators of ours below those of DataFusion. They run on the query's thread, a batch at a time, when they are asked to.

use std::pin::pin;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::catalog::streaming::StreamingTable;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::PartitionStream;
use futures::StreamExt;
use sql_context::memory::Account;
use sql_types::Datum;
use tokio::sync::{mpsc, oneshot};

use crate::columns::{BatchBuilder, copy_batch};
use crate::executor::cursor::Cursor;
use crate::executor::{Execution, Result, aside, aside_async};

/// Which leaf is to give its next batch, and to whom. At its end it gives nothing.
type Request = (usize, oneshot::Sender<RecordBatch>);

/// Those of one plan.
pub(super) struct Leaves<'p> {
    all: Vec<Leaf<'p>>,
    requests: mpsc::UnboundedSender<Request>,
    requested: mpsc::UnboundedReceiver<Request>,
}

pub(super) struct Leaf<'p> {
    pub cursor: Cursor<'p>,
    /// It runs ahead of the operators above, and so has a row of its own.
    pub row: Vec<Datum>,
    pub builder: BatchBuilder,
    /// Its batches have a column more, which numbers the rows.
    pub is_numbered: bool,
}

impl<'p> Leaves<'p> {
    pub fn new() -> Self {
        let (requests, requested) = mpsc::unbounded_channel();
        Leaves { all: Vec::new(), requests, requested }
    }

    /// Adds one, and gives it as a table each of whose partitions takes the next batch when it is ready for one.
    pub fn add(&mut self, leaf: Leaf<'p>, partitions: usize) -> datafusion::error::Result<StreamingTable> {
        let schema = leaf.builder.schema();
        let stream =
            Arc::new(LeafStream { place: self.all.len(), schema: schema.clone(), requests: self.requests.clone() });
        self.all.push(leaf);
        StreamingTable::try_new(schema, vec![stream; partitions])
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
            let batch = self.all[place].next_batch(run).await?;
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
