//! Writers commit numbered transactions, while two consumers create replication slots and read them through any node.
//!
//! A transaction increments a counter, inserts three rows, rolls a fourth back to a savepoint, and deletes its first row
//! again. Some are prepared. The slots are created while transactions are open, so they have to wait for those.

mod check;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use async_methods::async_methods;
use clock::Random;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::clients::{self, Clients, Done, Step, Transaction, Trouble, any_level};
use super::prepared::TwoPhase;
use super::{Load, Workload};
use crate::checker::Verdict;
use crate::client::{Client, Database, Failure, Rows, run_all_anywhere, run_anywhere, split};
use crate::history::{History, Kind, Recorder};

/// The workload's name.
pub const NAME: &str = "changes";

/// The definitions of its tables.
pub const TABLES: &str = "CREATE TABLE change_counters (id int PRIMARY KEY, n int);
    CREATE TABLE change_rows (part int, token int, PRIMARY KEY (part, token))";

const SLOTS: usize = 2;
const COUNTERS: u64 = 8;
const DUPLICATE_OBJECT: &str = "42710";

/// The simulator's probes write to another table.
const TABLE_NAMES: &str = "public.change_counters,public.change_rows";

/// The transactions that have committed.
const COMMITTED: &str = "SELECT DISTINCT token FROM change_rows";

/// How much longer than asked clients may work until a slot has shown a change.
const OVERTIME: Duration = Duration::from_secs(90);

/// The workload.
#[derive(Clone, Copy, Debug)]
pub struct Changes;

#[async_methods]
impl Workload for Changes {
    fn name(&self) -> &'static str {
        NAME
    }

    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure> {
        let counters = format!("INSERT INTO change_counters SELECT n, 0 FROM generate_series(0, {COUNTERS}) n");
        let statements = [
            "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots",
            "DROP TABLE IF EXISTS change_counters, change_rows",
            TABLES,
            &counters,
        ];
        run_all_anywhere(database, &statements).await?;
        split(database, "change_rows", 2).await
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        let random = Random::from_seed(load.seed).fork(NAME);
        let workers = Workers {
            slots_from: Instant::now() + load.duration.mul_f64(random.range(5, 30) as f64 / 100.0),
            two_phase: TwoPhase { database, random, share: 0.1 },
            next_token: AtomicU64::new(0),
            has_slot: Default::default(),
            has_read: AtomicBool::new(false),
        };
        let end = Instant::now() + load.duration;
        let is_over =
            || Instant::now() >= end && (end.elapsed() > OVERTIME || workers.has_read.load(Ordering::Relaxed));
        clients::work_until(&workers, database, load, recorder, &is_over).await;
    }

    /// Every transaction that the table shows must be in the streams that are read after it.
    async fn finish(&self, database: &dyn Database, recorder: &Recorder) {
        clients::final_read(database, recorder, COMMITTED, tokens).await;
        for slot in 0..SLOTS {
            let process = (1 << 30) + slot as u64;
            recorder.record(Kind::Invoke, process, "last-read", json!({ "slot": slot }), None);
            let sql =
                format!("SELECT c.* FROM pg_replication_slots, {} c WHERE slot_name = 's{slot}'", peek("slot_name"));
            match run_anywhere(database, &sql).await {
                Ok(rows) => recorder.record(Kind::Ok, process, "last-read", stream(slot, &rows), None),
                Err(failure) => {
                    recorder.record(Kind::Fail, process, "last-read", Value::Null, Some(failure.to_string()))
                }
            }
        }

        // A transaction of unknown outcome may have committed in between.
        let later = clients::FinalRead { f: "later-read", asked: Value::Null, sql: COMMITTED.to_owned(), what: tokens };
        clients::final_reads(database, recorder, &[later]).await;
    }

    fn check(&self, history: &History) -> Verdict {
        let mut verdict = Verdict::on(history);
        if clients::require_final_read(history, &mut verdict).is_some() {
            check::check(history, &mut verdict);
        }
        verdict
    }
}

struct Workers<'a> {
    two_phase: TwoPhase<'a>,
    slots_from: Instant,
    next_token: AtomicU64,
    has_slot: [AtomicBool; SLOTS],
    has_read: AtomicBool,
}

#[async_methods]
impl Clients for Workers<'_> {
    fn next(&self, number: usize, random: &Random) -> Step {
        if number < SLOTS && Instant::now() >= self.slots_from {
            let f = match self.has_slot[number].load(Ordering::Relaxed) {
                false => "create",
                true if random.chance(0.5) => "read",
                true => "consume",
            };
            return Step { f, value: json!({ "slot": number }) };
        }

        let value = json!({
            "token": self.next_token.fetch_add(1, Ordering::Relaxed),
            "counter": random.range(0, COUNTERS),
            "level": any_level(random),
            "pause_ms": if random.chance(0.3) { random.range(0, 800) } else { 0 },
        });
        Step { f: "write", value }
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        let Some(slot) = step.value["slot"].as_u64().map(|slot| slot as usize) else {
            client.run("SET lock_timeout = '5s'").await?;
            return write(&mut self.two_phase.client(client), &step.value).await;
        };

        if step.f == "create" {
            match client.run(&format!("SELECT pg_create_logical_replication_slot('s{slot}', 'wal2json')")).await {
                // The slot can be read only if an earlier attempt has completed it.
                Err(failure) if failure.code.as_deref() == Some(DUPLICATE_OBJECT) => {
                    client.run(&format!("SELECT count(*) FROM {}", peek(&format!("'s{slot}'")))).await?;
                }
                result => drop(result?),
            }
            let committed = tokens(&client.run(COMMITTED).await?);
            self.has_slot[slot].store(true, Ordering::Relaxed);
            return Ok(Done::Ok(json!({ "slot": slot, "committed": committed })));
        }

        sleep(Duration::from_millis(300)).await;
        let rows = client.run(&format!("SELECT * FROM {}", peek(&format!("'s{slot}'")))).await?;
        let mut value = stream(slot, &rows);
        self.has_read.fetch_or(!rows.is_empty(), Ordering::Relaxed);
        if let Some(end) = rows.last().and_then(|row| row[0].as_ref()).filter(|_| step.f == "consume") {
            let advanced = client.run(&format!("SELECT pg_replication_slot_advance('s{slot}', '{end}')")).await;
            value["is_confirmed"] = json!(advanced.is_ok());
        }
        Ok(Done::Ok(value))
    }
}

async fn write(client: &mut dyn Client, value: &Value) -> Result<Done, Trouble> {
    let (token, counter) = (&value["token"], &value["counter"]);
    let mut transaction = Transaction::begin_at(client, &value["level"]).await?;
    transaction.run(&format!("UPDATE change_counters SET n = n + 1 WHERE id = {counter}")).await?;
    transaction.run(&format!("INSERT INTO change_rows VALUES (0, {token}), (1, {token})")).await?;
    transaction.run(&format!("SAVEPOINT s; INSERT INTO change_rows VALUES (9, {token}); ROLLBACK TO s")).await?;
    sleep(Duration::from_millis(value["pause_ms"].as_u64().unwrap_or(0))).await;

    let last = format!("DELETE FROM change_rows WHERE (part, token) = (0, {token})");
    transaction.run(&format!("INSERT INTO change_rows VALUES (2, {token}); {last}")).await?;
    transaction.commit().await?;
    Ok(Done::Ok(value.clone()))
}

fn peek(slot: &str) -> String {
    format!("pg_logical_slot_peek_changes({slot}, NULL, NULL, 'format-version', '2', 'add-tables', '{TABLE_NAMES}')")
}

fn tokens(rows: &Rows) -> Value {
    rows.iter().map(|row| clients::number(row, 0)).collect()
}

/// Each message as its LSN, its action, its table, and the values of the new or else the old row.
fn stream(slot: usize, rows: &Rows) -> Value {
    let message = |row: &Vec<Option<String>>| {
        let (high, low) = row[0].as_deref()?.split_once('/')?;
        let lsn = u64::from_str_radix(high, 16).ok()? << 32 | u64::from_str_radix(low, 16).ok()?;
        let data: Value = serde_json::from_str(row[2].as_deref()?).ok()?;
        let columns = data["columns"].as_array().or(data["identity"].as_array()).into_iter().flatten();
        Some(json!([
            lsn,
            data["action"],
            data["table"],
            Value::from_iter(columns.map(|column| column["value"].clone()))
        ]))
    };
    json!({ "slot": slot, "messages": Value::from_iter(rows.iter().map(message)) })
}
