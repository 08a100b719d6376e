//! Reports the ranges that have no quorum, also when the system ranges are among them.

use std::time::Duration;

use super::Shared;
use crate::api::KvError;
use crate::descriptor::RangeDescriptor;
use crate::keys;
use crate::liveness::missing_quorum;
use crate::store::Held;

/// A range without a quorum that this node can reach.
#[derive(Clone, Debug, PartialEq)]
pub struct UnavailableRange {
    /// Bounds and replicas.
    pub descriptor: RangeDescriptor,
    /// The nodes of the voters that do not answer.
    pub missing_nodes: Vec<u64>,
    /// Their regions.
    pub regions: Vec<String>,
}

/// See [`super::Admin::cut_off_from`].
pub(super) fn cut_off_from(shared: &Shared, key: &[u8]) -> Option<(Vec<String>, Duration)> {
    let regions = shared.registry.regions.names(&shared.router.lost_voters_at(key)?);
    Some((regions, Duration::from_millis(shared.registry.cluster().get().cut_off_service_ms)))
}

/// Whether a replica's range has no quorum on live nodes. Such a range has no leader to report it, and may hibernate.
pub(super) fn lacks_quorum(shared: &Shared, held: &Held) -> bool {
    held.is_initialized() && missing_quorum(&held.replica.descriptor(), |node| !shared.registry.is_live(node)).is_some()
}

/// See [`super::Admin::unavailable_ranges`].
pub(super) async fn unavailable_ranges(shared: &Shared) -> Result<Vec<UnavailableRange>, KvError> {
    let regions = &shared.registry.regions;
    // One request reads the heartbeats and the cluster version, which may be in different ranges.
    let read_keys = [keys::node_liveness(shared.identity.node_id), keys::cluster_version()];
    let reads_heartbeats = read_keys.iter().all(|key| shared.router.lost_voters_at(key).is_none());
    let is_missing = |node| regions.is_lost(node) || (reads_heartbeats && !shared.registry.is_live(node));

    let mut unavailable = Vec::new();
    let mut start = keys::meta_scan_start(keys::MIN);
    loop {
        let entries = shared.router.look_up(start.clone(), true, 0).await?;
        start = match entries.last() {
            Some(last) => keys::next(&keys::meta(&last.end)),
            None if start < crate::directory::ROOT_END => crate::directory::ROOT_END.into(),
            None => return Ok(unavailable),
        };
        unavailable.extend(entries.into_iter().filter_map(|descriptor| {
            let missing_nodes = missing_quorum(&descriptor, is_missing)?;
            Some(UnavailableRange { regions: regions.names(&missing_nodes), missing_nodes, descriptor })
        }));
    }
}
