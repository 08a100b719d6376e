//! Two clients take backups, one loads and alters tables, and the others write rows.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_methods::async_methods;
use clock::Random;
use serde_json::{Value, json};

use super::state::{self, ACCOUNTS};
use crate::client::Client;
use crate::workload::clients::{Clients, Done, Step, Trouble};

pub(super) const FULL: &str = "full-backup";
pub(super) const INCREMENTAL: &str = "incremental-backup";

const COPY_LOADED: &str = "COPY loaded (id, v) FROM STDIN";

const DDL: [&str; 8] = [
    "CREATE INDEX IF NOT EXISTS loaded_v ON loaded (v)",
    "DROP INDEX IF EXISTS loaded_v",
    "ALTER TABLE loaded ADD IF NOT EXISTS extra int DEFAULT 7",
    "ALTER TABLE loaded DROP IF EXISTS extra",
    "ALTER TABLE loaded ALTER v TYPE bigint USING v + 1",
    "CREATE TABLE IF NOT EXISTS scratch AS SELECT * FROM accounts",
    "DROP TABLE IF EXISTS scratch",
    "REINDEX TABLE events",
];

pub(super) struct Operations {
    targets: &'static str,
    ready_us: u64,
    has_full_backup: AtomicBool,
}

impl Operations {
    pub fn new(seed: u64, ready_us: u64) -> Self {
        let targets = if Random::from_seed(seed).fork("targets").chance(0.5) { "" } else { "DATABASE postgres" };
        Operations { targets, ready_us, has_full_backup: AtomicBool::new(false) }
    }

    /// Returns the backup's time if the statement named it.
    async fn back_up(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        let field = |name: &str| step.value[name].as_u64();
        tokio::time::sleep(Duration::from_millis(field("pause_ms").unwrap_or(0))).await;

        let collection = state::collection(&client.run("SHOW NODES").await?, field("node").unwrap_or(0));
        let now_us = state::first_number(&client.run(state::NOW_US).await?);
        let end_us = field("ago_us").map(|ago_us| (now_us - ago_us).max(self.ready_us));

        let latest = if step.f == INCREMENTAL { "LATEST IN" } else { "" };
        let as_of = end_us.map(state::as_of).unwrap_or_default();
        let options = if step.value["history"] == true { "WITH revision_history" } else { "" };
        client.run(&format!("BACKUP {} INTO {latest} {collection} {as_of} {options}", self.targets)).await?;

        self.has_full_backup.store(true, Ordering::Relaxed);
        Ok(Done::Ok(json!({ "end_us": end_us, "history": step.value["history"] })))
    }
}

#[async_methods]
impl Clients for Operations {
    fn next(&self, number: usize, random: &Random) -> Step {
        if number >= 2 {
            let (f, statements) = if number == 2 { table_change(random) } else { ("write", write(random)) };
            return Step { f, value: json!({ "statements": statements, "first_id": random.range(0, 1 << 30) }) };
        }

        let is_full = !self.has_full_backup.load(Ordering::Relaxed) || random.chance(0.1);
        let ago_us = random.chance(0.7).then(|| random.range(0, 500_000));
        let value = json!({
            "pause_ms": random.range(0, [1_500, 6_000][number]),
            "node": random.range(0, 60),
            "ago_us": ago_us,
            // Only named times are exact to the microsecond, so other backups are checked through their history.
            "history": ago_us.is_none() || random.chance(0.7),
        });
        Step { f: if is_full { FULL } else { INCREMENTAL }, value }
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        let Some(statements) = step.value["statements"].as_array() else { return self.back_up(client, step).await };
        let first_id = step.value["first_id"].as_u64().unwrap_or(0);

        for sql in statements.iter().filter_map(Value::as_str) {
            if sql.starts_with("COPY") {
                let data = String::from_iter((first_id..first_id + 20).map(|id| format!("{id}\t{}\n", id % 7)));
                client.copy_in(sql, &data).await?;
            } else {
                client.run(sql).await?;
            }
        }
        Ok(Done::Ok(step.value.clone()))
    }
}

/// Lets a backup's timestamp fall between a transaction's writes and its commit.
fn pause(random: &Random) -> String {
    format!("SELECT pg_sleep({} / 1000.0)", random.range(0, 1_000))
}

fn table_change(random: &Random) -> (&'static str, Value) {
    let ddl = DDL[random.range(0, DDL.len() as u64) as usize];
    match random.range(0, 8) {
        0 => ("copy", json!([COPY_LOADED])),
        1 => ("copy", json!(["COPY log FROM STDIN"])),
        2 => ("truncate", json!(["TRUNCATE loaded", "BEGIN", COPY_LOADED, pause(random), "COMMIT"])),
        3 => ("truncate", json!(["BEGIN", "TRUNCATE loaded", COPY_LOADED, pause(random), "COMMIT"])),
        4 | 5 => ("ddl", json!(["SET online_ddl_min_rows = 0", ddl])),
        _ => ("ddl", json!(["BEGIN", ddl, pause(random), if random.chance(0.8) { "COMMIT" } else { "ROLLBACK" }])),
    }
}

fn write(random: &Random) -> Value {
    let (one, other) = (random.range(0, ACCOUNTS), random.range(0, ACCOUNTS));
    let event = format!("INSERT INTO events (account) VALUES ({one})");
    match random.range(0, 12) {
        0 => json!([format!("DELETE FROM events WHERE account = {one}")]),
        1 => json!([format!("INSERT INTO log VALUES ({one}, {other})")]),
        2 => json!([format!("UPDATE loaded SET v = v + 1 WHERE id % {ACCOUNTS} = {one}")]),
        // It may commit below its own increment of the sequence.
        3 => json!(["BEGIN", format!("SELECT FROM accounts WHERE id = {ACCOUNTS}"), pause(random), event, "COMMIT"]),
        4 => json!([event]),
        _ => json!([format!("UPDATE accounts SET balance = balance + 1 WHERE id IN ({one}, {other})")]),
    }
}
