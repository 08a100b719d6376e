//! Clients change temporary tables under savepoints, and compare them with a model. Checks `local_or_replicated`.
//!
//! A table starts at its gateway. It moves to the ranges when the write buffer spills, or when a default makes it
//! depend on a permanent sequence. Neither may change its rows.

use std::collections::BTreeSet;

use async_methods::async_methods;
use clock::Random;
use serde_json::json;

use super::clients::{self, Clients, Done, Step, Trouble, any_level, number};
use super::{Load, Workload};
use crate::checker::Verdict;
use crate::client::{Client, Database, Failure, run_anywhere};
use crate::history::{History, Kind, Recorder};

const KEYS: u64 = 8;

/// One temporary table for each operation.
#[derive(Clone, Copy, Debug, Default)]
pub struct TemporaryTables;

#[async_methods]
impl Workload for TemporaryTables {
    fn name(&self) -> &'static str {
        "temporary"
    }

    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure> {
        run_anywhere(database, "CREATE SEQUENCE IF NOT EXISTS permanent").await.map(drop)
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        // An operation is about twenty statements.
        clients::work(self, database, Load { pause: load.pause * 20, ..load }, recorder).await;
    }

    fn check(&self, history: &History) -> Verdict {
        let mut verdict = Verdict::on(history);
        for operation in history.operations().iter().filter(|operation| operation.outcome() == Kind::Ok) {
            let (expected, found) = (&operation.invoked.value["keys"], operation.last_event());
            if *expected != found.value {
                verdict.found("wrong rows", format!("expected {expected}, found {}", found.value), vec![found.index]);
            }
        }
        verdict
    }
}

#[async_methods]
impl Clients for TemporaryTables {
    fn next(&self, _number: usize, random: &Random) -> Step {
        let mut script = vec!["DISCARD TEMP".to_owned(), "CREATE TEMP TABLE pad (k int PRIMARY KEY, v int)".to_owned()];
        let mut committed = BTreeSet::new();

        for _ in 0..3 {
            let mut keys = committed.clone();
            script.push(format!("BEGIN ISOLATION LEVEL {}", any_level(random)));
            script.push(change(random, &mut keys));

            script.push("SAVEPOINT s".to_owned());
            script.push(change(random, &mut keys.clone()));
            script.push("ROLLBACK TO s".to_owned());
            script.push(change(random, &mut keys));

            if random.chance(0.8) {
                committed = keys;
                script.push("COMMIT".to_owned());
            } else {
                script.push("ROLLBACK".to_owned());
            }
        }
        Step { f: "script", value: json!({ "script": script, "keys": committed }) }
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        for statement in step.value["script"].as_array().into_iter().flatten().filter_map(|sql| sql.as_str()) {
            client.run(statement).await?;
        }

        let rows = client.run("SELECT k FROM pad ORDER BY k").await?;
        Ok(Done::Ok(rows.iter().map(|row| number(row, 0)).collect()))
    }
}

/// Draws a statement, and applies it to the model.
fn change(random: &Random, keys: &mut BTreeSet<u64>) -> String {
    let key = random.range(0, KEYS);
    match random.range(0, 16) {
        0 => "ALTER TABLE pad ALTER v SET DEFAULT nextval('permanent')".to_owned(),
        1 => {
            keys.clear();
            "TRUNCATE pad".to_owned()
        }
        2..=6 => {
            keys.remove(&key);
            format!("DELETE FROM pad WHERE k = {key}")
        }
        _ => {
            keys.extend(key..key + 3);
            format!("INSERT INTO pad SELECT generate_series({key}, {key} + 2), 0 ON CONFLICT DO NOTHING")
        }
    }
}
