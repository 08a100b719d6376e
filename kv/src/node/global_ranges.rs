//! Keeps the closed timestamps of GLOBAL ranges ahead of every clock (`global_reads_stay_local`).
//!
//! ```text
//!   maintenance   the zone has global_reads ─▶ the leader puts a lead time into the descriptor
//!   each tick     the leader closes now + lead ─▶ one message to each node that has replicas
//! ```
//!
//! A lead that is too short costs redirects, and one that is too long slows writers. Neither changes an answer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;

use super::Shared;
use super::clocks::error_bound;
use crate::api::LEAD_MAX;
use crate::descriptor::{RangeDescriptor, ReplicaDescriptor};
use crate::keys;
use crate::message::{ClosedTimestamps, NodeRequestKind};
use crate::mutation::{self, Mutant};
use crate::replica::Proposer;
use crate::store::Held;
use crate::version::Feature;

/// How often timestamps are closed and sent.
const TICK: Duration = Duration::from_millis(100);
/// How long a tick waits for its closings. One that waits for a write in flight is sent with a later tick.
const GATHERING: Duration = Duration::from_millis(10);
/// The part of the lead that covers syncs, application and scheduling.
const MARGIN: Duration = Duration::from_millis(100);
/// A measured lead replaces the one in force only if they differ by more.
const TOLERANCE_MS: u32 = 40;
/// How long a closing or a message may take. Later ticks do not wait for it.
const TIMEOUT: Duration = Duration::from_secs(1);

impl Shared {
    /// The lead that a range should change to, in milliseconds; 0 if it should stop being GLOBAL.
    pub(super) fn lead_change(&self, range: &RangeDescriptor) -> Option<u32> {
        let zones = self.zones.get().filter(|_| range.freeze.is_none())?;
        if !zones.at(&range.start).global_reads || keys::is_system(&range.start) {
            return (range.lead_ms > 0).then_some(0);
        }
        if zones.boundary_in(range).is_some() || self.registry.gates().active() < Feature::REGIONS.since {
            return None;
        }

        let (lead, tolerance_ms) = match self.registry.cluster().get().global_lead_ms {
            0 => (self.measure_lead(range), TOLERANCE_MS),
            lead_ms => (Duration::from_millis(lead_ms), 0),
        };
        let lead_ms = lead.min(LEAD_MAX).as_millis() as u32;
        (lead_ms.abs_diff(range.lead_ms) > tolerance_ms).then_some(lead_ms)
    }

    /// How old a closed timestamp can be, by a reader's clock, before the next one reaches the farthest replica.
    fn measure_lead(&self, range: &RangeDescriptor) -> Duration {
        let round_trip = |replica: &ReplicaDescriptor| {
            self.registry.round_trip(replica.node_id).filter(|_| self.registry.is_live(replica.node_id))
        };
        let farthest = range.replicas.iter().filter_map(round_trip).max().unwrap_or_default();
        let mut voters = Vec::from_iter(range.voters().filter_map(round_trip));
        voters.sort_unstable();

        let replication = voters.get(range.voters().count() / 2).copied().unwrap_or(farthest);
        let skew = if self.hlc.is_shared() { Duration::ZERO } else { 2 * error_bound(self.hlc.interval()) };
        2 * TICK + replication + farthest / 2 + skew + MARGIN
    }

    /// Changes the lead of a range that is led here, if that is due.
    pub(super) async fn change_lead(&self, held: &Held) {
        let range = held.replica.descriptor();
        let Some(lead_ms) = self.lead_change(&range) else { return };
        let change = held.replica.change_descriptor(RangeDescriptor { lead_ms, ..range });
        let outcome = tokio::time::timeout(self.settings.request_timeout(), change).await;
        tracing::debug!(range = held.replica.range_id(), lead_ms, ?outcome, "proposed a new lead time");
    }

    async fn close_and_push(self: Arc<Self>, led: Vec<Held>) {
        let close = |held: &Held| {
            let replica = held.replica.clone();
            self.tasks.spawn("close ahead", async move {
                let Some(lead) = replica.lead() else { return };
                if let Ok(Err(error)) = tokio::time::timeout(TIMEOUT, replica.close_ahead(lead)).await {
                    tracing::debug!(range = replica.range_id(), %error, "failed to close a future timestamp");
                }
            })
        };
        let closings = Vec::from_iter(led.iter().map(close));
        let _ = tokio::time::timeout(GATHERING, join_all(closings)).await;

        let mut pushes: BTreeMap<u64, ClosedTimestamps> = BTreeMap::new();
        for held in &led {
            let promise = held.replica.promise_closed();
            for replica in held.replica.descriptor().replicas {
                pushes.entry(replica.node_id).or_default().ranges.push(promise);
            }
        }
        pushes.remove(&self.identity.node_id);

        let push = |(node, closed)| self.ask_node(node, NodeRequestKind::PushClosed(closed), TIMEOUT);
        join_all(pushes.into_iter().map(push)).await;
    }
}

/// The loop. It sleeps while the node has no GLOBAL range.
pub(super) async fn run(shared: Arc<Shared>) {
    loop {
        let mut ranges = shared.store.wait_for_global_ranges().await;
        if mutation::is(Mutant::GlobalHibernates) {
            ranges.retain(|held| held.replica.served().requests() > 1.0);
        }

        let (led, followed): (Vec<_>, Vec<_>) = ranges.into_iter().partition(|held| held.log.leader_term().is_some());
        // A group may have been born hibernating, or have lost a quiescent leader.
        followed.iter().for_each(|held| held.log.wake());
        if !led.is_empty() {
            shared.tasks.spawn("push closed", shared.clone().close_and_push(led));
        }
        tokio::time::sleep(TICK).await;
    }
}
