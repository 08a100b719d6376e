//! Builds the operators that differ between the gateway and flows, and moves their input rows to where they need them.

use std::sync::Arc;

use datafusion::error::Result;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::{LexOrdering, PhysicalExprRef};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy};
use datafusion::physical_plan::filter::FilterExecBuilder;
use datafusion::physical_plan::joins::{HashJoinExecBuilder, PartitionMode};
use datafusion::physical_plan::sorts::sort::SortExec;
use shortcuts::Shortcut;
use sql_bind::tree::ColumnId;
use sql_plan::modes::HashJoin;
use sql_plan::physical::Exchange;

use super::fragment::{Fragment, positions};
use crate::engine::{Threads, with_fitted_batches};
use crate::executor::flow::Stages;

/// A join with a larger build side is shuffled, because a broadcast has each node hash all of it.
const BROADCAST_ROWS_MAX: f64 = 500_000.0;

/// Where a DataFusion plan runs.
pub(super) enum Site {
    /// On the query's thread, or on these threads if a leaf has several partitions.
    Gateway(Threads),
    Flows(Stages),
}

impl Site {
    /// All rows in one partition at the gateway.
    pub fn gather(&mut self, input: Fragment) -> Result<Fragment> {
        Ok(Fragment::at_gateway(match self {
            _ if input.nodes == 1 && input.partitions() == 1 => input.plan,
            Site::Gateway(threads) => threads.gather(input.plan)?,
            Site::Flows(stages) => stages.gather(input.plan, input.nodes)?,
        }))
    }

    /// The given columns of the rows that satisfy a condition.
    pub fn filter(&self, input: &Fragment, condition: PhysicalExprRef, columns: &[ColumnId]) -> Result<Fragment> {
        let filter = FilterExecBuilder::new(condition, input.plan.clone());
        self.fitted(input, filter.apply_projection(Some(positions(&input.schema(), columns)?))?.build()?)
    }

    /// Rows after the first `wanted` may be dropped.
    pub fn sort(&mut self, mut input: Fragment, order: LexOrdering, wanted: Option<usize>) -> Result<Fragment> {
        if matches!(self, Site::Flows(_)) && wanted.is_some() {
            let each = SortExec::new(order.clone(), input.plan.clone());
            input = input.then(each.with_preserve_partitioning(true).with_fetch(wanted));
        }
        let input = self.gather(input)?;
        self.fitted(&input, SortExec::new(order, input.plan.clone()).with_fetch(wanted))
    }

    /// Aggregates each partition, and then merges their groups.
    pub fn aggregate(
        &mut self,
        input: &Fragment,
        groups: PhysicalGroupBy,
        calls: &[Arc<AggregateFunctionExpr>],
    ) -> Result<Fragment> {
        let phase = |mode, groups: PhysicalGroupBy, below: &Fragment| {
            let filters = vec![None; calls.len()];
            AggregateExec::try_new(mode, groups, calls.to_vec(), filters, below.plan.clone(), input.schema())
        };
        if input.nodes == 1 && input.partitions() == 1 && !groups.has_grouping_set() {
            return self.fitted(input, phase(AggregateMode::Single, groups, input)?);
        }

        let merged = groups.as_final();
        let partial = self.fitted(input, phase(AggregateMode::Partial, groups, input)?)?;
        let (mode, partial) = match self {
            Site::Flows(stages) if stages.may_shuffle && !merged.is_empty() => {
                let plan = stages.shuffle(partial.plan, merged.input_exprs(), input.nodes, input.nodes)?;
                (AggregateMode::FinalPartitioned, Fragment { plan, nodes: input.nodes })
            }
            _ => (AggregateMode::Final, self.gather(partial)?),
        };
        self.fitted(&partial, phase(mode, merged, &partial)?)
    }

    /// Brings rows with equal keys together. Returns their join, and the number of nodes that run it.
    pub fn join(
        &mut self,
        join: &HashJoin<'_>,
        exchange: Exchange,
        [build, probe]: [Fragment; 2],
        on: Vec<(PhysicalExprRef, PhysicalExprRef)>,
    ) -> Result<(HashJoinExecBuilder, usize)> {
        let nodes = build.nodes.max(probe.nodes);
        let is_small = join.build.plan.rows <= BROADCAST_ROWS_MAX.min(join.probe.plan.rows / nodes as f64);

        let (mode, nodes, build, probe) = match self {
            Site::Gateway(_) => (PartitionMode::CollectLeft, 1, self.gather(build)?.plan, probe.plan),
            Site::Flows(stages)
                if exchange == Exchange::ShuffleOrBroadcast && Shortcut::BroadcastJoin.is_taken_if(is_small) =>
            {
                let build = stages.broadcast(build.plan, build.nodes, probe.nodes)?;
                (PartitionMode::CollectLeft, probe.nodes, build, probe.plan)
            }
            Site::Flows(stages) => {
                let (build_keys, probe_keys) = on.iter().cloned().unzip();
                let build = stages.shuffle(build.plan, build_keys, build.nodes, nodes)?;
                let probe = stages.shuffle(probe.plan, probe_keys, probe.nodes, nodes)?;
                (PartitionMode::Partitioned, nodes, build, probe)
            }
        };
        Ok((HashJoinExecBuilder::new(build, probe, on, join.kind).with_partition_mode(mode), nodes))
    }

    /// Adds an operator that makes batches of its own. Flows can be sent only DataFusion's plain operators.
    fn fitted(&self, input: &Fragment, operator: impl ExecutionPlan) -> Result<Fragment> {
        match self {
            Site::Gateway(_) => with_fitted_batches(&(Arc::new(operator) as _)).map(Fragment::at_gateway),
            Site::Flows(_) => Ok(input.then(operator)),
        }
    }
}
