//! The gateway's side: it sets all flows up, keeps them alive while it collects the result, and ends them.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use prost::Message;
use sql_catalog::peer_message;
use sql_context::apart::Items;
use sql_error::SqlError;
use sql_peers::Service;
use txn::{LeafInput, Span};

use super::host::{EXPIRY, Host};
use super::shared::{CALL_TIMEOUT, Flow, Report, Request, Setup};
use super::spec::FlowSpec;
use super::{result, stages};
use crate::Running;
use crate::engine::{Plan, from_datafusion};
use crate::executor::Result;

const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
const _: () = assert!(RENEWAL_INTERVAL.as_millis() + CALL_TIMEOUT.as_millis() < EXPIRY.as_millis());

/// What a transaction is told of the rounds of the network: the setup, a pull and the report. Further pulls overlap in ways that nobody counts.
const ROUNDS_MIN: u32 = 3;

/// What the flows of a query came to.
pub(in crate::executor) struct Outcome {
    /// They are all there, in reserved memory or on disk.
    pub batches: Items<RecordBatch>,
    /// Of each flow. The gateway's is the last.
    pub reports: Vec<Report>,
    /// Spans of nodes that had to ask others for rows.
    pub misplaced: Vec<Span>,
}

/// Why the flows of a query gave no result. It is not for the client.
pub(in crate::executor) struct Failure {
    pub reason: String,
    /// A span whose first page has a lock or an uncertain row.
    pub conflict: Option<Span>,
}

impl Failure {
    pub fn new(reason: impl ToString) -> Self {
        Failure { reason: reason.to_string(), conflict: None }
    }
}

/// Runs a plan over the nodes of its spec, in leaves of the transaction of `root`. Dropping the future ends all flows.
///
/// # Errors
/// The first failure of any.
pub(in crate::executor) async fn execute(
    spec: FlowSpec,
    plan: Plan,
    transaction: LeafInput,
    root: Running,
) -> Result<Outcome, Failure> {
    let id = root.resources.peers.new_flow_id(root.transaction.id());
    let role = root.memory.pool().share().map_or(0, |share| share.role);
    let setup = Setup { spec: peer_message::encode(&(id, &spec)), transaction: transaction.clone(), task: None, role };
    let leaf = root.resources.database.begin_leaf(transaction);
    leaf.set_region_trace(root.transaction.region_trace());
    let running = Running { transaction: leaf, ..root };
    let host = Host::start(id, spec, running).await.map_err(Failure::new)?;

    let outcome = coordinate(host.flow(), setup, plan).await;
    let conflict = host.flow().conflict.get().cloned();
    // What the gateway does next may need as much.
    host.stop().await;
    outcome.map_err(|error| Failure { conflict, ..Failure::new(error) })
}

async fn coordinate(flow: &Arc<Flow>, setup: Setup, plan: Plan) -> Result<Outcome> {
    let mut others = Others { flow, nodes: &flow.spec.nodes[1..] };
    let traced = flow.running.transaction.region_trace().map(|trace| trace.rounds());
    let batches = if flow.spec.is_single_stage {
        flow.setup.get_or_init(|| setup);
        flow.spawn(collect(flow.clone(), plan)).await?
    } else {
        run_stages(flow, &others, setup.encode_to_vec().into(), plan).await?
    };

    let (mut reports, mut misplaced) = (Vec::new(), Vec::new());
    for node in others.nodes {
        let report = flow.reports.lock().remove(node);
        let (mut report, rounds) = report.ok_or_else(|| SqlError::internal(format!("node {node} has not reported")))?;
        if report.transaction.cost.network_rounds > 0 {
            misplaced.extend(spans_read_by(*node, &flow.spec, &report));
        }
        report.transaction.cost.network_rounds += rounds;
        if let Some(begun) = traced {
            let region = flow.running.resources.peers.network.region_of(*node);
            let rounds = if region.as_deref() == flow.running.view.gateway_region.as_deref() { 0 } else { rounds };
            flow.running.transaction.record_region_wait(
                begun,
                txn::RegionTrips { rounds, regions: region.into_iter().collect(), ..Default::default() },
            );
        }
        reports.push(report);
    }
    others.nodes = &[];

    reports.push(flow.report());
    Ok(Outcome { batches, reports, misplaced })
}

fn spans_read_by(node: u64, spec: &FlowSpec, report: &Report) -> Vec<Span> {
    let mut spans = Vec::new();
    for (scan, read) in spec.scans.iter().zip(&report.scans) {
        for (_, span) in scan.parts().filter(|(own, _)| *own == node) {
            spans.push(if scan.pages < u32::MAX { Span { end: read.resume.clone(), ..span } } else { span });
        }
    }
    spans
}

/// Runs a plan whose nodes pull from one another, and so must all be set up first and ended together.
async fn run_stages(flow: &Arc<Flow>, others: &Others<'_>, setup: Bytes, plan: Plan) -> Result<Items<RecordBatch>> {
    // All are waited for, so that none is set up after it was told to end.
    let numbers = join_all(others.nodes.iter().map(|node| flow.ask(*node, Service::FlowSetup, setup.clone()))).await;
    let numbers = numbers.into_iter().collect::<Result<Vec<u64>>>()?;

    let batches = tokio::select! {
        biased;
        batches = flow.spawn(collect(flow.clone(), plan)) => batches?,
        error = others.renew() => return Err(error),
    };

    let finish = |(node, number): (&u64, u64)| flow.call::<Report>(*node, Request::Finish(number));
    let reports = try_join_all(others.nodes.iter().zip(numbers).map(finish)).await?;
    flow.reports.lock().extend(others.nodes.iter().zip(reports).map(|(node, report)| (*node, (report, ROUNDS_MIN))));
    Ok(batches)
}

async fn collect(flow: Arc<Flow>, plan: Plan) -> Result<Items<RecordBatch>> {
    let batches = stages::start(&flow, plan).map_err(from_datafusion)?;
    result::collect(batches, &flow.runtime).await.map_err(from_datafusion)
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
