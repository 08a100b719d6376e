//! Clients call `nextval` while others call `setval` and alter the sequence. Checks `sequence_reset_holds` and
//! `counter_below_bound`.
//!
//! Each `setval` starts an era of its own, far from the others, so a value tells which one it follows. No value may be
//! returned twice, or come from an era that had been replaced before its `nextval` began. Within an era, the values
//! of the ordered sequence must rise in real time, and `last_value` must not be below one that was returned before.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicI64, Ordering};

use async_methods::async_methods;
use clock::Random;
use serde_json::{Value, json};

use super::clients::{self, Clients, Done, Step, Trouble, number};
use super::{Load, Workload};
use crate::checker::Verdict;
use crate::client::{Client, Database, Failure, run_all_anywhere, run_anywhere};
use crate::history::{History, Kind, Recorder};

const ERA_VALUES: i64 = 1_000_000_000;

/// A sequence, and the names of its operations in the history.
struct Sequence {
    name: &'static str,
    nextval: &'static str,
    setval: &'static str,
    alter: &'static str,
}

const CACHED: Sequence = Sequence { name: "tickets", nextval: "nextval", setval: "setval", alter: "alter" };
const ORDERED: Sequence =
    Sequence { name: "turns", nextval: "ordered-nextval", setval: "ordered-setval", alter: "ordered-alter" };
const LAST_VALUE: &str = "ordered-read";

/// One sequence that nodes cache, and an ordered one.
#[derive(Clone, Copy, Debug, Default)]
pub struct SequenceResets;

#[async_methods]
impl Workload for SequenceResets {
    fn name(&self) -> &'static str {
        "sequence"
    }

    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure> {
        run_anywhere(database, "DROP SEQUENCE IF EXISTS tickets, turns").await?;
        let blocks = "SELECT set_config(name, '0', false) FROM pg_settings WHERE name = 'default_sequence_cache'";
        run_all_anywhere(database, &[blocks, "CREATE SEQUENCE IF NOT EXISTS tickets"]).await?;
        run_anywhere(database, "CREATE SEQUENCE IF NOT EXISTS turns CACHE 1").await.map(drop)
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        clients::work(&Callers { next_era: AtomicI64::new(1) }, database, load, recorder).await;
    }

    fn check(&self, history: &History) -> Verdict {
        let mut verdict = Verdict::on(history);
        for sequence in [CACHED, ORDERED] {
            check_resets(history, &sequence, &mut verdict);
        }
        check_order(history, &mut verdict);
        verdict
    }
}

/// The results of the successful operations of one kind, each with the indexes of its first and last event.
fn acknowledged(history: &History, f: &str) -> Vec<(i64, Range<u64>)> {
    let operations = history.operations();
    let done = operations.iter().filter(|one| one.invoked.f == f && one.outcome() == Kind::Ok);
    done.filter_map(|one| Some((one.last_event().value.as_i64()?, one.invoked.index..one.last_event().index))).collect()
}

fn check_resets(history: &History, sequence: &Sequence, verdict: &mut Verdict) {
    let resets: BTreeMap<_, _> = acknowledged(history, sequence.setval).into_iter().chain([(0, 0..0)]).collect();

    // For each era, when the first `setval` ended that certainly came after its own.
    let mut replaced = BTreeMap::new();
    for (era, own) in &resets {
        let later = resets.iter().filter(|(other, when)| *other != era && when.start >= own.end);
        replaced.extend(later.map(|(_, when)| when.end).min().map(|end| (*era, end)));
    }

    let mut seen = BTreeMap::new();
    for (value, when) in acknowledged(history, sequence.nextval) {
        if let Some(first) = seen.insert(value, when.end) {
            verdict.found("duplicate value", format!("{value} was returned twice"), vec![first, when.end]);
        }
        if let Some(end) = replaced.get(&(value / ERA_VALUES)).filter(|end| **end < when.start) {
            verdict.found("stale value", format!("{value} was returned after a later setval"), vec![*end, when.end]);
        }
    }
}

fn check_order(history: &History, verdict: &mut Verdict) {
    let draws = acknowledged(history, ORDERED.nextval);
    let mut ended = draws.clone();
    ended.sort_by_key(|(_, when)| when.end);
    let mut ended = ended.into_iter().peekable();

    let mut results = [draws, acknowledged(history, LAST_VALUE)].concat();
    results.sort_by_key(|(_, when)| when.start);

    // For each era, the highest value that has been returned so far, and when.
    let mut highest = BTreeMap::new();
    for (value, when) in results {
        while let Some((earlier, then)) = ended.next_if(|(_, then)| then.end < when.start) {
            let known = highest.entry(earlier / ERA_VALUES).or_insert((earlier, then.end));
            *known = (earlier, then.end).max(*known);
        }
        if let Some((earlier, end)) = highest.get(&(value / ERA_VALUES)).filter(|(earlier, _)| *earlier > value) {
            verdict.found("value out of order", format!("{value} was returned after {earlier}"), vec![*end, when.end]);
        }
    }
}

struct Callers {
    next_era: AtomicI64,
}

#[async_methods]
impl Clients for Callers {
    fn next(&self, _number: usize, random: &Random) -> Step {
        // The eras of the ordered sequence are longer, so that they pass bounds and meet lease changes.
        let (sequence, choices) = if random.chance(0.5) { (CACHED, 100) } else { (ORDERED, 500) };
        match random.range(0, choices) {
            0 => Step { f: sequence.alter, value: json!(i64::MAX as u64 - random.range(0, 1_000)) },
            1..=8 => Step { f: sequence.setval, value: json!(self.next_era.fetch_add(1, Ordering::Relaxed)) },
            480.. => Step { f: LAST_VALUE, value: Value::Null },
            _ => Step { f: sequence.nextval, value: Value::Null },
        }
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        let Sequence { name, setval, alter, .. } = if step.f.starts_with("ordered") { ORDERED } else { CACHED };
        let text = match step.f {
            f if f == alter => format!("ALTER SEQUENCE {name} MAXVALUE {}", step.value),
            f if f == setval => format!("SELECT setval('{name}', {}::bigint * {ERA_VALUES})", step.value),
            LAST_VALUE => format!("SELECT last_value FROM {name}"),
            _ => format!("SELECT nextval('{name}')"),
        };
        let rows = client.run(&text).await?;
        Ok(Done::Ok(match &step.value {
            Value::Null => json!(rows.first().and_then(|row| number(row, 0))),
            given => given.clone(),
        }))
    }
}
