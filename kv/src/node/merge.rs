//! A merge as the leader of the right range drives it; [`crate::replica`] has the protocol.
//!
//! ```text
//!   small and cold for long ─▶ the left neighbour, too? ─▶ copies to its nodes ─▶ freeze ─▶ every node prepares ─▶ the left one decides
//! ```
//!
//! All that counts is in the frozen descriptor: whoever leads next goes on from there.

use std::time::Duration;

use super::range_info::MEASURE_TIMEOUT;
use super::{Shared, system_ranges};
use crate::api::{DecideMerge, FrozenRange, KvError, RequestKind, ResponseKind};
use crate::descriptor::{Freeze, RangeDescriptor};
use crate::message::NodeRequestKind;
use crate::mutation::{self, Mutant};
use crate::placement::{self, Neighbour};
use crate::replica::{RangeState, Replica};
use crate::store::CATCH_UP_TIMEOUT;
use crate::{directory, keys, limits};

/// A range is cold below this part of what it would be split for: two of them stay well below that.
const COLD_PART: f64 = 0.25;

impl Shared {
    /// Whether a range has been small and cold for long enough to look at its left neighbour.
    pub(super) fn is_merge_due(&self, replica: &Replica) -> bool {
        let (range, after_ms) = (replica.descriptor(), self.registry.cluster().get().merge_after_ms);
        let bytes = u64::try_from(replica.stats().total_bytes()).unwrap_or(0);
        let may_merge = self.zones.get().is_some_and(|zones| {
            !zones.is_boundary(&range.start)
                && !system_ranges::starts_at_boundary(&range)
                && placement::may_merge_left(&range, bytes, zones.at(&range.start))
        });
        let served = replica.served();
        if after_ms == 0 || !may_merge || !self.is_cold(served.requests(), served.busy_ms) {
            self.maintenance.forget_cold(range.range_id);
            return false;
        }
        // Neighbours that froze at the same time would be in each other's way.
        let jitter_ms = (range.range_id + range.generation).wrapping_mul(0x9e37_79b9_7f4a_7c15) % after_ms.div_ceil(2);
        let now = self.wall_now();
        self.maintenance.cold_since(range.range_id, now).plus(Duration::from_millis(after_ms + jitter_ms)) <= now
    }

    fn is_cold(&self, requests: f64, busy_ms: f64) -> bool {
        self.registry.cluster().get().heat(requests, busy_ms) < COLD_PART
    }

    /// The left neighbour, if a merge is due, that one is cold as well, and its replicas agree on its descriptor. The next
    /// look is due after as long again.
    pub(super) async fn cold_neighbour(&self, replica: &Replica) -> Option<Neighbour> {
        if !self.is_merge_due(replica) {
            return None;
        }
        let own = replica.descriptor();
        self.maintenance.forget_cold(own.range_id);
        let entries =
            directory::lookup(&*self.router, keys::meta(&own.start), self.settings.liveness_interval_ms).await;
        let entry = entries.ok()?.into_iter().next()?;
        let asked = entry.replicas.iter().map(|copy| self.measure_at(copy.node_id, entry.range_id, MEASURE_TIMEOUT));
        let answers: Vec<_> = futures::future::join_all(asked).await.into_iter().collect::<Option<_>>()?;
        let is_cold = answers.iter().all(|left| self.is_cold(left.requests, left.busy_ms));
        // The frozen range would serve nothing while it waits for a replica that lags, and then give up.
        if answers.windows(2).any(|pair| pair[0].descriptor != pair[1].descriptor) {
            return None;
        }
        let left = answers.into_iter().next_back()?;
        // The higher threshold will hold for both: one from a zone that kept less must not cut the other's past short.
        let ttl = self.zones.get()?.at(&own.start).gc_ttl;
        let merged = RangeDescriptor { start: entry.start.clone(), ..own.clone() };
        let kept_from = match mutation::is(Mutant::MergeIgnoresProtection) {
            true => self.wall_now().minus(ttl),
            false => self.store.protections.read().threshold_limit(&merged, ttl),
        };
        let keeps_past = left.gc_threshold.max(replica.gc_threshold()) <= kept_from;
        let descriptor = left.descriptor.filter(|left| left.end == own.start && is_cold && keeps_past)?;
        // An earlier release could split at a key that is too long for a merge's writes. The range would stay frozen.
        limits::check_local(&descriptor.start).and(limits::check_local(&own.start)).ok()?;
        Some(Neighbour { descriptor, bytes: left.bytes })
    }

    /// Freezes a range, if it still has this descriptor.
    pub(super) async fn freeze(
        &self,
        replica: &Replica,
        range: RangeDescriptor,
        freeze: Freeze,
    ) -> Result<(), KvError> {
        // Whoever has a stale replica of it must find it there, to learn that it is gone.
        directory::repair(&*self.router, &range, self.settings.liveness_interval_ms).await?;
        replica.change_descriptor(RangeDescriptor { freeze: Some(Box::new(freeze)), ..range }).await
    }

    /// Has a frozen range merged if all its nodes are ready, and thaws it once it cannot be.
    pub(super) async fn finish_merge(&self, replica: &Replica) -> Result<(), KvError> {
        let RangeState { descriptor, stats, gc_threshold, lease, newest_write, .. } = replica.state();
        let Some(freeze) = &descriptor.freeze else { return Ok(()) };
        let prepared = descriptor.replicas.iter().map(|copy| self.prepare_merge_on(copy.node_id, &descriptor));
        let commit = mutation::is(Mutant::MergeWithoutCatchUp) || futures::future::try_join_all(prepared).await.is_ok();
        let right = FrozenRange {
            descriptor: descriptor.clone(),
            stats,
            gc_threshold,
            locks: replica.export_locks(&[]),
            future_limit: lease.future_limit.map(|limit| limit.max(lease.start)),
            newest_write,
        };
        let request = DecideMerge { key: freeze.left_start.clone(), right, commit };
        let response = self.send_one(RequestKind::DecideMerge(Box::new(request))).await?;
        match response.responses.into_iter().next().and_then(|response| response.kind) {
            Some(ResponseKind::Merged(true)) => {
                self.store.told_of_merge(descriptor.range_id);
                Ok(())
            }
            Some(ResponseKind::Merged(false)) => {
                replica.change_descriptor(RangeDescriptor { freeze: None, ..descriptor }).await
            }
            _ => Err(KvError::invalid("the merge was answered with something else")),
        }
    }

    async fn prepare_merge_on(&self, node: u64, right: &RangeDescriptor) -> Result<(), String> {
        let prepared = if node == self.identity.node_id {
            self.store.prepare_merge(right).await
        } else {
            self.ask_node(node, NodeRequestKind::PrepareMerge(right.clone()), CATCH_UP_TIMEOUT).await.map(drop)
        };
        prepared.inspect_err(|reason| {
            tracing::info!(range = right.range_id, node, reason, "replica is not ready for a range merge")
        })
    }
}
