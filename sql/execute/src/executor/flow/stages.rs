//! From a logical plan to stages. We say where rows must meet; the library makes network exchanges of those places, and sizes the stages.

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::catalog::Session;
use datafusion::common::internal_err;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::error::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::context::QueryPlanner;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_expr::Partitioning;
use datafusion::physical_plan::Distribution;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_planner::{DefaultPhysicalPlanner, PhysicalPlanner};
use datafusion_distributed::{
    DesiredTaskCountEvent, DesiredTaskCountEventResponse, DistributedExt, RouteTasksEvent, RouteTasksEventResponse,
    SessionStateBuilderExt,
};

use super::channel::url_of;
use super::operators::{ContainedExec, Plan, ScanExec};
use super::repeatable::{with_inline_shuffles, without_identity};
use super::shared::Flow;
use crate::engine;

/// Starts a plan from the flow of its gateway. REQUIRES: the other flows are set up, and this runs on the flow's threads.
pub(super) async fn start(flow: &Arc<Flow>, plan: &LogicalPlan) -> Result<SendableRecordBatchStream> {
    let urls = Vec::from_iter(flow.spec.nodes.iter().copied().map(url_of));
    let (count, partitions) = (urls.len(), flow.spec.partitions);
    // Any other leaf is the gateway's, and the library gives its stage one task.
    let task_count = move |event: DesiredTaskCountEvent<'_>| {
        event.plan.is::<ScanExec>().then(|| Ok(DesiredTaskCountEventResponse::desired(count)))
    };
    let route = move |event: RouteTasksEvent<'_>| match event.task_count {
        tasks if tasks == 1 || tasks == count => Some(Ok(RouteTasksEventResponse::new(urls[..tasks].to_vec()))),
        tasks => Some(internal_err!("a stage has {tasks} tasks for {count} nodes")),
    };
    // With one partition DataFusion would plan all groups to meet in one place.
    let config = engine::config().with_target_partitions(partitions.max(2)).with_repartition_joins(false);
    let config = config.with_repartition_aggregations(!flow.spec.is_single_stage);
    let session = (flow.session(config).with_query_planner(Arc::new(Exchanges { partitions })))
        .with_distributed_planner()
        .with_distributed_desired_task_count_handler(task_count)
        .with_distributed_route_tasks_handler(route)
        .with_distributed_max_tasks_per_stage(count)?
        .with_distributed_metrics_collection(false)?
        .build();
    let mut plan = session.query_planner().create_physical_plan(plan, &session).await?;
    if flow.pool.is_deterministic() {
        plan = with_inline_shuffles(without_identity(plan)?)?;
    }
    plan.execute(0, session.task_ctx())
}

/// Plans for one node with so many partitions, with an exchange wherever there would have to be one on many. DataFusion's own rule leaves
/// out those of a single partition; and without its optimizer there are no dynamic filters between stages.
#[derive(Debug)]
struct Exchanges {
    partitions: usize,
}

#[async_trait]
impl QueryPlanner for Exchanges {
    async fn create_physical_plan(&self, plan: &LogicalPlan, session: &dyn Session) -> Result<Plan> {
        let plan = DefaultPhysicalPlanner::default().create_physical_plan(plan, session).await?;
        Ok(gather(plan.transform_up(|operator| self.add_below(operator))?.data))
    }
}

impl Exchanges {
    fn add_below(&self, operator: Plan) -> Result<Transformed<Plan>> {
        if let Some(join) = operator.downcast_ref::<HashJoinExec>() {
            // The logical plan has both sides shuffled, or else the one that is built is broadcast.
            let join = match join.left().is::<RepartitionExec>() {
                true => join.builder().with_partition_mode(PartitionMode::Partitioned).recompute_properties(),
                false => {
                    let built = gather(Arc::new(ContainedExec(join.left().clone())));
                    join.builder().with_new_children(vec![built, join.right().clone()])?
                }
            };
            return join.build_exec().map(Transformed::yes);
        }
        let top = operator.downcast_ref::<SortExec>().and_then(|sort| Some((sort.expr().clone(), sort.fetch()?)));
        let mut needs = operator.input_distribution_requirements().into_per_child().into_iter();
        operator.map_children(|input| {
            Ok(match (needs.next(), top.clone()) {
                (_, Some((order, rows))) => {
                    let each = SortExec::new(order, input).with_preserve_partitioning(true).with_fetch(Some(rows));
                    Transformed::yes(gather(Arc::new(each)))
                }
                (Some(Distribution::SinglePartition), _) => Transformed::yes(gather(input)),
                (Some(Distribution::KeyPartitioned(keys)), _) => Transformed::yes(Arc::new(RepartitionExec::try_new(
                    input,
                    Partitioning::Hash(keys, self.partitions),
                )?)),
                _ => Transformed::no(input),
            })
        })
    }
}

fn gather(input: Plan) -> Plan {
    Arc::new(CoalescePartitionsExec::new(input))
}
