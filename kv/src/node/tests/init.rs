//! `meridian init` founds at most one cluster among nodes that reach each other.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{join, join_all, try_join_all};
use raft_groups::{Class, Transport};

use super::cluster::{Cluster, simulate};
use crate::message::{NodeRequest, NodeRequestKind, Ping};
use crate::{Begin, Node, NodeConfig};

/// A node that answers `init` and has not started yet.
fn waiting(cluster: &mut Cluster, id: u64) -> NodeConfig {
    let config = cluster.config(id);
    let peers = (1..=3).map(|id| format!("node-{id}")).collect();
    NodeConfig { begin: Begin::join_or_init(peers, &config.address, &config.transport, &config.engine), ..config }
}

fn new_node(cluster: &mut Cluster) -> NodeConfig {
    let id = cluster.add_machine("");
    waiting(cluster, id)
}

async fn init(transport: Arc<dyn Transport>, address: String) -> Result<(), String> {
    let body = NodeRequest::encode_kind(NodeRequestKind::Init(Ping {}));
    let answer = transport.call_address(&address, Class::Kv, body, Duration::from_secs(15)).await;
    answer.map(drop).map_err(|error| error.to_string())
}

#[test]
fn init_is_refused_while_a_peer_is_a_running_or_starting_member() {
    simulate(1, async {
        let mut cluster = Cluster::of(1, 1).await;
        let new = new_node(&mut cluster);
        let refusal = init(new.transport.clone(), new.address.clone()).await.unwrap_err();
        assert!(refusal.contains("node-1 in --join is part of a cluster"), "{refusal}");

        cluster.stop(1).await;
        let member = waiting(&mut cluster, 1);
        assert_eq!(init(new.transport.clone(), new.address.clone()).await, Err(refusal));

        let nodes = try_join_all([member, new].map(Node::start)).await.unwrap();
        assert_eq!(nodes[0].cluster_id(), nodes[1].cluster_id());
    });
}

#[test]
fn init_on_every_node_at_once_founds_one_cluster_even_if_peers_are_not_up() {
    for seed in 0..9 {
        simulate(seed, async {
            let mut cluster = Cluster::new(seed);
            let configs: Vec<_> = (0..=seed % 3).map(|_| new_node(&mut cluster)).collect();
            let inits: Vec<_> = configs.iter().map(|node| init(node.transport.clone(), node.address.clone())).collect();

            let (inits, nodes) = join(join_all(inits), try_join_all(configs.into_iter().map(Node::start))).await;
            assert_eq!(inits.iter().flatten().count(), 1, "{inits:?}");
            assert!(nodes.unwrap().windows(2).all(|pair| pair[0].cluster_id() == pair[1].cluster_id()));
        });
    }
}

#[test]
fn init_is_refused_if_a_wrong_clock_hides_the_cluster_of_a_peer() {
    simulate(2, async {
        let mut cluster = Cluster::of(2, 1).await;
        let new = new_node(&mut cluster);
        cluster.skew(2, 60_000);

        let refusal = init(new.transport.clone(), new.address.clone()).await.unwrap_err();
        assert!(refusal.contains("cannot tell whether node-1"), "{refusal}");
    });
}
