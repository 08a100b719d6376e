//! Beside the workload `changes`, a second database subscribes to its tables, and a changefeed writes its counters to files.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clock::Random;
use jepsen_workloads::client::{Database, Failure, Rows, run_anywhere};
use jepsen_workloads::workload::changes;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::RunOptions;
use crate::cluster::SimCluster;

/// It covers the leases and the pauses of jobs after the last fault.
const PATIENCE: Duration = Duration::from_secs(120);

const INTERNAL_ERROR: &str = "XX000";
const SYSTEM_ERROR: &str = "58000";

const CONTENTS: &str = "SELECT id, n FROM change_counters UNION ALL SELECT * FROM change_rows ORDER BY 1, 2";

/// Each transaction adds 1 to the counters, and two rows.
const SURPLUS: &str = "SELECT 2 * sum(n) - (SELECT count(*) FROM change_rows) FROM change_counters
    WHERE (SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel)";

/// Starts the consumers while the workload runs, and watches the subscriber until that ends.
pub(super) async fn run(cluster: &SimCluster, options: &RunOptions) {
    if options.workload != changes::NAME {
        return;
    }
    let end = Instant::now() + options.duration;
    let random = Random::from_seed(options.seed).fork("consumers");
    sleep(options.duration.mul_f64(random.range(0, 40) as f64 / 100.0)).await;

    let replica = cluster.database_named("replica");
    let watch = async {
        while start(cluster).await.is_err() {
            sleep(Duration::from_millis(250)).await;
        }
        loop {
            let surplus = run_anywhere(&*replica, SURPLUS).await.ok().and_then(|rows| rows.first()?.first()?.clone());
            if let Some(surplus) = surplus.filter(|surplus| surplus != "0") {
                cluster
                    .monitor()
                    .report("applied_once", &format!("a snapshot of the subscriber is off by {surplus} rows"));
            }
            sleep(Duration::from_millis(500)).await;
        }
    };
    let _ = tokio::time::timeout_at(end, watch).await;
}

/// Both consumers must catch up once all faults are healed, and again after faults of their own.
pub(super) async fn check(cluster: &SimCluster) {
    catch_up(cluster).await;
    // The watch passes over errors and NULL, so its query must be shown to work.
    match run_anywhere(&*cluster.database_named("replica"), SURPLUS).await {
        Ok(rows) if rows == [[Some("0".to_owned())]] => {}
        other => cluster.monitor().report("applied_once", &format!("the subscriber's final surplus is {other:?}")),
    }

    match obstruct(cluster).await {
        Ok(()) => catch_up(cluster).await,
        Err(failure) => cluster.monitor().report("liveness", &failure.to_string()),
    }
}

/// Builds a backlog while the subscriber refuses rows and the sink is unreliable.
async fn obstruct(cluster: &SimCluster) -> Result<(), Failure> {
    let (source, replica) = (cluster.database(), cluster.database_named("replica"));
    let unjam = "ALTER TABLE change_counters DROP CONSTRAINT IF EXISTS jam";
    run_anywhere(&*replica, &format!("{unjam}, ADD CONSTRAINT jam CHECK (n < 0) NOT VALID")).await?;
    cluster.set_destination_faults(true);

    // With writes spilled one by one, a longer statement would outlast its client, and block its own repetition.
    let increments = ["DO $$ BEGIN FOR i IN 1..5 LOOP UPDATE change_counters SET n = n + 1; END LOOP; END $$"; 6];
    for sql in increments {
        run_anywhere(&*source, sql).await?;
    }

    // For the same reason, the large transaction may have to be a small one.
    let insert =
        |count: u32| format!("INSERT INTO change_rows SELECT 3, generate_series(1, {count}) ON CONFLICT DO NOTHING");
    match once(&*source, &format!("SET statement_timeout = '5s'; {}", insert(3_000))).await {
        Ok(_) => {}
        Err(failure) if failure.is_hopeless() || failure.code.as_deref() == Some(INTERNAL_ERROR) => {
            return Err(failure);
        }
        Err(_) => drop(run_anywhere(&*source, &insert(20)).await?),
    }
    for sql in increments {
        run_anywhere(&*source, sql).await?;
    }
    sleep(Duration::from_secs(5)).await;

    cluster.set_destination_faults(false);
    run_anywhere(&*replica, unjam).await.map(drop)
}

async fn catch_up(cluster: &SimCluster) {
    let deadline = Instant::now() + PATIENCE;
    while let Err(problem) = check_subscriber(cluster).await {
        if Instant::now() > deadline {
            return cluster.monitor().report("applied_once", &format!("{problem:#}"));
        }
        sleep(Duration::from_secs(1)).await;
    }
    while let Err(problem) = check_feeds(cluster).await {
        if Instant::now() > deadline {
            return cluster.monitor().report("sink_keeps_order", &format!("{problem:#}"));
        }
        sleep(Duration::from_secs(1)).await;
    }
}

/// Creates what is missing. Any step may have an unknown outcome.
async fn start(cluster: &SimCluster) -> Result<(), Failure> {
    let (source, replica) = (cluster.database(), cluster.database_named("replica"));
    let ports = Vec::from_iter((1..=source.nodes()).map(|port| port.to_string()));
    let address = format!("host={} port={}", vec!["node"; ports.len()].join(","), ports.join(","));
    let subscribe = format!(
        "CREATE SUBSCRIPTION s CONNECTION '{address} dbname=postgres sslmode=disable' PUBLICATION p WITH (create_slot = false)"
    );
    let slot = "pg_logical_slot_peek_binary_changes('s', NULL, 1, 'proto_version', '1', 'publication_names', 'p')";
    let feed = "CREATE CHANGEFEED FOR change_counters INTO 'nodelocal://1/feed' WITH batch_messages = '1'";

    unless(&*source, "SELECT FROM pg_database WHERE datname = 'replica'", "CREATE DATABASE replica").await?;
    unless(&*source, "SELECT FROM pg_publication", "CREATE PUBLICATION p FOR TABLE change_counters, change_rows")
        .await?;
    if run_anywhere(&*replica, "SELECT FROM pg_subscription").await?.is_empty() {
        run_anywhere(&*replica, &changes::TABLES.replace("TABLE", "TABLE IF NOT EXISTS")).await?;
        let complete = format!("SELECT count(*) FROM {slot}");
        unless(&*source, &complete, "SELECT pg_create_logical_replication_slot('s', 'pgoutput')").await?;
        once(&*replica, &subscribe).await?;
    }

    // The sink is on the first node, which may be gone for good.
    match unless(&*source, "SHOW CHANGEFEED JOBS", feed).await {
        Err(failure) if failure.code.as_deref() == Some(SYSTEM_ERROR) && cluster.has_lost_nodes() => Ok(()),
        result => result,
    }
}

/// Runs a statement unless a query returns a row.
async fn unless(database: &dyn Database, query: &str, sql: &str) -> Result<(), Failure> {
    if once(database, query).await.is_ok_and(|rows| !rows.is_empty()) {
        return Ok(());
    }
    once(database, sql).await.map(drop)
}

/// Runs a statement on the first node that is up.
async fn once(database: &dyn Database, sql: &str) -> Result<Rows, Failure> {
    let mut connected = database.connect(0).await;
    for node in 1..database.nodes() {
        if connected.is_err() {
            connected = database.connect(node).await;
        }
    }
    connected?.run(sql).await
}

async fn check_subscriber(cluster: &SimCluster) -> Result<()> {
    start(cluster).await?;
    let replica = cluster.database_named("replica");
    let (copied, original) =
        (run_anywhere(&*replica, CONTENTS).await?, run_anywhere(&*cluster.database(), CONTENTS).await?);
    let status = run_anywhere(&*replica, "SELECT state, error FROM pg_subscription_status").await?;
    ensure!(
        copied == original,
        "the subscriber has {} of {} rows, or other ones: {status:?}",
        copied.len(),
        original.len()
    );

    // A table has all its rows a moment before it is ready.
    let unready = run_anywhere(&*replica, "SELECT srsubstate FROM pg_subscription_rel WHERE srsubstate <> 'r'").await?;
    ensure!(unready.is_empty(), "the subscriber's tables remain in the states {unready:?}: {status:?}");
    Ok(())
}

/// The first deliveries of each counter must rise by one, from its scanned row up to its value. A lost answer may have
/// left several changefeeds.
async fn check_feeds(cluster: &SimCluster) -> Result<()> {
    let mut feeds: BTreeMap<String, BTreeMap<String, u64>> = BTreeMap::new();
    for (name, contents) in cluster.destination_files().await {
        let job = name.split('-').nth(1).context("a file has no job")?;
        let counters = feeds.entry(job.to_owned()).or_default();
        for line in str::from_utf8(&contents)?.lines() {
            let message: Value = serde_json::from_str(line)?;
            let (row, id) = (&message["after"], message["after"]["id"].to_string());
            let value = row["n"].as_u64().context("a message has no counter")?;
            ensure!(counters.contains_key(&id) || message["op"] == "r", "{name} has {row} before its scanned row");
            let last = counters.entry(id).or_insert(value);
            ensure!(value <= *last + 1, "{name} has {row} after the value {last}");
            *last = value.max(*last);
        }
    }

    // The files go to the first node.
    if cluster.has_lost_nodes() {
        return Ok(());
    }
    let database = cluster.database();
    let rows = run_anywhere(&*database, "SELECT id, n FROM change_counters").await?;
    let values =
        BTreeMap::from_iter(rows.into_iter().filter_map(|row| Some((row[0].clone()?, row[1].as_ref()?.parse().ok()?))));
    let jobs = run_anywhere(&*database, "SHOW CHANGEFEED JOBS").await?;
    ensure!(!feeds.is_empty() && feeds.values().all(|feed| *feed == values), "got {feeds:?} of {values:?}: {jobs:?}");
    Ok(())
}
