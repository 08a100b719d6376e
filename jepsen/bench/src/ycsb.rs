//! The core workloads A to F of the Yahoo! Cloud Serving Benchmark: records of ten fields of 100 bytes, of which few are asked for often.
//!
//! Source: Cooper and others, "Benchmarking Cloud Serving Systems with YCSB" (2010).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Result;
use clock::Random;
use tokio_postgres::{Client, Error};

use super::closed_loop::{Connection, Operation};
use super::queries::copy;

const FIELDS: usize = 10;
const ZIPFIAN_CONSTANT: f64 = 0.99;

const READ: &str = "SELECT * FROM usertable WHERE ycsb_key = $1";
const UPDATE: &str = "UPDATE usertable SET field0 = $2 WHERE ycsb_key = $1";
const INSERT: &str = "INSERT INTO usertable VALUES ($1, $2, $2, $2, $2, $2, $2, $2, $2, $2, $2)";
const SCAN: &str = "SELECT * FROM usertable WHERE ycsb_key >= $1 ORDER BY ycsb_key LIMIT $2";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Read,
    /// Of a record that is the more likely the newer it is.
    ReadLatest,
    Update,
    Insert,
    Scan,
    /// Two statements, as in YCSB's own client.
    ReadModifyWrite,
}

/// What is done with which probability, and what otherwise.
pub(super) type Mix = (Action, f64, Action);

pub(super) const MIXES: [(&str, Mix); 6] = [
    ("YCSB A", (Action::Read, 0.5, Action::Update)),
    ("YCSB B", (Action::Read, 0.95, Action::Update)),
    ("YCSB C", (Action::Read, 1.0, Action::Read)),
    ("YCSB D", (Action::ReadLatest, 0.95, Action::Insert)),
    ("YCSB E", (Action::Scan, 0.95, Action::Insert)),
    ("YCSB F", (Action::Read, 0.5, Action::ReadModifyWrite)),
];

/// The table, as all clients know it.
pub(super) struct Records {
    /// The number of the next new one.
    next: AtomicU64,
    /// For each rank, the sum of the weights up to it.
    weights: Vec<f64>,
}

impl Records {
    /// Makes the table with so many; at least one.
    pub async fn fill(client: &Client, count: u64) -> Result<Arc<Records>> {
        let fields: String = (0..FIELDS).map(|field| format!(", field{field} text")).collect();
        client
            .batch_execute(&format!("CREATE TABLE usertable (ycsb_key text COLLATE \"C\" PRIMARY KEY{fields})"))
            .await?;
        let random = Random::from_seed(0);
        let record = |number| (0..FIELDS).fold(key(number), |record, _| record + "|" + &field(&random));
        copy(client, "usertable", (0..count).map(record)).await?;
        client.batch_execute("ANALYZE usertable").await?;
        let weights = (1..=count).scan(0.0, |sum, rank| {
            *sum += (rank as f64).powf(-ZIPFIAN_CONSTANT);
            Some(*sum)
        });
        Ok(Arc::new(Records { next: count.into(), weights: weights.collect() }))
    }

    /// From 0, the most likely one.
    fn rank(&self, random: &Random) -> u64 {
        let point = random.next_u64() as f64 / u64::MAX as f64 * self.weights[self.weights.len() - 1];
        self.weights.partition_point(|sum| *sum < point) as u64
    }
}

/// Neighbouring numbers lie far apart, and no two have one key.
fn key(number: u64) -> String {
    format!("user{}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

fn field(random: &Random) -> String {
    (0..5).map(|_| format!("{:020}", random.next_u64())).collect()
}

/// One client.
pub(super) struct Worker {
    pub records: Arc<Records>,
    pub mix: Mix,
    pub random: Random,
}

impl Operation for Worker {
    async fn once(&mut self, connection: &mut Connection) -> Result<(), Error> {
        let Worker { records, mix: (usual, probability, other), random } = &*self;
        let action = if random.chance(*probability) { *usual } else { *other };
        let key = key(match action {
            Action::Insert => records.next.fetch_add(1, Ordering::Relaxed),
            Action::ReadLatest => records.next.load(Ordering::Relaxed) - 1 - records.rank(random),
            _ => records.rank(random),
        });
        if action == Action::ReadModifyWrite {
            connection.query(READ, &[&key]).await?;
        }
        let answer = match action {
            Action::Read | Action::ReadLatest => connection.query(READ, &[&key]).await,
            Action::Update | Action::ReadModifyWrite => connection.query(UPDATE, &[&key, &field(random)]).await,
            Action::Insert => connection.query(INSERT, &[&key, &field(random)]).await,
            Action::Scan => connection.query(SCAN, &[&key, &(random.range(1, 101) as i64)]).await,
        };
        answer.map(drop)
    }
}
