//! One size in the simulator, where messages and requests are counted.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use kv::RangeInfo;
use kv::api::Span;
use parking_lot::Mutex;
use raft_groups::Stage;
use tokio::time::sleep;

use super::breakdown::{Breakdown, MessageKinds};
use super::load::{self, Measured, Plan, busiest};
use crate::{Monitor, SimCluster, SimSettings};

pub(super) const HEADING: &str = "\
Simulated. Messages, kB and requests are for each transaction, and include periodic work. The busiest node is a multiple of the mean.
nodes  ranges  txn/s  failed  messages      kB  requests  busiest: messages  requests  idle kB/s a node";

/// How long a new cluster is left alone, and how long its idle traffic is counted then.
const IDLE_TIMES: (Duration, Duration) = (Duration::from_secs(40), Duration::from_secs(10));

/// Loading and auditing all warehouses takes a while.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(600);

/// The results of one size.
pub(super) struct Figures {
    pub nodes: usize,
    ranges: usize,
    transactions_per_second: f64,
    failed_fraction: f64,
    /// For each transaction.
    pub messages: f64,
    pub kilobytes: f64,
    pub requests: f64,
    /// The busiest node by the messages that it sends, and by the requests that it serves.
    pub busiest: [f64; 2],
    /// For each node and second.
    idle_kilobytes: f64,
    pub breakdown: Breakdown,
}

/// What was sent since counting began; `None` at other times.
type Sent = Arc<Mutex<Option<Traffic>>>;

#[derive(Default)]
struct Traffic {
    /// Messages and bytes.
    by_sender: BTreeMap<u64, (u64, u64)>,
    kinds: MessageKinds,
}

/// What each node did in some time.
struct Work {
    messages: Vec<f64>,
    bytes: f64,
    requests: Vec<f64>,
    kinds: MessageKinds,
}

pub(super) fn run(plan: Plan) -> Result<Figures> {
    let runtime = crate::run::simulated_runtime(plan.seed)?;
    let figures = runtime.block_on(measure(plan));
    runtime.shutdown_background();
    figures
}

async fn measure(plan: Plan) -> Result<Figures> {
    let kv = kv::Settings { disk_floor_bytes: 0, disk_ballast_bytes: 0, ..kv::Settings::default() };
    let settings = SimSettings {
        nodes: plan.nodes,
        tier: "zone",
        kv,
        rate: None,
        samples_stores: false,
        ..SimSettings::default()
    };
    let cluster = SimCluster::new(plan.seed, settings, Monitor::new(None));

    let sent = Sent::default();
    let counter = sent.clone();
    cluster.replace_observer(Arc::new(move |passage| {
        if passage.stage == Stage::Sent
            && let Some(traffic) = &mut *counter.lock()
        {
            traffic.kinds.count(passage);
            let (messages, bytes) = traffic.by_sender.entry(passage.from.0).or_default();
            *messages += 1;
            *bytes += passage.body.len() as u64;
        }
    }));
    for index in 0..plan.nodes {
        cluster.start_node(index).await?;
    }

    sleep(IDLE_TIMES.0).await;
    let idle = count(&cluster, &sent, IDLE_TIMES.1).await;

    let database = cluster.database_with_timeout(STATEMENT_TIMEOUT);
    let Measured { committed, failed, ranges, work } =
        load::run(&*database, plan, count(&cluster, &sent, plan.time)).await?;
    let listed = list_ranges(&cluster).await?;

    let each = |total: f64| total / committed as f64;
    Ok(Figures {
        nodes: plan.nodes,
        ranges,
        transactions_per_second: committed as f64 / plan.time.as_secs_f64(),
        failed_fraction: failed as f64 / (committed + failed) as f64,
        messages: each(work.messages.iter().sum()),
        kilobytes: each(work.bytes) / 1e3,
        requests: each(work.requests.iter().sum()),
        busiest: [busiest(&work.messages), busiest(&work.requests)],
        idle_kilobytes: idle.bytes / 1e3 / plan.nodes as f64 / IDLE_TIMES.1.as_secs_f64(),
        breakdown: Breakdown { kinds: work.kinds, ranges: listed, transactions: committed },
    })
}

async fn list_ranges(cluster: &SimCluster) -> Result<Vec<RangeInfo>> {
    let all = Span { start: kv::keys::MIN.into(), end: kv::keys::MAX.into() };
    Ok(cluster.node(0).context("the first node has stopped")?.admin().ranges(all).await?)
}

/// Nodes report only a moving average of their requests, which is summed each second.
async fn count(cluster: &SimCluster, sent: &Sent, time: Duration) -> Work {
    *sent.lock() = Some(Traffic::default());
    let mut requests = vec![0.0; cluster.len()];
    let steps = time.as_secs().max(1) as u32;
    for _ in 0..steps {
        sleep(time / steps).await;
        for (index, total) in requests.iter_mut().enumerate() {
            let rate = cluster.node(index).map_or(0, |node| node.admin().status().requests);
            *total += rate as f64 * (time / steps).as_secs_f64();
        }
    }

    let Traffic { by_sender, kinds } = sent.lock().take().unwrap_or_default();
    Work {
        messages: by_sender.values().map(|(messages, _)| *messages as f64).collect(),
        bytes: by_sender.values().map(|(_, bytes)| *bytes as f64).sum(),
        requests,
        kinds,
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Figures { nodes, ranges, transactions_per_second, messages, kilobytes, requests, idle_kilobytes, .. } =
            self;
        let (failed_percent, [by_messages, by_requests]) = (self.failed_fraction * 100.0, self.busiest);
        write!(
            f,
            "{nodes:5}{ranges:8}{transactions_per_second:7.1}{failed_percent:7.1}%{messages:10.1}{kilobytes:8.1}"
        )?;
        write!(f, "{requests:10.1}{by_messages:19.2}{by_requests:10.2}{idle_kilobytes:18.1}")
    }
}
