//! The garbage collection queue: when a range led here is looked through for old versions and records, and up to where.
//!
//! The zone says how long versions are kept, and [protected timestamps](super::protection) may keep them longer. The work itself is the
//! replica's ([`Replica::run_gc`](crate::replica::Replica::run_gc)).

use std::time::Duration;

use super::Shared;
use crate::store::Held;

/// Whether it is time to collect garbage, and worth it; if so, it is taken for done.
pub(super) fn is_due(shared: &Shared, held: &Held) -> bool {
    let interval = Duration::from_millis(shared.settings.gc_interval_ms);
    gc_ttl(shared, held)
        .is_some_and(|ttl| held.replica.is_gc_due(ttl, shared.threshold_limit(&held.replica.descriptor(), ttl)))
        && shared.maintenance.take_collection(held.replica.range_id(), shared.wall_now(), interval)
}

/// Collects what is due in the range. What fails is tried again at a later look.
pub(super) async fn process(shared: &Shared, held: &Held) {
    if let Some(ttl) = gc_ttl(shared, held)
        && let Err(error) = held.replica.run_gc(ttl, shared.threshold_limit(&held.replica.descriptor(), ttl)).await
    {
        tracing::debug!(range_id = held.replica.range_id(), %error, "garbage was not collected");
    }
}

/// How long the range keeps old versions; `None` unless it is known to lie in one zone.
fn gc_ttl(shared: &Shared, held: &Held) -> Option<Duration> {
    let (zones, descriptor) = (shared.zones.get()?, held.replica.descriptor());
    zones.boundary_in(&descriptor).is_none().then(|| zones.at(&descriptor.start).gc_ttl)
}
