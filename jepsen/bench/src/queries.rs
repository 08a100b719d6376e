//! Single queries over large tables, on both systems: how long each takes, how many rows it reads, and whether the answers are equal.

use std::fmt::Display;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use futures::SinkExt;
use serde_json::Value;
use tokio_postgres::{Client, SimpleQueryMessage};

/// Of how many executions the fastest is taken.
const RUNS: usize = 3;

/// What a query came to.
#[derive(Debug, serde::Serialize)]
pub(super) struct Answer {
    name: String,
    /// In their text forms, sorted.
    #[serde(skip)]
    rows: Vec<String>,
    /// The first execution finds in the column cache only what other queries have left there.
    first_ms: f64,
    fastest_ms: f64,
    rows_read: f64,
}

/// Executes a query several times, and once more to learn what it reads.
pub(super) async fn ask(client: &Client, name: &str, query: &str) -> Result<Answer> {
    let (mut rows, mut took) = (Vec::new(), Vec::new());
    for _ in 0..RUNS {
        let begun = Instant::now();
        rows = texts(client, query).await.with_context(|| name.to_owned())?;
        took.push(begun.elapsed().as_secs_f64() * 1e3);
    }
    rows.sort();
    let plan: Value =
        serde_json::from_str(&texts(client, &format!("EXPLAIN (ANALYZE, FORMAT JSON) {query}")).await?.concat())?;
    let (first_ms, fastest_ms) = (took[0], took.into_iter().fold(f64::MAX, f64::min));
    Ok(Answer { name: name.to_owned(), rows, first_ms, fastest_ms, rows_read: rows_read(&plan[0]["Plan"]) })
}

async fn texts(client: &Client, query: &str) -> Result<Vec<String>> {
    let text = |message| match message {
        SimpleQueryMessage::Row(row) => {
            Some((0..row.len()).map(|at| row.get(at).unwrap_or("NULL")).collect::<Vec<_>>().join("|"))
        }
        _ => None,
    };
    Ok(client.simple_query(query).await?.into_iter().filter_map(text).collect())
}

/// The rows that the scans of a plan have looked at. PostgreSQL tells it in parts, and for one loop.
fn rows_read(node: &Value) -> f64 {
    let number = |name: &str| node[name].as_f64().unwrap_or(0.0);
    let own = match (node.get("Rows Read"), node.get("Relation Name")) {
        (Some(_), _) => number("Rows Read"),
        (None, Some(_)) => (number("Actual Rows") + number("Rows Removed by Filter")) * number("Actual Loops"),
        (None, None) => 0.0,
    };
    own + node["Plans"].as_array().into_iter().flatten().map(rows_read).sum::<f64>()
}

/// Loads rows whose fields are parted by `|`, in statements so small that hardly an intent is left to be resolved when a measurement begins.
pub(super) async fn copy(client: &Client, table: &str, rows: impl IntoIterator<Item: Display>) -> Result<()> {
    const STATEMENT_ROWS: usize = 10_000;
    let mut rows = rows.into_iter().peekable();
    while rows.peek().is_some() {
        copy_at_once(client, table, rows.by_ref().take(STATEMENT_ROWS)).await?;
    }
    Ok(())
}

/// The same in one statement.
pub(super) async fn copy_at_once(client: &Client, table: &str, rows: impl IntoIterator<Item: Display>) -> Result<()> {
    const MESSAGE_BYTES: usize = 64 << 10;
    let sink = client.copy_in(&format!("COPY {table} FROM STDIN (DELIMITER '|')")).await?;
    tokio::pin!(sink);
    let mut rows = rows.into_iter().peekable();
    while rows.peek().is_some() {
        let mut text = String::new();
        while let Some(row) = rows.next_if(|_| text.len() < MESSAGE_BYTES) {
            text.extend([row.to_string().trim_end_matches('|'), "\n"]);
        }
        sink.send(Bytes::from(text)).await?;
    }
    sink.finish().await.map(drop).with_context(|| format!("{table} was not loaded"))
}

/// Prints Meridian's figures beside those of another system, where there are any.
///
/// # Errors
/// When answers differ.
pub(super) fn compare(title: &str, ours: &[Answer], other: &str, theirs: &[Answer]) -> Result<()> {
    if ours.is_empty() {
        return Ok(());
    }
    let cells =
        |answer: &Answer| format!("{:.1} | {:.1} | {:.0}", answer.first_ms, answer.fastest_ms, answer.rows_read);
    println!("\n{title}; one client, the first and the fastest of {RUNS} executions in ms, planning included.\n");
    println!("| query | Meridian, first | fastest | rows read | {other}, first | fastest | rows read |");
    println!("|{}", "---|".repeat(7));
    for (at, answer) in ours.iter().enumerate() {
        println!("| {} | {} | {} |", answer.name, cells(answer), theirs.get(at).map_or("| |".to_owned(), cells));
    }
    let totals = |answers: &[Answer]| {
        let (first, fastest) =
            answers.iter().fold((0.0, 0.0), |sum, one| (sum.0 + one.first_ms, sum.1 + one.fastest_ms));
        format!("{first:.1} | {fastest:.1} |")
    };
    println!("| all | {} | {} |", totals(ours), totals(theirs));
    let differ: Vec<_> = ours.iter().zip(theirs).filter(|(one, other)| one.rows != other.rows).collect();
    ensure!(differ.is_empty(), "answers differ: {:?}", differ.iter().map(|(one, _)| &one.name).collect::<Vec<_>>());
    println!("\n{} answers were compared, and are equal.", theirs.len());
    Ok(())
}
