//! Work on many rows at once: queries over pgbench's million accounts, an index on them, a large COPY, and statements that write all of its rows.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bytes::Bytes;
use futures::SinkExt;
use jepsen_harness::cluster::connect;
use jepsen_harness::cluster::usage::processor_time;
use tokio_postgres::Client;

use super::queries::ask;
use super::report::{Report, System};

const TITLE: &str = "Queries over pgbench's 1,000,000 accounts";

const QUERIES: [(&str, &str); 7] = [
    ("count", "SELECT count(*) FROM pgbench_accounts"),
    ("sum of a tenth", "SELECT sum(abalance) FROM pgbench_accounts WHERE aid <= 100000"),
    ("group by", "SELECT bid, count(*), sum(abalance) FROM pgbench_accounts GROUP BY bid"),
    ("filter", "SELECT aid, filler FROM pgbench_accounts WHERE aid % 1000 = 7"),
    ("first ten of an order", "SELECT aid FROM pgbench_accounts ORDER BY abalance, bid DESC, aid LIMIT 10"),
    ("sort by three keys", "SELECT aid FROM pgbench_accounts ORDER BY abalance, bid DESC, aid OFFSET 999999"),
    ("self-join", "SELECT count(*) FROM pgbench_accounts a JOIN pgbench_accounts b USING (aid)"),
];

/// Servers are at rest when they have used less than a quarter of a processor for so long; and they may take so long to get there.
const REST: Duration = Duration::from_millis(500);
const BUSY_MAX: Duration = Duration::from_secs(1_800);

/// Odd, so that no two of its multiples are the same modulo 2³²; and each is far from the one before.
const SCATTER: u32 = 0x9e37_79b1;

/// Each with its table, what its keys are the multiples of, and what it is called.
const COPIES: [(&str, u32, &str); 3] =
    [("copied", 1, "COPY"), ("appended", 1, "COPY behind a row"), ("added", SCATTER, "COPY in no order beside a row")];

/// Each with the table that it writes, and what it is called.
const WRITES: [(&str, &str, &str); 4] = [
    ("made", "CREATE TABLE AS", "CREATE TABLE made AS SELECT * FROM copied"),
    ("keyed", "INSERT", "CREATE TABLE keyed (LIKE copied, PRIMARY KEY (id)); INSERT INTO keyed SELECT * FROM copied"),
    ("selected", "INSERT beside a row", "INSERT INTO selected SELECT * FROM added WHERE id >= 0 ORDER BY amount"),
    ("copied", "UPDATE", "UPDATE copied SET amount = amount + 1"),
];

/// Asks the queries at the leaseholder and at another gateway, and then makes an index. REQUIRES: pgbench has made its tables.
pub(super) async fn on_accounts([port, other_port]: [u16; 2], system: System, report: &mut Report) -> Result<()> {
    let (client, mut answers) = (connect(port).await?, Vec::new());
    client.batch_execute("VACUUM ANALYZE pgbench_accounts").await?;
    for (name, query) in QUERIES {
        answers.push(ask(&client, name, query).await?);
    }
    let other = connect(other_port).await?;
    // It would hear of the statistics only after some seconds.
    other.batch_execute("ANALYZE pgbench_accounts").await?;
    for (name, query) in QUERIES {
        answers.push(ask(&other, &format!("{name}, then at another gateway"), query).await?);
    }
    report.add_answers(TITLE, system, answers);
    let begun = Instant::now();
    client.batch_execute("CREATE INDEX ON pgbench_accounts (bid)").await?;
    report.add_time("CREATE INDEX on 1,000,000 rows", system, begun);
    Ok(())
}

/// Copies so much CSV, in one statement, into an empty table that exists and has a primary key; then into one that has a row, with
/// keys in order and in none; then has the server copy and change those rows.
pub(super) async fn copy_csv(
    port: u16,
    servers: &[u32],
    mebibytes: usize,
    system: System,
    report: &mut Report,
) -> Result<()> {
    let client = connect(port).await?;
    for table in ["copied", "appended", "added", "selected"] {
        let columns = "id bigint PRIMARY KEY, amount numeric(9, 2), day date, note text";
        client.batch_execute(&format!("CREATE TABLE {table} ({columns})")).await?;
    }
    for table in ["appended", "added", "selected"] {
        client.batch_execute(&format!("INSERT INTO {table} VALUES (-1)")).await?;
    }
    for (table, factor, verb) in COPIES {
        let begun = Instant::now();
        let rows = send_csv(&client, table, mebibytes, factor).await?;
        report.add_time(&format!("{verb} of {mebibytes} MiB of CSV, {rows} rows"), system, begun);
        afterwards(&client, servers, (table, verb), system, report).await?;
    }
    for (table, verb, statement) in WRITES {
        let begun = Instant::now();
        client.batch_execute(statement).await?;
        report.add_time(statement, system, begun);
        afterwards(&client, servers, (table, verb), system, report).await?;
    }
    Ok(())
}

/// The keys are the multiples of `factor`, modulo 2³². Answers how many rows there were.
async fn send_csv(client: &Client, table: &str, mebibytes: usize, factor: u32) -> Result<u64> {
    let sink = client.copy_in(&format!("COPY {table} FROM STDIN (FORMAT csv)")).await?;
    tokio::pin!(sink);
    let ids = (0_u32..).map(|at| at.wrapping_mul(factor));
    let mut lines = ids.map(|id| format!("{id},{}.50,2026-01-{},\"{id:x>100}, and\"\n", id % 9_973, 1 + id % 31));
    for _ in 0..16 * mebibytes {
        let mut text = String::new();
        while text.len() < 64 << 10 {
            text.extend(lines.next());
        }
        sink.send(Bytes::from(text)).await?;
    }
    Ok(sink.finish().await?)
}

/// What a writer has left to be done is paid for by the first reader, and by the servers: not by the next writer, who waits for them.
async fn afterwards(
    client: &Client,
    servers: &[u32],
    (table, verb): (&str, &str),
    system: System,
    report: &mut Report,
) -> Result<()> {
    let begun = Instant::now();
    client.batch_execute(&format!("SELECT count(*) FROM {table}")).await?;
    report.add_time(&format!("to count the rows right after {verb}"), system, begun);
    let used = || servers.iter().filter_map(|id| processor_time(*id)).sum::<Duration>();
    loop {
        let before = used();
        tokio::time::sleep(REST).await;
        if used().saturating_sub(before) < REST / 4 {
            report.add_time(&format!("until the servers rest after {verb}"), system, begun + REST);
            return Ok(());
        }
        ensure!(begun.elapsed() < BUSY_MAX, "the servers do not come to rest after {verb}");
    }
}
