//! Replicas that do not vote. They go where the zone's constraints lack replicas once the voters stand, and otherwise far from the others.
//!
//! One moves by a step that adds and a step that drops. Where a voter is needed on its node, it becomes that voter without a snapshot.

use super::shares::RECEIVED_MAX;
use super::{Action, Decision, DiskRoom, Look, NodeHealth, NodeView, choose};

/// Non-voters that are missing, too many, or in the wrong place.
pub(super) fn change(look: &Look<'_>) -> Option<Decision> {
    let range = look.range;
    if (range.non_voters == 0 && look.non_voters.is_empty()) || !look.learners.is_empty() {
        return None;
    }
    let placed = look.non_voters.iter().filter_map(|id| Some((*id, look.view_of(*id)?)));
    let (kept, lost): (Vec<_>, Vec<_>) = placed.partition(|(_, node)| may_stay(look, node));
    let voters = look.voters.iter().filter_map(|id| look.view_of(*id));
    let all: Vec<&NodeView> = voters.chain(kept.iter().map(|(_, node)| *node)).collect();
    let without = |gone: &NodeView| all.iter().copied().filter(|node| node.node_id != gone.node_id).collect::<Vec<_>>();
    let is_free = |node: &&NodeView| {
        choose::takes_copies(node) && may_stay(look, node) && range.descriptor.replica_on(node.node_id).is_none()
    };
    let best = |others: &[&NodeView], suits: &dyn Fn(&NodeView) -> bool| {
        let free = look.cluster.nodes().iter().filter(is_free).filter(|node| suits(node));
        free.min_by_key(|node| {
            (cost(look, node, others), node.room, choose::load(look, node), choose::preference(look, node))
        })
    };
    let add = |node: &NodeView, reason: String| Some(Decision::new(Action::AddNonVoter { node: node.node_id }, reason));
    let drop = |id: u64, reason: &str| Some(Decision::new(Action::DropLearners { replicas: vec![id] }, reason));
    if kept.len() < range.non_voters
        && let Some(node) = best(&all, &|_| true)
    {
        return add(node, format!("{} non-voters of {}", kept.len(), range.non_voters));
    }
    let is_on_its_way = |id: &u64| !look.is_ready(*id) && !look.is_stuck(*id);
    if look.non_voters.len() > range.non_voters && kept.iter().any(|(id, _)| is_on_its_way(id)) {
        return Some(Decision::new(Action::Wait, "a non-voter is catching up"));
    }
    if let Some((id, _)) = lost.first() {
        return drop(*id, "the non-voter's node is dead, is being decommissioned, or is outside the zone");
    }
    if kept.len() > range.non_voters {
        let needed = |node: &NodeView| {
            let (_, shared, is_scarce, is_apart) = cost(look, node, &without(node));
            (lacking(look, &without(node)), std::cmp::Reverse((shared, is_scarce, is_apart)))
        };
        return drop(kept.iter().min_by_key(|(_, node)| needed(node))?.0, "more non-voters than the zone asks for");
    }
    kept.iter().find_map(|(_, from)| {
        let others = without(from);
        let here = cost(look, from, &others);
        let is_better = |to: &NodeView| {
            let there = cost(look, to, &others);
            let has_room = to.room == DiskRoom::Ample || to.room == from.room;
            let is_paced = from.room != DiskRoom::Scarce || to.receiving < RECEIVED_MAX;
            (there.0, there.1) < (here.0, here.1) || (there < here && has_room && is_paced)
        };
        let to = best(&others, &is_better)?;
        add(to, format!("the non-voter on n{} is better on n{}", from.node_id, to.node_id))
    })
}

fn may_stay(look: &Look<'_>, node: &NodeView) -> bool {
    node.health != NodeHealth::Dead && !node.is_leaving && look.range.zone.constraints.allows(&node.locality)
}

fn lacking(look: &Look<'_>, nodes: &[&NodeView]) -> usize {
    look.range.zone.constraints.lacking(nodes.iter().map(|node| &node.locality))
}

/// What speaks against a non-voter on a node, the weightiest first: what the constraints lack even so, what it has in common with the
/// other replicas, a nearly full disk, and that the neighbour to merge with has none there.
fn cost(look: &Look<'_>, node: &NodeView, others: &[&NodeView]) -> (usize, usize, bool, bool) {
    let mut of_neighbour = look.range.cold_neighbour.iter().flat_map(|left| left.descriptor.non_voters());
    let is_apart = of_neighbour.all(|replica| replica.node_id != node.node_id);
    (lacking(look, &[others, &[node]].concat()), choose::shared(node, others), node.room == DiskRoom::Scarce, is_apart)
}
