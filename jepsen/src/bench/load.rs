//! The load itself: one statement or transaction at a time and client.

use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::ValueEnum;
use clock::Random;
use futures::future::try_join_all;
use hdrhistogram::Histogram;
use tokio_postgres::{Client, Statement};

use crate::cluster::{connect, usage};

/// What a client does, over and over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Workload {
    /// Reads a row by its key.
    PointRead,
    /// Sums a column over [`SPAN_KEYS`] keys.
    SpanSum,
    /// Reads the first ten of as many rows in an order that no index has.
    SpanTop,
    /// Reads [`JOIN_KEYS`] rows, each with the row of another table that it refers to.
    LookupJoin,
    /// Inserts a row.
    Insert,
    /// Updates a row by its key.
    PointWrite,
    /// pgbench's own transaction: three updates, a read, an insert.
    TpcB,
}

const SPAN_KEYS: i32 = 100;
const JOIN_KEYS: i32 = 10;

/// A statement whose parameters are integers, and their values in one execution.
type Step = (&'static str, fn(Draw) -> Vec<i32>);

const READ: Step = ("SELECT abalance FROM accounts WHERE aid = $1", |draw| vec![draw.aid]);
const SUM: Step = ("SELECT sum(abalance) FROM accounts WHERE aid BETWEEN $1 AND $2", |draw| draw.span(SPAN_KEYS));
const TOP: Step =
    ("SELECT aid, abalance FROM accounts WHERE aid BETWEEN $1 AND $2 ORDER BY abalance DESC LIMIT 10", |draw| {
        draw.span(SPAN_KEYS)
    });
const JOIN: Step = (
    "SELECT t.tid, a.abalance FROM tellers t JOIN accounts a ON a.aid = t.tid * 997 WHERE t.tid BETWEEN $1 AND $2",
    |draw| vec![JOIN_KEYS * draw.bid, JOIN_KEYS * (draw.bid + 1) - 1],
);
const ACCOUNT: Step =
    ("UPDATE accounts SET abalance = abalance + $1 WHERE aid = $2", |draw| vec![draw.delta, draw.aid]);
const TELLER: Step = ("UPDATE tellers SET tbalance = tbalance + $1 WHERE tid = $2", |draw| vec![draw.delta, draw.tid]);
const BRANCH: Step = ("UPDATE branches SET bbalance = bbalance + $1 WHERE bid = $2", |draw| vec![draw.delta, draw.bid]);
const HISTORY: Step =
    ("INSERT INTO history (tid, bid, aid, delta, mtime) VALUES ($1, $2, $3, $4, CURRENT_TIMESTAMP)", |draw| {
        vec![draw.tid, draw.bid, draw.aid, draw.delta]
    });

impl Workload {
    pub fn name(self) -> &'static str {
        match self {
            Workload::PointRead => "point read",
            Workload::SpanSum => "sum of 100 keys",
            Workload::SpanTop => "top 10 of 100 keys",
            Workload::LookupJoin => "look-up join of 10 rows",
            Workload::Insert => "insert",
            Workload::PointWrite => "point write",
            Workload::TpcB => "TPC-B",
        }
    }

    /// Several are one transaction.
    fn steps(self) -> &'static [Step] {
        match self {
            Workload::PointRead => &[READ],
            Workload::SpanSum => &[SUM],
            Workload::SpanTop => &[TOP],
            Workload::LookupJoin => &[JOIN],
            Workload::Insert => &[HISTORY],
            Workload::PointWrite => &[ACCOUNT],
            Workload::TpcB => &[ACCOUNT, READ, TELLER, BRANCH, HISTORY],
        }
    }
}

/// In which form statements are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Protocol {
    /// Prepared once, then bound and executed.
    Prepared,
    /// As text, values included, each time anew.
    Simple,
}

impl Protocol {
    pub fn name(self) -> &'static str {
        match self {
            Protocol::Prepared => "prepared",
            Protocol::Simple => "simple",
        }
    }
}

/// What was measured.
#[derive(Clone, Copy, Debug)]
pub(super) struct Figures {
    pub per_second: f64,
    pub p50_us: u64,
    pub p99_us: u64,
    pub errors: u64,
    /// Processor time of all of the system's processes for each operation that succeeded.
    pub processor_us: f64,
}

/// A system under load.
#[derive(Clone, Debug)]
pub(super) struct Target {
    /// Where clients connect.
    pub port: u16,
    /// All of its processes are these, or were started by them.
    pub processes: Vec<u32>,
}

impl Target {
    pub fn processor_time(&self) -> Duration {
        self.processes.iter().filter_map(|id| usage::processor_time(*id)).sum()
    }
}

/// Rows of accounts to one branch, as pgbench has them; ten tellers to a branch.
const ACCOUNTS_PER_BRANCH: u64 = 10_000;

/// Makes and fills the tables.
pub(super) async fn fill(port: u16, rows: u64) -> Result<()> {
    let client = connect(port).await?;
    client
        .batch_execute(
            "DROP TABLE IF EXISTS accounts; DROP TABLE IF EXISTS tellers; DROP TABLE IF EXISTS branches; DROP TABLE IF EXISTS history;
             CREATE TABLE accounts (aid int PRIMARY KEY, bid int NOT NULL, abalance int NOT NULL, filler char(84));
             CREATE TABLE tellers (tid int PRIMARY KEY, bid int NOT NULL, tbalance int NOT NULL);
             CREATE TABLE branches (bid int PRIMARY KEY, bbalance int NOT NULL);
             CREATE TABLE history (tid int, bid int, aid int, delta int, mtime timestamp)",
        )
        .await
        .context("the tables were not made")?;
    let branches = rows.div_ceil(ACCOUNTS_PER_BRANCH);
    let account = |row: u64| format!("({row},{},0,'')", row / ACCOUNTS_PER_BRANCH);
    insert(&client, "accounts", rows, account).await?;
    insert(&client, "tellers", 10 * branches, |row| format!("({row},{},0)", row / 10)).await?;
    insert(&client, "branches", branches, |row| format!("({row},0)")).await?;
    Ok(client.batch_execute("ANALYZE").await?)
}

async fn insert(client: &Client, table: &str, rows: u64, row: impl Fn(u64) -> String) -> Result<()> {
    for start in (0..rows).step_by(1_000) {
        let values: Vec<String> = (start..rows.min(start + 1_000)).map(&row).collect();
        client.batch_execute(&format!("INSERT INTO {table} VALUES {}", values.join(","))).await?;
    }
    Ok(())
}

/// One line: what was done, how, and by how many.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Line {
    pub workload: Workload,
    pub protocol: Protocol,
    pub clients: usize,
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}, {} clients", self.workload.name(), self.protocol.name(), self.clients)
    }
}

/// Runs a workload with so many clients for so long.
pub(super) async fn run(target: &Target, line: Line, time: Duration, rows: u64) -> Result<Figures> {
    let mut clients = Vec::new();
    for number in 0..line.clients {
        let client = connect(target.port).await?;
        let prepared: Vec<_> = line.workload.steps().iter().map(|(text, _)| client.prepare(text)).collect();
        let statements = try_join_all(prepared).await?;
        let random = Random::from_seed(number as u64).fork(line.workload.name());
        clients.push(Worker { client, statements, random, line, rows });
    }
    let (used, start) = (target.processor_time(), Instant::now());
    // Each client is a task of its own, so that the load uses all processors.
    let results = try_join_all(clients.into_iter().map(|worker| tokio::spawn(worker.work(start + time)))).await?;
    let elapsed = start.elapsed().as_secs_f64();
    let mut all = Histogram::<u64>::new(3)?;
    let (mut done, mut errors) = (0, 0);
    for result in results {
        let (latencies, d, e) = result?;
        all.add(latencies)?;
        done += d;
        errors += e;
    }
    Ok(Figures {
        per_second: done as f64 / elapsed,
        p50_us: all.value_at_quantile(0.5),
        p99_us: all.value_at_quantile(0.99),
        errors,
        processor_us: target.processor_time().saturating_sub(used).as_secs_f64() * 1e6 / done.max(1) as f64,
    })
}

/// One client.
struct Worker {
    client: Client,
    /// One for each step.
    statements: Vec<Statement>,
    random: Random,
    line: Line,
    rows: u64,
}

/// The numbers of one transaction.
#[derive(Clone, Copy)]
struct Draw {
    aid: i32,
    tid: i32,
    bid: i32,
    delta: i32,
}

impl Draw {
    /// The first and the last of so many accounts.
    fn span(self, keys: i32) -> Vec<i32> {
        let first = (self.aid - keys + 1).max(0);
        vec![first, first + keys - 1]
    }
}

impl Worker {
    async fn work(self, end: Instant) -> Result<(Histogram<u64>, u64, u64)> {
        let mut latencies = Histogram::<u64>::new(3)?;
        let (mut done, mut errors) = (0u64, 0u64);
        while Instant::now() < end {
            let draw = self.draw();
            let begun = Instant::now();
            match self.once(draw).await {
                Ok(()) => done += 1,
                Err(_) => {
                    errors += 1;
                    self.client.batch_execute("ROLLBACK").await?;
                }
            }
            latencies.record(begun.elapsed().as_micros() as u64)?;
        }
        Ok((latencies, done, errors))
    }

    fn draw(&self) -> Draw {
        let branches = self.rows.div_ceil(ACCOUNTS_PER_BRANCH);
        Draw {
            aid: self.random.range(0, self.rows) as i32,
            tid: self.random.range(0, 10 * branches) as i32,
            bid: self.random.range(0, branches) as i32,
            delta: self.random.range(0, 10_001) as i32 - 5_000,
        }
    }

    async fn once(&self, draw: Draw) -> Result<(), tokio_postgres::Error> {
        let (client, steps) = (&self.client, self.line.workload.steps());
        if steps.len() > 1 {
            client.batch_execute("BEGIN").await?;
        }
        for ((text, values), statement) in steps.iter().zip(&self.statements) {
            match self.line.protocol {
                Protocol::Prepared => _ = client.execute_raw(statement, values(draw)).await?,
                Protocol::Simple => client.batch_execute(&with_values(text, '$', &values(draw))).await?,
            }
        }
        if steps.len() > 1 {
            client.batch_execute("END").await?;
        }
        Ok(())
    }
}

/// A text with values in the places that a mark and a number from 1 stand for.
pub(super) fn with_values(text: &str, mark: char, values: &[impl ToString]) -> String {
    let put = |text: String, (at, value): (usize, &_)| {
        text.replace(&format!("{mark}{}", at + 1), &ToString::to_string(value))
    };
    values.iter().enumerate().rev().fold(text.to_owned(), put)
}
