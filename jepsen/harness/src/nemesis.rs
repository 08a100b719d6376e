//! What breaks a cluster of processes or containers while a workload runs on it.
//!
//! ```text
//!   rest ─▶ begin one fault ─▶ hold ─▶ heal it ─▶ rest ─▶ … until the time is up; in the end nothing is broken
//! ```
//!
//! | fault | what is done |
//! |---|---|
//! | `kill` | kill -9 to up to a minority of the nodes, and they are started again |
//! | `pause` | SIGSTOP to one, and SIGCONT; a container is frozen and thawed |
//! | `partition` | one cut off, two halves, halves with a bridge, or a ring where each sees a majority |
//! | `one-way` | what one node sends is lost, or what is sent to it |
//! | `latency` | all links of one node are slow |
//! | `cut-link` | one link is cut, in one direction or both |
//! | `narrow-link` | all links carry 20 Mbit/s, and a bulk load fills them |
//! | `clock` | clocks jump about, each within the bound it promised |
//! | `disk-full` | one node's disk has no room |
//! | `disk-slow` | one node's log takes long to sync |
//! | `disk-stall` | one node's log hangs |
//! | `restart` | all nodes are restarted in turn, each with SIGTERM |
//! | `replace` | a node is killed, its data is removed, and it joins as a new one |
//! | `decommission` | a node is decommissioned, and a new one joins |
//! | `mixed` | any of these that can be done here |
//! | `overload` | other clients offer four times the capacity, beside a bulk load |
//! | `region-kill`, `region-pause` | `kill` or `pause`, for all nodes of a region |
//! | `region-cut`, `region-one-way` | a region is cut off, in both directions or in one |
//! | `region-mixed` | any of these four, `clock` or `restart` |
//! | `every` | all that can be done here, in shuffled rounds; the first node's process is never ended |
//!
//! At most a minority of the nodes is broken at any time, and one fault after another; with more nodes than copies a range may still
//! lose its quorum until the fault is healed.

mod fault;
mod overload;
mod shapes;

use std::time::Duration;

use anyhow::{Result, ensure};
use clock::Random;
use jepsen_workloads::availability::{self, RECOVERY_BOUND};
use jepsen_workloads::history::Recorder;

use crate::cluster::Cluster;
use crate::database::ProcessDatabase;
use fault::Injury;
pub(crate) use fault::check_all_run;

/// The node whose process [`Fault::Every`] never ends, so that a leak has time to show.
pub const SURVIVOR: usize = 0;

/// What is done to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Fault {
    /// Nothing.
    None,
    /// kill -9, and started again.
    Kill,
    /// SIGSTOP, and SIGCONT.
    Pause,
    /// Links are cut both ways.
    Partition,
    /// Links are cut one way.
    OneWay,
    /// Links are slow.
    Latency,
    /// One link is cut, while both ends reach the other nodes.
    CutLink,
    /// Links carry 20 Mbit/s during a bulk load.
    NarrowLink,
    /// Clocks jump, within their bound.
    Clock,
    /// A disk is full.
    DiskFull,
    /// A disk is slow.
    DiskSlow,
    /// A disk hangs.
    DiskStall,
    /// All nodes are restarted in turn.
    Restart,
    /// A node is replaced by a new one.
    Replace,
    /// A node is decommissioned, and a new one joins.
    Decommission,
    /// Any of these.
    Mixed,
    /// Other clients offer four times the capacity, beside a bulk load.
    Overload,
    /// All nodes of a region are killed, and started again.
    RegionKill,
    /// All nodes of a region are stopped, and continued.
    RegionPause,
    /// A region is cut off.
    RegionCut,
    /// A region is cut off in one direction.
    RegionOneWay,
    /// Any fault of a region, clock jumps or a rolling restart.
    RegionMixed,
    /// All of these, in shuffled rounds. The first node's process is never ended.
    Every,
}

impl Fault {
    /// All that can be mixed.
    const SINGLE: [Fault; 14] = [
        Fault::Kill,
        Fault::Pause,
        Fault::Partition,
        Fault::OneWay,
        Fault::Latency,
        Fault::CutLink,
        Fault::NarrowLink,
        Fault::Clock,
        Fault::DiskFull,
        Fault::DiskSlow,
        Fault::DiskStall,
        Fault::Restart,
        Fault::Replace,
        Fault::Decommission,
    ];

    /// The faults of [`Fault::RegionMixed`].
    const REGIONAL: [Fault; 6] =
        [Fault::RegionKill, Fault::RegionPause, Fault::RegionCut, Fault::RegionOneWay, Fault::Clock, Fault::Restart];

    /// Whether it strikes whole regions.
    pub(crate) fn needs_regions(self) -> bool {
        matches!(
            self,
            Fault::RegionKill
                | Fault::RegionPause
                | Fault::RegionCut
                | Fault::RegionOneWay
                | Fault::RegionMixed
                | Fault::Every
        )
    }

    /// Whether it ends the processes of its victims.
    fn ends_processes(self) -> bool {
        matches!(self, Fault::Kill | Fault::RegionKill | Fault::Restart | Fault::Replace | Fault::Decommission)
    }

    /// Its name on the command line.
    pub fn name(self) -> String {
        use clap::ValueEnum;
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }

    /// Whether nodes need disks of limited size for it.
    pub fn needs_volumes(self) -> bool {
        matches!(self, Fault::DiskFull | Fault::Mixed | Fault::Every)
    }

    /// Whether nodes need network namespaces to have it done by the kernel.
    pub fn cuts_links(self) -> bool {
        matches!(self, Fault::Partition | Fault::OneWay | Fault::CutLink | Fault::Mixed | Fault::Every)
            || matches!(self, Fault::RegionCut | Fault::RegionOneWay | Fault::RegionMixed)
    }

    /// Whether nodes need clocks that may be wrong.
    pub fn needs_clock_error(self) -> bool {
        matches!(self, Fault::Clock | Fault::Mixed) || self.needs_regions()
    }
}

/// How long, and how often.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// What is done.
    pub fault: Fault,
    /// For how long all of it goes on.
    pub duration: Duration,
    /// How long each fault is held.
    pub hold: Duration,
    /// What all choices follow from.
    pub seed: u64,
    /// The bound that every clock promised.
    pub clock_error: Duration,
}

/// Breaks the cluster for so long, and heals it.
///
/// # Errors
/// When the cluster does not take it: a process that cannot be started again or that ended by itself, or an outage.
pub async fn run(cluster: &mut Cluster, plan: Plan, recorder: &Recorder) -> Result<()> {
    let outages = inject(cluster, plan, recorder).await?;
    ensure!(outages.is_empty(), "{}", outages.join("; "));
    Ok(())
}

/// Like [`run`], but returns the outages: the faults during which a healthy node's clients went unserved for too long.
pub(crate) async fn inject(cluster: &mut Cluster, plan: Plan, recorder: &Recorder) -> Result<Vec<String>> {
    let random = Random::from_seed(plan.seed).fork("nemesis");
    let end = tokio::time::Instant::now() + plan.duration;
    if plan.fault == Fault::None {
        tokio::time::sleep_until(end).await;
        return check_all_run(cluster).await.map(|()| Vec::new());
    }
    let (kinds, mut round, mut outages) = (kinds(cluster, &plan), Vec::new(), Vec::new());
    // A shorter fault cannot exceed the bound.
    let is_probed = plan.hold > RECOVERY_BOUND && cluster.len() >= 3;
    let database = ProcessDatabase::of(cluster);
    if is_probed || kinds.contains(&Fault::NarrowLink) {
        availability::set_up(&database).await?;
    }
    let rest = plan.hold.min(Duration::from_secs(3));
    skew_clocks(cluster, &plan, &random).await?;
    tokio::time::sleep(rest).await;
    ensure!(!is_probed || tokio::time::Instant::now() + plan.hold < end, "--time leaves no room for one fault");
    while tokio::time::Instant::now() + plan.hold < end {
        if round.is_empty() {
            round.clone_from(&kinds);
        }
        let kind = round.swap_remove(random.range(0, round.len() as u64) as usize);
        let leaseholder = if is_probed { cluster.leaseholder(availability::TABLE).await.ok() } else { None };
        let survivor = (plan.fault == Fault::Every && kind.ends_processes()).then_some(SURVIVOR);
        let injury = Injury::choose(kind, cluster, leaseholder, survivor, &random);
        let (name, detail) = (kind.name(), injury.to_string());
        tracing::info!(fault = name, detail, "begins");
        recorder.fault_begins(&name, detail.as_str());
        injury.begin(cluster).await?;
        let held = injury.hold(cluster, &plan, &random);
        if is_probed && injury.spares_majority() {
            let gap = availability::watch(&database, injury.sick_node(), held).await?;
            println!("{name} {detail}: longest gap on a healthy node {:.1} s", gap.length.as_secs_f64());
            outages.extend(gap.check().err().map(|outage| format!("{name} {detail}: {outage}")));
        } else {
            held.await?;
        }
        injury.heal(cluster).await?;
        recorder.fault_ends(&name, detail.as_str());
        tracing::info!(fault = name, detail, "healed");
        skew_clocks(cluster, &plan, &random).await?;
        tokio::time::sleep(rest).await;
    }
    tokio::time::sleep_until(end).await;
    check_all_run(cluster).await.map(|()| outages)
}

/// The faults that a plan draws from.
pub fn kinds(cluster: &Cluster, plan: &Plan) -> Vec<Fault> {
    let single = Fault::SINGLE.into_iter().filter(|kind| is_possible(cluster, plan, *kind));
    match plan.fault {
        Fault::Mixed => single.collect(),
        Fault::RegionMixed => Fault::REGIONAL.to_vec(),
        Fault::Every => {
            let regional = Fault::REGIONAL.into_iter().filter(|kind| kind.needs_regions());
            single.chain(regional).chain([Fault::Overload]).collect()
        }
        one => vec![one],
    }
}

/// Beside faults of regions, puts each clock near one end of its bound. A restart resets it.
async fn skew_clocks(cluster: &Cluster, plan: &Plan, random: &Random) -> Result<()> {
    if !plan.fault.needs_regions() {
        return Ok(());
    }
    let offset_us = plan.clock_error.as_micros() as i64 * 9 / 10;
    for node in 0..cluster.len() {
        cluster.node(node).set_clock_offset(if random.chance(0.5) { offset_us } else { -offset_us }).await?;
    }
    Ok(())
}

fn is_possible(cluster: &Cluster, plan: &Plan, kind: Fault) -> bool {
    match kind {
        Fault::DiskFull => cluster.node(0).volume().is_some(),
        Fault::Clock => !plan.clock_error.is_zero(),
        // What the dead node held must find room elsewhere.
        Fault::Replace | Fault::Decommission => cluster.len() > 3,
        _ => true,
    }
}
