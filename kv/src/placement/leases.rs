//! Which replica should hold the lease: one that the zone prefers; of those
//! one near where the requests come from, best of all on the very node that most of them come
//! through, which saves each of them a way; then one on a node that holds few.

use super::balance::{WORTH_MIN, leases_on};
use super::{Action, Decision, Look, NodeView, RangeLoad, choose};

/// Requests a second below which it does not matter where they come from.
const FOLLOWED_MIN: f64 = 1.0;

/// By which part of the requests more must come through a node than through the leaseholder's, for the lease to go there; and for it not to
/// leave.
const THROUGH_MIN: f64 = 0.6;

/// By how much of the way from another place to the same one requests must come nearer on the average, for the lease to follow them.
const NEARER_MIN: f64 = 0.25;

/// Requests a second below which it does not matter which node they come through: of a few requests, most come through one node by chance.
const FOLLOWED_TO_NODE_MIN: f64 = 5.0;

/// By which part measured rates go up and down. A move must be worth it even so.
const JITTER: f64 = 0.5;

/// A lease under which a node serves more than this part of its requests is not the one to give away: that would disturb the most
/// clients, and only make another node the busy one.
const DOMINANT: f64 = 0.75;

/// A lease goes to its home region before the replicas do. Reads are local at once, and snapshots stay within the region.
pub(super) fn bring_home(look: &Look<'_>) -> Option<Decision> {
    if look.range.zone.home_region.is_some() && look.is_at_rest() { prefer(look) } else { None }
}

/// A lease that the zone prefers elsewhere.
pub(super) fn prefer(look: &Look<'_>) -> Option<Decision> {
    let here = rank(look, look.view_of(look.range.leader)?);
    let better = heirs(look).into_iter().filter(|node| rank(look, node) < here);
    // Lease counts lag, so all ranges of a table would choose the same node by them.
    let node = better.min_by_key(|node| (rank(look, node), choose::preference(look, node)))?.node_id;
    let reason = format!("the zone prefers leases in {}", look.range.zone.lease_preferences);
    Some(Decision::new(Action::TransferLease { node, follows: true }, reason))
}

fn rank(look: &Look<'_>, node: &NodeView) -> usize {
    look.range.zone.lease_preferences.rank(&node.locality)
}

/// A lease that would be better elsewhere, though all is well as it is.
pub(super) fn balance(look: &Look<'_>) -> Option<Decision> {
    // The next leader would begin anew to find out whether a learner gets anywhere.
    let load = known_load(look).filter(|_| look.learners.iter().all(|id| look.is_ready(*id)))?;
    let here = look.view_of(look.range.leader)?;
    let heirs = heirs(look);
    follow(load, here, &heirs).or_else(|| even_out(look, load, here, &heirs))
}

/// What it is worth for leases, and the requests that come with them, to move the leader's copy and its lease from one node to another.
/// Nothing, as long as another voter would do: a lease moves for less than a copy.
pub(super) fn worth_beside(look: &Look<'_>, from: &NodeView, to: &NodeView) -> f64 {
    let Some(load) = known_load(look) else { return 0.0 };
    let worth = worth(look, load, from, to);
    let is_near = || is_as_near(load, from, to) && rank(look, to) <= rank(look, from);
    let would_do = |heir: &&NodeView| is_as_near(load, from, heir) && self::worth(look, load, from, heir) >= WORTH_MIN;
    if worth > 0.0 && (!is_near() || heirs(look).iter().any(would_do)) { 0.0 } else { worth }
}

fn known_load<'v>(look: &Look<'v>) -> Option<&'v RangeLoad> {
    look.range.load.as_ref().filter(|_| look.range.holds_lease && !look.range.is_joint)
}

/// The nodes of the voters that could take the lease over, and that the zone prefers no less.
fn heirs<'v>(look: &Look<'v>) -> Vec<&'v NodeView> {
    let heirs = look.voters.iter().filter(|id| look.range.heirs.contains(id));
    let here = look.view_of(look.range.leader).map_or(usize::MAX, |node| rank(look, node));
    let may =
        |node: &&NodeView| choose::takes_copies(node) && !choose::loses_copies(look, node) && rank(look, node) <= here;
    heirs.filter_map(|id| look.view_of(*id)).filter(may).collect()
}

fn worth(look: &Look<'_>, load: &RangeLoad, from: &NodeView, to: &NodeView) -> f64 {
    look.cluster.leases.worth(leases_on(from), leases_on(to), [1.0, load.requests])
        - look.cluster.leases.level([0.0, JITTER * load.requests], [1.0, load.requests])
}

fn is_as_near(load: &RangeLoad, from: &NodeView, to: &NodeView) -> bool {
    load.nearness(to) > load.nearness(from) - NEARER_MIN / 2.0 && load.through(to) > load.through(from) - THROUGH_MIN
}

/// To where the requests come from.
fn follow(load: &RangeLoad, here: &NodeView, heirs: &[&NodeView]) -> Option<Decision> {
    if load.requests < FOLLOWED_MIN {
        return None;
    }
    let near_here = load.nearness(here);
    let nearer = |node: &NodeView| load.nearness(node) - near_here;
    let more = |node: &NodeView| load.through(node) - load.through(here);
    let to = |node: u64, reason: String| Some(Decision::new(Action::TransferLease { node, follows: true }, reason));
    let by_nearness = |one: &&&NodeView, other: &&&NodeView| {
        nearer(one).total_cmp(&nearer(other)).then(more(one).total_cmp(&more(other)))
    };
    let nearest = heirs.iter().max_by(by_nearness)?;
    if nearer(nearest) >= NEARER_MIN {
        let (node, share) = (nearest.node_id, (100.0 * nearer(nearest)).round());
        return to(node, format!("requests come from nearer to n{node}, by {share} % of the way"));
    }
    if load.requests < FOLLOWED_TO_NODE_MIN {
        return None;
    }
    let gateway = heirs.iter().find(|node| more(node) >= THROUGH_MIN && nearer(node) > -NEARER_MIN / 2.0)?;
    let (node, share) = (gateway.node_id, (100.0 * load.through(gateway)).round());
    to(node, format!("{share} % of the requests come through n{node}"))
}

/// To a node that holds fewer leases or serves fewer requests, and is as near.
fn even_out(look: &Look<'_>, load: &RangeLoad, here: &NodeView, heirs: &[&NodeView]) -> Option<Decision> {
    if load.requests >= FOLLOWED_MIN && load.requests > DOMINANT * here.requests as f64 {
        return None;
    }
    let worth = |node: &NodeView| worth(look, load, here, node);
    let may = |node: &&&NodeView| look.range.openings.leases.contains(&node.node_id) && is_as_near(load, here, node);
    let best = heirs.iter().filter(may).max_by(|one, other| worth(one).total_cmp(&worth(other)))?;
    (worth(best) >= WORTH_MIN).then(|| {
        let reason = format!(
            "n{} holds {} leases and serves {} requests a second, n{} {} and {}",
            here.node_id, here.leases, here.requests, best.node_id, best.leases, best.requests
        );
        Decision::new(Action::TransferLease { node: best.node_id, follows: false }, reason)
    })
}
