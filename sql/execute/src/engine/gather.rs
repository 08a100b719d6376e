//! The partitions of a plan, each on a thread of its own, as one stream: PostgreSQL's Gather.
//!
//! DataFusion's operators for this would start tasks on the threads that serve clients, where nothing stops them and their stacks are small.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use datafusion::physical_plan::{Distribution, ExecutionPlan, ExecutionPlanProperties};
use futures::{StreamExt, TryStreamExt, stream};
use sql_context::apart::{Apart, Items};
use sql_error::stack::DeepStream;

use super::{from_datafusion, rules, to_datafusion};

type Plan = Arc<dyn ExecutionPlan>;

/// Where a parallel plan runs.
#[derive(Clone, Debug)]
pub(crate) struct Threads {
    pub apart: Apart,
    /// How deep the statement's trees are.
    pub levels: usize,
}

impl Threads {
    /// Gathers at the top, and wherever an operator needs all rows of an input that has several partitions.
    pub(super) fn distribute(&self, plan: Plan) -> Result<Plan> {
        let plan = plan.transform_up(|operator| {
            let mut needs = operator.input_distribution_requirements().into_per_child().into_iter();
            operator.map_children(|input| match needs.next() {
                Some(Distribution::SinglePartition) if input.output_partitioning().partition_count() > 1 => {
                    self.gather(input).map(Transformed::yes)
                }
                _ => Ok(Transformed::no(input)),
            })
        });
        self.gather(plan?.data)
    }

    /// The batches of all partitions, as they come. Dropping the stream has their threads stop.
    fn gather(&self, input: Plan) -> Result<Plan> {
        let schema = input.schema();
        let gather = Gather { input: rules::after_gathering(input)?, threads: self.clone() };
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
