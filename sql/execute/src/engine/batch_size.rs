//! Sizes an operator's batches by the width of its first input rows.
//!
//! DataFusion counts a batch in rows. With wide rows, one batch of a sorted run could exceed the memory that spilling was to save.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use futures::{StreamExt, TryStreamExt, stream};

use super::streams::{Batches, Plan, stream_plan};
use crate::columns::{BATCH_ROWS, batch_bytes};
use crate::spill::SpillSpace;

/// This many batches fit in an operator's share of memory.
const BATCHES_IN_MEMORY: usize = 32;

/// A top-N sort holds its rows several times over, and cannot spill.
const TOP_ROW_COPIES: usize = 4;

/// Defers the start of a sort, aggregate or filter until its first input arrives.
pub(crate) fn with_fitted_batches(operator: &Plan) -> Result<Plan> {
    let deferred = |partition| Arc::new(Deferred { operator: operator.clone(), partition }) as Arc<dyn PartitionStream>;
    let partitions = (0..operator.properties().partitioning.partition_count()).map(deferred).collect();
    Ok(Arc::new(StreamingTableExec::try_new(operator.schema(), partitions, None, [], false, None)?))
}

pub(super) fn row_bytes(batch: &RecordBatch) -> usize {
    batch_bytes(batch) / batch.num_rows().max(1)
}

/// The average size of the rows in a stream's first batch, and the whole stream.
pub(super) async fn peek_row_bytes(mut input: SendableRecordBatchStream) -> Result<(usize, Batches)> {
    Ok(match input.try_next().await? {
        Some(first) => (row_bytes(&first), stream::iter([Ok(first)]).chain(input).boxed()),
        None => (0, stream::empty().boxed()),
    })
}

/// How many rows of this size fit in an operator's share of memory.
fn rows_in_memory(context: &TaskContext, row_bytes: usize) -> usize {
    let space = context.session_config().get_extension::<SpillSpace>();
    space.map_or(usize::MAX, |space| space.threshold_bytes() / row_bytes.max(1))
}

/// A context whose batch size suits rows of this size.
pub(super) fn fitted(context: &Arc<TaskContext>, row_bytes: usize) -> Arc<TaskContext> {
    let rows = (rows_in_memory(context, row_bytes) / BATCHES_IN_MEMORY).max(1);
    if rows >= BATCH_ROWS {
        return context.clone();
    }
    let config = context.session_config().clone().with_batch_size(rows);
    Arc::new(TaskContext::default().with_session_config(config).with_runtime(context.runtime_env()))
}

/// One partition of an operator that has one input.
#[derive(Clone, Debug)]
struct Deferred {
    operator: Plan,
    partition: usize,
}

impl Deferred {
    async fn start(self, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let input = self.operator.children()[0].execute(self.partition, context.clone())?;
        let schema = input.schema();
        let (row_bytes, batches) = peek_row_bytes(input).await?;
        let input = stream_plan(schema, batches)?;
        let operator = self.operator.map_children(|_| Ok(Transformed::yes(input.clone())))?.data;

        let context = fitted(&context, row_bytes);
        let top_rows_max = rows_in_memory(&context, TOP_ROW_COPIES * row_bytes);
        let operator: Plan = match (operator.downcast_ref::<FilterExec>(), operator.downcast_ref::<SortExec>()) {
            (Some(filter), _) => Arc::new(filter.with_batch_size(context.session_config().batch_size())?),
            // The bound of a sort is only a hint: a limit above it drops the other rows.
            (_, Some(sort)) if sort.fetch() > Some(top_rows_max) => Arc::new(SortExec::new(sort.expr().clone(), input)),
            _ => operator,
        };
        operator.execute(0, context)
    }
}

impl PartitionStream for Deferred {
    fn schema(&self) -> &SchemaRef {
        self.operator.properties().eq_properties.schema()
    }

    fn execute(&self, context: Arc<TaskContext>) -> SendableRecordBatchStream {
        let batches = stream::once(self.clone().start(context)).try_flatten();
        Box::pin(RecordBatchStreamAdapter::new(self.operator.schema(), batches))
    }
}
