//! One fault, begun, held and healed.

use std::fmt;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clock::Random;
use jepsen_workloads::availability::{self, RECOVERY_BOUND};

use super::shapes::{self, Cuts};
use super::{Fault, Plan};
use crate::cluster::{Cluster, Signal};
use crate::database::ProcessDatabase;

/// What is left of a full disk, in bytes.
const LEFT_BYTES: u64 = 1 << 20;
/// Bounds of how slow a slow link is, each way, in milliseconds.
const DELAY_MS: (u64, u64) = (50, 300);
/// Bounds of how slow a slow disk is, in milliseconds.
const SYNC_MS: (u64, u64) = (20, 200);
/// How long a sync of a stalled disk takes, unless it is healed.
const STALL: Duration = Duration::from_secs(3_600);
/// The bandwidth of a narrow link: 20 Mbit/s.
const NARROW_BYTES_PER_SECOND: u64 = 2_500_000;
/// How often clocks jump while that fault is held.
const JUMP_INTERVAL: Duration = Duration::from_millis(500);
/// How long the copies of a node that was replaced may take to be made anew.
const HEAL_TIMEOUT: Duration = Duration::from_secs(120);

/// A fault with its victims.
pub(super) struct Injury {
    kind: Fault,
    victims: Vec<usize>,
    cuts: Cuts,
    shape: &'static str,
    amount: Duration,
    /// The ID that the first victim had when it was chosen.
    victim_id: u64,
}

impl fmt::Display for Injury {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.shape.is_empty() {
            let cut: Vec<String> = self.cuts.iter().map(|(from, to)| format!("{}>{}", from + 1, to + 1)).collect();
            return write!(f, "{}: {}", self.shape, cut.join(" "));
        }
        let victims: Vec<String> = self.victims.iter().map(|node| format!("n{}", node + 1)).collect();
        write!(f, "{}", victims.join(" "))?;
        if !self.amount.is_zero() {
            write!(f, " by {} ms", self.amount.as_millis())?;
        }
        Ok(())
    }
}

impl Injury {
    /// The `survivor` is no victim, nor is its region as a whole.
    pub fn choose(
        kind: Fault,
        cluster: &Cluster,
        victim: Option<usize>,
        survivor: Option<usize>,
        random: &Random,
    ) -> Injury {
        let (nodes, config) = (cluster.len(), cluster.config());
        let mut victim = victim.unwrap_or_else(|| random.range(0, nodes as u64) as usize);
        while survivor.is_some_and(|spared| {
            spared == victim || (kind.needs_regions() && config.region_of(spared) == config.region_of(victim))
        }) {
            victim = random.range(0, nodes as u64) as usize;
        }

        let region = Vec::from_iter((0..nodes).filter(|node| config.region_of(*node) == config.region_of(victim)));
        let others = Vec::from_iter((0..nodes).filter(|node| !region.contains(node)));
        let between = |(least, most): (u64, u64)| Duration::from_millis(random.range(least, most + 1));
        let mut injury = Injury {
            kind,
            victims: vec![victim],
            cuts: Cuts::new(),
            shape: "",
            amount: Duration::ZERO,
            victim_id: cluster.node_id(victim),
        };
        match kind {
            Fault::Kill => {
                let minority = (nodes as u64 - 1) / 2;
                let count = random.range(1, minority.max(1) + 1) as usize;
                injury.victims = (0..count).map(|step| (victim + step) % nodes).collect();
            }
            Fault::Partition => (injury.shape, injury.cuts) = shapes::partition(nodes, random),
            Fault::OneWay => (injury.shape, injury.cuts) = shapes::one_way(nodes, random),
            Fault::CutLink => (injury.shape, injury.cuts) = ("link", shapes::single_link(victim, nodes, random)),
            Fault::RegionKill => (injury.kind, injury.victims) = (Fault::Kill, region),
            Fault::RegionPause => (injury.kind, injury.victims) = (Fault::Pause, region),
            Fault::RegionCut => {
                (injury.shape, injury.cuts) = ("region", &links(&region, &others) | &links(&others, &region))
            }
            Fault::RegionOneWay if random.chance(0.5) => {
                (injury.shape, injury.cuts) = ("outgoing", links(&region, &others))
            }
            Fault::RegionOneWay => (injury.shape, injury.cuts) = ("incoming", links(&others, &region)),
            Fault::Latency => injury.amount = between(DELAY_MS),
            Fault::DiskSlow => injury.amount = between(SYNC_MS),
            Fault::Clock | Fault::Restart | Fault::NarrowLink => injury.victims = (0..nodes).collect(),
            _ => {}
        }
        injury.victims.retain(|victim| Some(*victim) != survivor);
        injury
    }

    /// The node that cannot be expected to serve, if there is exactly one.
    pub fn sick_node(&self) -> Option<usize> {
        match (self.kind, &self.victims[..]) {
            (Fault::Kill | Fault::Pause | Fault::DiskSlow | Fault::DiskStall, [victim]) => Some(*victim),
            _ => None,
        }
    }

    /// Whether every range certainly keeps a healthy, connected majority.
    pub fn spares_majority(&self) -> bool {
        self.sick_node().is_some() || matches!(self.kind, Fault::CutLink | Fault::NarrowLink | Fault::Overload)
    }

    pub async fn begin(&self, cluster: &mut Cluster) -> Result<()> {
        for victim in self.victims.iter().copied() {
            match self.kind {
                Fault::Kill => cluster.node_mut(victim).signal(Signal::Kill).await?,
                Fault::Pause => cluster.node_mut(victim).signal(Signal::Stop).await?,
                Fault::Latency => slow_down(cluster, victim, self.amount).await?,
                Fault::DiskSlow => cluster.node(victim).set_sync_delay(self.amount).await?,
                Fault::DiskStall => cluster.node(victim).set_sync_delay(STALL).await?,
                Fault::NarrowLink => cluster.set_bandwidth(victim, Some(NARROW_BYTES_PER_SECOND)).await?,
                Fault::DiskFull => {
                    cluster.node(victim).volume().context("the node's disk is not limited")?.fill(LEFT_BYTES)?;
                }
                _ => {}
            }
        }
        for (from, to) in &self.cuts {
            cluster.set_cut(*from, *to, true).await?;
        }
        Ok(())
    }

    /// Lets it last, or does what takes its time.
    pub async fn hold(&self, cluster: &mut Cluster, plan: &Plan, random: &Random) -> Result<()> {
        let end = tokio::time::Instant::now() + plan.hold;
        match self.kind {
            Fault::Clock => {
                let bound_us = plan.clock_error.as_micros() as u64;
                while tokio::time::Instant::now() < end {
                    for node in 0..cluster.len() {
                        let offset_us = random.range(0, 2 * bound_us + 1) as i64 - bound_us as i64;
                        cluster.node(node).set_clock_offset(offset_us).await?;
                    }
                    tokio::time::sleep(JUMP_INTERVAL).await;
                }
            }
            Fault::DiskStall if plan.hold > RECOVERY_BOUND => {
                tokio::time::sleep(RECOVERY_BOUND).await;
                let health = cluster.node(self.victims[0]).http("GET", "/health").await;
                ensure!(health.is_err(), "{self} reports good health although its disk has stalled");
                tokio::time::sleep_until(end).await;
            }
            Fault::NarrowLink => {
                // The load crosses up to two links in turn, and fills each for a third of the fault.
                let bytes = NARROW_BYTES_PER_SECOND * plan.hold.as_secs() / 3;
                let database = ProcessDatabase { timeout: HEAL_TIMEOUT + plan.hold, ..ProcessDatabase::of(cluster) };
                availability::bulk_load(&database, random.range(0, cluster.len() as u64) as usize, bytes).await?;
                tokio::time::sleep_until(end).await;
            }
            Fault::Restart => {
                for victim in &self.victims {
                    cluster.node_mut(*victim).signal(Signal::Terminate).await?;
                    cluster.restart(*victim).await?;
                    tokio::time::sleep(Duration::from_millis(500)).await;
                }
            }
            Fault::Replace => {
                for victim in &self.victims {
                    cluster.replace(*victim).await?;
                }
            }
            Fault::Decommission => cluster.decommission_and_replace(self.victims[0]).await?,
            Fault::Overload => super::overload::hold(cluster, plan.hold).await?,
            _ => tokio::time::sleep_until(end).await,
        }
        Ok(())
    }

    pub async fn heal(&self, cluster: &mut Cluster) -> Result<()> {
        for victim in self.victims.iter().copied() {
            match self.kind {
                Fault::Kill => cluster.restart(victim).await?,
                Fault::Pause => cluster.node_mut(victim).signal(Signal::Continue).await?,
                Fault::Latency => slow_down(cluster, victim, Duration::ZERO).await?,
                Fault::Clock => cluster.node(victim).set_clock_offset(0).await?,
                Fault::DiskSlow => cluster.node(victim).set_sync_delay(Duration::ZERO).await?,
                Fault::DiskStall => {
                    let has_exited = cluster.node(victim).set_sync_delay(Duration::ZERO).await.is_err();
                    if has_exited {
                        cluster.restart(victim).await?;
                    }
                }
                Fault::NarrowLink => cluster.set_bandwidth(victim, None).await?,
                Fault::DiskFull => {
                    cluster.node(victim).volume().context("the node's disk is not limited")?.free()?;
                }
                Fault::Replace => {
                    // The cluster must repair its ranges before anybody tells it that the node is gone.
                    cluster.wait_until_replicated(HEAL_TIMEOUT).await?;
                    cluster.node_command(victim, &["decommission", &self.victim_id.to_string()]).await?;
                }
                Fault::Decommission => cluster.wait_until_replicated(HEAL_TIMEOUT).await?,
                _ => {}
            }
        }
        for (from, to) in &self.cuts {
            cluster.set_cut(*from, *to, false).await?;
        }
        Ok(())
    }
}

fn links(senders: &[usize], receivers: &[usize]) -> Cuts {
    senders.iter().flat_map(|from| receivers.iter().map(move |to| (*from, *to))).collect()
}

async fn slow_down(cluster: &mut Cluster, victim: usize, delay: Duration) -> Result<()> {
    for other in (0..cluster.len()).filter(|other| *other != victim) {
        cluster.set_delay(victim, other, delay).await?;
        cluster.set_delay(other, victim, delay).await?;
    }
    Ok(())
}

/// Every process still runs: none panicked or was aborted by itself.
pub(crate) async fn check_all_run(cluster: &mut Cluster) -> Result<()> {
    for index in 0..cluster.len() {
        let node = cluster.node_mut(index);
        if !node.is_running().await {
            bail!("node {} has ended by itself:\n{}", index + 1, node.log_tail());
        }
        if node.log_contains("panicked at") {
            bail!("node {} has panicked:\n{}", index + 1, node.log_tail());
        }
    }
    Ok(())
}
