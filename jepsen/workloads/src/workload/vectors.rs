//! Groups of vectors are inserted, moved and deleted, while a vector index splits and merges its leaves. A search of all
//! leaves must find each row of its snapshot exactly once (`vector_entry_is_reachable`).
//!
//! New vectors lie around a center that drifts, so the same few leaves keep splitting. One client holds its insert open for
//! longer than a drained leaf would otherwise be kept.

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
pub const NAME: &str = "vectors";

const GROUP_ROWS: u64 = 16;

/// How long the slow client keeps its transaction open, with a statement each second.
const SLOW_SECONDS: u32 = 12;

/// The planner assumes a small limit where it cannot see the number, and the table has no statistics.
const SEARCH: &str =
    "SELECT id, 1 AS n FROM vectors ORDER BY v <-> '[0,0,0]' LIMIT greatest(pg_backend_pid(), 1000000)";

/// See the module.
#[derive(Clone, Copy, Debug, Default)]
pub struct Vectors;

#[async_methods]
impl Workload for Vectors {
    fn name(&self) -> &'static str {
        NAME
    }

    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure> {
        let statements = [
            "CREATE EXTENSION IF NOT EXISTS vector",
            "DROP TABLE IF EXISTS vectors",
            // A commit that repeats the checks of a foreign key must still notice a closed fence.
            "CREATE TABLE IF NOT EXISTS sources (id int PRIMARY KEY)",
            "INSERT INTO sources VALUES (1) ON CONFLICT DO NOTHING",
            "CREATE TABLE IF NOT EXISTS vectors (id int PRIMARY KEY, v vector(3), source int DEFAULT 1 REFERENCES sources) \
             WITH (autovacuum_enabled = false)",
            "CREATE INDEX IF NOT EXISTS near ON vectors USING hnsw (v vector_l2_ops)",
        ];
        for sql in statements {
            run_anywhere(database, sql).await?;
        }
        Ok(())
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        clients::work(&Writers { groups: AtomicU64::new(0) }, database, load, recorder).await;
    }

    async fn finish(&self, database: &dyn Database, recorder: &Recorder) {
        // Leaves that are still draining are removed meanwhile.
        tokio::time::sleep(Duration::from_secs(SLOW_SECONDS.into())).await;
        clients::final_read(database, recorder, &differences(), to_value).await;
        clients::final_read(database, recorder, "CHECK TABLE vectors", |rows| json!(rows)).await;
    }

    fn check(&self, history: &History) -> Verdict {
        let mut verdict = Verdict::on(history);
        clients::require_final_read(history, &mut verdict);

        let operations = history.operations();
        for search in operations.iter().filter(|own| own.invoked.f.ends_with("read") && own.outcome() == Kind::Ok) {
            let event = search.last_event();
            if event.value.as_array().is_none_or(|problems| !problems.is_empty()) {
                let text = format!("the index differs from the table: {}", event.value);
                verdict.found("vector_entry_is_reachable", text, vec![event.index]);
            }
        }
        verdict
    }
}

/// The rows that the search does not find exactly once, each with its surplus.
fn differences() -> String {
    format!("SELECT id, sum(n) FROM (({SEARCH}) UNION ALL SELECT id, -1 FROM vectors) u GROUP BY id HAVING sum(n) <> 0")
}

fn to_value(rows: &Rows) -> Value {
    rows.iter().map(|row| json!([number(row, 0), number(row, 1)])).collect()
}

struct Writers {
    /// The number of groups whose insertion has begun.
    groups: AtomicU64,
}

#[async_methods]
impl Clients for Writers {
    fn next(&self, number: usize, random: &Random) -> Step {
        let groups = self.groups.load(Ordering::Relaxed);
        let f = match random.range(0, 10) {
            _ if number == 0 && groups > 20 => "slow add",
            _ if groups == 0 => "add",
            0..4 => "add",
            4..6 => "move",
            6..8 => "delete",
            _ => "read",
        };
        let group = match f {
            "add" | "slow add" => self.groups.fetch_add(1, Ordering::Relaxed),
            // The old groups go first, which empties their leaves.
            "delete" => random.range(0, groups.div_ceil(3)),
            _ => random.range(0, groups),
        };
        Step { f, value: json!({"group": group, "center": groups / 40, "level": any_level(random)}) }
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        let first = step.value["group"].as_u64().expect("a group is a number") * GROUP_ROWS;
        let last = first + GROUP_ROWS - 1;
        let vector = format!("ARRAY[{} + sin(id), cos(7 * id), sin(13 * id)]::vector", step.value["center"]);

        let mut transaction = Transaction::begin_at(client, &step.value["level"]).await?;
        let sql = match step.f {
            "read" => differences(),
            "move" => format!("UPDATE vectors SET v = {vector} WHERE id BETWEEN {first} AND {last}"),
            "delete" => format!("DELETE FROM vectors WHERE id BETWEEN {first} AND {last}"),
            _ => format!("INSERT INTO vectors SELECT id, {vector} FROM generate_series({first}, {last}) id"),
        };
        let rows = transaction.run(&sql).await?;

        for _ in (0..SLOW_SECONDS).filter(|_| step.f == "slow add") {
            transaction.run("SELECT pg_sleep(1)").await?;
        }
        transaction.commit().await?;
        Ok(Done::Ok(if step.f == "read" { to_value(&rows) } else { step.value.clone() }))
    }
}
