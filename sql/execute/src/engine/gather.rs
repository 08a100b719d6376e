//! The partitions of a plan, each on a thread of its own, as one stream: PostgreSQL's Gather.
//!
//! DataFusion's operators for this would start tasks on the threads that serve clients, where nothing stops them and their stacks are small.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::ExecutionPlanProperties;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use futures::{StreamExt, TryStreamExt, stream};
use sql_context::apart::{Apart, Items};
use sql_error::stack::DeepStream;

use super::streams::Plan;
use super::{from_datafusion, to_datafusion};

/// Where a parallel plan runs.
#[derive(Clone, Debug)]
pub(crate) struct Threads {
    pub apart: Apart,
    /// How deep the statement's trees are.
    pub levels: usize,
}

impl Threads {
    /// The batches of all partitions, as they come. Dropping the stream has their threads stop.
    pub fn gather(&self, input: Plan) -> Result<Plan> {
        let schema = input.schema();
        let gather = Gather { input, threads: self.clone() };
        Ok(Arc::new(StreamingTableExec::try_new(schema, vec![Arc::new(gather)], None, [], false, None)?))
    }
}

#[derive(Debug)]
struct Gather {
    input: Plan,
    threads: Threads,
}

impl PartitionStream for Gather {
    fn schema(&self) -> &SchemaRef {
        self.input.equivalence_properties().schema()
    }

    fn execute(&self, context: Arc<TaskContext>) -> SendableRecordBatchStream {
        let launch = |partition| {
            let (input, context) = (self.input.clone(), context.clone());
            let batches = stream::once(async move { input.execute(partition, context) }).try_flatten();
            let batches: Items<RecordBatch> =
                Box::pin(DeepStream::new(self.threads.levels, batches.map_err(from_datafusion).boxed()));
            self.threads.apart.stream(|_| std::future::ready(Ok(batches)))
        };
        let batches = stream::select_all((0..self.input.output_partitioning().partition_count()).map(launch));
        Box::pin(RecordBatchStreamAdapter::new(self.input.schema(), batches.map_err(to_datafusion)))
    }
}
