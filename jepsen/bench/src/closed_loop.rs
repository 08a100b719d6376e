//! Clients that each wait for their answer before they ask again, and what is measured of them.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::{OptionFuture, try_join_all};
use hdrhistogram::Histogram;
use jepsen_harness::cluster::connect;
use jepsen_harness::cluster::usage::Usage;
use serde::Serialize;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Error, Row, Statement};

use super::counters;

/// The percentiles of latency that are told.
pub(super) const PERCENTILES: [f64; 4] = [50.0, 90.0, 99.0, 99.9];

/// A system under load.
#[derive(Clone, Debug)]
pub(super) struct Target {
    /// Clients are spread evenly over these SQL ports.
    pub ports: Vec<u16>,
    /// All of its processes are these, or were started by them.
    pub processes: Vec<u32>,
    /// Where its nodes tell their metrics; none for PostgreSQL.
    pub http_ports: Vec<u16>,
}

/// What was measured.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Figures {
    /// Operations that succeeded.
    pub per_second: f64,
    /// At each of [`PERCENTILES`], of all operations.
    pub latency_us: [u64; 4],
    /// Operations that ended in a serialization failure or a deadlock. Only TPC-C repeats them.
    pub errors: u64,
    /// The same for each operation that succeeded.
    pub errors_each: f64,
    /// What the system's processes used for each operation that succeeded.
    pub each: Usage,
    /// Their system calls for each, where these were counted.
    pub system_calls: Option<f64>,
    /// Over all nodes' Raft logs, if they were synced.
    pub entries_a_sync: Option<f64>,
}

/// A connection that prepares each statement when it first meets it.
pub(super) struct Connection {
    pub client: Client,
    prepared: BTreeMap<&'static str, Statement>,
}

impl Connection {
    pub async fn query(&mut self, text: &'static str, values: &[&(dyn ToSql + Sync)]) -> Result<Vec<Row>, Error> {
        if !self.prepared.contains_key(text) {
            self.prepared.insert(text, self.client.prepare(text).await?);
        }
        self.client.query(&self.prepared[text], values).await
    }
}

/// What one client does, over and over.
pub(super) trait Operation: Send + 'static {
    fn once(&mut self, connection: &mut Connection) -> impl Future<Output = Result<(), Error>> + Send;
}

/// Runs each on a connection of its own, in which `prelude` is executed first. Nothing is measured while they warm up.
///
/// # Errors
/// Any of an operation's but a serialization failure and a deadlock.
pub(super) async fn run<O: Operation>(
    target: &Target,
    prelude: &str,
    operations: Vec<O>,
    [warmup, time]: [Duration; 2],
    counts_calls: bool,
) -> Result<Figures> {
    let mut clients = Vec::new();
    for (operation, port) in operations.into_iter().zip(target.ports.iter().cycle()) {
        let client = connect(*port).await?;
        client.batch_execute(prelude).await?;
        clients.push((operation, Connection { client, prepared: BTreeMap::new() }));
    }
    let warmed = repeat_all(clients, Instant::now() + warmup).await?;
    let clients = warmed.into_iter().map(|(_, _, client)| client).collect();
    let log_before = counters::log_writes(&target.http_ports).await;
    let (before, start) = (Usage::of(&target.processes), Instant::now());
    let load = async { (repeat_all(clients, start + time).await, start.elapsed(), Usage::of(&target.processes)) };
    let calls = OptionFuture::from(counts_calls.then(|| counters::system_calls(&target.processes, time)));
    let (calls, (results, elapsed, after)) = tokio::join!(calls, load);
    let log = log_before.zip(counters::log_writes(&target.http_ports).await).filter(|(then, now)| then[0] < now[0]);
    let (mut latencies, mut errors) = (Histogram::<u64>::new(3)?, 0);
    for (own, failed, _) in results? {
        latencies.add(own)?;
        errors += failed;
    }
    let done = latencies.len() - errors;
    Ok(Figures {
        per_second: done as f64 / elapsed.as_secs_f64(),
        latency_us: PERCENTILES.map(|percentile| latencies.value_at_percentile(percentile)),
        errors,
        errors_each: errors as f64 / done.max(1) as f64,
        each: after.each_since(&before, done),
        system_calls: calls.transpose()?.map(|calls| calls / done.max(1) as f64),
        entries_a_sync: log.map(|(then, now)| (now[1] - then[1]) as f64 / (now[0] - then[0]) as f64),
    })
}

/// Latencies and errors, and the client: PostgreSQL's process for it must still be there when it is looked at.
type Repeated<O> = (Histogram<u64>, u64, (O, Connection));

/// Each client is a task of its own, so that the load uses all processors.
async fn repeat_all<O: Operation>(clients: Vec<(O, Connection)>, end: Instant) -> Result<Vec<Repeated<O>>> {
    try_join_all(clients.into_iter().map(|client| tokio::spawn(repeat(client, end)))).await?.into_iter().collect()
}

async fn repeat<O: Operation>((mut operation, mut connection): (O, Connection), end: Instant) -> Result<Repeated<O>> {
    const CONFLICTS: [SqlState; 2] = [SqlState::T_R_SERIALIZATION_FAILURE, SqlState::T_R_DEADLOCK_DETECTED];
    let (mut latencies, mut errors) = (Histogram::<u64>::new(3)?, 0);
    while Instant::now() < end {
        let begun = Instant::now();
        match operation.once(&mut connection).await {
            Err(error) if error.code().is_some_and(|code| CONFLICTS.contains(code)) => {
                errors += 1;
                connection.client.batch_execute("ROLLBACK").await?;
            }
            done => done?,
        }
        latencies.record(begun.elapsed().as_micros() as u64)?;
    }
    Ok((latencies, errors, (operation, connection)))
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Figures {
            per_second,
            latency_us: [p50, _, p99, _],
            errors,
            errors_each,
            each,
            system_calls,
            entries_a_sync,
        } = self;
        let Usage { processor_us, threads_us, context_switches, bytes_written, disk_flushes, tcp_segments } = each;
        let threads = Vec::from_iter(threads_us.iter().map(|(name, us)| format!("{name} {us:.0}"))).join(", ");
        writeln!(f, "{per_second:.0}/s, p50 {p50} µs, p99 {p99} µs, {errors} errors ({errors_each:.3} each)")?;
        write!(f, "    each: {processor_us:.0} µs ({threads}), {context_switches:.1} context switches, ")?;
        write!(f, "{bytes_written:.0} bytes written, {disk_flushes:.2} flushes, {tcp_segments:.1} TCP segments")?;
        system_calls.iter().try_for_each(|calls| write!(f, ", {calls:.1} system calls"))?;
        entries_a_sync.iter().try_for_each(|entries| write!(f, "; {entries:.1} Raft entries a sync"))
    }
}
