//! The round trips between regions that one attempt takes, for [`crate::api::RegionTrace`].

use crate::api::{Cost, RegionTrips};
use crate::descriptor::RangeDescriptor;
use crate::liveness::{Registry, missing_quorum};

/// The way from `gateway` to `node`, and its rounds of consensus unless a live quorum is in its own region.
pub(super) fn trips(registry: &Registry, gateway: u64, node: u64, range: &RangeDescriptor, cost: Cost) -> RegionTrips {
    let regions = &registry.regions;
    let mut trips = RegionTrips { rounds: regions.are_apart(gateway, node).into(), ..RegionTrips::default() };
    trips.regions.extend(regions.of(node));

    let consensus_rounds = cost.consensus_rounds + cost.lease_waits;
    let is_remote = |voter| regions.are_apart(node, voter);
    if consensus_rounds > 0
        && range.voters().any(|voter| is_remote(voter.node_id))
        && missing_quorum(range, |voter| is_remote(voter) || !registry.is_live(voter)).is_some()
    {
        trips.rounds += consensus_rounds;
        trips.quorum_regions.extend(range.voters().filter_map(|voter| regions.of(voter.node_id)));
    }
    trips
}
