//! After the online DDL workload, no job, protected timestamp or key of an unpublished or dropped index remains.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jepsen_workloads::client::run_anywhere;
use kv::keys;
use tokio::time::{Instant, sleep};
use txn::{ScanRequest, Span, TxnOptions};

use crate::cluster::SimCluster;

const PATIENCE: Duration = Duration::from_secs(60);

pub(super) async fn check(cluster: &SimCluster) {
    let deadline = Instant::now() + PATIENCE;
    while let Err(problem) = look(cluster).await {
        if Instant::now() > deadline {
            return cluster.monitor().report("jobs_leave_nothing", &format!("{problem:#}"));
        }
        sleep(Duration::from_secs(1)).await;
    }
}

async fn look(cluster: &SimCluster) -> Result<()> {
    let (_, jobs) = cluster.job_registries().pop().context("no node runs")?;
    for job in sql::jobs::list(jobs.database(), true).await? {
        // The workload misses an internal error if the job's client was gone by then.
        let is_broken = job.error().is_some_and(|error| error.code == sql::code::INTERNAL_ERROR);
        ensure!(job.status.is_finished() && !is_broken, "{job:?}");
    }

    let scan = async |Span { start, end }| {
        jobs.database().begin(TxnOptions::default())?.scan(&ScanRequest::over(start, end)).await
    };
    let mut protections = scan(keys::system_span(b'p')).await?.rows;
    protections.retain(|row| !keys::is_reader_protection(&row.key) && row.key != keys::change_log_protection());
    ensure!(protections.is_empty(), "protected timestamps remain: {protections:?}");

    // A lost node's readers hold garbage collection back until the node counts as dead.
    if cluster.has_lost_nodes() && cluster.kv_settings().protection_ms_max > 0 {
        return Ok(());
    }

    let sql = "SELECT indrelid FROM pg_index WHERE indrelid = 'evolving'::regclass";
    let indexes = run_anywhere(&*cluster.database(), sql).await?;
    let table_id = indexes.iter().flatten().flatten().next().context("the table has no index")?.parse()?;
    let prefix = keys::table_prefix(table_id);

    let rows = scan(Span { end: keys::prefix_end(&prefix), start: prefix.into() }).await?.rows;
    let stored: BTreeSet<u64> = rows
        .iter()
        .filter_map(|row| Some(sql::catalog::owning_index_id(keys::decode_index_prefix(&row.key)?.1)))
        .collect();
    ensure!(stored.len() == indexes.len(), "the table has {} indexes, but keys in {stored:?}", indexes.len());
    Ok(())
}
