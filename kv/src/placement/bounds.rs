//! Where a range should begin and end.

use super::{Action, Decision, Look, RangeView, choose};
use crate::descriptor::{Freeze, RangeDescriptor};
use crate::directory::{DATA_RANGE_ID, ROOT_END};
use crate::zone::Zone;

/// A range that lies in two zones: until it is split, nothing else can be decided for all of it.
pub(super) fn split_between_zones(look: &Look<'_>) -> Option<Decision> {
    let key = look.range.zone_boundary.clone()?;
    Some(Decision::new(Action::SplitAt { key }, "another zone begins inside the range"))
}

/// A range that is too large, or serves too much.
pub(super) fn split(look: &Look<'_>) -> Option<Decision> {
    let range = look.range;
    let (bytes, limit) = (range.bytes, range.zone.range_max_bytes);
    if bytes > limit && range.descriptor.end != ROOT_END {
        return Some(Decision::new(Action::Split, format!("{bytes} bytes are more than {limit}")));
    }
    let key = range.load_split_key.clone().filter(|key| *key >= ROOT_END)?;
    Some(Decision::new(
        Action::SplitAt { key },
        "it serves more than kv.range_split.load_qps_threshold or load_cpu_threshold",
    ))
}

/// Whether a range of so many bytes is small enough to be merged into its left neighbour, and may be.
pub fn may_merge_left(range: &RangeDescriptor, bytes: u64, zone: &Zone) -> bool {
    range.range_id > DATA_RANGE_ID && !range.is_sticky && bytes < zone.min_bytes()
}

/// A frozen range serves nothing until its merge is decided, whoever began it.
pub(super) fn finish_merge(range: &RangeView) -> Option<Decision> {
    let left = range.descriptor.freeze.as_ref()?.left_range_id;
    Some(Decision::new(Action::Merge, format!("it is frozen for range {left}")))
}

/// A small range beside a cold one: its copies go to the neighbour's nodes, and then it is frozen. Both together stay well below where
/// they would be split again.
pub(super) fn merge(look: &Look<'_>) -> Option<Decision> {
    let (range, neighbour) = (look.range, look.range.cold_neighbour.as_ref()?);
    let (own, left, bytes) = (&range.descriptor, &neighbour.descriptor, range.bytes + neighbour.bytes);
    let is_small = may_merge_left(own, range.bytes, &range.zone) && bytes <= range.zone.range_max_bytes / 4 * 3;
    let is_left_at_rest = left.freeze.is_none() && !left.has_learners();
    if !is_small || !is_left_at_rest || !look.is_at_rest() || left.voters().count() != look.voters.len() {
        return None;
    }
    let reason = format!("it and range {} serve little, and have {bytes} bytes together", left.range_id);
    if left.is_aligned_with(own) {
        // It serves nothing until the slowest replica has followed.
        let follows = |id: &u64| {
            (*id == range.leader || range.heirs.contains(id) || range.caught_up.contains(id))
                && look.view_of(*id).is_some_and(choose::takes_copies)
        };
        let freeze =
            Freeze { left_range_id: left.range_id, left_start: left.start.clone(), left_generation: left.generation };
        return look.voters.union(&look.non_voters).all(follows).then(|| Decision::new(Action::Freeze(freeze), reason));
    }
    let mut nodes = left.voters().filter_map(|replica| look.cluster.node(replica.node_id));
    let node = nodes.find(|node| choose::is_promising(look, node))?.node_id;
    let apart = own.voters().filter(|replica| left.voters().all(|other| other.node_id != replica.node_id));
    // The leader last, since the next one begins anew.
    let movers = apart.map(|replica| replica.replica_id).filter(|id| choose::fits_as_well(look, *id, node));
    let replaces = movers.min_by_key(|id| *id == range.leader)?;
    look.is_well().then(|| Decision::new(Action::Relocate { node, replaces }, reason))
}
