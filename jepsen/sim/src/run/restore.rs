//! The second half of the backup workload: a new cluster restores the backups, while its nodes crash now and then.

use std::time::Duration;

use clock::Random;
use jepsen_workloads::checker::Verdict;
use jepsen_workloads::history::History;
use jepsen_workloads::workload::backup;
use tokio::time::sleep;

use super::{RunOptions, founding};
use crate::cluster::SimCluster;
use crate::nemesis;
use crate::strike::Death;

pub(super) async fn run(source: &SimCluster, options: &RunOptions, history: &History, verdict: &mut Verdict) {
    let cluster = source.replace().await;
    if let Err(problem) = founding::in_order(&cluster).await {
        return cluster.monitor().report("start", &problem);
    }

    let random = Random::from_seed(options.seed).fork("faults beside restores");
    let has_faults = options.faults.is_none() && random.chance(0.5);
    cluster.set_destination_faults(has_faults);

    let database = cluster.database();
    tokio::select! {
        biased;
        _ = backup::check_restores(&*database, history, verdict) => {}
        () = crash_nodes(&cluster, &random), if has_faults => {}
    }
}

/// Never returns.
async fn crash_nodes(cluster: &SimCluster, random: &Random) {
    loop {
        sleep(Duration::from_millis(random.range(2_000, 20_000))).await;
        cluster.crash(random.range(0, cluster.len() as u64) as usize, Death::PowerLoss);
        sleep(Duration::from_millis(random.range(0, 2_000))).await;
        nemesis::restart_all(cluster);
    }
}
