//! Keeps closing the timestamps of every range that spans regions, whether or not anybody reads or writes it.
//!
//! A region that is cut off can serve only what was closed before. So once an interval, each node closes the ranges whose
//! last lease it has and tells their replicas, with two messages to each peer. `replica::idle_closing` has the protocol.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clock::Timestamp;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use shortcuts::Shortcut;
use tokio::time::{sleep, timeout};

use super::Shared;
use crate::message::{ClosedDelta, ClosedDeltaAnswer, ClosedTimestamps, NodeAnswerKind, NodeRequestKind};
use crate::replica::{ClosedTimestamp, Proposer};
use crate::store::Held;
use crate::version::Feature;
use crate::zone::Zones;

const INTERVAL: Duration = Duration::from_secs(1);

/// A node with at most this many replicas halves the interval. Even a first read at `follower_read_timestamp()` is then local.
const FEW_REPLICAS: usize = 256;

/// How long a round waits for writes under way. A range that takes longer is left to the next round.
const WRITES_TIMEOUT: Duration = Duration::from_millis(500);

/// The most ranges that take over the lease of an absent node in one round.
const TAKEOVERS_MAX: usize = 4;

const DELTAS: Feature = Feature::v6("differences of closed timestamps");

/// A shorter list is sent whole. A difference that does not fit costs a second round trip.
const DELTA_RANGES_MIN: usize = 16;

/// A promise that waits for a quorum.
struct Unconfirmed {
    held: Held,
    promise: ClosedTimestamp,
    /// The number of confirmations that it still needs.
    missing: usize,
}

/// The loop.
pub(super) async fn run(shared: Arc<Shared>) {
    let registry = &shared.registry;
    loop {
        let next = sleep(if shared.store.count() <= FEW_REPLICAS { INTERVAL / 2 } else { INTERVAL });
        if registry.regions.are_several()
            && registry.gates().active() >= Feature::REGIONS.since
            && registry.cluster().get().cut_off_service_ms > 0
            && let Some(zones) = shared.zones.get()
        {
            close_all(&shared, &zones).await;
        }
        next.await;
    }
}

/// The promises at whose index this node's log ends.
pub(super) fn confirm(shared: &Shared, mut asked: ClosedTimestamps) -> ClosedTimestamps {
    asked.ranges.retain(|promise| is_at_index(shared, promise));
    asked
}

/// Confirms or learns the promises that another node has sent as a difference.
pub(super) fn answer_delta(shared: &Shared, from: u64, delta: ClosedDelta) -> ClosedDeltaAnswer {
    let is_question = delta.is_question;
    let Some(ranges) = shared.closed_streams.decode(from, delta) else { return ClosedDeltaAnswer::default() };
    if !is_question {
        shared.learn_closed(ClosedTimestamps { ranges });
        return ClosedDeltaAnswer { is_understood: true, unconfirmed: Vec::new() };
    }

    let unconfirmed = ranges.iter().filter(|promise| !is_at_index(shared, promise)).map(|promise| promise.range_id);
    ClosedDeltaAnswer { is_understood: true, unconfirmed: unconfirmed.collect() }
}

fn is_at_index(shared: &Shared, promise: &ClosedTimestamp) -> bool {
    let store = &shared.store;
    store.held(promise.range_id).is_some_and(|held| store.is_at(&held.replica, promise.index))
}

fn takes_delta(shared: &Shared, list: &ClosedTimestamps) -> bool {
    shared.registry.gates().active() >= DELTAS.since
        && Shortcut::ClosedDeltas.is_taken_at(list.ranges.len(), DELTA_RANGES_MIN)
}

/// Sends a list as a difference, and then whole if need be. Returns the ranges that the node does not confirm.
async fn send_delta(shared: &Shared, node: u64, is_question: bool, list: &ClosedTimestamps) -> Option<Vec<u64>> {
    for is_whole in [false, true] {
        let delta = shared.closed_streams.encode((node, is_question), &list.ranges, is_whole);
        match shared.ask_node(node, NodeRequestKind::ClosedDelta(delta), INTERVAL).await {
            Ok(NodeAnswerKind::ClosedDelta(answer)) if answer.is_understood => return Some(answer.unconfirmed),
            Ok(_) => {}
            Err(_) => break,
        }
    }
    None
}

async fn close_all(shared: &Arc<Shared>, zones: &Zones) {
    let ranges = targets(shared, zones);
    let promises = join_all(ranges.iter().map(|(held, target)| prepare(held, *target))).await;
    ask_quorums(shared, promises.into_iter().flatten().collect()).await;

    let mut news: BTreeMap<u64, ClosedTimestamps> = BTreeMap::new();
    for (held, _) in ranges {
        let promise = held.replica.promise_closed();
        for replica in held.replica.descriptor().replicas {
            news.entry(replica.node_id).or_default().ranges.push(promise);
        }
    }
    news.remove(&shared.identity.node_id);
    for (node, closed) in news {
        let sender = shared.clone();
        shared.tasks.spawn("tell closed", async move {
            // The next round makes up for a lost message.
            if takes_delta(&sender, &closed) {
                send_delta(&sender, node, false, &closed).await;
            } else {
                let _ = sender.ask_node(node, NodeRequestKind::PushClosed(closed), INTERVAL).await;
            }
        });
    }
}

async fn prepare(held: &Held, target: Timestamp) -> Option<(Held, ClosedTimestamp)> {
    let closing = held.replica.close_idle(target, || held.log.is_hibernating());
    let promise = timeout(WRITES_TIMEOUT, closing).await.ok()??;
    Some((held.clone(), promise))
}

/// The ranges that this node closes, each with its timestamp.
fn targets(shared: &Shared, zones: &Zones) -> Vec<(Held, Timestamp)> {
    let Ok(now) = shared.hlc.now() else { return Vec::new() };
    let own = shared.identity.node_id;
    let registry = &shared.registry;
    let closable = shared.settings.closable(shared.hlc.interval()).min(now);

    // Closing pushes older transactions, which may then fail. Only zones with a survival goal accept that.
    let live = registry.members().into_iter().filter(|member| registry.is_live(member.descriptor.node_id));
    let snapshots = live.filter_map(|member| member.status?.protected);
    let below_snapshots = snapshots.map(|oldest| oldest.minus(Duration::from_nanos(1))).fold(closable, Ord::min);

    // During an outage, the ranges in use need the node's time more.
    let mut takeovers = if registry.regions.is_any_lost() { 0 } else { TAKEOVERS_MAX };
    let mut targets = Vec::new();
    for (_, held) in shared.store.all() {
        let holder = held.replica.lease().node;
        let range = held.replica.descriptor();
        let zone = zones.at(&range.start);
        if zone.global_reads || !range.replicas.iter().any(|replica| registry.regions.are_apart(own, replica.node_id)) {
            continue;
        }

        if holder == own {
            targets.push((held, if zone.survival_goal.is_some() { closable } else { below_snapshots }));
        } else if takeovers > 0
            && (range.replica_on(holder).is_none() || !registry.is_live(holder))
            && shared.leader_status(&held).is_some()
        {
            takeovers -= 1;
            shared.tasks.spawn("take over lease", async move {
                let _ = timeout(INTERVAL, held.replica.keep_lease()).await;
            });
        }
    }
    targets
}

/// Closes the promised timestamps that a quorum confirms.
async fn ask_quorums(shared: &Shared, promises: Vec<(Held, ClosedTimestamp)>) {
    let mut waiting = BTreeMap::new();
    let mut questions: BTreeMap<u64, ClosedTimestamps> = BTreeMap::new();
    for (held, promise) in promises {
        // In this order: the voters must be those at the promised index.
        let Some(voters) = voters_of(&held).filter(|_| shared.store.is_at(&held.replica, promise.index)) else {
            continue;
        };
        waiting.insert(promise.range_id, Unconfirmed { held, promise, missing: voters.len() / 2 + 1 });
        for node in voters {
            questions.entry(node).or_default().ranges.push(promise);
        }
    }

    let mut answers = FuturesUnordered::from_iter(questions.into_iter().map(|(node, asked)| ask(shared, node, asked)));
    while !waiting.is_empty()
        && let Some(confirmed) = answers.next().await
    {
        for ClosedTimestamp { range_id, .. } in confirmed.ranges {
            let Some(range) = waiting.get_mut(&range_id) else { continue };
            range.missing -= 1;
            if range.missing == 0 {
                range.held.replica.learn_closed(range.promise);
                waiting.remove(&range_id);
            }
        }
    }
}

async fn ask(shared: &Shared, node: u64, mut asked: ClosedTimestamps) -> ClosedTimestamps {
    if node == shared.identity.node_id {
        return confirm(shared, asked);
    }
    if takes_delta(shared, &asked) {
        let Some(unconfirmed) = send_delta(shared, node, true, &asked).await else {
            return ClosedTimestamps::default();
        };
        asked.ranges.retain(|promise| unconfirmed.binary_search(&promise.range_id).is_err());
        return asked;
    }
    match shared.ask_node(node, NodeRequestKind::ConfirmIdle(asked), INTERVAL).await {
        Ok(NodeAnswerKind::Closed(confirmed)) => confirmed,
        _ => ClosedTimestamps::default(),
    }
}

/// The nodes of the Raft group's voters; `None` while those are changing. No range hibernates during such a change.
fn voters_of(held: &Held) -> Option<Vec<u64>> {
    if held.log.is_hibernating() {
        return Some(held.replica.descriptor().voters().map(|voter| voter.node_id).collect());
    }
    let status = held.log.status();
    (!status.is_joint).then(|| status.voters.values().map(|node| node.0).collect())
}
