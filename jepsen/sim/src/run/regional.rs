//! The phases of a regional workload's run.

use std::time::Duration;

use jepsen_workloads::checker::Verdict;
use jepsen_workloads::history::Recorder;
use jepsen_workloads::workload::{self, Load, Workload};

use super::{RunOptions, liveness};
use crate::cluster::SimCluster;
use crate::nemesis;
use crate::plan::Planned;

const CLIENTS: usize = 12;

/// Returns the verdict, unless the workload could not be set up.
pub(super) async fn run(
    options: &RunOptions,
    workload: &dyn Workload,
    cluster: &SimCluster,
    plan: &[Planned],
) -> Option<Verdict> {
    let database = &*cluster.database();
    // Operations take about as long again as the pause.
    let pause = Duration::from_millis(500 * CLIENTS as u64 / options.rate.max(1));
    let load = Load { clients: CLIENTS, duration: options.duration, seed: options.seed, pause };
    let recorder = Recorder::new();
    let faults = async {
        cluster.set_reads_followers(true);
        nemesis::carry_out(cluster, plan, options.duration, &recorder).await;
        cluster.set_reads_followers(false);
        Ok(())
    };

    let driven = workload::drive(workload, database, load, &recorder, faults).await;
    let (_, verdict) = driven.map_err(|error| cluster.monitor().report("start", &format!("{error:#}"))).ok()?;
    if verdict.is_valid() {
        liveness::between_regions(cluster, database).await;
    }
    Some(verdict)
}
