//! Counters are added to, and read; no addition is lost, none is made twice.
//!
//! An addition is an UPDATE of one statement, which a gateway may well try again when an answer is lost: it must not count twice.
//! A read lies between what was acknowledged before it began and what was asked for before it ended.
//!
//! As `weak-counter`, an addition is a transaction at any isolation level, in one of the ways that PostgreSQL's users rely on:
//!
//! | counter | how | what keeps it right |
//! |---|---|---|
//! | 0, 3, … | `SET n = n + …` | the lock on the row; when that is lost with its leaseholder, the write fails |
//! | 1, 4, … | the same, of a value that a join has read | the statement is executed again when the row has changed |
//! | 2, 5, … | read, then written, under FOR UPDATE of a row in another table | that lock alone, whatever happens to its range |

use std::collections::BTreeMap;
use std::time::Duration;

use async_methods::async_methods;
use clock::Random;
use serde_json::{Value, json};

use super::clients::{self, Clients, Done, Step, Transaction, Trouble, any_level, number};
use super::{Load, Workload};
use crate::checker::Verdict;
use crate::client::{Client, Database, Failure, Rows, run_anywhere, split};
use crate::history::{Event, History, Kind, Operation, Recorder};

/// Some counters.
#[derive(Clone, Copy, Debug)]
pub struct Counters {
    /// How many.
    pub keys: u64,
    /// Additions are transactions at any isolation level.
    pub is_weak: bool,
}

impl Default for Counters {
    fn default() -> Self {
        Counters { keys: 6, is_weak: false }
    }
}

const READ_ALL: &str = "SELECT id, n FROM counters ORDER BY id";

#[async_methods]
impl Workload for Counters {
    fn name(&self) -> &'static str {
        if self.is_weak { "weak-counter" } else { "counter" }
    }

    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure> {
        for table in ["counters"].into_iter().chain(self.is_weak.then_some("guards")) {
            run_anywhere(database, &format!("DROP TABLE IF EXISTS {table}")).await?;
            let create = format!("CREATE TABLE IF NOT EXISTS {table} (id int PRIMARY KEY, n bigint NOT NULL)");
            run_anywhere(database, &create).await?;
            split(database, table, self.keys / 2).await?;
            let rows: Vec<String> = (0..self.keys).map(|key| format!("({key}, 0)")).collect();
            let insert = format!("INSERT INTO {table} VALUES {} ON CONFLICT DO NOTHING", rows.join(", "));
            run_anywhere(database, &insert).await?;
        }
        Ok(())
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        clients::work(self, database, load, recorder).await;
    }

    async fn finish(&self, database: &dyn Database, recorder: &Recorder) {
        clients::final_read(database, recorder, READ_ALL, counts).await;
        // A lease that moves between the two may take a lock with it, which soon after all was healed is no fault.
        let mut granted_twice = 0;
        for _ in 0..LOCK_PROBES {
            if is_granted_twice(database).await.unwrap_or(false) {
                granted_twice += 1;
                tokio::time::sleep(LEASES_SETTLE).await;
            }
        }
        recorder.record(Kind::Invoke, PROBER, GRANTED_TWICE, Value::Null, None);
        recorder.record(Kind::Ok, PROBER, GRANTED_TWICE, json!(granted_twice), None);
    }

    fn check(&self, history: &History) -> Verdict {
        let mut verdict = Verdict::on(history);
        clients::require_final_read(history, &mut verdict);
        check(history, &mut verdict);
        let probes = history.events().iter().filter(|event| event.kind == Kind::Ok && event.f == GRANTED_TWICE);
        for event in probes.filter(|event| event.value == LOCK_PROBES) {
            verdict.found(
                "lock granted twice",
                "one had locked a row, and another locked it as well",
                vec![event.index],
            );
        }
        verdict
    }
}

/// How often it is tried whether a lock keeps others away, and under which name and by whom that is recorded.
const LOCK_PROBES: u64 = 3;
const GRANTED_TWICE: &str = "locks-granted-twice";
const PROBER: u64 = u32::MAX as u64 - 1;
/// The pause before the next try: leases move several times in a row after ranges were merged.
const LEASES_SETTLE: Duration = Duration::from_secs(3);

/// Two transactions on different nodes update the same row, the second one while the first one is open, and it does not wait for
/// long: whether both do.
async fn is_granted_twice(database: &dyn Database) -> Result<bool, Failure> {
    const UPDATE: &str = "UPDATE counters SET n = n WHERE id = 0";
    let mut one = database.connect(0).await?;
    let mut other = database.connect(database.nodes() - 1).await?;
    one.run("BEGIN").await?;
    one.run(UPDATE).await?;
    other.run("BEGIN").await?;
    other.run("SET LOCAL lock_timeout = '300ms'").await?;
    let granted = other.run(UPDATE).await;
    one.run("ROLLBACK").await?;
    other.run("ROLLBACK").await?;
    match granted {
        Ok(_) => Ok(true),
        Err(failure) if failure.code.as_deref() == Some("55P03") => Ok(false),
        Err(failure) => Err(failure),
    }
}

/// `[[id, n], …]`
fn counts(rows: &Rows) -> Value {
    rows.iter().map(|row| json!([number(row, 0), number(row, 1)])).collect()
}

#[async_methods]
impl Clients for Counters {
    fn next(&self, _number: usize, random: &Random) -> Step {
        if random.chance(0.1) {
            return Step { f: "read", value: Value::Null };
        }
        let (key, by) = (random.range(0, self.keys), random.range(1, 4));
        if !self.is_weak {
            return Step { f: "add", value: json!([key, by]) };
        }
        // Some hold their locks for long enough that a lease moves, and another overtakes them.
        Step { f: "add", value: json!([key, by, any_level(random), random.chance(0.15)]) }
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        if step.f == "read" {
            return Ok(Done::Ok(counts(&client.run(READ_ALL).await?)));
        }
        let (key, by) = (&step.value[0], &step.value[1]);
        let add = format!("UPDATE counters SET n = n + {by} WHERE id = {key}");
        if !self.is_weak {
            client.run(&add).await?;
            return Ok(Done::Ok(step.value.clone()));
        }
        let mut transaction = Transaction::begin_at(client, &step.value[2]).await?;
        let update = match key.as_u64().map(|key| key % 3) {
            Some(0) => add,
            Some(1) => format!("UPDATE counters c SET n = c.n + {by} FROM guards g WHERE c.id = {key} AND g.id = c.id"),
            _ => {
                transaction.run(&format!("SELECT n FROM guards WHERE id = {key} FOR UPDATE")).await?;
                let read = transaction.run(&format!("SELECT n FROM counters WHERE id = {key}")).await?;
                let n = read.first().and_then(|row| number(row, 0)).unwrap_or(0);
                format!("UPDATE counters SET n = {n} + {by} WHERE id = {key}")
            }
        };
        transaction.run(&update).await?;
        if step.value[3] == true {
            transaction.run("SELECT pg_sleep(1)").await?;
        }
        transaction.commit().await?;
        Ok(Done::Ok(step.value.clone()))
    }
}

/// What a counter is at least, and at most.
#[derive(Clone, Copy, Debug, Default)]
struct Bounds {
    acknowledged: i64,
    possible: i64,
}

fn check(history: &History, verdict: &mut Verdict) {
    let operations = history.operations();
    let by_invocation: BTreeMap<u64, &Operation<'_>> = operations.iter().map(|one| (one.invoked.index, one)).collect();
    let by_completion: BTreeMap<u64, &Operation<'_>> =
        operations.iter().map(|one| (one.last_event().index, one)).collect();
    let mut bounds: BTreeMap<u64, Bounds> = BTreeMap::new();
    // What each running read must at least see.
    let mut least: BTreeMap<u64, BTreeMap<u64, Bounds>> = BTreeMap::new();
    let addition = |event: &Event| Some((event.value[0].as_u64()?, event.value[1].as_i64()?));
    for event in history.events() {
        if event.kind == Kind::Invoke {
            let Some(operation) = by_invocation.get(&event.index) else { continue };
            match (event.is_read(), addition(event)) {
                (true, _) => drop(least.insert(event.index, bounds.clone())),
                // What failed is known to, whenever that was said.
                (false, Some((key, by))) if operation.outcome() != Kind::Fail => {
                    bounds.entry(key).or_default().possible += by
                }
                _ => {}
            }
        } else if let Some(operation) = by_completion.get(&event.index).filter(|_| event.kind == Kind::Ok) {
            if let (false, Some((key, by))) = (event.is_read(), addition(event)) {
                bounds.entry(key).or_default().acknowledged += by;
            } else if let Some(least) = least.remove(&operation.invoked.index) {
                check_read(event, &least, &bounds, verdict);
            }
        }
    }
}

fn check_read(event: &Event, least: &BTreeMap<u64, Bounds>, most: &BTreeMap<u64, Bounds>, verdict: &mut Verdict) {
    for counter in event.value.as_array().into_iter().flatten() {
        let (Some(key), Some(seen)) = (counter[0].as_u64(), counter[1].as_i64()) else { continue };
        let low = least.get(&key).map_or(0, |bounds| bounds.acknowledged);
        let high = most.get(&key).map_or(0, |bounds| bounds.possible);
        let said = format!("counter {key} was read as {seen}, and is between {low} and {high}");
        match seen {
            _ if seen < low => verdict.found("lost addition", said, vec![event.index]),
            _ if seen > high => verdict.found("addition made twice", said, vec![event.index]),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests;
