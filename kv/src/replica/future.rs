//! Timestamps ahead of the clock. GLOBAL ranges close them, and their writers bring them to any other range.
//!
//! ```text
//!   clock            closed (GLOBAL only)      future limit   expiration
//!     ├───── lead ─────┤── writes land here ───────┤─────────────┤
//! ```
//!
//! A successor's clock is above all that was served in the present. It knows nothing of the future
//! (`future_is_not_clock`), so a holder replicates a limit before it serves there (`handover_covers_promises`).

use std::time::Duration;

use clock::Timestamp;

use super::Replica;
use super::lease::HeldLease;
use crate::api::{BatchRequest, BatchResponse, KvError, LEAD_MAX, Request, RequestKind};
use crate::clock_error::clock_error;
use crate::mutation::{self, Mutant};
use crate::version::Feature;

impl Replica {
    /// The lead time, if the range is GLOBAL.
    pub(crate) fn lead(&self) -> Option<Duration> {
        self.view.read().descriptor.lead()
    }

    /// How far beyond the clock a GLOBAL range puts its future limit. A failover has to wait that out.
    pub(super) fn global_reach(&self) -> Option<Duration> {
        self.lead().map(|lead| lead + self.lease_duration() * 5 / 8)
    }

    /// The lease, if a timestamp may be served under it. Whoever holds the next lease then writes above that.
    pub(super) fn covering_lease(&self, at: Timestamp) -> Option<HeldLease> {
        // The clock comes first: a start that is taken from it afterwards lies above what it has reached.
        let is_due = self.hlc.time_until(at).ok()?.is_zero();
        if !is_due && !self.may_serve_future() {
            return None;
        }
        let mut lease = self.lease.lock();
        if is_due { lease.serve(at) } else { lease.serve_future(at) }
    }

    /// Whether the lease may have a future limit (`old_until_finalized`). A replica of the previous release would drop
    /// it, and then accept lease changes that the others refuse. The range may show finalization before this node's gate.
    fn may_serve_future(&self) -> bool {
        self.events.cluster_version() >= Feature::REGIONS.since
            || self.lead().is_some()
            || self.lease().future_limit.is_some()
    }

    /// Waits for the clock to reach a timestamp that may not be served ahead of it.
    pub(super) async fn wait_until_servable(&self, at: Timestamp) -> Result<(), KvError> {
        if self.may_serve_future() {
            return Ok(());
        }
        self.hlc.reach(at).await.map_err(|error| clock_error(self.range_id, &error))
    }

    /// Refuses a batch that lies further ahead than any lead time explains. Returns whether it is ahead at all.
    pub(super) fn check_timestamps(&self, batch: &BatchRequest) -> Result<bool, KvError> {
        let header = &batch.header;
        let newest = match &header.txn {
            Some(txn) => txn.read_timestamp.max(txn.write_timestamp),
            None => header.read_timestamp,
        };
        if newest.is_min() {
            return Ok(false);
        }
        if header.historical && newest > self.clock_now()? {
            return Err(KvError::invalid("AS OF SYSTEM TIME lies in the future"));
        }
        if mutation::is(Mutant::FutureAbsorbed) {
            let _ = self.hlc.absorb(newest.min(self.hlc.uncertainty_limit()));
        }

        let ahead = self.hlc.time_until(newest).map_err(|error| clock_error(self.range_id, &error))?;
        if ahead > self.ahead_max() {
            let message = format!("timestamp {newest} is {} ms ahead of this node's clock", ahead.as_millis());
            return Err(KvError::invalid(message));
        }
        Ok(!ahead.is_zero())
    }

    /// The longest lead and travel time, with room for a lease that starts in the future.
    fn ahead_max(&self) -> Duration {
        2 * LEAD_MAX + self.lease_duration()
    }

    /// Tells the coordinator what followers may not know yet. REQUIRES: the batch's latches.
    pub(super) fn note_promises(&self, batch: &BatchRequest, response: &mut BatchResponse) {
        let limit = if self.lead().is_some() { Some(Timestamp::MAX) } else { self.lease().future_limit };
        let Some(limit) = limit else { return };

        // Anything higher is closed only after these latches are released.
        let visible_at = self.concurrency.timestamp_cache().low_water().min(limit).next();
        if batch.requests.iter().any(writes_rows) {
            response.visible_at = Some(visible_at);
        }
        // A follower that lacks a relaxed writer's version cannot find it uncertain, so its readers wait for it.
        if visible_at.wall_ns >= self.hlc.interval().earliest_ns {
            response.observed_strict = None;
        }
    }

    /// Closes the timestamp that lies the lead time ahead, and keeps the lease ahead of that.
    ///
    /// # Errors
    /// `NotLeaseholder`.
    pub(crate) async fn close_ahead(&self, lead: Duration) -> Result<(), KvError> {
        assert!(lead <= LEAD_MAX, "future_is_not_clock: other ranges would refuse a lead of {lead:?}");
        let target = self.clock_now()?.plus(lead);
        let held = self.lease_to_write(target).await?;
        if Some(target.plus(self.lease_duration() / 4)) >= self.lease().future_limit {
            self.extend_in_background(held);
        }
        self.close_until(target).await
    }
}

fn writes_rows(request: &Request) -> bool {
    matches!(request.kind, Some(RequestKind::Put(_) | RequestKind::Delete(_))) || request.run().is_some()
}
