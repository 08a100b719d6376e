//! Online schema changes on three real processes, under pgbench.
//!
//! ```text
//!   for each change:   run it ─▶ no failed transaction, no long pause ─▶ CHECK TABLE ─▶ undo it
//!                      run it, and kill -9 its node halfway ─▶ another node finishes it ─▶ CHECK TABLE ─▶ undo it
//! ```

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use clap::builder::PossibleValuesParser;
use clap::{Args, ValueEnum};
use tokio::time::{sleep, timeout};
use tokio_postgres::Client;

use crate::cluster::{Cluster, ClusterConfig, Signal};
use crate::figures::FigureTable;
use crate::pgbench;
use topology::parse_duration;

/// The node that receives the DDL, and so runs its job.
const COORDINATOR: usize = 2;

/// The time limit of one change.
const PATIENCE: Duration = Duration::from_secs(1_800);

/// `jepsen online-ddl`
#[derive(Clone, Debug, Args)]
pub struct OnlineDdlArguments {
    /// pgbench's scale factor: the table has 100,000 rows for each.
    #[arg(long, default_value_t = 1)]
    pub scale: u32,
    /// The changes to run; all by default.
    #[arg(long, value_delimiter = ',', value_parser = PossibleValuesParser::new(CHANGES.iter().map(|change| change.name)))]
    pub only: Vec<String>,
    /// Each change runs once with each of these faults.
    #[arg(long, value_delimiter = ',', value_enum, default_value = "none,kill")]
    pub fault: Vec<Fault>,
    /// The longest time for which a gateway may acknowledge no transaction, in runs without a fault.
    #[arg(long, default_value = "1s", value_parser = parse_duration)]
    pub max_pause: Duration,
    /// Write the figures of the runs without a fault into this directory, as JSON.
    #[arg(long)]
    pub report: Option<PathBuf>,
}

/// What happens to the job's node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Fault {
    /// Nothing.
    None,
    /// kill -9 halfway. The node stays down until the job has finished.
    Kill,
}

/// A statement, with those that run before and after it without load.
struct Change {
    name: &'static str,
    before: &'static str,
    sql: &'static str,
    after: &'static str,
}

const CHANGES: &[Change] = &[
    Change {
        name: "create-index",
        before: "",
        sql: "CREATE INDEX by_balance ON pgbench_accounts (abalance)",
        after: "DROP INDEX by_balance",
    },
    Change {
        name: "create-index-concurrently",
        before: "",
        sql: "CREATE INDEX CONCURRENTLY by_balance ON pgbench_accounts (abalance)",
        after: "DROP INDEX by_balance",
    },
    Change {
        name: "drop-index",
        before: "CREATE INDEX by_balance ON pgbench_accounts (abalance)",
        sql: "DROP INDEX by_balance",
        after: "",
    },
    Change {
        name: "reindex",
        before: "CREATE INDEX by_balance ON pgbench_accounts (abalance)",
        sql: "REINDEX INDEX by_balance",
        after: "DROP INDEX by_balance",
    },
    Change {
        name: "add-unique",
        before: "",
        sql: "ALTER TABLE pgbench_accounts ADD CONSTRAINT added UNIQUE (abalance, aid)",
        after: "ALTER TABLE pgbench_accounts DROP CONSTRAINT added",
    },
    Change {
        name: "add-check",
        before: "",
        sql: "ALTER TABLE pgbench_accounts ADD CONSTRAINT added CHECK (bid > 0)",
        after: "ALTER TABLE pgbench_accounts DROP CONSTRAINT added",
    },
    Change {
        name: "add-foreign-key",
        before: "",
        sql: "ALTER TABLE pgbench_accounts ADD CONSTRAINT added FOREIGN KEY (bid) REFERENCES pgbench_branches",
        after: "ALTER TABLE pgbench_accounts DROP CONSTRAINT added",
    },
    Change {
        name: "validate",
        before: "ALTER TABLE pgbench_accounts ADD CONSTRAINT added CHECK (bid > 0) NOT VALID",
        sql: "ALTER TABLE pgbench_accounts VALIDATE CONSTRAINT added",
        after: "ALTER TABLE pgbench_accounts DROP CONSTRAINT added",
    },
    Change {
        name: "set-not-null",
        before: "",
        sql: "ALTER TABLE pgbench_accounts ALTER bid SET NOT NULL",
        after: "ALTER TABLE pgbench_accounts ALTER bid DROP NOT NULL",
    },
    Change {
        name: "add-column",
        before: "",
        sql: "ALTER TABLE pgbench_accounts ADD added float8 NOT NULL DEFAULT random()",
        after: "ALTER TABLE pgbench_accounts DROP added",
    },
    Change {
        name: "alter-type",
        before: "",
        sql: "ALTER TABLE pgbench_accounts ALTER bid TYPE numeric",
        after: "ALTER TABLE pgbench_accounts ALTER bid TYPE int",
    },
    Change {
        name: "primary-key",
        before: "",
        sql: "ALTER TABLE pgbench_accounts DROP CONSTRAINT pgbench_accounts_pkey, ADD PRIMARY KEY (aid, bid)",
        after: "ALTER TABLE pgbench_accounts DROP CONSTRAINT pgbench_accounts_pkey, ADD PRIMARY KEY (aid), ALTER bid DROP NOT NULL",
    },
];

/// Runs the changes on a fresh cluster, and prints a line for each run.
///
/// # Errors
/// If a run fails; the data and logs are then kept.
pub async fn run(arguments: &OnlineDdlArguments) -> Result<()> {
    let directory = tempfile::TempDir::with_prefix("meridian-online-ddl-")?;
    let mut cluster = Cluster::start(ClusterConfig::in_directory(directory.path())?).await?;

    let result = run_all(&mut cluster, arguments).await;
    if result.is_err() {
        println!("data and logs are kept in {}", directory.keep().display());
    }
    result
}

async fn run_all(cluster: &mut Cluster, arguments: &OnlineDdlArguments) -> Result<()> {
    pgbench::initialise(cluster, arguments.scale).await?;
    let client = cluster.connect(0).await?;

    let mut disturbing = Vec::new();
    let mut figures = FigureTable::default();
    let is_selected =
        |change: &&Change| arguments.only.is_empty() || arguments.only.iter().any(|name| name == change.name);
    for change in CHANGES.iter().filter(is_selected) {
        // DROP INDEX reads no rows, so it has no halfway point.
        for fault in arguments.fault.iter().filter(|fault| **fault == Fault::None || change.name != "drop-index") {
            client.batch_execute(change.before).await.context(change.before)?;
            let (took, load) = measure(cluster, change, *fault, arguments.scale).await.context(change.sql)?;
            if *fault == Fault::None {
                figures.add(change.name, "seconds", took.as_secs_f64());
                figures.add(change.name, "pause", load.longest_gap.as_secs_f64());
                figures.add(change.name, "retried", load.retried as f64);
                if load.unknown > 0 || load.longest_gap > arguments.max_pause {
                    disturbing.push(change.name);
                }
            }

            let findings = client.query("CHECK TABLE pgbench_accounts", &[]).await.context("CHECK TABLE")?;
            ensure!(findings.is_empty(), "{}: CHECK TABLE found {} problems", change.name, findings.len());
            client.batch_execute(change.after).await.context(change.after)?;
        }
    }

    figures.write(arguments.report.as_deref())?;
    ensure!(disturbing.is_empty(), "these changes failed or paused transactions: {}", disturbing.join(", "));
    println!("CHECK TABLE was clean after every change");
    Ok(())
}

/// Returns the duration of the change, and what the clients saw.
async fn measure(
    cluster: &mut Cluster,
    change: &Change,
    fault: Fault,
    scale: u32,
) -> Result<(Duration, pgbench::Load)> {
    let client = cluster.connect(COORDINATOR).await?;
    client.batch_execute("ANALYZE pgbench_accounts").await?;

    let gateways: &[usize] = if fault == Fault::Kill { &[0, 1] } else { &[0, 1, 2] };
    let operation = async |cluster: &mut Cluster| {
        sleep(Duration::from_secs(1)).await;
        let begun = Instant::now();
        let note = match fault {
            Fault::None => client.batch_execute(change.sql).await.map(|()| String::new())?,
            Fault::Kill => {
                // Ten checkpoints at any scale.
                client.batch_execute(&format!("SET online_ddl_chunk_rows = {}", u64::from(scale) * 10_000)).await?;
                kill_halfway(cluster, &client, change.sql).await?
            }
        };
        Ok((note, begun.elapsed()))
    };

    let ((note, took), load) = timeout(PATIENCE, pgbench::under_load(cluster, gateways, operation)).await??;
    let summary = format!("{}{note}: {took:.1?}", change.name);
    let pgbench::Load { acknowledged, retried, unknown, longest_gap, complaints } = &load;
    println!(
        "{summary}, {acknowledged} transactions, {retried} retried, {unknown} failed, longest pause {longest_gap:.1?}"
    );
    print!("{complaints}");

    if fault == Fault::Kill {
        cluster.restart(COORDINATOR).await?;
        cluster.wait_until_replicated(PATIENCE).await?;
    }
    Ok((took, load))
}

/// Returns once another node has finished the statement's job, and says where it was interrupted.
async fn kill_halfway(cluster: &mut Cluster, client: &Client, sql: &str) -> Result<String> {
    let observer = cluster.connect(0).await?;
    let halfway = async {
        // A short validation may end between two progress reports, so it is interrupted soon after it starts.
        let query = "SELECT job_id, coordinator_id, running_status, rows_done FROM pg_jobs \
                     WHERE status = 'running' AND (fraction_completed >= 0.45 OR running_status = 'validating' \
                     AND rows_total <= 200000 AND modified < now() - interval '50 ms')";
        loop {
            match observer.query_opt(query, &[]).await.transpose() {
                Some(job) => return job,
                None => sleep(Duration::from_millis(20)).await,
            }
        }
    };
    let job = tokio::select! {
        job = halfway => job?,
        result = client.batch_execute(sql) => bail!("the statement ended before its job was seen halfway: {result:?}"),
    };
    cluster.node_mut(COORDINATOR).signal(Signal::Kill).await?;

    let finished = observer.query_one("SHOW JOB WHEN COMPLETE $1", &[&job.get::<_, i64>("job_id")]).await?;
    ensure!(finished.get::<_, &str>("status") == "succeeded", "the job failed: {}", finished.get::<_, &str>("error"));
    let [before, after] = [&job, &finished].map(|row| row.get::<_, i64>("coordinator_id"));
    ensure!(before != after, "the job finished on node {before}, without being adopted");

    let phase: Option<&str> = job.get("running_status");
    Ok(format!(", killed at row {} of \"{}\"", job.get::<_, i64>("rows_done"), phase.unwrap_or_default()))
}
