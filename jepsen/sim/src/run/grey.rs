//! A run with one long grey failure in an otherwise healthy cluster. Clients must be served while it lasts.

use std::time::Duration;

use anyhow::{Context, Result};
use clock::Random;
use jepsen_workloads::availability;
use jepsen_workloads::history::Recorder;
use tokio::time::sleep;

use super::{RunOptions, liveness};
use crate::cluster::SimCluster;
use crate::nemesis;
use crate::plan::grey::GreyFault;
use crate::plan::{Fault, Planned};

/// The fault begins within this time, and lasts for the run's duration less this time.
const LEAD_MS: u64 = 4_000;

/// For how many seconds the bulk load fills a narrow link. It may have to cross two.
const LOAD_SECONDS: u64 = 4;

/// The load is sent again if the lease moves or its commit is pushed, so it may outlast the usual client timeout.
const LOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// Creates the probes' tables, and waits until every range has all its replicas.
pub(super) async fn prepare(cluster: &SimCluster) -> Result<()> {
    availability::set_up(&*cluster.database()).await?;
    liveness::makes_progress(cluster).await.map_err(anyhow::Error::msg)
}

/// Injects the fault at a leaseholder while probing every node, then heals it.
pub(super) async fn inject(
    cluster: &SimCluster,
    kind: GreyFault,
    options: &RunOptions,
    recorder: &Recorder,
) -> Result<()> {
    let (random, database) = (Random::from_seed(options.seed).fork("grey run"), cluster.database());
    let victim = nemesis::leaseholder(cluster, random.next_u64()).unwrap_or(0);
    let fault = kind.at(victim, cluster.len(), &random);
    let at = Duration::from_millis(random.range(LEAD_MS / 4, LEAD_MS));
    let hold = options.duration.saturating_sub(Duration::from_millis(LEAD_MS));
    let plan = [Planned { number: 0, at, hold, fault: fault.clone() }];

    let load = async {
        let Fault::NarrowLinks(bytes_per_second) = fault else { return Ok(()) };
        sleep(at).await;
        let gateway = random.range(0, cluster.len() as u64) as usize;
        let database = cluster.database_with_timeout(LOAD_TIMEOUT);
        availability::bulk_load(&*database, gateway, LOAD_SECONDS * bytes_per_second).await
    };
    let sick = (kind == GreyFault::DiskStall).then_some(victim);
    let watch = availability::watch(&*database, sick, async {
        sleep(at + hold).await;
        Ok(())
    });
    let ((), loaded, watched) =
        futures::join!(nemesis::carry_out(cluster, &plan, options.duration, recorder), load, watch);

    let gap = loaded.and(watched).and_then(|gap| gap.check()).with_context(|| format!("during {fault:?}"))?;
    cluster.monitor().note(&format!("the longest gap during {fault:?} was {gap:?}"));
    Ok(())
}
