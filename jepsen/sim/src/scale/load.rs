//! The load of one run, which is the same in the simulator and on real processes.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clock::Random;
use futures::future::try_join_all;
use jepsen_workloads::client::Database;
use jepsen_workloads::tpcc::{Session, Size, Terminal, TextSession};
use tokio::time::{Instant, sleep, sleep_until};

/// A warehouse has far fewer rows than specified. Its transactions read and write as many.
const ITEMS: i32 = 500;
const CUSTOMERS: i32 = 10;

/// About the requests of an average transaction.
const REQUESTS_PER_TRANSACTION: f64 = 88.0;

/// A range is split at this fraction of a node's load, as the default threshold is of what a real node can serve.
const SPLIT_SHARE: f64 = 0.125;

/// The allocator's floor for requests, as a fraction of that threshold. The defaults have this ratio.
const FLOOR_SHARE: f64 = 0.08;

/// One run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    pub nodes: usize,
    pub warehouses: i32,
    pub pace: Duration,
    pub warmup: Duration,
    pub time: Duration,
    pub seed: u64,
}

/// What happened while the load was measured.
pub(super) struct Measured<T> {
    pub committed: u64,
    /// Transactions that ended in a serialization failure or a deadlock.
    pub failed: u64,
    pub ranges: usize,
    pub work: T,
}

/// Loads the tables, runs the clients, and audits the data. `measure` begins after the warm-up, and takes [`Plan::time`].
pub(super) async fn run<T>(
    database: &dyn Database,
    plan: Plan,
    measure: impl Future<Output = T>,
) -> Result<Measured<T>> {
    let size = Size { warehouses: plan.warehouses, items: ITEMS, customers: CUSTOMERS };
    let mut owner = TextSession::new(database.connect(0).await?).await?;
    owner.fill(size).await?;

    let mut admin = database.connect(0).await?;
    let node_rate = f64::from(plan.warehouses) / plan.nodes as f64 / plan.pace.as_secs_f64();
    let threshold = (node_rate * REQUESTS_PER_TRANSACTION * SPLIT_SHARE).ceil();
    admin.run(&format!("SET CLUSTER SETTING kv.range_split.load_qps_threshold = {threshold}")).await?;
    let floor = (threshold * FLOOR_SHARE).ceil();
    admin.run(&format!("SET CLUSTER SETTING kv.allocator.load_qps_floor = {floor}")).await?;

    let counts = Counts::default();
    let clients = (0..plan.warehouses as usize).map(|number| client(database, plan, size, number, &counts));
    let measurement = async {
        sleep(plan.warmup).await;
        counts.committed.set(0);
        counts.failed.set(0);
        let work = measure.await;
        counts.is_over.set(true);
        anyhow::Ok((counts.committed.get(), counts.failed.get(), work))
    };
    let (_, (committed, failed, work)) = futures::try_join!(try_join_all(clients), measurement)?;
    ensure!(committed > 0, "no transaction has committed");

    owner.audit().await?;
    Ok(Measured { committed, failed, ranges: admin.run("SHOW RANGES").await?.len(), work })
}

#[derive(Default)]
struct Counts {
    committed: Cell<u64>,
    failed: Cell<u64>,
    is_over: Cell<bool>,
}

async fn client(database: &dyn Database, plan: Plan, size: Size, number: usize, counts: &Counts) -> Result<()> {
    let random = Random::from_seed(plan.seed).fork(&format!("terminal {number}"));
    let mut next = Instant::now() + plan.pace.mul_f64(random.range(0, 1_000) as f64 / 1_000.0);
    let mut session = TextSession::new(database.connect(number % plan.nodes).await?).await?;
    let terminal = Terminal::new(number, size, random);

    while !counts.is_over.get() {
        sleep_until(next).await;
        next = Instant::now() + plan.pace;
        let count = match terminal.transact(&mut session).await {
            Ok(()) => &counts.committed,
            Err(failure) if matches!(failure.code.as_deref(), Some("40001" | "40P01")) => {
                session.execute("ROLLBACK").await?;
                &counts.failed
            }
            Err(failure) => return Err(failure).with_context(|| format!("client {number}")),
        };
        count.set(count.get() + 1);
    }
    Ok(())
}

/// The largest value as a multiple of the mean.
pub(super) fn busiest(values: &[f64]) -> f64 {
    values.iter().copied().fold(0.0, f64::max) * values.len() as f64 / values.iter().sum::<f64>()
}
