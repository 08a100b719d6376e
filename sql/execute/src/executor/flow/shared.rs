//! What the tasks of one flow have in common, and what flows say to one another.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::ScalarUDF;
use datafusion::physical_plan::ExecutionPlan;
use futures::FutureExt;
use parking_lot::Mutex;
use prost::{Message, Oneof};
use sql_context::CancelToken;
use sql_error::SqlError;
use sql_error::stack::contained_async;
use sql_peers::{FlowId, Service};
use sql_plan::QueryPlan;
use tokio::sync::Notify;
use txn::{LeafInput, LeafOutput, Span};

use super::spec::FlowSpec;
use crate::Running;
use crate::engine::from_datafusion;
use crate::executor::Result;

/// For so many levels a flow's tasks have room on their stacks: its plans and expressions are bounded.
pub(super) const LEVELS: usize = 64;

/// How long a node has for an answer.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// What a flow begins with.
#[derive(Clone, Message)]
pub(super) struct Setup {
    /// Its [`FlowId`] and its [`FlowSpec`], as JSON.
    #[prost(bytes = "bytes", tag = "1")]
    pub spec: Bytes,
    #[prost(message, required, tag = "2")]
    pub transaction: LeafInput,
    /// The task of a single-stage plan. The answer is then its first [`Piece`], and otherwise the flow's number.
    #[prost(message, optional, tag = "3")]
    pub task: Option<SetPlan>,
    /// The role whose share the flow uses. Nodes of version 5 ignore it, and send 0.
    #[prost(uint32, tag = "4")]
    pub role: u32,
}

/// A part of a task's output, which is a stream of Arrow IPC.
#[derive(Message)]
pub(super) struct Piece {
    #[prost(bytes = "bytes", tag = "1")]
    pub bytes: Bytes,
    #[prost(bool, tag = "2")]
    pub is_last: bool,
    /// The number of the flow that sent it.
    #[prost(uint64, tag = "3")]
    pub number: u64,
    /// In the last piece of a single-stage plan, whose flow has ended.
    #[prost(message, optional, tag = "4")]
    pub report: Option<Report>,
    /// The stream has failed, because the first page of this span has a lock or an uncertain row.
    #[prost(message, optional, tag = "5")]
    pub conflict: Option<Span>,
}

/// What a flow is asked.
#[derive(Message)]
pub(super) struct Call {
    #[prost(oneof = "Request", tags = "1, 2, 3, 4")]
    pub request: Option<Request>,
}

#[derive(Oneof)]
pub(super) enum Request {
    /// Here is your task of a stage.
    #[prost(message, tag = "1")]
    SetPlan(SetPlan),
    /// Send the next piece of what a task gives.
    #[prost(message, tag = "2")]
    Pull(Pull),
    /// The gateway still wants you.
    #[prost(message, tag = "3")]
    Renew(()),
    /// End. If you are the one that has answered the setup with this number, [report](Report).
    #[prost(uint64, tag = "4")]
    Finish(u64),
}

#[derive(Clone, Message)]
pub(super) struct SetPlan {
    #[prost(uint64, tag = "1")]
    pub stage: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub plan: Bytes,
}

#[derive(Message)]
pub(super) struct Pull {
    #[prost(uint64, tag = "1")]
    pub stage: u64,
    #[prost(uint64, tag = "2")]
    pub partition: u64,
    /// How often it was asked for before.
    #[prost(uint64, tag = "3")]
    pub sequence: u64,
}

/// What a flow has done.
#[derive(Message)]
pub(in crate::executor) struct Report {
    #[prost(message, required, tag = "1")]
    pub transaction: LeafOutput,
    #[prost(uint64, tag = "2")]
    pub bytes_received: u64,
    /// In the order of the scans.
    #[prost(message, repeated, tag = "3")]
    pub scans: Vec<ScanReport>,
}

#[derive(Clone, Message)]
pub(in crate::executor) struct ScanReport {
    #[prost(uint64, tag = "1")]
    pub rows_read: u64,
    #[prost(uint64, tag = "2")]
    pub rows_cached: u64,
    #[prost(uint64, tag = "3")]
    pub rows_given: u64,
    /// The first key that was not read, if the scan has a single span.
    #[prost(bytes = "bytes", tag = "4")]
    pub resume: Bytes,
}

/// This node's task of a stage.
pub(super) type Task = (Arc<dyn ExecutionPlan>, Arc<TaskContext>);

pub(super) struct Flow {
    pub id: FlowId,
    pub spec: FlowSpec,
    /// With its leaf transaction.
    pub running: Running,
    /// Of each scan, over the table as this node has it.
    pub scans: Vec<(QueryPlan, Mutex<ScanReport>)>,
    pub functions: Vec<Arc<ScalarUDF>>,
    pub runtime: Arc<RuntimeEnv>,
    pub bytes_received: AtomicU64,
    /// Set when it ends, before any of its tasks is dropped.
    pub ended: CancelToken,
    pub failure: OnceLock<SqlError>,
    /// Where a scan of any node first met a lock or an uncertain row.
    pub conflict: OnceLock<Span>,
    /// At the gateway of a single-stage plan: the setup for the other nodes, and their reports with the round trips taken.
    pub setup: OnceLock<Setup>,
    pub reports: Mutex<BTreeMap<u64, (Report, u32)>>,
    /// The tasks that are sent with that setup, by node.
    pub unsent_tasks: Mutex<BTreeMap<u64, SetPlan>>,
    pub pool: clock::Tasks,
    /// By stage; `None` once it has ended. They refer to the flow.
    pub tasks: Mutex<Option<BTreeMap<u64, Task>>>,
    pub tasks_changed: Notify,
}

impl Flow {
    pub fn node(&self) -> u64 {
        self.running.resources.database.gateway()
    }

    /// Has its threads do some work, from now on and until it ends.
    pub fn spawn<T, W>(self: &Arc<Self>, work: W) -> impl Future<Output = Result<T>> + use<T, W>
    where
        T: Send + 'static,
        W: Future<Output = Result<T>> + Send + 'static,
    {
        let (flow, ended) = (self.clone(), self.ended.clone());
        let task = self.pool.spawn("flow", async move {
            tokio::select! {
                biased;
                () = ended.cancelled() => None,
                done = contained_async(LEVELS, Box::pin(work)) => Some(done),
            }
        });
        task.map(move |done| done.ok().flatten().unwrap_or_else(|| Err(flow.why_ended())))
    }

    pub fn fail(&self, error: SqlError) {
        self.failure.get_or_init(|| error);
        self.ended.cancel();
    }

    pub fn why_ended(&self) -> SqlError {
        self.failure.get().cloned().unwrap_or_else(|| SqlError::internal("its flow has ended"))
    }

    pub fn add_task(&self, stage: u64, task: Task) {
        if let Some(tasks) = &mut *self.tasks.lock() {
            tasks.entry(stage).or_insert(task);
        }
        self.tasks_changed.notify_waiters();
    }

    /// Lets go of its tasks.
    pub fn end(&self) {
        self.ended.cancel();
        let _tasks = self.tasks.lock().take();
        self.tasks_changed.notify_waiters();
    }

    /// A partition of this node's task of a stage, once its plan is here.
    pub async fn execute(&self, stage: u64, partition: usize) -> Result<SendableRecordBatchStream> {
        let look = || self.tasks.lock().as_ref().map_or(Some(None), |tasks| tasks.get(&stage).cloned().map(Some));
        let (plan, context) = clock::wait_for(&self.tasks_changed, look).await.ok_or_else(|| self.why_ended())?;
        plan.execute(partition, context).map_err(from_datafusion)
    }

    /// Asks the flow of a node, from now on.
    pub fn call<A: Message + Default>(&self, node: u64, request: Request) -> impl Future<Output = Result<A>> + use<A> {
        self.ask(node, Service::Flow(self.id), Call { request: Some(request) }.encode_to_vec().into())
    }

    /// Asks a node, from now on. Not on the flow's threads: a connection that is made there would end with them.
    pub fn ask<A: Message + Default>(
        &self,
        node: u64,
        service: Service,
        request: Bytes,
    ) -> impl Future<Output = Result<A>> + use<A> {
        let peers = self.running.resources.peers.clone();
        let call = async move { peers.call(node, service, request, CALL_TIMEOUT).await };
        self.running.resources.tasks.spawn("ask a flow", call).map(move |answer| {
            let answer = answer.unwrap_or_else(|ended| Err(ended.to_string()));
            let answer = answer.and_then(|answer| A::decode(answer).map_err(|error| error.to_string()));
            answer.map_err(|why| SqlError::internal(format!("node {node}: {why}")))
        })
    }

    pub fn report(&self) -> Report {
        Report {
            transaction: self.running.transaction.leaf_output(),
            bytes_received: self.bytes_received.load(Ordering::Relaxed),
            scans: self.scans.iter().map(|(_, report)| report.lock().clone()).collect(),
        }
    }
}

#[cfg(test)]
mod formats;
