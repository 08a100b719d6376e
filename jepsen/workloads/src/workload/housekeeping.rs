//! Batched UPDATEs and row TTL run while clients write the same rows.
//!
//! Each `BATCH UPDATE` appends its own number to every row. No row may have a number twice, and every row must have that of
//! a statement that succeeded (`batch_commits_with_checkpoint`). Leases are inserted expired, and then extended. One whose
//! extension found it must never be deleted (`extended_row_stays`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_methods::async_methods;
use clock::Random;
use serde_json::{Value, json};

use super::clients::{self, Clients, Done, Step, Transaction, Trouble, any_level, number};
use super::{Load, Workload};
use crate::checker::Verdict;
use crate::client::{Client, Database, Failure, Rows, run_anywhere};
use crate::history::{History, Kind, Recorder};

/// The name of the workload.
pub const NAME: &str = "housekeeping";

const COUNTERS: u64 = 40;

/// For each statement its appended numbers and the rows that have any, and then each lease.
const FINAL_READ: &str = "SELECT mark, count(*), count(DISTINCT id) FROM batched, unnest(marks) mark GROUP BY mark \
                          UNION ALL SELECT id, 0, 0 FROM leases";

/// See the module.
#[derive(Clone, Copy, Debug, Default)]
pub struct Housekeeping;

#[async_methods]
impl Workload for Housekeeping {
    fn name(&self) -> &'static str {
        NAME
    }

    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure> {
        let fill = format!("INSERT INTO batched SELECT generate_series(1, {COUNTERS}) ON CONFLICT DO NOTHING");
        let statements = [
            "DROP TABLE IF EXISTS batched, leases",
            "CREATE TABLE IF NOT EXISTS batched (id int PRIMARY KEY, marks int[] DEFAULT '{}', touches int DEFAULT 0)",
            &fill,
            "CREATE TABLE IF NOT EXISTS leases (id int PRIMARY KEY, expires timestamptz) \
             WITH (ttl_expiration_expression = 'expires', ttl_job_cron = '1 seconds', ttl_delete_batch_size = 4)",
        ];
        for sql in statements {
            run_anywhere(database, sql).await?;
        }
        Ok(())
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        clients::work(&Writers { numbers: AtomicU64::new(1) }, database, load, recorder).await;
    }

    async fn finish(&self, database: &dyn Database, recorder: &Recorder) {
        let to_value = |rows: &Rows| rows.iter().map(|row| json!([0, 1, 2].map(|at| number(row, at)))).collect();
        clients::final_read(database, recorder, FINAL_READ, to_value).await;
    }

    fn check(&self, history: &History) -> Verdict {
        let mut verdict = Verdict::on(history);
        clients::require_final_read(history, &mut verdict);

        let operations = history.operations();
        let succeeded = Vec::from_iter(operations.iter().filter(|own| own.outcome() == Kind::Ok));
        let Some(read) = succeeded.iter().rfind(|own| own.invoked.f.ends_with("read")) else { return verdict };

        let (mut marked, mut leases) = (BTreeMap::new(), BTreeSet::new());
        for row in read.last_event().value.as_array().into_iter().flatten() {
            let [id, marks, rows] = [0, 1, 2].map(|at| row[at].as_u64().unwrap_or_default());
            if marks == 0 {
                leases.insert(id);
            } else if marked.insert(id, rows).is_none() && marks > rows {
                let text = format!("batched statement {id} has changed {rows} rows {marks} times");
                verdict.found("batch_commits_with_checkpoint", text, vec![read.last_event().index]);
            }
        }

        for operation in &succeeded {
            let event = operation.last_event();
            let Some(id) = event.value["id"].as_u64() else { continue };
            if operation.invoked.f == "batch" && marked.get(&id) != Some(&COUNTERS) {
                let text = format!("batched statement {id} succeeded, but has skipped rows");
                verdict.found("batch_commits_with_checkpoint", text, vec![event.index]);
            } else if event.value["is_extended"] == true && !leases.contains(&id) {
                verdict.found("extended_row_stays", format!("lease {id} was extended and deleted"), vec![event.index]);
            }
        }
        verdict
    }
}

struct Writers {
    /// The next number of a statement or a lease.
    numbers: AtomicU64,
}

#[async_methods]
impl Clients for Writers {
    fn next(&self, number: usize, random: &Random) -> Step {
        let f = if number == 0 { "batch" } else { ["touch", "lease"][random.range(0, 2) as usize] };
        let id = self.numbers.fetch_add(1, Ordering::Relaxed);
        Step { f, value: json!({"id": id, "pause_ms": random.range(0, 500), "level": any_level(random)}) }
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        let id = step.value["id"].as_u64().expect("an ID is a number");
        let pause = Duration::from_millis(step.value["pause_ms"].as_u64().expect("a pause is a number"));
        if step.f == "batch" {
            client.run(&format!("BATCH LIMIT 8 UPDATE batched SET marks = marks || {id}")).await?;
            return Ok(Done::Ok(step.value.clone()));
        }

        let sql = if step.f == "lease" {
            client.run(&format!("INSERT INTO leases VALUES ({id}, now() - interval '1 hour')")).await?;
            format!("UPDATE leases SET expires = 'infinity' WHERE id = {id} RETURNING id")
        } else {
            format!("UPDATE batched SET touches = touches + 1 WHERE id = {}", id % COUNTERS + 1)
        };
        let mut transaction = Transaction::begin_at(client, &step.value["level"]).await?;
        let rows = transaction.run(&sql).await?;
        tokio::time::sleep(pause).await;
        transaction.commit().await?;

        let value: Value = json!({"id": id, "is_extended": !rows.is_empty()});
        Ok(Done::Ok(value))
    }
}
