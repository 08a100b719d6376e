//! The exchanges of a distributed plan. Each that crosses the network ends a stage.
//!
//! A stage has a task on every node of the flow, or a single one at the gateway. `from` and `to` count the tasks below
//! and above an exchange.

use std::sync::Arc;

use datafusion::common::internal_err;
use datafusion::error::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_expr::{Partitioning, PhysicalExprRef};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion_distributed::{
    BroadcastExec, DistributedExec, DistributedExt, NetworkBoundary, NetworkBroadcastExec, NetworkCoalesceExec,
    NetworkShuffleExec, RouteTasksEvent, RouteTasksEventResponse, Stage,
};

use super::channel::url_of;
use super::operators::ContainedExec;
use super::shared::Flow;
use super::spec::FlowSpec;
use crate::engine::{self, Plan};

/// Builds the exchanges of one plan, and numbers its stages.
pub(in crate::executor) struct Stages {
    /// The nodes can exchange rows among themselves.
    pub may_shuffle: bool,
    partitions: usize,
    count: usize,
}

impl Stages {
    pub fn new(spec: &FlowSpec) -> Self {
        Stages { may_shuffle: !spec.is_single_stage, partitions: spec.partitions, count: 0 }
    }

    /// Sends all rows to one partition at the gateway.
    pub fn gather(&mut self, mut input: Plan, from: usize) -> Result<Plan> {
        if from > 1 {
            input = self.add(&NetworkCoalesceExec::try_new(input.clone(), from, 1)?, input)?;
        }
        Ok(Arc::new(CoalescePartitionsExec::new(input)))
    }

    /// Sends rows with equal keys to the same partition of the same task.
    pub fn shuffle(&mut self, input: Plan, keys: Vec<PhysicalExprRef>, from: usize, to: usize) -> Result<Plan> {
        let for_one =
            Arc::new(RepartitionExec::try_new(input.clone(), Partitioning::Hash(keys.clone(), self.partitions))?);
        if from == 1 && to == 1 {
            return Ok(for_one);
        }
        let for_all = RepartitionExec::try_new(input, Partitioning::Hash(keys, self.partitions * to))?;
        self.add(&NetworkShuffleExec::try_new(for_one, from)?, Arc::new(for_all))
    }

    /// Sends all rows to one partition of every task.
    pub fn broadcast(&mut self, input: Plan, from: usize, to: usize) -> Result<Plan> {
        if to == 1 {
            return self.gather(input, from);
        }
        let input = Arc::new(ContainedExec(input));
        let receiver = NetworkBroadcastExec::try_new(Arc::new(BroadcastExec::new(input.clone(), 1)), from)?;
        let copies = self.add(&receiver, Arc::new(BroadcastExec::new(input, to)))?;
        Ok(Arc::new(CoalescePartitionsExec::new(copies)))
    }

    /// Makes `sender` the stage that `receiver` reads. The sender has a set of partitions for each receiving task.
    fn add(&mut self, receiver: &dyn NetworkBoundary, sender: Plan) -> Result<Plan> {
        let Stage::Local(mut stage) = receiver.input_stage().clone() else {
            return internal_err!("a new stage has already been sent");
        };
        self.count += 1;
        stage.num = self.count;
        stage.plan = sender;
        Ok(receiver.with_input_stage(Stage::Local(stage))?)
    }
}

/// Starts a plan from the flow of its gateway. REQUIRES: the other flows are set up, and this runs on the flow's threads.
pub(super) fn start(flow: &Arc<Flow>, plan: Plan) -> Result<SendableRecordBatchStream> {
    let mut plan = flow.localize(plan)?;
    if flow.spec.node_count() > 1 {
        plan = Arc::new(DistributedExec::new(plan));
    }

    let urls = Vec::from_iter(flow.spec.nodes.iter().copied().map(url_of));
    let route = move |event: RouteTasksEvent<'_>| match event.task_count {
        tasks if tasks == 1 || tasks == urls.len() => Some(Ok(RouteTasksEventResponse::new(urls[..tasks].to_vec()))),
        tasks => Some(internal_err!("a stage has {tasks} tasks for {} nodes", urls.len())),
    };
    plan.execute(0, flow.context(engine::config().with_distributed_route_tasks_handler(route)))
}
