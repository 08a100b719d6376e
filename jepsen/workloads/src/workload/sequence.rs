//! Clients call `nextval` while others call `setval` and alter the sequence. Checks `sequence_reset_holds`.
//!
//! Each `setval` starts an era of its own, far from the others, so a value tells which one it follows. No value may be
//! returned twice, or come from an era that had been replaced before its `nextval` began.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};

use async_methods::async_methods;
use clock::Random;
use serde_json::{Value, json};

use super::clients::{self, Clients, Done, Step, Trouble, number};
use super::{Load, Workload};
use crate::checker::Verdict;
use crate::client::{Client, Database, Failure, run_anywhere};
use crate::history::{History, Kind, Recorder};

const ERA_VALUES: i64 = 1_000_000_000;

/// One sequence with the default cache.
#[derive(Clone, Copy, Debug, Default)]
pub struct SequenceResets;

#[async_methods]
impl Workload for SequenceResets {
    fn name(&self) -> &'static str {
        "sequence"
    }

    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure> {
        run_anywhere(database, "DROP SEQUENCE IF EXISTS tickets").await?;
        run_anywhere(database, "CREATE SEQUENCE IF NOT EXISTS tickets").await.map(drop)
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        clients::work(&Callers { next_era: AtomicI64::new(1) }, database, load, recorder).await;
    }

    fn check(&self, history: &History) -> Verdict {
        let mut verdict = Verdict::on(history);
        let operations = history.operations();
        let acknowledged = |f: &'static str| {
            let done = operations.iter().filter(move |one| one.invoked.f == f && one.outcome() == Kind::Ok);
            done.filter_map(|one| Some((one.last_event().value.as_i64()?, one.invoked.index..one.last_event().index)))
        };
        let resets: BTreeMap<_, _> = acknowledged("setval").chain([(0, 0..0)]).collect();

        // For each era, when the first `setval` ended that certainly came after its own.
        let mut replaced = BTreeMap::new();
        for (era, own) in &resets {
            let later = resets.iter().filter(|(other, when)| *other != era && when.start >= own.end);
            replaced.extend(later.map(|(_, when)| when.end).min().map(|end| (*era, end)));
        }

        let mut seen = BTreeMap::new();
        for (value, when) in acknowledged("nextval") {
            if let Some(first) = seen.insert(value, when.end) {
                verdict.found("duplicate value", format!("{value} was returned twice"), vec![first, when.end]);
            }
            if let Some(end) = replaced.get(&(value / ERA_VALUES)).filter(|end| **end < when.start) {
                verdict.found(
                    "stale value",
                    format!("{value} was returned after a later setval"),
                    vec![*end, when.end],
                );
            }
        }
        verdict
    }
}

struct Callers {
    next_era: AtomicI64,
}

#[async_methods]
impl Clients for Callers {
    fn next(&self, _number: usize, random: &Random) -> Step {
        match random.range(0, 100) {
            0 => Step { f: "alter", value: json!(i64::MAX as u64 - random.range(0, 1_000)) },
            1..=8 => Step { f: "setval", value: json!(self.next_era.fetch_add(1, Ordering::Relaxed)) },
            _ => Step { f: "nextval", value: Value::Null },
        }
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        let change = match step.f {
            "alter" => format!("ALTER SEQUENCE tickets MAXVALUE {}", step.value),
            "setval" => format!("SELECT setval('tickets', {}::bigint * {ERA_VALUES})", step.value),
            _ => {
                let rows = client.run("SELECT nextval('tickets')").await?;
                return Ok(Done::Ok(json!(rows.first().and_then(|row| number(row, 0)))));
            }
        };
        client.run(&change).await?;
        Ok(Done::Ok(step.value.clone()))
    }
}
