//! The tables, and the queries that both clusters answer.

use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::time::{Instant, sleep};

use crate::client::{Database, Failure, Rows, run_all_anywhere, run_anywhere};
use crate::workload::clients::number;

pub(super) const ACCOUNTS: u64 = 20;

/// `events` has a sequence and `log` has hidden row IDs. `loaded` is replaced and altered, and `scratch` comes and goes.
pub(super) const CREATE_TABLES: &str = "CREATE TABLE accounts (id int PRIMARY KEY, balance int); \
    INSERT INTO accounts SELECT generate_series(0, 19), 0; \
    CREATE TABLE events (id bigint GENERATED ALWAYS AS IDENTITY (CACHE 1) PRIMARY KEY, account int REFERENCES accounts); \
    CREATE INDEX ON events (account); \
    CREATE TABLE log (id int, v int); \
    CREATE TABLE loaded (id int PRIMARY KEY, v int); \
    INSERT INTO loaded SELECT generate_series(1, 10), 0";

pub(super) const DROP_TABLES: &str = "DROP TABLE IF EXISTS events, accounts, log, loaded, scratch";

pub(super) const NOW_US: &str = "SELECT (extract(epoch FROM now()) * 1000000)::bigint";

pub(super) const UNFINISHED_JOBS: &str = "FROM pg_jobs WHERE finished IS NULL";

const TABLE_NAMES: &str =
    "SELECT tablename FROM pg_tables WHERE tablename IN ('events', 'accounts', 'log', 'loaded', 'scratch') ORDER BY 1";

/// The first value of a result that must be a number.
pub(super) fn first_number(rows: &Rows) -> u64 {
    rows.first().and_then(|row| number(row, 0)).expect("the query returns a number") as u64
}

pub(super) fn first_column(rows: Rows) -> Vec<String> {
    rows.into_iter().filter_map(|row| row.into_iter().next()?).collect()
}

/// The URL of the collection at some live node, given the result of SHOW NODES.
pub(super) fn collection(nodes: &Rows, choice: u64) -> String {
    let live = Vec::from_iter(nodes.iter().filter(|node| node[3].as_deref() == Some("t")));
    let id = live.get(choice as usize % live.len().max(1)).and_then(|node| number(node, 0));
    format!("'nodelocal://{}/jepsen'", id.unwrap_or(1))
}

pub(super) fn as_of(time_us: u64) -> String {
    format!("AS OF SYSTEM TIME {time_us}000")
}

/// The name, row count and hash of each table, at an [`as_of`] clause or at present. The hash covers column names too.
pub(super) async fn fingerprints(database: &dyn Database, as_of: &str) -> Result<Rows, Failure> {
    let begin = format!("BEGIN {as_of}");
    let tables = run_all_anywhere(database, &[&begin, TABLE_NAMES, "COMMIT"]).await?.swap_remove(1);

    let queries = Vec::from_iter(first_column(tables).into_iter().map(|table| {
        format!(
            "SELECT '{table}', count(*), md5(string_agg(line, ',' ORDER BY line)) \
             FROM (SELECT row_to_json(t)::text AS line FROM {table} t) lines"
        )
    }));
    let statements = Vec::from_iter([&begin].into_iter().chain(&queries).map(String::as_str).chain(["COMMIT"]));
    Ok(run_all_anywhere(database, &statements).await?.concat())
}

pub(super) async fn wait_for_jobs(database: &dyn Database) -> Result<()> {
    let deadline = Instant::now() + Duration::from_secs(180);
    loop {
        let jobs =
            run_anywhere(database, &format!("SELECT description, status, running_status {UNFINISHED_JOBS}")).await?;
        if jobs.is_empty() {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "jobs do not finish: {jobs:?}");
        sleep(Duration::from_millis(200)).await;
    }
}
