//! Finds out which regions this node can reach. A cluster in one region sends no probes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use raft_groups::{Class, NodeId};

use super::Shared;
use crate::liveness::Membership;
use crate::message::{NodeRequest, NodeRequestKind, Ping};

const INTERVAL: Duration = Duration::from_millis(500);

/// A region is unreachable after this many intervals without an answer. They are counted rather than timed, so that a
/// node that was paused does not blame the others.
const SILENT_INTERVALS: u32 = 6;

/// Pings one node of each other region in turn, and all of its nodes once an answer is missing.
pub(super) async fn run(shared: Arc<Shared>) {
    let mut silences: BTreeMap<String, Arc<AtomicU32>> = BTreeMap::new();
    for turn in 0_usize.. {
        let by_node = regions_by_node(&shared);
        let own = by_node.get(&shared.identity.node_id);
        let mut others: BTreeMap<&String, Vec<u64>> = BTreeMap::new();
        for (node, region) in by_node.iter().filter(|(_, region)| own.is_some_and(|own| own != *region)) {
            others.entry(region).or_default().push(*node);
        }

        let mut lost = BTreeSet::new();
        for (region, nodes) in others {
            let silence = silences.entry(region.clone()).or_default();
            let intervals = silence.fetch_add(1, Ordering::Relaxed);
            if intervals >= SILENT_INTERVALS {
                lost.insert(region.clone());
            }
            let asked = if intervals == 0 { std::slice::from_ref(&nodes[turn % nodes.len()]) } else { &nodes[..] };
            for node in asked {
                shared.tasks.spawn("region ping", ping(shared.clone(), *node, silence.clone()));
            }
        }

        shared.registry.regions.update(by_node, lost);
        tokio::time::sleep(INTERVAL).await;
    }
}

fn regions_by_node(shared: &Shared) -> BTreeMap<u64, String> {
    let members = shared.registry.members().into_iter();
    let nodes =
        members.filter(|member| member.membership != Membership::Decommissioned).map(|member| member.descriptor);
    nodes.filter_map(|node| Some((node.node_id, node.locality.tier("region")?.to_owned()))).collect()
}

async fn ping(shared: Arc<Shared>, node: u64, silence: Arc<AtomicU32>) {
    let ping = NodeRequest::encode_kind(NodeRequestKind::Ping(Ping {}));
    if shared.transport.call(NodeId(node), Class::KvControl, ping, INTERVAL * SILENT_INTERVALS).await.is_ok() {
        silence.store(0, Ordering::Relaxed);
        shared.registry.regions.note_answer(node);
    }
}
