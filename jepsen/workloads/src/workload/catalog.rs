//! All clients run DDL at once, on a few shared names, at every isolation level.
//!
//! | operation | must hold |
//! |---|---|
//! | `race`: create, rename and drop objects that depend on each other | no duplicate name or dangling reference |
//! | `add`: a new column, index or enum label of one shared object | every acknowledged one is there at the end |
//! | `rebuild`: replace the index of a table whose rows never change | open transactions still count all of its rows |

use std::sync::atomic::{AtomicU64, Ordering};

use async_methods::async_methods;
use clock::Random;
use serde_json::{Value, json};

use super::clients::{self, Clients, Done, Step, Transaction, Trouble, any_level};
use super::{Load, Workload};
use crate::checker::Verdict;
use crate::client::{Client, Database, Failure, Rows, run_anywhere};
use crate::history::{History, Kind, Recorder};

/// Concurrent DDL.
#[derive(Clone, Copy, Debug, Default)]
pub struct ConcurrentDdl;

/// Limits the size of the shared objects.
const ADDITIONS_MAX: u64 = 60;

const SET_UP: [&str; 6] = [
    "DROP TABLE IF EXISTS growing, constant",
    "DROP TYPE IF EXISTS growing_labels",
    "DO $$ BEGIN CREATE TYPE growing_labels AS ENUM (); EXCEPTION WHEN duplicate_object THEN NULL; END $$",
    "CREATE TABLE IF NOT EXISTS growing (id bigint PRIMARY KEY)",
    "CREATE TABLE IF NOT EXISTS constant (id bigint PRIMARY KEY, a bigint)",
    "INSERT INTO constant SELECT i, i % 20 FROM generate_series(1, 40) i ON CONFLICT DO NOTHING",
];

/// Each `#` becomes 0 or 1.
const RACES: [&str; 12] = [
    "CREATE SCHEMA IF NOT EXISTS race_s#",
    "DROP SCHEMA IF EXISTS race_s# CASCADE",
    "CREATE TABLE IF NOT EXISTS race_s#.race_t (id bigint)",
    "CREATE TYPE race_e# AS ENUM ('a')",
    "DROP TYPE IF EXISTS race_e# CASCADE",
    "CREATE TABLE IF NOT EXISTS race_t# (id bigint PRIMARY KEY)",
    "CREATE TABLE race_t# (id bigint PRIMARY KEY REFERENCES race_t#, e race_e#)",
    "ALTER TABLE IF EXISTS race_t# ADD COLUMN IF NOT EXISTS e race_e#",
    "ALTER TABLE IF EXISTS race_t# RENAME TO race_t#",
    "DROP TABLE IF EXISTS race_t# CASCADE",
    "CREATE OR REPLACE VIEW race_v# AS SELECT id FROM race_t#",
    "COMMENT ON TABLE race_t# IS '#'",
];

/// Names the objects that are duplicated, or that reference something missing.
const DAMAGE: &str = "SELECT relname FROM pg_class WHERE relname LIKE 'race%' GROUP BY relnamespace, relname HAVING count(*) > 1 \
    UNION ALL SELECT nspname FROM pg_namespace GROUP BY nspname HAVING count(*) > 1 \
    UNION ALL SELECT typname FROM pg_type WHERE typname LIKE 'race_e%' GROUP BY typname HAVING count(*) > 1 \
    UNION ALL SELECT attname FROM pg_attribute WHERE attname = 'e' AND atttypid NOT IN (SELECT oid FROM pg_type) \
    UNION ALL SELECT conname FROM pg_constraint WHERE contype = 'f' AND confrelid NOT IN (SELECT oid FROM pg_class)";

const ADDED: &str = "SELECT attname FROM pg_attribute WHERE attrelid = 'growing'::regclass \
    UNION ALL SELECT relname FROM pg_class WHERE relname LIKE 'added%' UNION ALL SELECT enumlabel FROM pg_enum";

#[async_methods]
impl Workload for ConcurrentDdl {
    fn name(&self) -> &'static str {
        "catalog"
    }

    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure> {
        for statement in SET_UP {
            run_anywhere(database, statement).await?;
        }
        Ok(())
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        clients::work(&Definers::default(), database, load, recorder).await;
    }

    async fn finish(&self, database: &dyn Database, recorder: &Recorder) {
        // DDL first, since a node may not have heard of a commit whose gateway died.
        clients::final_statement(database, recorder, "settle", "COMMENT ON TABLE growing IS 'final'").await;

        let read = |f, sql: &str| clients::FinalRead { f, asked: Value::Null, sql: sql.to_owned(), what: first_column };
        clients::final_reads(database, recorder, &[read("damage-read", DAMAGE), read(clients::FINAL_READ, ADDED)])
            .await;
    }

    fn check(&self, history: &History) -> Verdict {
        let mut verdict = Verdict::on(history);
        let added = clients::require_final_read(history, &mut verdict).and_then(Value::as_array);

        for operation in history.operations().iter() {
            let event = operation.last_event();
            let name = &operation.invoked.value["name"];
            let is_there = added.map(|added| added.contains(name));

            let (anomaly, detail) = match (&*event.f, operation.outcome()) {
                ("add", Kind::Ok) if is_there == Some(false) => ("lost update", format!("{name} is missing")),
                ("add", Kind::Fail) if is_there == Some(true) => {
                    ("aborted update", format!("{name} failed, but exists"))
                }
                ("damage-read", Kind::Ok) if event.value != json!([]) => ("damaged catalog", event.value.to_string()),
                ("index-read", Kind::Ok) if event.value != json!(["2"]) => {
                    ("index differs", format!("counted {} rows instead of 2", event.value))
                }
                _ => continue,
            };
            verdict.found(anomaly, detail, vec![event.index]);
        }
        verdict
    }
}

fn first_column(rows: &Rows) -> Value {
    rows.iter().map(|row| json!(row.first())).collect()
}

#[derive(Default)]
struct Definers {
    additions: AtomicU64,
}

#[async_methods]
impl Clients for Definers {
    fn next(&self, _: usize, random: &Random) -> Step {
        let level = any_level(random);
        let step = |f, name: &str, sql: &[&str]| Step { f, value: json!({ "level": level, "name": name, "sql": sql }) };

        match random.range(0, 20) {
            0 => step("damage-read", "", &[DAMAGE]),
            1..=3 => {
                step("rebuild", "", &["DROP INDEX IF EXISTS constant_a", "CREATE INDEX constant_a ON constant (a)"])
            }
            4..=8 => {
                step("index-read", "", &["SELECT count(*) FROM growing", "SELECT count(*) FROM constant WHERE a = 1"])
            }
            9..=12 if self.additions.load(Ordering::Relaxed) < ADDITIONS_MAX => {
                let number = self.additions.fetch_add(1, Ordering::Relaxed);
                let name = format!("added_{number}");
                let sql = match random.range(0, 5) {
                    0 => format!("ALTER TABLE growing ADD COLUMN {name} bigint"),
                    1 | 2 => format!("CREATE INDEX {name} ON growing ((id + {number}))"),
                    _ => format!("ALTER TYPE growing_labels ADD VALUE '{name}'"),
                };
                step("add", &name, &[&sql])
            }
            9..=16 => step("race", "", &[&race(random)]),
            _ => step("race", "", &[&race(random), &race(random)]),
        }
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        let mut transaction = Transaction::begin_at(client, &step.value["level"]).await?;
        let mut rows = Rows::default();
        for statement in step.value["sql"].as_array().expect("a step lists its statements") {
            rows = transaction.run(statement.as_str().expect("a statement is text")).await?;
        }

        transaction.commit().await?;
        Ok(Done::Ok(first_column(&rows)))
    }
}

fn race(random: &Random) -> String {
    let template = RACES[random.range(0, RACES.len() as u64) as usize];
    let digit = || if random.chance(0.5) { '0' } else { '1' };
    template.chars().map(|character| if character == '#' { digit() } else { character }).collect()
}
