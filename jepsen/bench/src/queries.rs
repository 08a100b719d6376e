//! Single queries over large tables, on both systems: how long each takes, how many rows it reads, and whether the answers are equal.

use std::fmt::Display;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use futures::SinkExt;
use serde_json::Value;
use tokio_postgres::{Client, SimpleQueryMessage};

use super::samples::{Summary, alternate};

/// What a query came to.
#[derive(Clone, Debug, serde::Serialize)]
pub(super) struct Answer {
    name: String,
    /// In their text forms, sorted.
    #[serde(skip)]
    rows: Vec<String>,
    /// The first execution finds in the column cache only what other queries have left there.
    first_ms: f64,
    later_ms: Vec<f64>,
    fastest_ms: f64,
    rows_read: f64,
}

/// Times each named query once and then `runs` more times, on the clients in turn. Returns the answers of each client.
pub(super) async fn ask(
    clients: &[Client],
    queries: &[(impl AsRef<str>, impl AsRef<str>)],
    runs: u16,
) -> Result<Vec<Vec<Answer>>> {
    let clients = Vec::from_iter(clients.iter().enumerate());
    let mut answers = vec![Vec::new(); clients.len()];
    for (name, query) in queries.iter().map(|(name, query)| (name.as_ref(), query.as_ref())) {
        let mut results = vec![(Vec::new(), Vec::new()); clients.len()];
        for (_, &(at, client)) in alternate(&clients, runs.saturating_add(1)) {
            let ((rows, times), begun) = (&mut results[at], Instant::now());
            *rows = texts(client, query).await.with_context(|| name.to_owned())?;
            times.push(begun.elapsed().as_secs_f64() * 1e3);
        }

        for (&(at, client), (mut rows, times)) in clients.iter().zip(results) {
            rows.sort();
            let plan = texts(client, &format!("EXPLAIN (ANALYZE, FORMAT JSON) {query}")).await?.concat();
            answers[at].push(Answer {
                name: name.to_owned(),
                rows,
                first_ms: times[0],
                later_ms: times[1..].to_vec(),
                fastest_ms: times.into_iter().fold(f64::MAX, f64::min),
                rows_read: rows_read(&serde_json::from_str::<Value>(&plan)?[0]["Plan"]),
            });
        }
    }
    Ok(answers)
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
    let shown = |summary: Option<Summary>| summary.map(|summary| summary.to_string()).unwrap_or_default();
    let cells = |answer: &Answer| {
        format!("{:.1} | {} | {:.0}", answer.first_ms, shown(Summary::of(&answer.later_ms)), answer.rows_read)
    };
    println!(
        "\n{title}; one client, in ms with planning: the first execution, and the median and range of later ones.\n"
    );
    println!("| query | Meridian, first | later | rows read | {other}, first | later | rows read |");
    println!("|{}", "---|".repeat(7));
    for (at, answer) in ours.iter().enumerate() {
        println!("| {} | {} | {} |", answer.name, cells(answer), theirs.get(at).map_or("| |".to_owned(), cells));
    }

    let first = |answers: &[Answer]| answers.iter().map(|answer| answer.first_ms).sum::<f64>();
    let later = |answers: &[Answer]| -> Vec<f64> {
        (0..ours[0].later_ms.len()).map(|run| answers.iter().map(|answer| answer.later_ms[run]).sum()).collect()
    };
    let totals = |answers: &[Answer]| format!("{:.1} | {} |", first(answers), shown(Summary::of(&later(answers))));
    println!("| all | {} | {} |", totals(ours), totals(theirs));
    if !theirs.is_empty() {
        let ratios = shown(Summary::of_ratios(&later(ours), &later(theirs)));
        println!("| ratio | {:.2} | {ratios} | | | | |", first(ours) / first(theirs));
    }

    let differ: Vec<_> = ours.iter().zip(theirs).filter(|(one, other)| one.rows != other.rows).collect();
    ensure!(differ.is_empty(), "answers differ: {:?}", differ.iter().map(|(one, _)| &one.name).collect::<Vec<_>>());
    println!("\n{} answers were compared, and are equal.", theirs.len());
    Ok(())
}
