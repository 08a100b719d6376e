//! Semi and anti joins that stop looking for a row's partner once they have found one.
//!
//! DataFusion's hash join forms every pair of rows with equal keys, which takes quadratic time if both sides repeat
//! their keys. A `HashJoinExec` still describes the join, also between nodes, and is replaced where it runs.

mod table;

use std::fmt;
use std::sync::{Arc, OnceLock};

use datafusion::common::JoinType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, StreamExt, TryFutureExt, TryStreamExt, future, stream};

use super::streams::Plan;
use table::Table;

/// Replaces an operator if it is a semi or anti join.
pub(crate) fn with_early_exit(operator: Plan) -> Result<Plan> {
    use JoinType::{LeftAnti, LeftSemi, RightAnti, RightSemi};
    match operator.downcast_ref::<HashJoinExec>() {
        Some(join) if matches!(join.join_type(), LeftSemi | LeftAnti | RightSemi | RightAnti) => {
            Ok(SemiJoinExec::plan(join.builder().build()?))
        }
        _ => Ok(operator),
    }
}

#[derive(Debug)]
struct SemiJoinExec {
    join: Arc<HashJoinExec>,
    /// The table of all partitions, unless the join is partitioned.
    shared: OnceLock<Shared<BoxFuture<'static, Result<Arc<Table>, Arc<DataFusionError>>>>>,
}

impl SemiJoinExec {
    fn plan(join: HashJoinExec) -> Plan {
        Arc::new(SemiJoinExec { join: Arc::new(join), shared: OnceLock::new() })
    }
}

impl ExecutionPlan for SemiJoinExec {
    fn name(&self) -> &str {
        "SemiJoinExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.join.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        self.join.children()
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&PhysicalExprRef) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.join.apply_expressions(visit)
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        Ok(Self::plan(self.join.builder().with_new_children(children)?.build()?))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let build = |partition, readers| {
            let table = Table::build(self.join.clone(), partition, readers, context.clone());
            table.map_ok(Arc::new).map_err(Arc::new).boxed().shared()
        };
        let table = match self.join.partition_mode() {
            PartitionMode::Partitioned => build(partition, 1),
            _ => self.shared.get_or_init(|| build(0, self.properties().partitioning.partition_count())).clone(),
        };

        let batch_rows = context.session_config().batch_size();
        let input = self.join.right().execute(partition, context)?;
        let output = table.map_err(DataFusionError::Shared).map_ok(move |table| {
            let probed = table.clone();
            let streamed = input.try_filter_map(move |batch| future::ready(probed.probe(&batch, batch_rows)));
            streamed.chain(future::lazy(move |_| stream::iter(table.finish(batch_rows))).flatten_stream())
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), output.try_flatten_stream())))
    }
}

impl DisplayAs for SemiJoinExec {
    fn fmt_as(&self, format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.join.fmt_as(format, f)
    }
}
