//! A queue of jobs with SKIP LOCKED, a row that is held FOR UPDATE and an advisory lock, on two nodes while the third is killed. Each
//! node is the third in turn, so that once it is the leaseholder.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use jepsen_harness::cluster::{Cluster, Signal};
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;

use super::until;

const WORKERS: usize = 8;
const JOBS: u64 = 120;
const TAKE: &str = "SELECT id FROM jobs WHERE runs = 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED";
const TRY_ADVISORY: &str = "SELECT pg_try_advisory_lock(72707369)";

/// See the module.
pub(super) async fn check(cluster: &mut Cluster) -> Result<String> {
    cluster.connect(0).await?.batch_execute("CREATE TABLE jobs (id int PRIMARY KEY, runs int)").await?;
    let mut failures = 0;
    for victim in 0..3 {
        cluster.wait_until_replicated(Duration::from_secs(30)).await?;
        failures += round(cluster, victim).await.with_context(|| format!("without node {}", victim + 1))?;
        cluster.restart(victim).await?;
    }
    Ok(format!("{} jobs done once each by {WORKERS} workers; {failures} transactions failed", 3 * JOBS))
}

/// Answers how many transactions failed.
async fn round(cluster: &mut Cluster, victim: usize) -> Result<usize> {
    let survivor = |number: usize| (victim + 1 + number % 2) % 3;
    let (holder, rival) = (cluster.connect(survivor(0)).await?, cluster.connect(survivor(1)).await?);
    holder.batch_execute("DELETE FROM jobs").await?;
    holder.batch_execute(&format!("INSERT INTO jobs SELECT g, 0 FROM generate_series(0, {JOBS}) g")).await?;
    let tries = async |client: &Client| anyhow::Ok(client.query_one(TRY_ADVISORY, &[]).await?.get::<_, bool>(0));
    until("the advisory lock is free", async || tries(&holder).await).await?;
    // Job 0 is held throughout: the workers must pass it.
    holder.batch_execute("BEGIN; SELECT FROM jobs WHERE id = 0 FOR UPDATE").await?;
    let workers = try_join_all((0..WORKERS).map(|number| cluster.connect(survivor(number)))).await?;
    let done = AtomicU64::new(0);
    let kill = async {
        while done.load(Ordering::Relaxed) < JOBS / 3 {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        cluster.node_mut(victim).signal(Signal::Kill).await
    };
    let (worked, ()) = tokio::try_join!(try_join_all(workers.iter().map(|worker| work(worker, &done))), kill)?;
    let mut committed = BTreeMap::<i32, u32>::new();
    worked.iter().flat_map(|(jobs, _)| jobs).for_each(|job| *committed.entry(*job).or_default() += 1);
    ensure!(!committed.contains_key(&0), "the job that is held was handed out");
    ensure!(committed.values().all(|times| *times == 1), "a job was done twice: {committed:?}");
    let once: i64 = rival.query_one("SELECT count(*) FROM jobs WHERE runs = 1", &[]).await?.get(0);
    ensure!(u64::try_from(once)? == JOBS, "{once} of {JOBS} jobs were done once");
    ensure!(!tries(&rival).await?, "the advisory lock was granted twice");
    let refused = rival.batch_execute("SELECT FROM jobs WHERE id = 0 FOR SHARE NOWAIT").await.err();
    ensure!(refused.as_ref().and_then(|error| error.code()) == Some(&SqlState::LOCK_NOT_AVAILABLE), "{refused:?}");
    // Both locks go with their session.
    drop(holder);
    rival.batch_execute("SELECT pg_advisory_lock(72707369) FROM jobs WHERE id = 0 FOR UPDATE").await?;
    Ok(worked.iter().map(|(_, failures)| failures).sum())
}

/// Takes jobs until there is none. Answers those that it has committed, and how often it failed.
async fn work(client: &Client, done: &AtomicU64) -> Result<(Vec<i32>, usize)> {
    let (mut jobs, mut failures) = (Vec::new(), 0);
    loop {
        let attempt = async {
            client.batch_execute("BEGIN").await?;
            let job: Option<i32> = client.query_opt(TAKE, &[]).await?.map(|row| row.get(0));
            client.execute("UPDATE jobs SET runs = runs + 1 WHERE id = $1", &[&job]).await?;
            client.batch_execute("COMMIT").await.map(|()| job)
        };
        match attempt.await {
            Ok(None) => return Ok((jobs, failures)),
            Ok(Some(job)) => {
                jobs.push(job);
                done.fetch_add(1, Ordering::Relaxed);
            }
            Err(error) => {
                failures += 1;
                ensure!(failures <= 3, "a worker fails again and again: {error:?}");
                client.batch_execute("ROLLBACK").await?;
            }
        }
    }
}
