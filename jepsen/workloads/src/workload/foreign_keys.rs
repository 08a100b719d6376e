//! Parents and their children come and go, each by a transaction at any isolation level; constraints hold at all of them.
//!
//! ```text
//!   one:    is parent 3 there? ─▶ insert a child of it         snapshots let both commit: they write different rows
//!   other:  has parent 3 a child? ─▶ delete it
//! ```
//!
//! Children of the table `kept` keep their parent from being deleted, those of `owned` go with it. Each has a seat that is unique. A
//! read asks for the orphans and the seats that are taken twice, and must find none.

use std::sync::atomic::{AtomicU64, Ordering};

use async_methods::async_methods;
use clock::Random;
use serde_json::{Value, json};

use super::clients::{self, Clients, Done, Step, Transaction, Trouble, any_level, number};
use super::{Load, Workload};
use crate::checker::Verdict;
use crate::client::{Client, Database, Failure, Rows, run_anywhere, split};
use crate::history::{History, Kind, Recorder};

const PARENTS: u64 = 4;
const SEATS: u64 = 24;

const BREACHES: &str = "\
    SELECT 'orphan', parent FROM (SELECT parent FROM kept UNION ALL SELECT parent FROM owned) children \
    WHERE parent NOT IN (SELECT id FROM parents) \
    UNION ALL SELECT 'unique value twice', seat + 0 FROM kept GROUP BY seat + 0 HAVING count(*) > 1";

/// Three tables.
#[derive(Clone, Copy, Debug, Default)]
pub struct ForeignKeys;

#[async_methods]
impl Workload for ForeignKeys {
    fn name(&self) -> &'static str {
        "foreign-keys"
    }

    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure> {
        run_anywhere(database, "DROP TABLE IF EXISTS kept, owned, parents").await?;
        run_anywhere(database, "CREATE TABLE IF NOT EXISTS parents (id int PRIMARY KEY, n int NOT NULL)").await?;
        split(database, "parents", PARENTS / 2).await?;
        for (table, action) in [("kept", "NO ACTION"), ("owned", "CASCADE")] {
            let columns =
                format!("id bigint PRIMARY KEY, parent int REFERENCES parents ON DELETE {action}, seat int UNIQUE");
            run_anywhere(database, &format!("CREATE TABLE IF NOT EXISTS {table} ({columns})")).await?;
            split(database, table, 0).await?;
        }
        // The one is searched by an index, the other without.
        run_anywhere(database, "CREATE INDEX IF NOT EXISTS kept_parent ON kept (parent)").await.map(drop)
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        clients::work(&Families { next_child: AtomicU64::new(1) }, database, load, recorder).await;
    }

    async fn finish(&self, database: &dyn Database, recorder: &Recorder) {
        clients::final_read(database, recorder, BREACHES, breaches).await;
    }

    fn check(&self, history: &History) -> Verdict {
        let mut verdict = Verdict::on(history);
        clients::require_final_read(history, &mut verdict);
        for event in history.events().iter().filter(|event| event.kind == Kind::Ok && event.is_read()) {
            for breach in event.value.as_array().into_iter().flatten() {
                let name = if breach[0] == "orphan" { "orphan" } else { "unique value twice" };
                verdict.found(name, format!("a read found that of the value {}", breach[1]), vec![event.index]);
            }
        }
        verdict
    }
}

/// `[[what, value], …]`
fn breaches(rows: &Rows) -> Value {
    rows.iter().map(|row| json!([row[0], number(row, 1)])).collect()
}

struct Families {
    next_child: AtomicU64,
}

#[async_methods]
impl Clients for Families {
    /// The value of a write is `[statement, level]`.
    fn next(&self, _number: usize, random: &Random) -> Step {
        let (parent, seat) = (random.range(0, PARENTS), random.range(0, SEATS));
        let statement = match random.range(0, 12) {
            0 | 1 => return Step { f: "read", value: Value::Null },
            2..=4 => {
                format!("INSERT INTO parents VALUES ({parent}, 0) ON CONFLICT (id) DO UPDATE SET n = parents.n + 1")
            }
            5 | 6 => format!("DELETE FROM parents WHERE id = {parent}"),
            7 | 8 => format!("DELETE FROM kept WHERE parent = {parent}"),
            _ => {
                let (table, id) = (
                    if random.chance(0.5) { "kept" } else { "owned" },
                    self.next_child.fetch_add(1, Ordering::Relaxed),
                );
                let insert = format!("INSERT INTO {table} VALUES ({id}, {parent}, {seat})");
                // After a routine's first check, the others are postponed.
                if id % 3 == 0 {
                    format!("DO 'BEGIN INSERT INTO parents VALUES (-{id}, 0); {insert}; END'")
                } else {
                    insert
                }
            }
        };
        Step { f: "write", value: json!([statement, any_level(random)]) }
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        let Some(statement) = step.value[0].as_str() else {
            return Ok(Done::Ok(breaches(&client.run(BREACHES).await?)));
        };
        let mut transaction = Transaction::begin_at(client, &step.value[1]).await?;
        transaction.run(statement).await?;
        transaction.commit().await?;
        Ok(Done::Ok(step.value.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn whatever_a_read_finds_is_a_breach() {
        let names = |found: Value| {
            let recorder = Recorder::new();
            recorder.record(Kind::Invoke, 0, clients::FINAL_READ, Value::Null, None);
            recorder.record(Kind::Ok, 0, clients::FINAL_READ, found, None);
            ForeignKeys.check(&recorder.history()).names().join(", ")
        };
        assert_eq!(names(json!([])), "");
        assert_eq!(names(json!([["orphan", 3]])), "orphan");
    }
}
