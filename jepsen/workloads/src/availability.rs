//! Checks progress during a fault: while a majority is healthy and connected, its clients are served again within
//! [`RECOVERY_BOUND`].
//!
//! A probe on every node writes to three ranges in turn. All probes share the last row, so a sick node that keeps a lock
//! also counts as an outage.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use crate::client::{Client, Database, Failure, run_anywhere, split};

/// The longest time that a healthy node's clients may go without service.
pub const RECOVERY_BOUND: Duration = Duration::from_secs(10);

/// The table that the probes write.
pub const TABLE: &str = "probes";

/// Keys in each range of that table, and so the most nodes that can be probed.
const RANGE_KEYS: u64 = 1_000;
/// The pause after each round of writes, and after each failure.
const PAUSE: Duration = Duration::from_millis(250);
/// The size of a row of the bulk load.
const BULK_ROW_BYTES: u64 = 4_096;

/// Creates the tables of the probes and of the bulk load, in ranges of their own.
///
/// # Errors
/// When the database refuses.
pub async fn set_up(database: &dyn Database) -> Result<(), Failure> {
    run_anywhere(database, &format!("CREATE TABLE IF NOT EXISTS {TABLE} (id int PRIMARY KEY, n int)")).await?;
    run_anywhere(database, "CREATE TABLE IF NOT EXISTS probe_load (id bigserial PRIMARY KEY, body text)").await?;
    let last = i64::MAX as u64;
    for (table, key) in [(TABLE, RANGE_KEYS), (TABLE, 2 * RANGE_KEYS), ("probe_load", 0), ("probe_load", last)] {
        split(database, table, key).await?;
    }
    Ok(())
}

/// The longest time in which a healthy node's clients were not served.
#[derive(Debug)]
#[must_use]
pub struct Gap {
    /// How long it was.
    pub length: Duration,
    node: usize,
    last_failure: Option<Failure>,
}

impl Gap {
    /// Returns its length.
    ///
    /// # Errors
    /// When it exceeds [`RECOVERY_BOUND`].
    pub fn check(&self) -> Result<Duration> {
        ensure!(
            self.length <= RECOVERY_BOUND,
            "clients of node {} were not served for {:.1} s; last error: {}",
            self.node + 1,
            self.length.as_secs_f64(),
            self.last_failure.as_ref().map_or_else(|| "none".to_owned(), Failure::to_string)
        );
        Ok(self.length)
    }
}

/// Probes all nodes until `fault` completes, and returns the longest gap on a node other than `sick`.
///
/// # Errors
/// When `fault` fails.
pub async fn watch(
    database: &dyn Database,
    sick: Option<usize>,
    fault: impl Future<Output = Result<()>>,
) -> Result<Gap> {
    let mut probes: Vec<Probe> = (0..database.nodes()).map(Probe::new).collect();
    tokio::select! {
        biased;
        held = fault => held?,
        _ = join_all(probes.iter_mut().map(|probe| probe.run(database))) => {}
    }
    let end = Instant::now();

    let healthy = probes.iter().filter(|probe| Some(probe.node) != sick);
    let worst = healthy.max_by_key(|probe| probe.longest_gap_until(end)).context("no node is healthy")?;
    Ok(Gap { length: worst.longest_gap_until(end), node: worst.node, last_failure: worst.last_failure.clone() })
}

/// Inserts about `bytes` through a node, in one statement and without retrying.
///
/// # Errors
/// When the statement fails.
pub async fn bulk_load(database: &dyn Database, node: usize, bytes: u64) -> Result<()> {
    let insert = format!(
        "INSERT INTO probe_load (body) SELECT repeat(md5(x::text), {}) FROM generate_series(1, {}) x",
        BULK_ROW_BYTES / 32,
        bytes / BULK_ROW_BYTES
    );
    let loaded = async { database.connect(node).await?.run(&insert).await };
    loaded.await.map(drop).with_context(|| format!("a load of {bytes} bytes through node {} failed", node + 1))
}

/// One node's client, and the gaps between its complete rounds of writes.
struct Probe {
    node: usize,
    client: Option<Box<dyn Client>>,
    last_round: Instant,
    longest_gap: Duration,
    last_failure: Option<Failure>,
}

impl Probe {
    fn new(node: usize) -> Self {
        Probe { node, client: None, last_round: Instant::now(), longest_gap: Duration::ZERO, last_failure: None }
    }

    fn longest_gap_until(&self, now: Instant) -> Duration {
        self.longest_gap.max(now.saturating_duration_since(self.last_round))
    }

    /// Never returns.
    async fn run(&mut self, database: &dyn Database) {
        loop {
            for key in [self.node as u64, RANGE_KEYS + self.node as u64, 2 * RANGE_KEYS] {
                while let Err(failure) = self.write(database, key).await {
                    self.last_failure = Some(failure);
                    sleep(PAUSE).await;
                }
            }
            let now = Instant::now();
            (self.longest_gap, self.last_round) = (self.longest_gap_until(now), now);
            sleep(PAUSE).await;
        }
    }

    /// Connects again after any failure.
    async fn write(&mut self, database: &dyn Database, key: u64) -> Result<(), Failure> {
        let mut client = match self.client.take() {
            Some(client) => client,
            None => database.connect(self.node).await?,
        };
        let upsert = format!("INSERT INTO {TABLE} VALUES ({key}, 0) ON CONFLICT (id) DO UPDATE SET n = {TABLE}.n + 1");
        client.run(&upsert).await?;
        self.client = Some(client);
        Ok(())
    }
}
