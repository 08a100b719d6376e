//! Mutual exclusion at READ COMMITTED, where nothing but a lock provides it.
//!
//! A client takes a lock on a resource, counts the resource's earlier turns, and inserts its own turn with those counts. No
//! constraint or write conflict orders two turns. So the counts fit a serial order only if every lock held until its commit,
//! and if the statement after the lock saw what earlier holders did. Turns run as transaction blocks or inside a function.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_methods::async_methods;
use clock::Random;
use serde_json::{Value, json};

use super::clients::{self, Clients, Done, Step, Transaction, Trouble, number};
use super::{Load, Workload};
use crate::checker::Verdict;
use crate::client::{Client, Database, Dialect, Failure, Isolation, Rows, run_anywhere, split};
use crate::history::{History, Kind, Recorder};

/// One way to lock a resource.
struct Lock {
    resource: u64,
    is_shared: bool,
    sql: &'static str,
}

const fn exclusive(resource: u64, sql: &'static str) -> Lock {
    Lock { resource, is_shared: false, sql }
}

const fn shared(resource: u64, sql: &'static str) -> Lock {
    Lock { resource, is_shared: true, sql }
}

const LOCKS: &[Lock] = &[
    exclusive(0, "UPDATE gates SET n = n + 1 WHERE id = 0"),
    exclusive(0, "UPDATE gates SET n = n WHERE id < 1"),
    exclusive(0, "SELECT n FROM gates WHERE id = 0 FOR UPDATE"),
    shared(0, "SELECT n FROM gates WHERE id = 0 FOR SHARE"),
    exclusive(1, "INSERT INTO gates VALUES (1, 0) ON CONFLICT (id) DO UPDATE SET n = gates.n + 1"),
    exclusive(1, "SELECT n FROM gates WHERE id = 1 FOR NO KEY UPDATE"),
    exclusive(2, "WITH old AS (DELETE FROM gates WHERE id = 2 RETURNING n) INSERT INTO gates SELECT 2, n FROM old"),
    shared(2, "SELECT n FROM gates WHERE id = 2 FOR KEY SHARE"),
    exclusive(3, "SELECT n FROM gates WHERE id = 3 FOR UPDATE"),
    shared(3, "INSERT INTO visits (n) VALUES (3)"),
    exclusive(5, "SELECT pg_advisory_xact_lock(5)"),
    exclusive(5, "SELECT pg_advisory_lock(5)"),
    shared(5, "SELECT pg_advisory_xact_lock_shared(5)"),
    exclusive(4, "LOCK TABLE turnstile IN EXCLUSIVE MODE"),
    shared(4, "LOCK TABLE turnstile IN ROW SHARE MODE"),
];

/// Resources below this are rows of `gates`.
const GATES: u64 = 4;

/// The resource that foreign-key checks lock.
const REFERENCED_GATE: usize = 3;

/// The anomaly of a foreign-key check that overlaps an exclusive lock. It is expected where the parent table is GLOBAL.
pub const REFERENCE_NOT_LOCKED: &str = "referenced row not locked";

const ALL_TURNS: &str = "SELECT resource, is_shared::int, exclusive_before, shared_before FROM turns";

/// How often, once all is healed, a range is split under a lock. A lease may still fail over once or twice then.
const PROBES: u64 = 3;
const PROBER: u64 = u32::MAX as u64 - 1;
const FAILED_SPLITS: &str = "failed-by-splits";

impl Lock {
    /// Whether it can find its row gone, as PostgreSQL does after waiting for a DELETE.
    fn is_on_row(&self) -> bool {
        self.resource < GATES
    }

    /// The statement that records a turn.
    fn record(&self, id: &str) -> String {
        let Lock { resource, is_shared, .. } = self;
        format!(
            "INSERT INTO turns SELECT {resource}, {id}, {is_shared}, count(*) FILTER (WHERE NOT is_shared), \
             count(*) FILTER (WHERE is_shared) FROM turns WHERE resource = {resource}"
        )
    }

    /// A whole turn, as a branch of a PL/pgSQL CASE statement.
    fn branch(&self, index: usize) -> String {
        let lock = self.sql.strip_prefix("SELECT").map_or(self.sql.to_owned(), |rest| format!("PERFORM{rest}"));
        let is_locked = if self.is_on_row() { "FOUND" } else { "true" };
        format!("WHEN {index} THEN {lock}; IF {is_locked} THEN {}; END IF; ", self.record("turn"))
    }

    /// A whole turn, statement by statement.
    async fn take_turn(&self, transaction: &mut Transaction<'_>, id: &Value) -> Result<(), Trouble> {
        let returning = if self.is_on_row() && !self.sql.starts_with("SELECT") { " RETURNING n" } else { "" };
        let rows = transaction.run(&format!("{}{returning}", self.sql)).await?;
        if !self.is_on_row() || !rows.is_empty() {
            transaction.run(&self.record(&id.to_string())).await?;
        }
        Ok(())
    }
}

/// Row, advisory and table locks.
#[derive(Clone, Copy, Debug, Default)]
pub struct Locks;

#[async_methods]
impl Workload for Locks {
    fn name(&self) -> &'static str {
        "locks"
    }

    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure> {
        let branches: String = LOCKS.iter().enumerate().map(|(index, lock)| lock.branch(index)).collect();
        let function = format!(
            "CREATE OR REPLACE FUNCTION take_turn(way int, turn bigint) RETURNS void LANGUAGE plpgsql \
             AS $$ BEGIN CASE way {branches} END CASE; END $$"
        );
        let gates =
            format!("INSERT INTO gates SELECT generate_series(0, {}), 0 ON CONFLICT DO NOTHING", GATES + PROBES);
        let statements = [
            "DROP TABLE IF EXISTS visits, gates, turnstile, turns",
            "CREATE TABLE IF NOT EXISTS gates (id int PRIMARY KEY, n bigint NOT NULL)",
            "CREATE TABLE IF NOT EXISTS visits (n int REFERENCES gates)",
            "CREATE INDEX IF NOT EXISTS visits_n ON visits (n)",
            "CREATE TABLE IF NOT EXISTS turnstile (id int PRIMARY KEY)",
            "CREATE TABLE IF NOT EXISTS turns (resource int, id bigint, is_shared bool, exclusive_before int, \
             shared_before int, PRIMARY KEY (resource, id))",
            &gates,
            &function,
        ];
        for statement in statements {
            run_anywhere(database, statement).await?;
        }
        split(database, "turns", 1).await
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        let hot_resource = LOCKS[(load.seed % LOCKS.len() as u64) as usize].resource;
        let clients =
            Lockers { hot_resource, next_turn: AtomicU64::new(1), has_ranges: database.dialect() == Dialect::Meridian };
        clients::work(&clients, database, load, recorder).await;
    }

    async fn finish(&self, database: &dyn Database, recorder: &Recorder) {
        clients::final_read(database, recorder, ALL_TURNS, turns).await;

        let mut failed = 0;
        while failed < PROBES
            && split_under_lock(database, GATES + failed)
                .await
                .is_err_and(|failure| failure.code.as_deref() == Some("40001"))
        {
            failed += 1;
            tokio::time::sleep(Duration::from_secs(3)).await;
        }
        recorder.record(Kind::Invoke, PROBER, FAILED_SPLITS, Value::Null, None);
        recorder.record(Kind::Ok, PROBER, FAILED_SPLITS, json!(failed), None);
    }

    fn check(&self, history: &History) -> Verdict {
        let mut verdict = Verdict::on(history);
        clients::require_final_read(history, &mut verdict);
        for event in history.events().iter().filter(|event| event.kind == Kind::Ok) {
            if event.f == FAILED_SPLITS && event.value == PROBES {
                verdict.found("lock dropped", "every split failed the transaction that held a lock", vec![event.index]);
            }
            if event.f == clients::FINAL_READ {
                match serde_json::from_value::<Vec<Turn>>(event.value.clone()) {
                    Ok(turns) => {
                        for (name, overlap) in overlaps(&turns) {
                            verdict.found(name, overlap, vec![event.index]);
                        }
                    }
                    Err(error) => verdict.cannot_tell(format!("the final read is malformed: {error}")),
                }
            }
        }
        verdict
    }
}

async fn split_under_lock(database: &dyn Database, gate: u64) -> Result<(), Failure> {
    let mut client = database.connect(0).await?;
    client.run("BEGIN ISOLATION LEVEL READ COMMITTED").await?;
    client.run(&format!("UPDATE gates SET n = n + 1 WHERE id = {gate}")).await?;
    split(database, "gates", gate).await?;
    client.run("COMMIT").await.map(drop)
}

/// The columns of [`ALL_TURNS`].
type Turn = [usize; 4];

fn turns(rows: &Rows) -> Value {
    rows.iter().map(|row| (0..4).map(|column| json!(number(row, column))).collect::<Value>()).collect()
}

/// Describes each exclusive turn that overlapped another turn, with the anomaly's name.
fn overlaps(turns: &[Turn]) -> Vec<(&'static str, String)> {
    let mut found = Vec::new();
    for &[resource, _, position, shared_seen] in turns.iter().filter(|[_, is_shared, ..]| *is_shared == 0) {
        // A turn that did not see this one must have ended before this one began.
        let earlier = |is_shared| {
            turns.iter().filter(|other| other[..2] == [resource, is_shared] && other[2] <= position).count()
        };
        let (exclusive, shared) = (earlier(0) - 1, earlier(1));
        if (exclusive, shared) != (position, shared_seen) {
            let is_only_reference = resource == REFERENCED_GATE && exclusive == position;
            found.push((
                if is_only_reference { REFERENCE_NOT_LOCKED } else { "lock not held" },
                format!(
                    "a holder of resource {resource} saw {position} exclusive and {shared_seen} shared turns, \
                 but {exclusive} and {shared} did not see it"
                ),
            ));
        }
    }
    found
}

struct Lockers {
    next_turn: AtomicU64,
    has_ranges: bool,
    /// The resource that most turns want, so that a rival is waiting when a fault strikes its holder.
    hot_resource: u64,
}

#[async_methods]
impl Clients for Lockers {
    /// The value of a turn is `[index of the lock, turn, is in a function, seconds to hold the lock]`.
    fn next(&self, _number: usize, random: &Random) -> Step {
        if self.has_ranges && random.chance(0.04) {
            let verb = if random.chance(0.5) { "SPLIT" } else { "UNSPLIT" };
            return Step {
                f: "split",
                value: json!(format!("ALTER TABLE gates {verb} AT VALUES ({})", random.range(0, GATES))),
            };
        }

        let is_hot = random.chance(0.7);
        let choices =
            Vec::from_iter((0..LOCKS.len()).filter(|index| !is_hot || LOCKS[*index].resource == self.hot_resource));
        let lock = choices[random.range(0, choices.len() as u64) as usize];
        let turn = self.next_turn.fetch_add(1, Ordering::Relaxed);
        // A few hold their lock for longer than a lease takes to fail over.
        let seconds = match random.range(0, 16) {
            0 => 4.0,
            1..=4 => 0.2,
            _ => 0.0,
        };
        Step { f: "turn", value: json!([lock, turn, random.chance(0.4), seconds]) }
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        if let Some(statement) = step.value.as_str() {
            client.run(statement).await?;
            return Ok(Done::Ok(step.value.clone()));
        }

        let index = step.value[0].as_u64().expect("a turn names its lock");
        let (lock, turn, seconds) = (&LOCKS[index as usize], &step.value[1], &step.value[3]);
        let outcome = async {
            let mut transaction = Transaction::begin_at(client, &json!(Isolation::ReadCommitted.sql())).await?;
            if step.value[2] == true {
                transaction.run(&format!("SELECT take_turn({index}, {turn})")).await?;
            } else {
                lock.take_turn(&mut transaction, turn).await?;
            }
            if *seconds != 0.0 {
                transaction.run(&format!("SELECT pg_sleep({seconds})")).await?;
            }
            transaction.commit().await
        };
        let outcome = outcome.await;

        if lock.sql.contains("pg_advisory_lock") {
            // A failure here does not change the turn's outcome, and a broken connection releases the lock.
            let _ = client.run("ROLLBACK").await;
            let _ = client.run("DISCARD ALL").await;
        }
        outcome.map(|()| Done::Ok(step.value.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_turns_and_other_resources_may_overlap() {
        assert!(overlaps(&[[0, 0, 0, 0], [0, 1, 1, 0], [0, 1, 1, 0], [0, 0, 1, 2], [1, 0, 0, 0]]).is_empty());
    }

    #[test]
    fn an_exclusive_turn_may_overlap_nothing() {
        assert_eq!(overlaps(&[[0, 0, 0, 0], [0, 0, 0, 0]]).len(), 2);
        assert_eq!(overlaps(&[[0, 0, 0, 0], [0, 1, 0, 0]]).len(), 1);
    }

    #[test]
    fn exclusive_locks_on_a_referenced_row_are_never_excused() {
        assert_eq!(overlaps(&[[3, 0, 0, 0], [3, 1, 0, 0]])[0].0, REFERENCE_NOT_LOCKED);
        assert_eq!(overlaps(&[[3, 0, 0, 0], [3, 0, 0, 0]])[0].0, "lock not held");
    }
}
