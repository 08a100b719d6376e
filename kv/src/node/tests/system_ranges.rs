//! A large cluster divides its system keys.

use bytes::Bytes;

use super::cluster::{Cluster, pass, simulate};
use crate::api::{Put, RequestKind, Span};
use crate::descriptor::RangeDescriptor;
use crate::keys;
use crate::liveness::Membership;
use crate::zone::{SpanConfig, SpanConfigs};

async fn system_ranges(cluster: &Cluster) -> Vec<RangeDescriptor> {
    let span = Span { start: keys::MIN.into(), end: Bytes::from_static(&[keys::TABLE]) };
    let ranges = cluster.node(1).admin().ranges(span).await.expect("listed");
    ranges.into_iter().map(|range| range.descriptor).collect()
}

async fn assert_divided(cluster: &Cluster) {
    let ranges = system_ranges(cluster).await;
    assert_eq!(Vec::from_iter(ranges.iter().skip(1).map(|range| &range.start[..])), [keys::LIVENESS_END]);
}

#[test]
fn the_tenth_node_divides_the_system_keys_for_good() {
    simulate(1, async {
        let mut cluster = Cluster::new(1);
        cluster.settings.merge_after_ms = 2_000;
        for _ in 0..9 {
            cluster.add("").await;
        }
        pass(20).await;
        assert_eq!(system_ranges(&cluster).await.len(), 1);

        cluster.add("").await;
        pass(20).await;
        assert_divided(&cluster).await;

        cluster.node(1).admin().set_membership(10, Membership::Decommissioning).await.expect("decided");
        pass(40).await;
        assert_divided(&cluster).await;
    });
}

#[test]
fn all_system_ranges_follow_their_zone_and_survive_a_restart() {
    simulate(2, async {
        let mut cluster = Cluster::of(2, 10).await;
        pass(20).await;
        let options = [("num_replicas".to_owned(), "7".to_owned())].into();
        let system = SpanConfig { start: keys::MIN.into(), end: Bytes::from_static(&[keys::TABLE]), options };
        let put = Put { key: keys::zones(7), value: SpanConfigs { spans: vec![system] }.to_value(), ..Put::default() };
        cluster.send(1, RequestKind::Put(put)).await.expect("configured");
        pass(40).await;
        for range in system_ranges(&cluster).await {
            assert!(range.voters().count() >= 7, "{range:?}");
        }

        for node in 1..=10 {
            cluster.kill(node).await;
        }
        let starts = Vec::from_iter((1..=10).map(|node| cluster.starting(node).1));
        for (id, node) in (1..).zip(futures::future::join_all(starts).await) {
            cluster.set_started(id, node.expect("the node starts"));
        }
        pass(30).await;
        assert_divided(&cluster).await;
        assert!(cluster.node(10).admin().nodes().iter().all(|node| node.live));
    });
}
