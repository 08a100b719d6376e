//! A rolling upgrade beside the faults of a run, and the checkers of its invariants.
//!
//! An "old" node runs today's code, limited to an earlier cluster version. That tests the protocol; real binaries of
//! the previous release are tested by `jepsen upgrade`.

use std::time::Duration;

use kv::engine::Engine;
use kv::liveness::Membership;
use kv::store::StoreIdentity;
use kv::version::{ClusterVersion, Feature};

use super::{SimCluster, Standing};
use crate::strike::Death;

const NEW: ClusterVersion = ClusterVersion::NEWEST;

/// How many seconds a healthy, fully upgraded cluster may take to finalize.
const FINALIZE_SECONDS_MAX: u32 = 30;

impl SimCluster {
    /// Whether this run includes a rolling upgrade.
    pub(crate) fn upgrades(&self) -> bool {
        self.shared.settings.upgrades
    }

    /// The version that this run upgrades from.
    pub(super) fn old_version(&self) -> ClusterVersion {
        let is_oldest = self.shared.random.fork("old version").chance(0.5);
        if is_oldest { ClusterVersion::OLDEST } else { ClusterVersion(NEW.0 - 1) }
    }

    /// Upgrades the first node, rolls it back, and upgrades all nodes. In half of the runs the last one is away for
    /// long enough to be missed. Ends before `duration` does.
    pub(crate) async fn roll_upgrade(&self, duration: Duration) {
        let settings = &self.shared.settings;
        if !settings.upgrades {
            return;
        }

        let last = settings.nodes - 1;
        let steps = [(0, NEW), (0, self.old_version())].into_iter().chain((0..last).map(|index| (index, NEW)));
        for (index, binary) in steps {
            self.replace_binary(index, binary, Duration::ZERO).await;
            tokio::time::sleep(duration * 2 / 5 / (last as u32 + 2)).await;
        }

        let is_missed = self.shared.random.fork("upgrade").chance(0.5);
        self.replace_binary(last, NEW, if is_missed { duration / 2 } else { Duration::ZERO }).await;
    }

    async fn replace_binary(&self, index: usize, binary: ClusterVersion, downtime: Duration) {
        // A node that a fault keeps down is left to that fault.
        let was_running = matches!(self.standing(index), Standing::Up | Standing::Starting);
        self.crash(index, Death::Kill);
        tokio::time::sleep(downtime).await;

        self.monitor().note(&format!("node {} gets a binary of version {binary}", index + 1));
        self.shared.slots.lock()[index].binary = binary;
        // The end of another fault may have started the former binary meanwhile.
        if was_running || self.standing(index) != Standing::Down {
            self.crash(index, Death::Kill);
            let cluster = self.clone();
            self.spawn("upgrade", async move { drop(cluster.start_node(index).await) });
        }
    }

    /// Checks `old_until_finalized` and `finalize_is_fenced` against the stores of all founding members, running or not.
    pub(super) fn check_versions(&self) {
        if !self.shared.settings.upgrades {
            return;
        }

        let stores: Vec<(usize, StoreIdentity)> = (self.engines().into_iter())
            .filter_map(|(index, _, engine)| Some((index, StoreIdentity::load(&*engine.snapshot()).ok()??)))
            .collect();
        for (index, own) in &stores {
            let Some(admin) = self.node(*index).map(|node| node.admin()) else { continue };
            if own.active_version < NEW.0 && admin.require(Feature { name: "the newest gate", since: NEW }).is_ok() {
                self.monitor().report("old_until_finalized", &format!("a gate is open on n{}", own.node_id));
            }

            let nodes = admin.nodes();
            // A node that has not read the heartbeats yet does not know who was decommissioned either.
            let members = nodes.iter().filter(|node| node.status.is_some() && node.membership == Membership::Active);
            for member in members {
                let id = member.descriptor.node_id;
                let Some((other, theirs)) = stores.iter().find(|(_, store)| store.node_id == id) else { continue };
                let binary = self.shared.slots.lock()[*other].binary;
                let is_founding = *other < self.shared.settings.nodes && self.shared.slots.lock()[*other].lost == 0;
                let is_fenced_early = own.format_version > binary.0;
                let is_active_early = own.active_version > theirs.format_version;
                if is_founding && (is_fenced_early || is_active_early) {
                    let witness = format!("{own:?} has left behind {theirs:?}, whose binary has version {binary}");
                    self.monitor().report("finalize_is_fenced", &witness);
                }
            }
        }
    }

    /// Once faults have ended, the upgrade is finalized unless a member is gone.
    pub(crate) async fn expect_finalization(&self) {
        let is_pending = |index| {
            self.node(index).map(|node| node.admin()).is_some_and(|admin| {
                let is_whole =
                    admin.nodes().iter().all(|node| node.live || node.membership == Membership::Decommissioned);
                is_whole && admin.cluster_version() < NEW
            })
        };

        for _ in 0..FINALIZE_SECONDS_MAX {
            if !(0..self.len()).any(is_pending) {
                return;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        self.monitor().report("progress", "the upgrade was not finalized although all members are live");
    }
}
