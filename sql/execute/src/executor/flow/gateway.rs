//! The gateway's side: it sets all flows up, keeps them alive while it collects the result, and ends them.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use bytes::Bytes;
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::logical_expr::LogicalPlan;
use futures::future::{join_all, try_join_all};
use futures::{TryStreamExt, stream};
use prost::Message;
use sql_catalog::peer_message;
use sql_context::apart::Items;
use sql_error::SqlError;
use txn::{LeafInput, Span};

use super::host::{EXPIRY, Host};
use super::placement::RESULT_BYTES_MAX;
use super::shared::{CALL_TIMEOUT, Flow, Report, Request, Setup};
use super::spec::{FlowSpec, ScanSpec};
use super::stages;
use crate::Running;
use crate::columns::copy_batch;
use crate::engine::from_datafusion;
use crate::executor::Result;
use crate::peers::Service;

const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
const _: () = assert!(RENEWAL_INTERVAL.as_millis() + CALL_TIMEOUT.as_millis() < EXPIRY.as_millis());

/// What a transaction is told of the rounds of the network: the setup, a pull and the report. Further pulls overlap in ways that nobody counts.
const ROUNDS_MIN: u32 = 3;

/// What the flows of a query came to.
pub(in crate::executor) struct Outcome {
    /// They are all there, and reserved until they are taken.
    pub batches: Items<RecordBatch>,
    /// Of each flow.
    pub reports: Vec<Report>,
    /// Spans of nodes that had to ask others for rows.
    pub misplaced: Vec<Span>,
}

/// Runs a plan over the nodes of its spec, in leaves of the transaction of `root`. Dropping the future ends all flows.
///
/// # Errors
/// The first failure of any. It is not for the client: the plan is to be run again without them.
pub(in crate::executor) async fn execute(
    spec: FlowSpec,
    plan: LogicalPlan,
    transaction: LeafInput,
    root: Running,
) -> Result<Outcome> {
    let id = root.resources.peers.new_flow_id(root.transaction.id());
    let setup = Setup { spec: peer_message::encode(&(id, &spec)), transaction: transaction.clone() }.encode_to_vec();
    let host =
        Host::start(id, spec, Running { transaction: root.resources.database.begin_leaf(transaction), ..root }).await?;
    let outcome = coordinate(host.flow(), setup.into(), plan).await;
    // What the gateway does next may need as much.
    host.stop().await;
    outcome
}

async fn coordinate(flow: &Arc<Flow>, setup: Bytes, plan: LogicalPlan) -> Result<Outcome> {
    let nodes = &flow.spec.nodes[1..];
    let mut others = Others { flow, nodes };
    // All are waited for, so that none is set up after it was told to end.
    let numbers = join_all(nodes.iter().map(|node| flow.ask(*node, Service::FlowSetup, setup.clone()))).await;
    let numbers = numbers.into_iter().collect::<Result<Vec<u64>>>()?;
    let batches = tokio::select! {
        biased;
        batches = flow.spawn(collect(flow.clone(), plan)) => batches?,
        error = others.renew() => return Err(error),
    };
    others.nodes = &[];
    let finish = |(node, number): (&u64, u64)| flow.call::<Report>(*node, Request::Finish(number));
    let mut reports = try_join_all(nodes.iter().zip(numbers).map(finish)).await?;
    let has_asked = |node| {
        nodes.iter().zip(&reports).any(|(own, report)| *own == node && report.transaction.cost.network_rounds > 0)
    };
    let parts = flow.spec.scans.iter().flat_map(ScanSpec::parts);
    let misplaced = parts.filter(|(node, _)| has_asked(*node)).map(|(_, span)| span).collect();
    reports.iter_mut().for_each(|report| report.transaction.cost.network_rounds += ROUNDS_MIN);
    reports.push(flow.report());
    Ok(Outcome { batches, reports, misplaced })
}

async fn collect(flow: Arc<Flow>, plan: LogicalPlan) -> Result<Items<RecordBatch>> {
    let (mut all, reservation) = (Vec::new(), MemoryConsumer::new("result").register(&flow.runtime.memory_pool));
    let mut batches = stages::start(&flow, &plan).await.map_err(from_datafusion)?;
    while let Some(batch) = batches.try_next().await.map_err(from_datafusion)? {
        // It may be a slice of a far larger one.
        let batch = copy_batch(&batch)?;
        reservation.try_grow(batch.get_array_memory_size()).map_err(from_datafusion)?;
        if reservation.size() > RESULT_BYTES_MAX {
            return Err(SqlError::internal("the result is too large to be kept"));
        }
        all.push(batch);
    }
    let release = move |batch: &RecordBatch| reservation.shrink(batch.get_array_memory_size());
    Ok(Box::pin(stream::iter(all.into_iter().inspect(release).map(Ok))))
}

/// The flows of other nodes. They are told to end when this is dropped; one that does not hear it expires.
struct Others<'a> {
    flow: &'a Flow,
    nodes: &'a [u64],
}

impl Others<'_> {
    /// Goes on until one is lost.
    async fn renew(&self) -> SqlError {
        loop {
            tokio::time::sleep(RENEWAL_INTERVAL).await;
            if let Err(error) =
                try_join_all(self.nodes.iter().map(|node| self.flow.call::<()>(*node, Request::Renew(())))).await
            {
                return error;
            }
        }
    }
}

impl Drop for Others<'_> {
    fn drop(&mut self) {
        self.nodes.iter().for_each(|node| drop(self.flow.call::<()>(*node, Request::Finish(0))));
    }
}
