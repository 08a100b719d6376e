//! The life of a flow on its node: it is set up, answers the other flows, and ends.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion_distributed::MaybeEncoded;
use futures::future::OptionFuture;
use parking_lot::Mutex;
use prost::Message;
use sql_catalog::peer_message;
use sql_context::CancelToken;
use sql_context::memory::Account;
use sql_context::{cpu, interrupt};
use sql_error::SqlError;
use sql_error::stack::contained_async;
use sql_peers::{FlowId, Service};
use tokio::sync::{Notify, OwnedSemaphorePermit};
use txn::Transaction;

use super::exchange::Outbox;
use super::shared::{Call, Flow, LEVELS, Piece, Pull, Request, SetPlan, Setup};
use super::spec::{FlowSpec, ScanSpec};
use crate::engine::from_datafusion;
use crate::executor::Result;
use crate::{Resources, Running};

/// A flow ends by itself when its gateway has not renewed it for so long.
pub(super) const EXPIRY: Duration = Duration::from_secs(5);

/// Of each of a flow's threads.
const STACK_BYTES: usize = 8 << 20;

/// Answers a gateway's request to take part in its query. `running` gives what the flow runs in, for its transaction and role.
///
/// # Errors
/// Why the node does not, in words for people.
pub async fn set_up_flow(
    request: Bytes,
    resources: &Resources,
    running: impl FnOnce(Arc<Transaction>, u32) -> Running,
) -> Result<Bytes, String> {
    let Setup { spec, transaction, task, role } = Setup::decode(request).map_err(|error| error.to_string())?;
    let (id, spec) = peer_message::decode(&spec)?;
    let host = Host::start(id, spec, running(resources.database.begin_leaf(transaction), role)).await;
    let host = host.map_err(|error| error.to_string())?;
    let server = host.server.clone();
    resources.apart.tasks().spawn("keep a flow", async move {
        let Server { flow, renewed, .. } = &*host.server;
        let expired = async { while tokio::time::timeout(EXPIRY, renewed.notified()).await.is_ok() {} };
        tokio::select! {
            biased;
            () = flow.ended.cancelled() => {}
            () = expired => {}
        }
        drop(host);
    });

    let Some(task) = task else { return Ok(server.number.encode_to_vec().into()) };
    let first = Pull { stage: task.stage, partition: 0, sequence: 0 };
    server.set_plan(task).await.map_err(|error| error.to_string())?;
    Ok(server.pull(first).await.map_err(|error| error.to_string())?.encode_to_vec().into())
}

/// A flow, which ends when this is dropped.
pub(super) struct Host {
    server: Arc<Server>,
    pool: Option<clock::TaskPool>,
}

/// What answers for a flow.
struct Server {
    flow: Arc<Flow>,
    /// Tells it from one that a late copy of its setup would make, which has read nothing.
    number: u64,
    /// By stage and partition.
    outboxes: Mutex<BTreeMap<(u64, u64), Arc<Outbox>>>,
    renewed: Notify,
    /// Given back before the gateway hears that it has finished, whose next query may need them.
    workers: Mutex<Option<OwnedSemaphorePermit>>,
}

impl Host {
    /// Of a flow that runs in a leaf transaction.
    pub async fn start(id: FlowId, spec: FlowSpec, running: Running) -> Result<Host> {
        let resources = running.resources.clone();
        // Its scans need as many of their own.
        let wanted =
            u32::try_from(spec.partitions).ok().filter(|count| *count > 0).map(|count| count.saturating_mul(2));
        let workers = wanted.and_then(|count| resources.workers.clone().try_acquire_many_owned(count).ok());
        let workers = workers.ok_or_else(|| SqlError::internal("it has no workers to spare"))?;
        let plan = |scan: &ScanSpec| Ok((scan.pipeline.plan_in(&running.catalog)?, Mutex::default()));
        let (scans, functions) = (spec.scans.iter().map(plan).collect::<Result<_>>()?, spec.functions(&running)?);
        let ended = CancelToken::new();
        let memory = running.memory.pool().clone();
        let runtime =
            resources.engine.runtime(Account::open(&memory), resources.engine.spill_space.part(&memory, None));
        let runtime = runtime.map_err(from_datafusion)?;

        let work = running.apart().worker(ended.clone());
        let adopt = move || {
            interrupt::adopt(&work);
            memory.share().into_iter().for_each(cpu::meter_thread);
        };
        let pool = resources.apart.tasks().pool(spec.partitions, STACK_BYTES, adopt).await;
        let pool = pool.map_err(SqlError::internal)?;
        let flow = Arc::new(Flow {
            id,
            spec,
            running,
            scans,
            functions,
            runtime,
            bytes_received: 0.into(),
            ended,
            failure: OnceLock::new(),
            conflict: OnceLock::new(),
            setup: OnceLock::new(),
            reports: Mutex::default(),
            unsent_tasks: Mutex::default(),
            pool: pool.tasks.clone(),
            tasks: Mutex::new(Some(BTreeMap::new())),
            tasks_changed: Notify::new(),
        });
        let number = resources.peers.new_number();
        let (outboxes, renewed, workers) = (Mutex::default(), Notify::new(), Mutex::new(Some(workers)));
        let server = Arc::new(Server { flow, number, outboxes, renewed, workers });
        let serving = server.clone();
        let is_new = resources.peers.serve(
            Service::Flow(id),
            Box::new(move |request| {
                let server = serving.clone();
                Box::pin(
                    async move { server.answer(request).await.map(Bytes::from).map_err(|error| error.to_string()) },
                )
            }),
        );
        is_new.then(|| Host { server, pool: Some(pool) }).ok_or_else(|| SqlError::internal("it was set up twice"))
    }

    /// Drops it, and returns once the memory of its operators is free.
    pub async fn stop(mut self) {
        let pool = self.pool.take();
        drop(self);
        OptionFuture::from(pool.map(clock::TaskPool::stop)).await;
    }

    pub fn flow(&self) -> &Arc<Flow> {
        &self.server.flow
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let flow = self.flow();
        flow.running.resources.peers.withdraw(Service::Flow(flow.id));
        flow.end();
        self.server.workers.lock().take();
    }
}

impl Server {
    async fn answer(&self, request: Bytes) -> Result<Vec<u8>> {
        let flow = self.flow.clone();
        if flow.ended.is_cancelled() {
            return Err(flow.why_ended());
        }
        match Call::decode(request).map_err(SqlError::internal)?.request {
            Some(Request::SetPlan(task)) => self.set_plan(task).await?,
            Some(Request::Pull(pull)) => return Ok(self.pull(pull).await?.encode_to_vec()),
            Some(Request::Renew(())) => self.renewed.notify_one(),
            Some(Request::Finish(number)) => {
                self.finish();
                let report = (number == self.number).then(|| flow.report().encode_to_vec());
                return report.ok_or_else(|| SqlError::internal("it is not the flow that was set up"));
            }
            None => return Err(SqlError::internal("a message of another version")),
        }
        Ok(Vec::new())
    }

    async fn set_plan(&self, SetPlan { stage, plan }: SetPlan) -> Result<()> {
        let flow = self.flow.clone();
        let plan = MaybeEncoded::Encoded(plan.into());
        self.flow
            .spawn(async move { flow.set_plan(stage, flow.spec.node_count(), plan).map_err(from_datafusion) })
            .await
    }

    async fn pull(&self, Pull { stage, partition, sequence }: Pull) -> Result<Piece> {
        let mut piece = self.outbox(stage, partition).take(sequence).await;

        // A single-stage flow lives as long as the gateway pulls its one stream.
        if self.flow.spec.is_single_stage {
            match &mut piece {
                Ok(piece) if !piece.is_last => self.renewed.notify_one(),
                Ok(last) => {
                    last.report = Some(self.flow.report());
                    self.finish();
                }
                Err(_) => self.finish(),
            }
        }

        match (piece, self.flow.conflict.get()) {
            (Err(_), Some(span)) => Ok(Piece { conflict: Some(span.clone()), ..Piece::default() }),
            (piece, _) => Ok(Piece { number: self.number, ..piece? }),
        }
    }

    fn finish(&self) {
        self.flow.ended.cancel();
        self.workers.lock().take();
    }

    /// A partition is executed from the first time that it is asked for.
    fn outbox(&self, stage: u64, partition: u64) -> Arc<Outbox> {
        let open = || {
            let (flow, outbox) = (self.flow.clone(), Arc::new(Outbox::default()));
            let own = outbox.clone();
            drop(self.flow.spawn(async move {
                let reservation = MemoryConsumer::new("outbox").register(&flow.runtime.memory_pool);
                let fill = async { own.fill(flow.execute(stage, partition as usize).await?, reservation).await };
                own.close(contained_async(LEVELS, Box::pin(fill)).await);
                Ok(())
            }));
            outbox
        };
        self.outboxes.lock().entry((stage, partition)).or_insert_with(open).clone()
    }
}
