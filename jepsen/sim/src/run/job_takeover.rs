//! A staged takeover of a job that copies a snapshot, on a healed cluster.
//!
//! ```text
//!   the job protects its source ─▶ the source and its left neighbour are overwritten, and allowed to merge
//!     ─▶ the job's node freezes ─▶ another node adopts the job ─▶ the first thaws ─▶ the copy equals the snapshot
//! ```
//!
//! Random faults rarely line these events up. Schema changes also repeat their steps harmlessly, which hides a missing
//! fence, so this job records the epoch of every commit.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use async_methods::async_methods;
use bytes::Bytes;
use clock::{Random, Timestamp};
use kv::keys;
use sql::SqlError;
use sql::jobs::{Job, JobKind, NewJob};
use tokio::time::{sleep, timeout};
use txn::{Database, LockStrength, Span, TxnOptions};

use crate::cluster::SimCluster;
use crate::monitor::Monitor;

const KIND: &str = "SNAPSHOT COPY";

/// A table ID that SQL never allocates, and its indexes.
const TABLE: u64 = 1 << 40;
const NEIGHBOUR: u64 = 1;
const SOURCE: u64 = 2;
const TARGET: u64 = 3;
const LAST_EPOCH: u64 = 4;

const KEYS: u8 = 24;
const TIME_PER_KEY: Duration = Duration::from_millis(500);

/// Runs the scenario for a third of the seeds.
pub(super) async fn run(cluster: &SimCluster, seed: u64) {
    if Random::from_seed(seed).fork("job takeover").chance(1.0 / 3.0) && !cluster.has_lost_nodes() {
        let result = timeout(Duration::from_secs(180), take_over(cluster)).await;
        if let Err(problem) = result.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            cluster.monitor().report("liveness", &format!("job takeover: {problem:#}"));
        }
    }
}

async fn take_over(cluster: &SimCluster) -> Result<()> {
    let registries = cluster.job_registries();
    let [(victim, first), _, (observer, jobs), ..] = &registries[..] else { return Ok(()) };
    let Some(admin) = cluster.node(*observer).map(|node| node.admin()) else { return Ok(()) };
    let database = jobs.database();

    // Until it is overwritten, the source has no garbage, so its threshold cannot overtake the new protection.
    for index in [SOURCE, TARGET] {
        retry(async || admin.split_at(key(index, 0)).await).await?;
    }
    retry(async || fill(database, "old").await).await?;
    let snapshot = database.now()?;
    for (_, jobs) in &registries {
        let kind = SnapshotCopy { database: jobs.database().clone(), snapshot, monitor: cluster.monitor().clone() };
        jobs.register(KIND, Arc::new(kind));
    }

    let id = retry(async || first.ensure(NewJob { kind: KIND, ..NewJob::default() }).await).await?;
    while !jobs.get(id).await.is_ok_and(|job| job.progress.done >= 3 || job.status.is_finished()) {
        sleep(TIME_PER_KEY).await;
    }
    retry(async || fill(database, "new").await).await?;
    sleep(Duration::from_secs(3)).await;
    retry(async || admin.unsplit(span(SOURCE, 0, KEYS)).await).await?;
    sleep(Duration::from_secs(2)).await;

    cluster.pause(*victim);
    sleep(Duration::from_secs(9)).await;
    cluster.resume(*victim);

    if let Err(error) = jobs.wait(id).await {
        ensure!(error.code == sql::code::OBJECT_NOT_IN_PREREQUISITE_STATE, error);
        cluster.monitor().report("protection_is_durable", &error.message);
        return Ok(());
    }

    let targets = || (0..KEYS).map(|number| key(TARGET, number)).collect();
    let copy =
        retry(async || database.begin(TxnOptions::default())?.get_many(targets(), LockStrength::None).await).await?;
    if let Some(number) = copy.iter().position(|value| value.as_deref() != Some(b"old")) {
        cluster
            .monitor()
            .report("checkpoint_follows_effect", &format!("key {number} was copied as {:?}", copy[number]));
    }
    Ok(())
}

/// Some seeds disturb commits even after the faults have ended.
async fn retry<T, E>(step: impl AsyncFn() -> Result<T, E>) -> Result<T, E> {
    for _ in 0..10 {
        if let Ok(value) = step().await {
            return Ok(value);
        }
        sleep(Duration::from_millis(200)).await;
    }
    step().await
}

async fn fill(database: &Database, value: &'static str) -> Result<(), txn::Error> {
    for key in [key(NEIGHBOUR, 0), key(SOURCE, 0)] {
        let transaction = database.begin(TxnOptions::default())?;
        transaction.put(key, value.into()).await?;
        transaction.commit().await?;
    }
    Ok(())
}

fn key(index: u64, number: u8) -> Bytes {
    [keys::index_prefix(TABLE, index), vec![number]].concat().into()
}

fn span(index: u64, start: u8, end: u8) -> Span {
    Span { start: key(index, start), end: key(index, end) }
}

/// Copies the snapshot's one source value to every target key, reading it anew each time.
struct SnapshotCopy {
    database: Database,
    snapshot: Timestamp,
    monitor: Monitor,
}

impl SnapshotCopy {
    async fn copy(&self, job: &Job, number: u8) -> Result<(), SqlError> {
        sleep(TIME_PER_KEY).await;
        let past = self.database.begin(TxnOptions { as_of: Some(self.snapshot), ..TxnOptions::default() })?;
        let value = past.get(key(SOURCE, 0), LockStrength::None).await?;

        let epoch = Bytes::copy_from_slice(&job.epoch().to_be_bytes());
        let transaction = self.database.begin(TxnOptions::default())?;
        let last_epoch = transaction.get(key(LAST_EPOCH, 0), LockStrength::Exclusive).await?;
        transaction.put(key(LAST_EPOCH, 0), epoch.clone()).await?;
        transaction.put(key(TARGET, number), value.unwrap_or_default()).await?;
        job.verify(&transaction).await?;
        transaction.commit().await?;

        if last_epoch > Some(epoch) {
            self.monitor.report("claim_fences", &format!("epoch {} committed after a later one", job.epoch()));
        }
        Ok(())
    }
}

#[async_methods]
impl JobKind for SnapshotCopy {
    async fn resume(&self, job: &Job) -> Result<(), SqlError> {
        job.protect(vec![span(SOURCE, 0, KEYS)], self.snapshot).await?;

        let done = job.progress().await?.spans;
        for number in 0..KEYS {
            for missing in done.missing(&span(TARGET, number, number + 1)) {
                job.complete_span(&missing, 1, self.copy(job, number)).await?;
            }
        }
        Ok(())
    }

    /// A failure ends the simulation, so the partial copy can stay.
    async fn revert(&self, _: &Job) -> Result<(), SqlError> {
        Ok(())
    }
}
