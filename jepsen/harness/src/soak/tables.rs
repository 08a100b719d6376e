//! Checks of all tables, and the fingerprints by which their copies are compared.

use anyhow::{Context, Result, ensure};
use jepsen_workloads::client::{Database, Rows, STORED_TABLES, run_all_anywhere, run_anywhere};
use jepsen_workloads::tpcc::TextSession;

use crate::database::ProcessDatabase;

/// The tables with row TTL, each with the condition for the rows that never expire.
pub(super) const EXPIRING: [(&str, &str); 2] =
    [("embeddings", "expires = 'infinity'"), ("leases", "expires = 'infinity'")];

/// The first column of a result.
pub(super) fn texts(rows: Rows) -> Vec<String> {
    rows.into_iter().filter_map(|row| row.into_iter().next()?).collect()
}

/// A query for a table's name, the number of its rows that meet a condition, and a hash of their `columns` in any order.
pub(super) fn fingerprint(table: &str, columns: &str, condition: &str) -> String {
    let hash = format!("('x' || left(md5(ROW({columns})::text), 15))::bit(60)::bigint");
    format!("SELECT '{table}', count(*), sum({hash}) FROM {table} t WHERE {condition}")
}

/// The fingerprints of all tables, at an `AS OF SYSTEM TIME` clause, or at present if nothing writes. They leave out the
/// rows that row TTL may delete in a restored copy.
pub(super) async fn fingerprints(database: &ProcessDatabase, as_of: &str) -> Result<Rows> {
    let begin = format!("BEGIN {as_of}");
    let mut tables = texts(run_all_anywhere(database, &[&begin, STORED_TABLES]).await?.swap_remove(1));
    tables.sort();

    let lasting =
        |table: &str| EXPIRING.iter().find(|(name, _)| *name == table).map_or("true", |(_, lasting)| *lasting);
    let mut rows = Rows::new();
    // A transaction for each table, so that a fault does not make all of them start again.
    for table in &tables {
        let query = fingerprint(table, "t.*", lasting(table));
        rows.extend(run_all_anywhere(database, &[&begin, &query]).await?.swap_remove(1));
    }
    Ok(rows)
}

/// Fails with the first table that differs. Returns the number of rows.
pub(super) fn compare(found: &Rows, expected: &Rows) -> Result<u64> {
    for (found, expected) in found.iter().zip(expected) {
        ensure!(found == expected, "found {found:?} instead of {expected:?}");
    }
    ensure!(found.len() == expected.len(), "found {} tables instead of {}", found.len(), expected.len());
    found.iter().map(|table| table[1].as_deref().context("a count is NULL")?.parse::<u64>().map_err(Into::into)).sum()
}

/// Checks every table against its indexes and constraints.
pub(super) async fn check(database: &ProcessDatabase) -> Result<String> {
    let tables = texts(run_anywhere(database, STORED_TABLES).await?);
    for table in &tables {
        let problems = run_anywhere(database, &format!("CHECK TABLE {table}")).await?;
        ensure!(problems.is_empty(), "{table} has {} problems: {:?}", problems.len(), problems[0]);
    }
    Ok(format!("{} agree with their indexes and constraints", tables.len()))
}

/// Checks TPC-C's consistency conditions.
pub(super) async fn audit(database: &ProcessDatabase) -> Result<()> {
    TextSession::new(database.connect(0).await?).await?.audit().await
}

pub(super) async fn check_replicas(database: &ProcessDatabase) -> Result<String> {
    const STATUS: usize = 3;
    let ranges = run_anywhere(database, "CHECK REPLICAS").await?;
    ensure!(!ranges.is_empty(), "no range was checked");
    for range in &ranges {
        ensure!(range[STATUS].as_deref() == Some("consistent"), "{range:?}");
    }
    Ok(format!("those of {} ranges are equal", ranges.len()))
}
