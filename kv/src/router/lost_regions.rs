//! Requests for a range whose quorum is in unreachable regions: they fail promptly, unless a follower can serve them.

use std::time::Duration;

use bytes::Bytes;
use clock::Timestamp;

use super::cache::CachedRange;
use super::request_state::RequestState;
use super::{Routed, Router, Verdict, spans};
use crate::api::{BatchRequest, BatchResponse, KvError, error_detail};
use crate::descriptor::RangeDescriptor;

/// Keeps callers that retry without a pause from spinning.
const REFUSAL_PAUSE: Duration = Duration::from_millis(20);

/// Limits the wait of a follower that passes a read on to a lease that it cannot get.
const FOLLOWER_TIMEOUT_MS: u64 = 2_000;

/// Snapshots that are offered to a read of bounded staleness are rounded down to this. It has no leaseholder to fall back
/// on, so it should not spend its attempts on small steps.
const SNAPSHOT_STEP_NS: u64 = 1_000_000_000;

impl Router {
    /// The unreachable voters of the cached range that contains the key, if the others are no quorum.
    pub(crate) fn lost_voters_at(&self, key: &[u8]) -> Option<Vec<u64>> {
        let regions = Some(&self.registry.regions).filter(|regions| regions.is_any_lost())?;
        let range = self.cache.lock().get(key)?;
        regions.lost_quorum(&range.descriptor)
    }

    /// Refuses a commit before any part of it is sent, so that its outcome is known.
    pub(super) async fn check_commit(&self, batch: &BatchRequest, state: &RequestState) -> Result<(), KvError> {
        for request in &batch.requests {
            let key = spans::span_of(&batch.header, request)?.start;
            let range = self.range_of(&key, state).await?;
            if self.registry.regions.lost_quorum(&range.descriptor).is_some() {
                let _ = self.relearn(&range, state).await;
                self.check_quorum(&self.range_of(&key, state).await?.descriptor, key).await?;
            }
        }
        Ok(())
    }

    /// Takes the place of [`Router::send_to_range`] for a range that seems to have lost its quorum.
    pub(super) async fn send_without_quorum(
        &self,
        range: &CachedRange,
        batch: &BatchRequest,
        state: &RequestState,
    ) -> Result<BatchResponse, Routed> {
        if (batch.header.historical || batch.header.inconsistent)
            && !batch.header.reads_backfill
            && batch.only_reads()
            && let Some(response) = self.read_at_followers(range, batch, state).await?
        {
            return Ok(response);
        }

        // The cached replicas may have moved away before the outage.
        let newest = self.relearn(range, state).await?.descriptor;
        if newest.generation <= range.descriptor.generation {
            self.check_quorum(&newest, needed_key(batch, &newest)).await.map_err(Routed::Failed)?;
        }
        Err(Routed::Replan)
    }

    /// Returns the range that a batch is waiting for, once that loses its quorum.
    pub(super) async fn until_quorum_lost(&self, state: &RequestState) -> std::sync::Arc<RangeDescriptor> {
        let regions = &self.registry.regions;
        loop {
            regions.newly_lost.notified().await;
            if let Some(range) = state.range().filter(|range| regions.lost_quorum(range).is_some()) {
                return range;
            }
        }
    }

    /// The error of a batch that was under way when its range lost its quorum.
    pub(super) fn interrupted(&self, batch: &BatchRequest, range: &RangeDescriptor, state: &RequestState) -> KvError {
        match self.refusal(range, needed_key(batch, range)) {
            Some(error) if state.perhaps_applied() => KvError::ambiguous(error.to_string()),
            Some(error) => error,
            None => state.give_up(&self.registry),
        }
    }

    async fn read_at_followers(
        &self,
        range: &CachedRange,
        batch: &BatchRequest,
        state: &RequestState,
    ) -> Result<Option<BatchResponse>, Routed> {
        let mut read = batch.clone();
        read.header.timeout_ms = state.remaining_ms().min(FOLLOWER_TIMEOUT_MS);
        read.header.follower_read = batch.header.historical;
        // A follower that is behind then says so, instead of looking for the leaseholder.
        read.header.min_timestamp = batch.header.historical.then_some(Timestamp::MIN);

        for node in self.reachable_replicas(&range.descriptor) {
            match self.try_node(node, range, &read, state).await {
                Verdict::Answer(response) => return Ok(Some(response)),
                Verdict::Failed(KvError::NotClosed(mut offer)) => {
                    let Some(min) = batch.header.min_timestamp.filter(|min| *min <= offer.actual) else { continue };
                    offer.actual =
                        min.max(Timestamp::new(offer.actual.wall_ns / SNAPSHOT_STEP_NS * SNAPSHOT_STEP_NS, 0));
                    return Err(Routed::Failed(KvError::NotClosed(offer)));
                }
                Verdict::Failed(error) => return Err(Routed::Failed(error)),
                Verdict::Replan => return Err(Routed::Replan),
                Verdict::Elsewhere(_) => {}
            }
        }
        Ok(None)
    }

    /// The nodes of a range's replicas outside unreachable regions, nearest first.
    pub(super) fn reachable_replicas(&self, range: &RangeDescriptor) -> Vec<u64> {
        let own = self.transport.node_id().0;
        let nodes = range.voters().chain(range.non_voters()).map(|replica| replica.node_id);
        let mut nodes = Vec::from_iter(nodes.filter(|node| !self.registry.regions.is_lost(*node)));
        nodes.sort_by_key(|node| (*node != own, !self.registry.is_live(*node), self.registry.distance(*node)));
        nodes
    }

    async fn check_quorum(&self, range: &RangeDescriptor, key: Bytes) -> Result<(), KvError> {
        let Some(error) = self.refusal(range, key) else { return Ok(()) };
        tokio::time::sleep(REFUSAL_PAUSE).await;
        Err(error)
    }

    fn refusal(&self, range: &RangeDescriptor, key: Bytes) -> Option<KvError> {
        let missing_nodes = self.registry.regions.lost_quorum(range)?;
        let regions = self.registry.regions.names(&missing_nodes);
        let noun = if regions.len() == 1 { "region" } else { "regions" };
        let message = format!("no quorum without the unreachable {noun} \"{}\"", regions.join("\", \""));
        Some(KvError::Unavailable(error_detail::Unavailable { range_id: range.range_id, message, missing_nodes, key }))
    }
}

/// The first key of a batch in a range.
fn needed_key(batch: &BatchRequest, range: &RangeDescriptor) -> Bytes {
    let spans = batch.requests.iter().filter_map(|request| spans::span_of(&batch.header, request).ok());
    spans.map(|span| span.start).find(|key| range.contains(key)).unwrap_or_else(|| range.start.clone())
}
