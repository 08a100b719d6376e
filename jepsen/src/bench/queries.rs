//! Single queries over large tables, on both systems: how long each takes, how many rows it reads, and whether the answers are equal.

use std::fmt::Display;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use futures::SinkExt;
use serde_json::Value;
use tokio_postgres::{Client, SimpleQueryMessage};

/// Of how many executions the fastest is taken.
const RUNS: usize = 3;

/// What a query came to.
#[derive(Debug)]
pub(super) struct Answer {
    name: String,
    /// In their text forms, sorted.
    rows: Vec<String>,
    took: Duration,
    rows_read: f64,
}

/// Executes a query several times, and once more to learn what it reads.
pub(super) async fn ask(client: &Client, name: &str, query: &str) -> Result<Answer> {
    let (mut rows, mut took) = (Vec::new(), Duration::MAX);
    for _ in 0..RUNS {
        let begun = Instant::now();
        rows = texts(client, query).await.with_context(|| name.to_owned())?;
        took = took.min(begun.elapsed());
    }
    rows.sort();
    let plan: Value =
        serde_json::from_str(&texts(client, &format!("EXPLAIN (ANALYZE, FORMAT JSON) {query}")).await?.concat())?;
    Ok(Answer { name: name.to_owned(), rows, took, rows_read: rows_read(&plan[0]["Plan"]) })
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

/// Loads rows whose fields are parted by `|`, some megabytes in each statement.
pub(super) async fn copy(client: &Client, table: &str, rows: impl IntoIterator<Item: Display>) -> Result<()> {
    const STATEMENT_BYTES: usize = 4 << 20;
    let mut rows = rows.into_iter().peekable();
    while rows.peek().is_some() {
        let mut text = String::new();
        while let Some(row) = rows.next_if(|_| text.len() < STATEMENT_BYTES) {
            text.extend([row.to_string().trim_end_matches('|'), "\n"]);
        }
        let sink = client.copy_in(&format!("COPY {table} FROM STDIN (DELIMITER '|')")).await?;
        tokio::pin!(sink);
        sink.send(Bytes::from(text)).await?;
        sink.finish().await.with_context(|| format!("{table} was not loaded"))?;
    }
    Ok(())
}

/// Prints Meridian's figures beside PostgreSQL's, where there are any.
///
/// # Errors
/// When answers differ.
pub(super) fn compare(title: &str, ours: &[Answer], theirs: &[Answer]) -> Result<()> {
    if ours.is_empty() {
        return Ok(());
    }
    let cells = |answer: &Answer| format!("{:.1} | {:.0}", answer.took.as_secs_f64() * 1e3, answer.rows_read);
    println!("\n{title}; one client, the fastest of {RUNS} executions, planning included.\n");
    println!("| query | Meridian, ms | rows read | PostgreSQL alone, ms | rows read |\n|---|---|---|---|---|");
    for (at, answer) in ours.iter().enumerate() {
        println!("| {} | {} | {} |", answer.name, cells(answer), theirs.get(at).map_or("|".to_owned(), cells));
    }
    let total = |answers: &[Answer]| answers.iter().map(|answer| answer.took.as_secs_f64() * 1e3).sum::<f64>();
    println!("| all | {:.1} | | {:.1} | |", total(ours), total(theirs));
    let differ: Vec<_> = ours.iter().zip(theirs).filter(|(one, other)| one.rows != other.rows).collect();
    ensure!(differ.is_empty(), "answers differ: {:?}", differ.iter().map(|(one, _)| &one.name).collect::<Vec<_>>());
    println!("\n{} answers were compared, and are equal.", theirs.len());
    Ok(())
}
