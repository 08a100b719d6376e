//! Every kind of online schema change runs beside writers, while its job is paused, resumed and canceled.
//!
//! ```text
//!   client 0     read the schema ─▶ change it ─▶ CHECK TABLE ─▶ …
//!   client 1     PAUSE and RESUME, CANCEL, SPLIT AT and UNSPLIT
//!   the others   INSERT, UPDATE and DELETE at any isolation level; read all rows
//! ```
//!
//! The table is `evolving (id, k, a, b)`. `k` is an alternative primary key, `a` is a class, and `b` is unique to each
//! write. The [checker](check) treats each row and each [property of the schema](changes) as a register.

mod changes;
mod check;
#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_methods::async_methods;
use clock::Random;
use serde_json::{Value, json};

use super::clients::{self, Clients, Done, FinalRead, Step, Transaction, Trouble, number};
use super::{Load, Workload};
use crate::checker::Verdict;
use crate::client::{AtIsolation, Client, Database, Dialect, Failure, Isolation, Rows, run_anywhere};
use crate::history::{History, Recorder};
use changes::{CHANGES, schema_query};

/// The workload's name.
pub const NAME: &str = "online-ddl";

/// Row IDs are below this. Each row starts with `b = id`, and rows 0 and 1 never change.
const ROWS: u64 = 32;

/// A value of `a` below this satisfies every constraint.
const CLASSES: u64 = 5;

const ALL_ROWS: &str = "SELECT * FROM evolving";
const OWN_JOBS: &str = "SELECT job_id FROM pg_jobs WHERE description LIKE '%evolving%' AND finished IS NULL";

/// See the module.
#[derive(Clone, Copy, Debug, Default)]
pub struct OnlineDdl;

#[async_methods]
impl Workload for OnlineDdl {
    fn name(&self) -> &'static str {
        NAME
    }

    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure> {
        for sql in [
            "DROP TABLE IF EXISTS evolving",
            "CREATE TABLE IF NOT EXISTS classes (a int PRIMARY KEY)",
            "CREATE TABLE IF NOT EXISTS evolving (id int PRIMARY KEY, k int NOT NULL, a int, b int)",
            "CREATE INDEX IF NOT EXISTS evolving_always ON evolving (a, b)",
            &format!("INSERT INTO classes SELECT generate_series(0, {CLASSES} - 1) ON CONFLICT DO NOTHING"),
            &format!(
                "INSERT INTO evolving SELECT i, -i, i % {CLASSES}, i FROM generate_series(0, {ROWS} - 1) i \
                 ON CONFLICT DO NOTHING"
            ),
        ] {
            run_anywhere(database, sql).await?;
        }
        Ok(())
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        let actors = Actors {
            has_jobs: database.dialect() == Dialect::Meridian,
            next_value: AtomicU64::new(ROWS),
            schema_steps: AtomicU64::new(1),
            schema: AtomicU64::new(0),
        };

        // PostgreSQL's rewrites are not MVCC-safe: a snapshot taken before one finds the table empty.
        let weakened =
            AtIsolation { inner: database, isolation: Isolation::ReadCommitted, dialect: database.dialect() };
        let database: &dyn Database = if actors.has_jobs { database } else { &weakened };
        clients::work(&actors, database, load, recorder).await;
    }

    async fn finish(&self, database: &dyn Database, recorder: &Recorder) {
        let read = |f, sql: &str, what| FinalRead { f, asked: Value::Null, sql: sql.to_owned(), what };
        let mut reads = vec![
            read("schema-read", &schema_query(), numbers as fn(&Rows) -> Value),
            read(clients::FINAL_READ, ALL_ROWS, numbers),
        ];

        if database.dialect() == Dialect::Meridian {
            wait_for_jobs(database).await;
            let leftovers = format!(
                "SELECT concat_ws(': ', description, status, running_status) FROM pg_jobs \
                 WHERE job_id IN ({OWN_JOBS}) \
                 UNION ALL SELECT indexrelid::regclass::text FROM pg_index WHERE NOT indisvalid \
                 UNION ALL SELECT conname::text FROM pg_constraint WHERE NOT convalidated AND conname <> 'evolving_late'"
            );
            reads.push(read("leftovers-read", &leftovers, |rows| json!(rows)));
            reads.push(read("check-read", "CHECK TABLE evolving", |rows| json!(rows)));
        }
        clients::final_reads(database, recorder, &reads).await;
    }

    fn check(&self, history: &History) -> Verdict {
        check::verdict(history)
    }
}

fn numbers(rows: &Rows) -> Value {
    rows.iter().map(|row| (0..row.len()).map(|column| json!(number(row, column))).collect::<Value>()).collect()
}

fn resume_jobs() -> String {
    format!("RESUME JOBS ({OWN_JOBS} AND status LIKE 'pause%')")
}

/// Resumes the jobs until none has been seen for a while: a statement whose client gave up may still create one.
async fn wait_for_jobs(database: &dyn Database) {
    let mut idle_rounds = 0;
    for _ in 0..120 {
        let unfinished = run_anywhere(database, &format!("{}; {OWN_JOBS}", resume_jobs())).await;
        idle_rounds = if unfinished.is_ok_and(|jobs| jobs.is_empty()) { idle_rounds + 1 } else { 0 };
        if idle_rounds == 4 {
            return;
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

struct Actors {
    has_jobs: bool,
    next_value: AtomicU64,
    schema_steps: AtomicU64,
    /// One bit for each of [`CHANGES`], as last read.
    schema: AtomicU64,
}

impl Actors {
    fn schema_step(&self, random: &Random) -> Step {
        let chunk_rows = random.range(2, 12);
        match self.schema_steps.fetch_add(1, Ordering::Relaxed) % 3 {
            1 if random.chance(0.1) => {
                let target = if random.chance(0.5) { "TABLE evolving" } else { "INDEX evolving_always" };
                Step { f: "reindex", value: json!({"sql": format!("REINDEX {target}"), "chunk_rows": chunk_rows}) }
            }
            1 => {
                let key = random.range(0, CHANGES.len() as u64) as usize;
                let is_on = self.schema.load(Ordering::Relaxed) & (1 << key) != 0;
                let (sql, value) = CHANGES[key].off.filter(|_| is_on).map_or((CHANGES[key].on, 1), |off| (off, 0));
                Step { f: "change", value: json!({"key": key, "value": value, "sql": sql, "chunk_rows": chunk_rows}) }
            }
            2 if self.has_jobs => Step { f: "check-read", value: json!({"sql": "CHECK TABLE evolving"}) },
            _ => Step { f: "schema-read", value: Value::Null },
        }
    }

    fn row_step(&self, random: &Random) -> Step {
        let id = random.range(2, ROWS);
        let a = if random.chance(0.02) { CLASSES } else { random.range(0, CLASSES) };
        let b = self.next_value.fetch_add(1, Ordering::Relaxed);

        let (f, value, sql) = match random.range(0, 12) {
            0 => return Step { f: "read", value: json!({"sql": ALL_ROWS}) },
            1 => return Step { f: "read", value: json!({"sql": format!("{ALL_ROWS} WHERE a IN (0, 1, 2, 3, 4, 5)")}) },
            2..5 => ("insert", Some(b), format!("INSERT INTO evolving (id, k, a, b) VALUES ({id}, -{id}, {a}, {b})")),
            5..7 => ("delete", None, format!("DELETE FROM evolving WHERE id = {id} AND k = -{id}")),
            _ => ("update", Some(b), format!("UPDATE evolving SET a = {a}, b = {b} WHERE id = {id} AND k = -{id}")),
        };
        let level = random.chance(0.5).then(|| clients::any_level(random));
        Step { f, value: json!({"key": id, "value": value, "sql": format!("{sql} RETURNING id"), "level": level}) }
    }
}

/// A statement, and the statement that undoes it a moment later.
fn operator_step(random: &Random) -> Step {
    let running = format!("({OWN_JOBS} AND status = 'running')");
    let (sql, undo) = match random.range(0, 6) {
        0 => (format!("CANCEL JOBS {running}"), resume_jobs()),
        1..4 => (format!("PAUSE JOBS {running}"), resume_jobs()),
        _ => {
            let split = format!("ALTER TABLE evolving SPLIT AT VALUES ({})", random.range(0, ROWS));
            (split, "ALTER TABLE evolving UNSPLIT ALL".to_owned())
        }
    };
    Step { f: "operate", value: json!({"sql": sql, "undo": undo, "pause_ms": random.range(0, 1_500)}) }
}

#[async_methods]
impl Clients for Actors {
    fn next(&self, number: usize, random: &Random) -> Step {
        match number {
            0 => self.schema_step(random),
            1 if self.has_jobs => operator_step(random),
            _ => self.row_step(random),
        }
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        let sql = step.value["sql"].as_str().unwrap_or_default();
        match step.f {
            "read" => return Ok(Done::Ok(numbers(&client.run(sql).await?))),
            "check-read" => return Ok(Done::Ok(json!(client.run(sql).await?))),
            "schema-read" => {
                let schema = numbers(&client.run(&schema_query()).await?);
                let bits = (0..CHANGES.len()).map(|key| u64::from(schema[0][key] == 1) << key).sum();
                self.schema.store(bits, Ordering::Relaxed);
                return Ok(Done::Ok(schema));
            }
            "operate" => {
                for sql in [sql, step.value["undo"].as_str().unwrap_or_default()] {
                    client.run(sql).await?;
                    tokio::time::sleep(Duration::from_millis(step.value["pause_ms"].as_u64().unwrap_or(0))).await;
                }
            }
            "change" | "reindex" => {
                if self.has_jobs {
                    let chunk_rows = &step.value["chunk_rows"];
                    client
                        .run(&format!("SET online_ddl_min_rows = 0; SET online_ddl_chunk_rows = {chunk_rows}"))
                        .await?;
                }
                change_schema(client, sql).await?;
            }
            _ => {
                if write(client, sql, &step.value["level"]).await?.is_empty() {
                    return Ok(Done::Nothing("no such row"));
                }
            }
        }
        Ok(Done::Ok(step.value.clone()))
    }
}

async fn change_schema(client: &mut dyn Client, sql: &str) -> Result<Rows, Failure> {
    let Some((preparation, sql)) = sql.split_once(';') else { return client.run(sql).await };
    match client.run(preparation).await {
        Err(failure) if failure.code.as_deref() != Some("42710") => Err(failure),
        _ => client.run(sql).await,
    }
}

/// Writes in a block at an isolation level or, without one, in an implicit transaction.
async fn write(client: &mut dyn Client, sql: &str, level: &Value) -> Result<Rows, Trouble> {
    if level.is_null() {
        return Ok(client.run(sql).await?);
    }

    let mut transaction = Transaction::begin_at(client, level).await?;
    let rows = transaction.run(sql).await?;
    transaction.commit().await?;
    Ok(rows)
}
