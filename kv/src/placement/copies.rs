//! How many copies there should be, and where.

use super::shares::RECEIVED_MAX;
use super::{Action, Decision, DiskRoom, Look, NodeView, choose};

/// Copies that are missing, or too many.
pub(super) fn change(look: &Look<'_>) -> Option<Decision> {
    let (range, voters) = (look.range, &look.voters);
    let lost = look.lost_voters().len();
    let live = voters.len() - lost;
    if live == range.target && look.learners.is_empty() && lost == 0 {
        return None;
    }
    let (candidates, promising) = (choose::candidates(look), choose::promising(look));
    let reachable = live + look.learners.len() + candidates.len();
    let aim = largest_odd(range.target.min(reachable)).max(voters.len().min(range.target));
    // Nodes where a learner got nowhere are tried again as soon as the others do not suffice. A learner that gets nowhere is as good as
    // one there, and counts with them.
    let hopeful = look.learners.iter().filter(|id| !look.is_stuck(**id)).count();
    let suffice = live + hopeful + promising.len() >= aim;
    let (there, candidates) =
        if suffice { (live + hopeful, promising) } else { (live + look.learners.len(), candidates) };
    if there < aim && !candidates.is_empty() {
        let reason = match lost {
            0 => format!("{} voters of {}", voters.len(), range.target),
            _ => format!("{lost} voters are on nodes that are dead, being decommissioned, or outside the zone"),
        };
        let nodes = choose::best(look, candidates, aim - there);
        return Some(Decision::new(Action::Add { nodes }, reason));
    }
    if look.learners.is_empty() && voters.len() > range.target {
        let voters = choose::stayers(look, range.target);
        return Some(Decision::new(Action::ChangeVoters { voters }, "more voters than the target"));
    }
    None
}

/// Voters outside a restricted home that has no node for them at present. Residency outranks the number of replicas.
pub(super) fn confine(look: &Look<'_>) -> Option<Decision> {
    let zone = &look.range.zone;
    if zone.home_region.is_none() || !zone.constraints.is_confining() || !look.learners.is_empty() {
        return None;
    }
    let is_inside = |id: &u64| look.view_of(*id).is_none_or(|node| zone.constraints.allows(&node.locality));
    let voters = Vec::from_iter(look.voters.iter().copied().filter(is_inside));
    let live = voters.iter().filter(|id| look.view_of(**id).is_some_and(choose::takes_copies)).count();
    (voters.len() < look.voters.len() && live > look.range.target / 2).then(|| {
        Decision::new(Action::ChangeVoters { voters }, format!("no replica may stay outside {}", zone.constraints))
    })
}

/// A copy that the zone wants elsewhere, though it may be where it is.
pub(super) fn conform(look: &Look<'_>) -> Option<Decision> {
    let zone = &look.range.zone;
    if look.misfit(look.voter_localities()) == 0 || !look.is_well() {
        return None;
    }
    let helps = |node: &&NodeView| node.receiving < RECEIVED_MAX && choose::fits_better(look, node);
    let node = choose::best(look, choose::promising(look).into_iter().filter(helps).collect(), 1).pop()?;
    let replaces = choose::mover(look, look.cluster.node(node)?, false)?;
    let goal = zone.survival_goal.map(|goal| format!("survival goal {}, ", goal.name())).unwrap_or_default();
    let reason = format!(
        "the zone has {goal}constraints {}, voter constraints {} and lease preferences {}",
        zone.constraints, zone.voter_constraints, zone.lease_preferences
    );
    Some(Decision::new(Action::Relocate { node, replaces }, reason))
}

/// A copy that would be better elsewhere, though all is well as it is.
pub(super) fn spread(look: &Look<'_>) -> Option<Decision> {
    let range = look.range;
    if range.openings.copies.is_empty() || !look.is_well() {
        return None;
    }
    let open = range.openings.copies.iter().filter_map(|node| look.cluster.node(*node));
    // Not in the place of a non-voter, which would have to go elsewhere in turn.
    let open = open.filter(|node| range.descriptor.replica_on(node.node_id).is_none());
    let may = |node: &&NodeView| choose::is_promising(look, node) && choose::mover(look, node, false).is_some();
    let node = choose::best(look, open.filter(may).collect(), 1).pop()?;
    let to = look.cluster.node(node)?;
    let replaces = choose::mover(look, to, false)?;
    let from = look.view_of(replaces)?;
    let words = |node: &NodeView| {
        let place = if node.locality.tiers.is_empty() { String::new() } else { format!(" ({})", node.locality) };
        let room = if node.room == DiskRoom::Scarce { " on a nearly full disk" } else { "" };
        format!("n{}{place} has {} copies of {} MiB in all{room}", node.node_id, node.replicas, node.bytes >> 20)
    };
    Some(Decision::new(Action::Move { node, replaces }, format!("{}, {}", words(from), words(to))))
}

fn largest_odd(count: usize) -> usize {
    if count.is_multiple_of(2) { count.saturating_sub(1) } else { count }
}
