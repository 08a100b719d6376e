//! Reads, writes and DDL on a large table of pgbench's accounts, once on each system.
//!
//! The steps follow each other without a pause, so each pays for the background work of those before it. Meanwhile a
//! bystander inserts into another table.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use jepsen_harness::cluster::connect;

use super::pgbench;
use super::report::Report;
use super::subject::Subject;

const ACCOUNTS_PER_SCALE: u64 = 100_000;
const CLIENTS: u64 = 8;
const BYSTANDER_PAUSE: Duration = Duration::from_millis(100);

pub(super) async fn measure(subjects: &[&Subject], scale: u64, report: &mut Report) -> Result<()> {
    let mut expected = None;
    for subject in subjects {
        let (client, system) = (connect(subject.port()).await?, subject.system());
        client.batch_execute("CREATE TABLE bystander (n int)").await?;

        let mut longest_wait = Duration::ZERO;
        let bystander = async {
            loop {
                let begun = Instant::now();
                if let Err(error) = client.batch_execute("INSERT INTO bystander VALUES (1)").await {
                    return error;
                }
                longest_wait = longest_wait.max(begun.elapsed());
                tokio::time::sleep(BYSTANDER_PAUSE).await;
            }
        };
        let counts = tokio::select! {
            counts = steps(subject, scale, report) => counts?,
            error = bystander => return Err(error).context("the bystander's insert failed"),
        };
        ensure!(*expected.get_or_insert(counts) == counts, "answers differ on {}", system.name());
        report.add_single("The longest insert into another table, s".to_owned(), system, longest_wait.as_secs_f64());

        subject.wait_until_idle().await?;
        let bytes = match subject.cluster() {
            Some(cluster) => cluster.node(0).data_bytes("engine")? as f64,
            None => client.query_one("SELECT pg_database_size('postgres')::float8", &[]).await?.get(0),
        };
        report.add_single("Disk space of one copy, without logs, MiB".to_owned(), system, bytes / f64::from(1 << 20));

        client.batch_execute("DROP TABLE bystander, pgbench_accounts").await?;
        subject.wait_until_idle().await?;
    }
    Ok(())
}

/// Returns the results of the two counts.
async fn steps(subject: &Subject, scale: u64, report: &mut Report) -> Result<[i64; 2]> {
    let (port, system) = (subject.port(), subject.system());
    let (reads, updates) = (100 * scale, 10 * scale);
    for (what, arguments) in [
        ("Loading with pgbench -i".to_owned(), format!("-i -q -I dtgp -s {scale}")),
        (format!("{} key reads by {CLIENTS} clients", CLIENTS * reads), script("select-only", reads)),
        (format!("{} updates by {CLIENTS} clients", CLIENTS * updates), script("simple-update", updates)),
    ] {
        let begun = Instant::now();
        let output = pgbench::command(port)
            .args(arguments.split(' '))
            .arg("postgres")
            .output()
            .await
            .context("cannot run pgbench")?;
        ensure!(output.status.success(), "pgbench {arguments}: {}", String::from_utf8_lossy(&output.stderr));
        report.add_time(&what, system, begun);
    }

    let client = connect(port).await?;
    let mut timed = async |what: &str, statement: &str| {
        let begun = Instant::now();
        let rows = client.query(statement, &[]).await.with_context(|| statement.to_owned())?;
        report.add_time(what, system, begun);
        anyhow::Ok(rows)
    };
    let count = format!("SELECT count(*) FROM pgbench_accounts WHERE bid = {scale}");
    let delete = format!("DELETE FROM pgbench_accounts WHERE aid <= {}", scale * ACCOUNTS_PER_SCALE / 10);

    let before = timed("A count with a filter", &count).await?;
    timed("ANALYZE", "ANALYZE pgbench_accounts").await?;
    timed("CREATE INDEX CONCURRENTLY", "CREATE INDEX CONCURRENTLY ON pgbench_accounts (bid, abalance)").await?;
    timed("Deleting a tenth of the rows", &delete).await?;
    let after = timed("A count with a filter, right after deleting a tenth of the rows", &count).await?;
    Ok([before, after].map(|rows| rows[0].get(0)))
}

/// pgbench's arguments for running a built-in script so many times on each client.
fn script(name: &str, transactions: u64) -> String {
    format!("-n -M prepared --max-tries=20 -b {name} -c {CLIENTS} -t {transactions}")
}
