//! The library's way to the tasks of a node, through our transport.
//!
//! Its own `Worker` is not used at the other end. That keeps plans, with their hash tables and their running tasks, in a cache that lets
//! go of them when it sees fit; and all that a plan of fixed stages needs is to be decoded and executed.

use std::sync::Arc;

use arrow::array::RecordBatch;
use async_methods::async_methods;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{internal_datafusion_err, internal_err, not_impl_err};
use datafusion::error::Result;
use datafusion::execution::TaskContext;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use datafusion::prelude::SessionConfig;
use datafusion_distributed::{
    ChannelResolver, CoordinatorToWorkerMsg, DistributedCodec, DistributedExt, DistributedTaskContext,
    ExecuteTaskRequest, GetWorkerInfoRequest, GetWorkerInfoResponse, MaybeEncoded, NetworkBoundaryExt, SetPlanRequest,
    WorkerChannel, WorkerToCoordinatorMsg,
};
use datafusion_proto::bytes::physical_plan_from_bytes_with_extension_codec;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use http::HeaderMap;
use sql_error::stack::with_room;
use url::Url;

use super::exchange::receive;
use super::operators::Codec;
use super::repeatable::inline_shuffle;
use super::shared::{Flow, LEVELS, Request, SetPlan};
use crate::engine::{self, Plan, to_datafusion};
use crate::executor::sum;

/// What the library calls a node.
pub(super) fn url_of(node: u64) -> Url {
    Url::parse(&format!("node:{node}")).expect("a scheme and digits are a URL")
}

impl Flow {
    /// The context in which the plans of this flow are decoded and executed.
    pub fn context(self: &Arc<Self>, config: SessionConfig) -> Arc<TaskContext> {
        let config = config.with_extension(self.clone()).with_distributed_user_codec(Codec);
        let config = config.with_distributed_channel_resolver(Channels(self.clone()));
        let scalars = self.functions.iter().map(|function| (function.name().to_owned(), function.clone())).collect();
        let aggregates =
            sum::all_aggregates().into_iter().map(|function| (function.name().to_owned(), function)).collect();

        let (higher_order, windows) = Default::default();
        let runtime = self.runtime.clone();
        Arc::new(TaskContext::new(None, String::new(), config, scalars, higher_order, aggregates, windows, runtime))
    }

    /// Gives the uppermost stage of a plan the operators that cannot be sent to other nodes.
    pub fn localize(&self, plan: Plan) -> Result<Plan> {
        let replace = |operator: Plan| {
            if operator.is_network_boundary() {
                return Ok(Transformed::new(operator, false, TreeNodeRecursion::Jump));
            }
            let local = engine::with_early_exit(operator.clone())?;
            let local = if self.pool.is_deterministic() { inline_shuffle(local) } else { local };
            let is_replaced = !Arc::ptr_eq(&local, &operator);
            Ok(Transformed::new_transformed(local, is_replaced))
        };
        Ok(plan.transform_down(replace)?.data)
    }

    /// Takes in this node's task of a stage that has so many.
    pub fn set_plan(self: &Arc<Self>, stage: u64, task_count: usize, plan: MaybeEncoded<Plan>) -> Result<()> {
        let Some(task_index) = self.spec.nodes[..task_count].iter().position(|node| *node == self.node()) else {
            return internal_err!("this node has no task of stage {stage}");
        };
        let config = engine::config().with_extension(Arc::new(DistributedTaskContext { task_index, task_count }));
        let context = self.context(config);
        let codec = DistributedCodec::new_combined_with_user(context.session_config());
        let plan = match plan {
            MaybeEncoded::Decoded(plan) => plan,
            MaybeEncoded::Encoded(plan) => physical_plan_from_bytes_with_extension_codec(&plan, &context, &codec)?,
        };
        let plan = self.localize(plan)?;
        // All partitions share the one stream to the gateway.
        let is_merged = self.spec.is_single_stage && task_index > 0;
        let plan = if is_merged { Arc::new(CoalescePartitionsExec::new(plan)) } else { plan };
        self.add_task(stage, (plan, context));
        Ok(())
    }
}

struct Channels(Arc<Flow>);

// The library declares its traits with `async_trait`. Their signatures are spelled out here, and the futures are built
// elsewhere, because proving a `Flow` to be `Send` under their lifetime bounds is slow: see `async_methods`.
impl ChannelResolver for Channels {
    fn get_worker_client_for_url<'a: 'call, 'b: 'call, 'call>(
        &'a self,
        url: &'b Url,
    ) -> BoxFuture<'call, Result<Box<dyn WorkerChannel>>> {
        self.connect(url)
    }
}

#[async_methods]
impl Channels {
    async fn connect(&self, url: &Url) -> Result<Box<dyn WorkerChannel>> {
        let node = url.path().parse().map_err(|_| internal_datafusion_err!("{url} is no node"))?;
        Ok(Box::new(Channel { flow: self.0.clone(), node }))
    }
}

/// From a flow to that of a node, which may be the same.
struct Channel {
    flow: Arc<Flow>,
    node: u64,
}

type Messages = BoxStream<'static, Result<WorkerToCoordinatorMsg>>;
type Partitions = Vec<BoxStream<'static, Result<RecordBatch>>>;

#[async_methods]
impl Channel {
    async fn send_plan(&self, request: SetPlanRequest, context: &Arc<TaskContext>) -> Result<()> {
        let stage = request.task_key.stage_id as u64;
        if self.node == self.flow.node() {
            return self.flow.set_plan(stage, request.task_count, request.plan);
        }
        let plan = with_room(LEVELS, || request.plan.encode(context))?.into();
        if self.flow.spec.is_single_stage {
            self.flow.unsent_tasks.lock().insert(self.node, SetPlan { stage, plan });
            self.flow.tasks_changed.notify_waiters();
            return Ok(());
        }
        self.flow.call(self.node, Request::SetPlan(SetPlan { stage, plan })).await.map_err(to_datafusion)
    }

    /// Nothing follows the plan, either way: the flows are ended by their gateway, and report then.
    async fn start(&self, request: SetPlanRequest, context: &Arc<TaskContext>) -> Result<Messages> {
        // The library would look at an error only after the last batch, which then never comes.
        if let Err(error) = self.send_plan(request, context).await {
            self.flow.fail(engine::from_datafusion(error));
        }
        Ok(stream::empty().boxed())
    }

    /// The head that it asks for is in the plan already.
    async fn execute(&self, request: ExecuteTaskRequest) -> Result<Partitions> {
        let stage = request.task_key.stage_id as u64;
        let batches = |partition: usize| match self.flow.clone() {
            flow if self.node == flow.node() => {
                stream::once(async move { flow.execute(stage, partition).await.map_err(to_datafusion) })
                    .try_flatten()
                    .boxed()
            }
            flow if flow.spec.is_single_stage && partition > 0 => stream::empty().boxed(),
            flow => receive(flow, self.node, stage, partition as u64).map_err(to_datafusion).boxed(),
        };
        Ok((request.target_partition_start..request.target_partition_end).map(batches).collect())
    }
}

impl WorkerChannel for Channel {
    fn coordinator_channel<'a: 'call, 'b: 'call, 'call>(
        &'a mut self,
        _: HeaderMap,
        request: SetPlanRequest,
        _: BoxStream<'static, CoordinatorToWorkerMsg>,
        _: ExecutionPlanMetricsSet,
        context: &'b Arc<TaskContext>,
    ) -> BoxFuture<'call, Result<Messages>> {
        self.start(request, context)
    }

    fn execute_task<'a: 'call, 'b: 'call, 'call>(
        &'a mut self,
        _: HeaderMap,
        request: ExecuteTaskRequest,
        _: ExecutionPlanMetricsSet,
        _: &'b Arc<TaskContext>,
    ) -> BoxFuture<'call, Result<Partitions>> {
        self.execute(request)
    }

    fn get_worker_info<'a: 'call, 'call>(
        &'a mut self,
        _: GetWorkerInfoRequest,
    ) -> BoxFuture<'call, Result<GetWorkerInfoResponse>> {
        Box::pin(std::future::ready(not_impl_err!("nodes agree on their versions when they connect")))
    }
}
