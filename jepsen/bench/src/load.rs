//! Short statements on tables like pgbench's, and its transaction.

use anyhow::{Context, Result};
use clap::ValueEnum;
use clock::Random;
use tokio_postgres::Client;

use super::closed_loop::{Connection, Operation};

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

/// Rows of accounts to one branch, as pgbench has them; ten tellers to a branch.
const ACCOUNTS_PER_BRANCH: u64 = 10_000;

/// Makes and fills the tables.
pub(super) async fn fill(client: &Client, rows: u64) -> Result<()> {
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
    insert(client, "accounts", rows, account).await?;
    insert(client, "tellers", 10 * branches, |row| format!("({row},{},0)", row / 10)).await?;
    insert(client, "branches", branches, |row| format!("({row},0)")).await?;
    Ok(client.batch_execute("ANALYZE accounts, tellers, branches").await?)
}

/// Splits Meridian's accounts into so many ranges of one size, apart from all older tables. The other tables lie in the last.
pub(super) async fn split(client: &Client, rows: u64, ranges: u64) -> Result<()> {
    let firsts = Vec::from_iter((0..ranges).map(|range| format!("({})", range * rows / ranges)));
    Ok(client.batch_execute(&format!("ALTER TABLE accounts SPLIT AT VALUES {}", firsts.join(", "))).await?)
}

async fn insert(client: &Client, table: &str, rows: u64, row: impl Fn(u64) -> String) -> Result<()> {
    for start in (0..rows).step_by(1_000) {
        let values: Vec<String> = (start..rows.min(start + 1_000)).map(&row).collect();
        client.batch_execute(&format!("INSERT INTO {table} VALUES {}", values.join(","))).await?;
    }
    Ok(())
}

/// One client.
pub(super) struct Worker {
    pub workload: Workload,
    pub protocol: Protocol,
    pub random: Random,
    pub rows: u64,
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
    fn draw(&self) -> Draw {
        let branches = self.rows.div_ceil(ACCOUNTS_PER_BRANCH);
        Draw {
            aid: self.random.range(0, self.rows) as i32,
            tid: self.random.range(0, 10 * branches) as i32,
            bid: self.random.range(0, branches) as i32,
            delta: self.random.range(0, 10_001) as i32 - 5_000,
        }
    }
}

impl Operation for Worker {
    async fn once(&mut self, connection: &mut Connection) -> Result<(), tokio_postgres::Error> {
        let (draw, steps) = (self.draw(), self.workload.steps());
        if steps.len() > 1 {
            connection.client.batch_execute("BEGIN").await?;
        }
        for (text, values) in steps {
            let values = values(draw);
            match self.protocol {
                Protocol::Prepared => {
                    let values: Vec<_> = values.iter().map(|value| value as _).collect();
                    connection.query(text, &values).await?;
                }
                Protocol::Simple => connection.client.batch_execute(&with_values(text, '$', &values)).await?,
            }
        }
        if steps.len() > 1 {
            connection.client.batch_execute("END").await?;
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
