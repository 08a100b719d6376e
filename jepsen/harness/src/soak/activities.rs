//! The load that has no history: TPC-C, online changes of its tables, and a table whose vectors expire.
//!
//! Faults explain some errors. Any other fails the run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Result, ensure};
use clock::Random;
use futures::future::join_all;
use jepsen_workloads::client::{Database, Failure, run_anywhere};
use jepsen_workloads::tpcc::{Session, Size, Terminal, TextSession};
use tokio::time::{Instant, sleep};

use super::tables::{self, EXPIRING};
use crate::database::ProcessDatabase;

const TPCC: &str = "TPC-C";
const VECTORS: &str = "vector batches";

const SIZE: Size = Size { warehouses: 3, items: 10_000, customers: 300 };
const TERMINALS: usize = 6;
const TERMINAL_PAUSE: Duration = Duration::from_millis(200);

const SCHEMA_CHANGE_PAUSE: Duration = Duration::from_secs(20);
const VECTOR_PAUSE: Duration = Duration::from_secs(1);

/// They run in a cycle. Each can be repeated after an unknown outcome, and those before it can have failed.
const SCHEMA_CHANGES: [&str; 10] = [
    "CREATE INDEX IF NOT EXISTS orders_carrier ON tpcc.orders (o_carrier_id, o_entry_d)",
    "ALTER TABLE tpcc.customer ADD IF NOT EXISTS c_owes boolean GENERATED ALWAYS AS (c_balance < 0) STORED",
    "ALTER TABLE tpcc.stock ALTER s_ytd TYPE bigint",
    "ALTER TABLE tpcc.order_line DROP CONSTRAINT IF EXISTS of_order",
    "ALTER TABLE tpcc.order_line ADD CONSTRAINT of_order FOREIGN KEY (ol_w_id, ol_d_id, ol_o_id) REFERENCES tpcc.orders",
    "REINDEX INDEX CONCURRENTLY embeddings_nearest",
    "DROP INDEX IF EXISTS tpcc.orders_carrier",
    "ALTER TABLE tpcc.customer DROP IF EXISTS c_owes",
    "ALTER TABLE tpcc.stock ALTER s_ytd TYPE int",
    "ALTER TABLE tpcc.order_line DROP CONSTRAINT IF EXISTS of_order",
];

const UNFINISHED_CHANGES: &str = "SELECT description, status, running_status FROM pg_jobs \
    WHERE job_type = 'SCHEMA CHANGE' AND finished IS NULL AND description NOT LIKE '%evolving%'";

const CREATE_EMBEDDINGS: &str = "CREATE TABLE embeddings (id bigserial PRIMARY KEY, v vector(32), expires timestamptz) \
        WITH (ttl_expiration_expression = 'expires', ttl_job_cron = '10 seconds'); \
    CREATE INDEX embeddings_nearest ON embeddings USING hnsw (v vector_cosine_ops)";

/// Inserts twenty vectors, of which one in fifty stays, and searches for a vector.
const USE_EMBEDDINGS: &str = "INSERT INTO embeddings (v, expires) \
        SELECT (SELECT array_agg(random() - 0.5) FROM generate_series(1, 32) WHERE g > 0), \
            CASE WHEN random() < 0.02 THEN 'infinity' ELSE now() + interval '90 seconds' END \
        FROM generate_series(1, 20) g; \
    SELECT id FROM embeddings ORDER BY v <=> (SELECT array_agg(random() - 0.5)::vector FROM generate_series(1, 32)) LIMIT 10";

/// How long jobs may take to finish after the load.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(300);

/// The SQLSTATEs of conflicts, which need no fault.
const CONFLICTS: [&str; 3] = ["40001", "40P01", "55P03"];

/// Whether only a fault explains an error, given its SQLSTATE or a text that starts with it: a lost connection, an unknown
/// outcome, a lack of resources, an interruption or a failure of storage.
pub(super) fn is_outage(error: &str) -> bool {
    ["connection", "08", "40003", "53", "57", "58"].iter().any(|class| error.starts_with(class))
}

pub(super) struct Activities {
    database: ProcessDatabase,
    patient: ProcessDatabase,
    random: Random,
    tally: Mutex<Tally>,
}

/// What the activities have met in a period.
#[derive(Default)]
pub(super) struct Period {
    /// Of TPC-C's transactions.
    pub latencies: Vec<Duration>,
    succeeded: BTreeSet<&'static str>,
    /// The first error that only a fault explains, which a conflict is not.
    outage: Option<String>,
}

impl Period {
    /// What is wrong with it, if no fault was held. A schema change can outlast the period.
    pub fn problem(&self) -> Option<String> {
        let stalled = [TPCC, VECTORS].into_iter().find(|activity| !self.succeeded.contains(activity));
        self.outage.clone().or(stalled.map(|activity| format!("{activity}: no success")))
    }
}

#[derive(Default)]
struct Tally {
    period: Period,
    /// By activity.
    successes: BTreeMap<&'static str, u64>,
    completed_changes: BTreeSet<&'static str>,
    /// By SQLSTATE.
    failures: BTreeMap<String, u64>,
    unexplained: Vec<String>,
}

impl Activities {
    /// REQUIRES: the extension `vector` is installed.
    pub async fn set_up(database: &ProcessDatabase, patient: &ProcessDatabase, seed: u64) -> Result<Activities> {
        TextSession::new(patient.connect(0).await?).await?.fill(SIZE).await?;
        patient.connect(0).await?.run(CREATE_EMBEDDINGS).await?;
        let (database, patient) = (database.clone(), patient.clone());
        Ok(Activities {
            database,
            patient,
            random: Random::from_seed(seed).fork("activities"),
            tally: Mutex::default(),
        })
    }

    pub async fn run(&self, end: Instant) {
        let terminals = join_all((0..TERMINALS).map(|number| self.terminal(number, end)));
        tokio::join!(terminals, self.change_schemas(end), self.use_embeddings(end));
    }

    /// The period since the last call.
    pub fn take_period(&self) -> Period {
        std::mem::take(&mut self.tally().period)
    }

    /// Waits until the schema changes have ended, and row TTL has deleted all that will ever expire.
    pub async fn finish(&self) -> Result<String> {
        let start = Instant::now();
        let expired = EXPIRING.map(|(table, lasting)| format!("SELECT * FROM {table} WHERE NOT ({lasting}) LIMIT 1"));
        for pending in [UNFINISHED_CHANGES].into_iter().chain(expired.iter().map(String::as_str)) {
            while let Some(row) = run_anywhere(&self.database, pending).await?.pop() {
                ensure!(start.elapsed() < SETTLE_TIMEOUT, "{pending} still returns {row:?}");
                sleep(Duration::from_secs(1)).await;
            }
        }
        Ok(format!("the schema changes have ended and the expired rows are gone after {} s", start.elapsed().as_secs()))
    }

    pub async fn check(&self) -> Result<String> {
        tables::audit(&self.patient).await?;
        let Tally { successes, completed_changes, failures, unexplained, .. } = &*self.tally();
        ensure!(unexplained.is_empty(), "{} errors that no fault explains: {}", unexplained.len(), unexplained[0]);
        ensure!(successes.len() == 3, "an activity has never succeeded: {successes:?}, {failures:?}");
        for change in SCHEMA_CHANGES {
            ensure!(completed_changes.contains(change), "this has never succeeded: {change}");
        }
        Ok(format!("{successes:?}; errors: {failures:?}"))
    }

    async fn terminal(&self, number: usize, end: Instant) {
        let terminal = Terminal::new(number, SIZE, self.random.fork(&format!("terminal {number}")));
        for node in (number..).map(|attempt| attempt % self.database.nodes()) {
            let session = async {
                let mut session = TextSession::new(self.database.connect(node).await?).await?;
                while Instant::now() < end {
                    let start = Instant::now();
                    match terminal.transact(&mut session).await {
                        Err(failure) if failure.is_fatal() => return Err(failure),
                        Err(failure) => {
                            self.record(TPCC, Err(failure));
                            session.execute("ROLLBACK").await?;
                        }
                        Ok(()) => {
                            self.record(TPCC, Ok(()));
                            self.tally().period.latencies.push(start.elapsed());
                        }
                    }
                    sleep(TERMINAL_PAUSE).await;
                }
                Ok(())
            };
            match session.await {
                Err(failure) if Instant::now() < end => self.record(TPCC, Err(failure)),
                _ => return,
            }
            sleep(TERMINAL_PAUSE).await;
        }
    }

    async fn change_schemas(&self, end: Instant) {
        let mut changes = SCHEMA_CHANGES.iter().cycle();
        while Instant::now() + SCHEMA_CHANGE_PAUSE < end {
            sleep(SCHEMA_CHANGE_PAUSE).await;
            // A job outlives the connection that started it.
            if !run_anywhere(&self.database, UNFINISHED_CHANGES).await.is_ok_and(|jobs| jobs.is_empty()) {
                continue;
            }

            let change = changes.next().expect("a cycle has no end");
            match self.run_on_any_node(&self.patient, &["SET online_ddl_min_rows = 0", change]).await {
                // The DROP before it has failed.
                Err(failure) if failure.code.as_deref() == Some("42710") => {}
                result => {
                    self.tally().completed_changes.extend(result.is_ok().then_some(*change));
                    self.record("schema changes", result);
                }
            }
        }
    }

    async fn use_embeddings(&self, end: Instant) {
        while Instant::now() < end {
            self.record(VECTORS, self.run_on_any_node(&self.database, &[USE_EMBEDDINGS]).await);
            sleep(VECTOR_PAUSE).await;
        }
    }

    async fn run_on_any_node(&self, database: &ProcessDatabase, statements: &[&str]) -> Result<(), Failure> {
        let mut client = database.connect(self.random.range(0, database.nodes() as u64) as usize).await?;
        for sql in statements {
            client.run(sql).await?;
        }
        Ok(())
    }

    fn record(&self, activity: &'static str, result: Result<(), Failure>) {
        let mut tally = self.tally();
        let Err(failure) = result else {
            tally.period.succeeded.insert(activity);
            return *tally.successes.entry(activity).or_default() += 1;
        };

        let code = failure.code.as_deref().unwrap_or("connection");
        if is_outage(code) {
            tally.period.outage.get_or_insert_with(|| format!("{activity}: {failure}"));
        } else if !CONFLICTS.contains(&code) {
            tracing::error!(activity, %failure, "no fault explains this");
            tally.unexplained.push(format!("{activity}: {failure}"));
        }
        *tally.failures.entry(code.to_owned()).or_default() += 1;
    }

    fn tally(&self) -> std::sync::MutexGuard<'_, Tally> {
        self.tally.lock().expect("no activity panics while it counts")
    }
}
