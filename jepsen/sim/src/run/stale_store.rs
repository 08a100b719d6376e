//! The last phase of some runs: a node restarts on a store that has lost writes, and is replaced as the manual says.
//!
//! ```text
//!   image ─▶ write ─▶ power loss ─▶ start on the image, or without log or engine ─▶ it must stop
//!         ─▶ start on an empty store ─▶ decommission the old ID ─▶ the write is still there
//! ```
//!
//! The phase begins on a healed cluster, because the loss of a store is survivable only if its ranges have all their
//! other replicas. That no other fault makes a sound store look stale is checked by the liveness phase of every run.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clock::Random;
use jepsen_workloads::client::run_anywhere;
use kv::engine::MemoryEngine;
use kv::liveness::Membership;
use raft_groups::NodeId;
use raft_groups::disk::SimDir;
use tokio::time::sleep;

use super::liveness::everybody_runs;
use crate::cluster::{SimCluster, Standing};
use crate::nemesis;
use crate::plan::{Fault, Planned};
use crate::strike::Death;

/// The share of runs that have this phase.
const CHANCE: f64 = 0.2;

/// Time for every node to exchange marks with every other, and to sync them.
const WITNESSED_WITHIN: Duration = Duration::from_secs(6);

/// Bounds the whole phase, in virtual time.
const BOUND: Duration = Duration::from_secs(240);

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Runs the phase if the seed draws it and the cluster can afford to lose a store.
pub(super) async fn run(cluster: &SimCluster, seed: u64, plan: &[Planned]) {
    let random = Random::from_seed(seed).fork("stale store");
    // A zone may then ask for more replicas than there are nodes, and no node may be decommissioned.
    let has_random_zones = plan.iter().any(|planned| matches!(planned.fault, Fault::ZoneStorm(_)));
    if !random.chance(CHANCE) || has_random_zones || !is_healthy(cluster) {
        return;
    }

    match tokio::time::timeout(BOUND, lose_and_replace(cluster, &random)).await {
        Ok(Ok(())) => {}
        Ok(Err(problem)) => cluster.monitor().report("store_remembers", &format!("{problem:#}")),
        Err(_) => cluster.monitor().report("progress", "a node with a stale store was not replaced"),
    }
}

fn is_healthy(cluster: &SimCluster) -> bool {
    let sample = cluster.sample();
    let is_usable = |index| {
        let members = cluster.node(index).map(|node| node.admin().nodes()).unwrap_or_default();
        !cluster.is_full_for_good(index) && members.iter().all(|member| member.membership == Membership::Active)
    };
    sample.is_complete
        && sample.has_copies(cluster.kv_settings().replication_target)
        && !cluster.has_lost_nodes()
        && (0..cluster.len()).all(is_usable)
}

async fn lose_and_replace(cluster: &SimCluster, random: &Random) -> Result<()> {
    let victim = usize::try_from(random.range(0, cluster.len() as u64))?;
    let id = cluster.node(victim).context("the node is down")?.node_id();
    let database = cluster.database();
    let sql = async |statement: &str| {
        run_anywhere(&*database, statement).await.map_err(|failure| anyhow::anyhow!("{statement}: {failure}"))
    };

    if random.chance(0.5) {
        cluster.crash(victim, Death::Kill);
    }
    let (old_log, old_engine) = cluster.image(victim);
    everybody_runs(cluster).await.map_err(anyhow::Error::msg)?;
    sql("INSERT INTO alive VALUES (-1) ON CONFLICT DO NOTHING").await?;
    sleep(WITNESSED_WITHIN).await;

    cluster.crash(victim, Death::PowerLoss);
    // Lets the last answers of the intact store leave.
    sleep(POLL_INTERVAL).await;
    let (log, engine) = cluster.image(victim);
    let (what, log, engine) = match random.range(0, 6) {
        0 => ("without its log", SimDir::new(random.fork("log")), engine),
        1 => ("without its engine", log, MemoryEngine::new()),
        2 => ("on an older log", old_log, engine),
        _ => ("on an older image", old_log, old_engine),
    };
    cluster.monitor().note(&format!("node {} restarts {what}", victim + 1));
    cluster.monitor().store_lost_writes(NodeId(id));
    cluster.restore(victim, log, engine);
    expect_refusal(cluster, victim, id, random.chance(0.5)).await?;

    cluster.lose(victim);
    everybody_runs(cluster).await.map_err(anyhow::Error::msg)?;
    let admin = cluster.node(victim).context("the replacement is down")?.admin();
    for membership in [Membership::Decommissioning, Membership::Decommissioned] {
        while let Err(error) = admin.set_membership(id, membership).await {
            cluster.monitor().note(&format!("n{id} is not {} yet: {error}", membership.word()));
            sleep(POLL_INTERVAL).await;
        }
    }

    ensure!(sql("SELECT node FROM alive WHERE node = -1").await?.len() == 1, "an acknowledged row is lost");
    Ok(())
}

/// Starts the stale node, which must stop without having counted as live. If it `starts_first`, all other nodes lose
/// power before, so that no witness answers while it starts.
async fn expect_refusal(cluster: &SimCluster, victim: usize, id: u64, starts_first: bool) -> Result<()> {
    let peer = (victim + 1) % cluster.len();
    let known_start = || {
        let members = cluster.node(peer)?.admin().nodes();
        members.into_iter().find(|member| member.descriptor.node_id == id).map(|member| member.descriptor.started)
    };
    let start_before = known_start();

    if starts_first {
        (0..cluster.len()).for_each(|index| cluster.crash(index, Death::PowerLoss));
        let starting = cluster.clone();
        cluster.spawn("stale start", async move { drop(starting.start_node(victim).await) });
        sleep(WITNESSED_WITHIN / 2).await;
    }
    nemesis::restart_all(cluster);
    sleep(WITNESSED_WITHIN).await;

    // A node whose clock was once fenced takes longer to start.
    let is_starting = |index| cluster.standing(index) == Standing::Starting;
    while (0..cluster.len()).any(is_starting) {
        sleep(POLL_INTERVAL).await;
    }
    ensure!(cluster.standing(victim) == Standing::Down, "n{id} runs on a store that has lost synced writes");
    ensure!(known_start() <= start_before, "node {} took n{id} on its stale store for live", peer + 1);
    Ok(())
}
