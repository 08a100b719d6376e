//! Each client changes its own rows by pipelines of statements, some of which depend on earlier ones.
//!
//! A model replays each pipeline in order (`pipeline_is_sequential`). The next transaction must start from its result.

use std::collections::BTreeMap;

use async_methods::async_methods;
use clock::Random;
use serde_json::{Value, json};

use super::clients::{self, Clients, Done, Step, Transaction, Trouble, any_level, number};
use super::{Load, Workload};
use crate::checker::Verdict;
use crate::client::{Client, Database, Failure, Rows, run_anywhere};
use crate::history::{History, Kind, Recorder};

/// The workload's name.
pub const NAME: &str = "pipeline";

/// The keys of one client.
const KEYS: u64 = 16;
/// A read divides by its value modulo this, so some reads fail.
const MODULUS: i64 = 23;

/// Pipelined reads, upserts, updates and deletes.
#[derive(Clone, Copy, Debug)]
pub struct Pipelines;

/// An action, a key and an amount.
type Statement = (String, i64, i64);
/// The values of one client, by key.
type State = BTreeMap<i64, i64>;

#[async_methods]
impl Workload for Pipelines {
    fn name(&self) -> &'static str {
        NAME
    }

    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure> {
        run_anywhere(database, "DROP TABLE IF EXISTS piped").await?;
        let create = "CREATE TABLE IF NOT EXISTS piped (client int, k int, v int, PRIMARY KEY (client, k))";
        run_anywhere(database, create).await.map(drop)
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        clients::work(self, database, load, recorder).await;
    }

    fn check(&self, history: &History) -> Verdict {
        let mut verdict = Verdict::on(history);
        // The states that each client's rows may be in.
        let mut possible: BTreeMap<Option<u64>, Vec<State>> = BTreeMap::new();
        for operation in history.operations().iter().filter(|operation| operation.outcome() != Kind::Fail) {
            let statements = statements_of(&operation.invoked.value);
            let states =
                possible.entry(operation.invoked.value["client"].as_u64()).or_insert_with(|| vec![State::new()]);
            if operation.outcome() == Kind::Info {
                let committed = Vec::from_iter(states.iter().filter_map(|state| replay(state, &statements)));
                states.extend(committed.into_iter().map(|(state, _)| state));
                continue;
            }

            let event = operation.last_event();
            let before: Vec<(i64, i64)> = serde_json::from_value(event.value["before"].clone()).unwrap_or_default();
            let before = State::from_iter(before);
            if !states.contains(&before) {
                verdict.found("lost write", format!("read {before:?}, expected one of {states:?}"), vec![event.index]);
            }

            let (after, rows) = replay(&before, &statements).unzip();
            if json!(rows) != event.value["rows"] {
                let explanation = format!("{statements:?} gave {}, expected {}", event.value, json!(rows));
                verdict.found("pipeline_is_sequential", explanation, vec![event.index]);
            }
            if let Some(after) = after {
                *states = vec![after];
            }
        }
        verdict
    }
}

#[async_methods]
impl Clients for Pipelines {
    fn next(&self, number: usize, random: &Random) -> Step {
        let statement = |_| {
            let action = ["read", "upsert", "upsert", "update", "delete"][random.range(0, 5) as usize];
            json!([action, random.range(0, KEYS), random.range(1, 100)])
        };
        let statements = Vec::from_iter((0..random.range(4, 9)).map(statement));
        Step { f: "pipeline", value: json!({"client": number, "level": any_level(random), "statements": statements}) }
    }

    async fn execute(&self, client: &mut dyn Client, step: &Step) -> Result<Done, Trouble> {
        let owner = &step.value["client"];
        let statements = statements_of(&step.value);
        let texts = Vec::from_iter(statements.iter().enumerate().map(|(at, statement)| text(owner, at, statement)));
        let pairs = |rows: Rows| Vec::from_iter(rows.iter().map(|row| [number(row, 0), number(row, 1)]));

        let mut transaction = Transaction::begin_at(client, &step.value["level"]).await?;
        // An earlier commit of unknown outcome must not land in the middle of this transaction, or after it.
        transaction.run(&text(owner, 0, &("upsert".to_owned(), -1, 1))).await?;
        let before = transaction.run(&format!("SELECT k, v FROM piped WHERE client = {owner} AND k >= 0")).await?;
        let rows = transaction.run_pipeline(&texts.join("; "), "22012").await?;
        match rows {
            Some(_) => transaction.commit().await?,
            None => transaction.roll_back().await?,
        }
        Ok(Done::Ok(json!({"before": pairs(before), "rows": rows.map(pairs)})))
    }
}

fn statements_of(step: &Value) -> Vec<Statement> {
    serde_json::from_value(step["statements"].clone()).unwrap_or_default()
}

/// A statement returns its position and a value, if it finds its row.
fn text(owner: &Value, at: usize, (action, key, amount): &Statement) -> String {
    let row = format!("client = {owner} AND k = {key}");
    match action.as_str() {
        "read" => format!("SELECT {at}, v / (v % {MODULUS}) FROM piped WHERE {row}"),
        "update" => format!("UPDATE piped SET v = v + {amount} WHERE {row} RETURNING {at}, v"),
        "delete" => format!("DELETE FROM piped WHERE {row} RETURNING {at}, v"),
        _ => format!(
            "INSERT INTO piped VALUES ({owner}, {key}, {amount}) \
             ON CONFLICT (client, k) DO UPDATE SET v = piped.v + {amount} RETURNING {at}, v"
        ),
    }
}

/// The state after the statements, and their rows; `None` if one divides by zero.
fn replay(before: &State, statements: &[Statement]) -> Option<(State, Vec<(usize, i64)>)> {
    let mut state = before.clone();
    let mut rows = Vec::new();
    for (at, (action, key, amount)) in statements.iter().enumerate() {
        let value = match (action.as_str(), state.get(key).copied()) {
            ("read", Some(value)) => Some(value.checked_div(value % MODULUS)?),
            ("delete", _) => state.remove(key),
            ("upsert", old) | ("update", old @ Some(_)) => {
                state.insert(*key, old.unwrap_or(0) + amount);
                state.get(key).copied()
            }
            _ => None,
        };
        rows.extend(value.map(|value| (at, value)));
    }
    Some((state, rows))
}
