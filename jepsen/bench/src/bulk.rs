//! Work on many rows at once: queries over pgbench's million accounts, an index on them, a large COPY, and statements that write all of its rows.

use std::time::Instant;

use anyhow::Result;
use bytes::Bytes;
use futures::SinkExt;
use jepsen_harness::cluster::connect;
use tokio_postgres::Client;

use super::pgbench;
use super::queries::ask;
use super::report::Report;
use super::samples::alternate;
use super::subject::{IDLE_WINDOW, Subject};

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

/// Loads pgbench's tables, queries them at the leaseholder and at another gateway, and builds an index.
pub(super) async fn pgbench_accounts(subjects: &[&Subject], runs: u16, report: &mut Report) -> Result<()> {
    for (_, subject) in alternate(subjects, runs) {
        if !pgbench::initialize(subject.port(), subject.system(), report).await? {
            return Ok(());
        }
        subject.print_resident("after pgbench -i -s 10");
        subject.wait_until_idle().await?;
    }

    for (route, suffix) in ["", ", then at another gateway"].into_iter().enumerate() {
        let mut clients = Vec::new();
        for subject in subjects {
            let routes = subject.routes("pgbench_accounts").await?;
            let client = connect(routes[route % routes.len()].1.ports[0]).await?;
            // Another gateway would hear of the statistics only after some seconds.
            client.batch_execute("VACUUM ANALYZE pgbench_accounts").await?;
            clients.push(client);
        }
        let queries = QUERIES.map(|(name, query)| (format!("{name}{suffix}"), query));
        report.add_answers(
            TITLE,
            subjects.iter().map(|subject| subject.system()),
            ask(&clients, &queries, runs).await?,
        );
    }

    for (_, subject) in alternate(subjects, runs) {
        let (client, begun) = (connect(subject.port()).await?, Instant::now());
        client.batch_execute("CREATE INDEX by_branch ON pgbench_accounts (bid)").await?;
        report.add_time("CREATE INDEX on 1,000,000 rows", subject.system(), begun);
        client.batch_execute("DROP INDEX by_branch").await?;
        subject.wait_until_idle().await?;
    }
    Ok(())
}

/// Copies so much CSV, in one statement, into an empty table that exists and has a primary key; then into one that has a row, with
/// keys in order and in none; then has the server copy and change those rows.
pub(super) async fn copy_csv(subject: &Subject, mebibytes: usize, report: &mut Report) -> Result<()> {
    let (client, system) = (connect(subject.port()).await?, subject.system());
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
        afterwards(&client, subject, (table, verb), report).await?;
    }
    for (table, verb, statement) in WRITES {
        let begun = Instant::now();
        client.batch_execute(statement).await?;
        report.add_time(statement, system, begun);
        afterwards(&client, subject, (table, verb), report).await?;
    }
    client.batch_execute("DROP TABLE copied, appended, added, selected, made, keyed").await?;
    subject.wait_until_idle().await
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
    subject: &Subject,
    (table, verb): (&str, &str),
    report: &mut Report,
) -> Result<()> {
    let begun = Instant::now();
    client.batch_execute(&format!("SELECT count(*) FROM {table}")).await?;
    report.add_time(&format!("to count the rows right after {verb}"), subject.system(), begun);
    subject.wait_until_idle().await?;
    report.add_time(&format!("until the servers rest after {verb}"), subject.system(), begun + IDLE_WINDOW);
    Ok(())
}
