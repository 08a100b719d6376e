//! Relaying on the simulated network, where node 1 calls node 2, and once over real connections.

use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use clock::{Hlc, Interval, Random, Tasks, TimeSource, Timestamp, VolatileCeiling};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::envelope::{RelayMessage, RelayedRequest, seal};
use super::{RelayTransport, RelayedLink};
use crate::{
    Class, GrpcConfig, GrpcTransport, Handler, LinkFaults, NetworkError, NodeId, SimNetwork, Transport, WireVersions,
};

const SECOND: Duration = Duration::from_secs(1);
const ORIGIN: NodeId = NodeId(1);
const TARGET: NodeId = NodeId(2);
const RELAY: NodeId = NodeId(3);

/// Records requests and echoes them. It refuses "no" and delays "slow".
#[derive(Default)]
struct Recorder(Mutex<Vec<(NodeId, Class)>>);

#[async_methods]
impl Handler for Recorder {
    async fn handle(&self, from: NodeId, class: Class, body: Bytes) -> Result<Bytes, String> {
        self.0.lock().push((from, class));
        if body == "slow" {
            sleep(20 * SECOND).await;
        }
        if body == "no" { Err("declined".to_owned()) } else { Ok(body) }
    }
}

/// A clock that moves only when it is set.
#[derive(Default)]
struct ManualTime(Mutex<Duration>);

impl TimeSource for ManualTime {
    fn now(&self) -> Interval {
        let now_ns = (1_000 * SECOND + *self.0.lock()).as_nanos() as u64;
        Interval { earliest_ns: now_ns, latest_ns: now_ns }
    }
}

fn hlc(time: Arc<ManualTime>) -> Arc<Hlc> {
    Arc::new(Hlc::new(time, SECOND / 20, Arc::new(VolatileCeiling), Timestamp::MIN))
}

fn tasks() -> Tasks {
    Tasks::on(tokio::runtime::Handle::current())
}

fn relaying(direct: Arc<dyn Transport>, recorder: &Arc<Recorder>) -> Arc<RelayTransport> {
    let transport = RelayTransport::new(direct, tasks());
    for class in Class::ALL {
        transport.register(class, recorder.clone());
    }
    transport
}

struct Member {
    transport: Arc<RelayTransport>,
    time: Arc<ManualTime>,
    hlc: Arc<Hlc>,
}

struct Mesh {
    network: SimNetwork,
    members: Vec<Member>,
    recorder: Arc<Recorder>,
}

impl Mesh {
    fn of(size: u64) -> Mesh {
        let network = SimNetwork::new(Random::from_seed(size), tasks());
        let recorder = Arc::new(Recorder::default());
        let member = |id: u64| {
            let time = Arc::new(ManualTime::default());
            let hlc = hlc(time.clone());
            let transport = relaying(network.connect(NodeId(id), &id.to_string(), hlc.clone()), &recorder);
            transport.set_identity(9, NodeId(id));
            (1..=size).for_each(|peer| transport.set_address(NodeId(peer), peer.to_string()));
            Member { transport, time, hlc }
        };
        let members = (1..=size).map(member).collect();
        Mesh { network, members, recorder }
    }

    /// Cuts the link, and gives the origin time to notice.
    async fn cut(self) -> Mesh {
        self.network.partition(&[ORIGIN], &[TARGET]);
        self.call("hello").await.expect_err("the link is cut");
        sleep(5 * SECOND).await;
        self
    }

    async fn call(&self, body: &'static str) -> Result<Bytes, NetworkError> {
        self.members[0].transport.call(TARGET, Class::Kv, Bytes::from(body), 60 * SECOND).await
    }

    fn relayed(&self) -> Vec<RelayedLink> {
        self.members[0].transport.relayed_links()
    }

    fn handled(&self) -> Vec<(NodeId, Class)> {
        std::mem::take(&mut *self.recorder.0.lock())
    }

    async fn assert_direct_and_quiet(&self) {
        let before = self.network.delivered();
        self.call("hello").await.expect("answered");
        sleep(10 * SECOND).await;
        assert_eq!(self.network.delivered() - before, 2);
        assert!(self.relayed().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_cut_link_is_bypassed_until_it_heals() {
    let mesh = Mesh::of(3);
    mesh.assert_direct_and_quiet().await;
    mesh.handled();

    let mesh = mesh.cut().await;
    assert_eq!(mesh.relayed(), [RelayedLink { peer: TARGET, relay: RELAY }]);
    for class in Class::ALL {
        let answer = mesh.members[0].transport.call(TARGET, class, Bytes::from("hello"), SECOND).await;
        assert_eq!(answer.expect("relayed"), "hello");
        assert_eq!(mesh.handled(), [(ORIGIN, class)]);
    }
    assert!(matches!(mesh.call("no").await, Err(NetworkError::Refused { node: TARGET, .. })));

    mesh.network.heal();
    mesh.call("slow").await.expect("a relayed call survives the return to the direct link");
    mesh.assert_direct_and_quiet().await;
}

#[tokio::test(start_paused = true)]
async fn a_call_in_flight_ends_as_ambiguous_and_is_not_replayed() {
    for (from, to, handled) in [(ORIGIN, TARGET, 0), (TARGET, ORIGIN, 1)] {
        let mesh = Mesh::of(3);
        mesh.network.cut(from, to);

        let result = timeout(2 * SECOND, mesh.call("hello")).await.expect("it ends before its own timeout");
        assert!(result.expect_err("the link is cut").may_have_been_handled());
        sleep(5 * SECOND).await;
        assert_eq!(mesh.handled().len(), handled);
        mesh.call("hello").await.expect("relayed");
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_paused_or_dead_peer_is_not_a_failed_link() {
    let mesh = Mesh::of(3);
    mesh.call("slow").await.expect("answered");

    for tenths in 1..40 {
        mesh.network.pause(TARGET);
        let resume = async {
            sleep(SECOND * tenths / 10).await;
            mesh.network.resume(TARGET);
        };
        futures::join!(mesh.call("slow"), resume).0.expect("answered");
    }

    mesh.network.disconnect(TARGET);
    for _ in 0..5 {
        let result = timeout(Duration::ZERO, mesh.call("hello")).await;
        assert!(matches!(result, Ok(Err(NetworkError::Unreachable { .. }))), "{result:?}");
        sleep(SECOND).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_relay_is_replaced_and_a_dead_peer_is_given_up() {
    let mesh = Mesh::of(5).cut().await;
    mesh.network.cut(mesh.relayed()[0].relay, TARGET);
    assert!(matches!(mesh.call("hello").await, Err(NetworkError::Lost { node: TARGET, .. })));
    mesh.call("hello").await.expect("relayed by another node");

    mesh.network.disconnect(TARGET);
    sleep(10 * SECOND).await;
    assert!(mesh.relayed().is_empty());
    let before = mesh.network.delivered();
    sleep(10 * SECOND).await;
    assert_eq!(mesh.network.delivered(), before);
}

#[tokio::test(start_paused = true)]
async fn control_requests_overtake_a_transfer_on_a_narrow_second_hop() {
    let mesh = Mesh::of(3).cut().await;
    for (from, to) in [(RELAY, TARGET), (TARGET, RELAY)] {
        mesh.network.set_link(from, to, LinkFaults { bytes_per_second: Some(1 << 20), ..LinkFaults::default() });
    }

    let origin = &mesh.members[0].transport;
    let transfer = origin.call(TARGET, Class::Raft, Bytes::from(vec![1; 8 << 20]), SECOND);
    let heartbeats = async {
        for _ in 0..15 {
            origin.call(TARGET, Class::RaftControl, Bytes::from("hello"), SECOND / 2).await.expect("not queued");
            sleep(SECOND).await;
        }
    };
    assert_eq!(futures::join!(transfer, heartbeats).0.expect("progress extends the timeout").len(), 8 << 20);
}

#[tokio::test(start_paused = true)]
async fn a_flapping_link_stays_bypassed() {
    let mesh = Mesh::of(3).cut().await;
    for _ in 0..10 {
        mesh.network.heal();
        sleep(SECOND).await;
        mesh.network.cut(ORIGIN, TARGET);
        mesh.call("hello").await.expect("relayed");
        sleep(SECOND).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_only_new_binary_among_many_old_ones_becomes_the_relay() {
    let mesh = Mesh::of(20);
    for member in &mesh.members[2..19] {
        member.transport.set_wire_versions(WireVersions { oldest: 6, newest: 6 });
    }
    assert_eq!(mesh.cut().await.relayed(), [RelayedLink { peer: TARGET, relay: NodeId(20) }]);
}

#[tokio::test(start_paused = true)]
async fn a_relay_does_not_bridge_incompatible_wire_versions() {
    let mesh = Mesh::of(3).cut().await;
    mesh.members[2].transport.set_wire_versions(WireVersions { oldest: 8, newest: 9 });
    mesh.members[1].transport.set_wire_versions(WireVersions { oldest: 9, newest: 9 });

    let error = mesh.call("hello").await.expect_err("fenced");
    assert!(error.to_string().contains("no common wire version"), "{error}");
    assert!(mesh.handled().is_empty());
}

#[tokio::test(start_paused = true)]
async fn timestamps_cross_the_relay_and_its_clock_is_not_blamed_on_the_target() {
    let mesh = Mesh::of(3).cut().await;
    for (ahead, behind, by_ms) in [(0, 1, 10), (1, 0, 20)] {
        *mesh.members[ahead].time.0.lock() = Duration::from_millis(by_ms);
        let before = mesh.members[ahead].hlc.now().expect("a timestamp");
        mesh.call("hello").await.expect("relayed");
        assert!(mesh.members[behind].hlc.now().expect("a timestamp") > before);
    }

    *mesh.members[2].time.0.lock() = 60 * SECOND;
    let result = mesh.call("hello").await;
    assert!(matches!(result, Err(NetworkError::Lost { node: TARGET, .. })), "{result:?}");
}

#[tokio::test(start_paused = true)]
async fn envelopes_from_non_members_and_invalid_ones_are_refused() {
    let mesh = Mesh::of(3);
    let request = RelayedRequest {
        node: 2,
        timeout_ms: 1_000,
        oldest_version: 6,
        newest_version: 7,
        ..RelayedRequest::default()
    };

    let client = mesh.network.connect(NodeId(0), "client", hlc(Arc::default()));
    for message in [RelayMessage::Forward(request.clone()), RelayMessage::Deliver(request.clone())] {
        let error = client.call(RELAY, Class::Kv, seal(message), SECOND).await.expect_err("refused");
        assert!(error.to_string().contains("not a known peer"), "{error}");
    }

    let to_itself = seal(RelayMessage::Forward(RelayedRequest { node: RELAY.0, ..request }));
    for body in [to_itself, Bytes::from_static(b"\0\xff")] {
        let result = mesh.members[0].transport.call(RELAY, Class::Kv, body, SECOND).await;
        assert!(matches!(result, Err(NetworkError::Refused { .. })), "{result:?}");
    }
    assert!(mesh.handled().is_empty());
}

#[tokio::test]
async fn refused_connections_are_bypassed() {
    let recorder = Arc::new(Recorder::default());
    let mut nodes = Vec::new();
    for id in [ORIGIN, TARGET, RELAY] {
        let direct = GrpcTransport::new(id, 9, hlc(Arc::default()), tasks(), GrpcConfig::default());
        let address = direct.serve("127.0.0.1:0".parse().expect("an address")).await.expect("it listens");
        nodes.push((id, address, relaying(Arc::new(direct), &recorder)));
    }
    for (_, _, transport) in &nodes {
        nodes.iter().for_each(|(id, address, _)| transport.set_address(*id, address.to_string()));
    }

    // A port that is bound, but not listening, refuses connections.
    let closed = tokio::net::TcpSocket::new_v4().expect("a socket");
    closed.bind("127.0.0.1:0".parse().expect("an address")).expect("bound");
    let origin = &nodes[0].2;
    origin.set_address(TARGET, closed.local_addr().expect("bound").to_string());

    let relayed = async {
        while origin.call(TARGET, Class::Kv, Bytes::from("hello"), 30 * SECOND).await.is_err() {
            sleep(SECOND / 100).await;
        }
    };
    timeout(60 * SECOND, relayed).await.expect("a relay is found");
    assert_eq!(recorder.0.lock().last(), Some(&(ORIGIN, Class::Kv)));
}
