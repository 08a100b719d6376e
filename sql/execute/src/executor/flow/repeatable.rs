//! Makes flows do the same in every run of a simulated cluster. DataFusion's shuffle wakes its consumers in the order of
//! a hash table whose seed nobody can set.

use std::fmt;
use std::sync::{Arc, OnceLock};

use arrow::array::RecordBatch;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::metrics::Time;
use datafusion::physical_plan::repartition::{BatchPartitioner, RepartitionExec};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, execute_stream_partitioned,
};
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, TryFutureExt, TryStreamExt, stream};

use super::operators::ExprVisitor;
use crate::engine::Plan;

/// Replaces an operator with one that starts no task, if it is a shuffle.
pub(super) fn inline_shuffle(operator: Plan) -> Plan {
    match operator.downcast_ref::<RepartitionExec>() {
        Some(shuffle) => InlineShuffleExec::over(shuffle.input(), shuffle.properties()),
        None => operator,
    }
}

/// The batches of each partition.
type Shuffled = Arc<Vec<Vec<RecordBatch>>>;

/// Deals out all of its input before it gives a row: simulated tables are small.
#[derive(Debug)]
struct InlineShuffleExec {
    input: Plan,
    properties: Arc<PlanProperties>,
    shuffled: OnceLock<Shared<BoxFuture<'static, Result<Shuffled, Arc<DataFusionError>>>>>,
}

impl InlineShuffleExec {
    fn over(input: &Plan, properties: &Arc<PlanProperties>) -> Plan {
        Arc::new(InlineShuffleExec { input: input.clone(), properties: properties.clone(), shuffled: OnceLock::new() })
    }
}

async fn shuffle(input: Plan, properties: Arc<PlanProperties>, context: Arc<TaskContext>) -> Result<Shuffled> {
    let mut partitioner = BatchPartitioner::try_new(properties.partitioning.clone(), Time::new(), 0, 1)?;
    let mut shuffled = vec![Vec::new(); properties.partitioning.partition_count()];
    let mut batches = stream::select_all(execute_stream_partitioned(input, context)?);
    while let Some(batch) = batches.try_next().await? {
        for part in partitioner.partition_iter(batch)? {
            let (partition, part) = part?;
            shuffled[partition].push(part);
        }
    }
    Ok(Arc::new(shuffled))
}

impl ExecutionPlan for InlineShuffleExec {
    fn name(&self) -> &str {
        "InlineShuffleExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn apply_expressions(&self, _: &mut ExprVisitor<'_>) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        Ok(InlineShuffleExec::over(&children[0], &self.properties))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let begin = || shuffle(self.input.clone(), self.properties.clone(), context).map_err(Arc::new).boxed().shared();
        let shuffled = self.shuffled.get_or_init(begin).clone().map_err(DataFusionError::Shared);
        let batches = shuffled.map_ok(move |all| stream::iter(all[partition].clone().into_iter().map(Ok)));
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches.try_flatten_stream())))
    }
}

impl DisplayAs for InlineShuffleExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
