//! Chooses the route to a peer, from a failed call until the direct link works again.
//!
//! ```text
//!   direct ── the peer answers through a relay, and then not directly ──▶ relayed ─┐ the relay fails,
//!      ▲                                                                   │ ▲     │ and another one answers
//!      └── every class answers for several rounds, or no relay works ──────┘ └─────┘
//! ```
//!
//! The direct probe follows the relayed one. In the opposite order, a peer that resumes after a pause would look like a
//! failed link.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, sleep_until};

use super::envelope::PROBE;
use super::link::{self, Link};
use super::peers::Peers;
use crate::NodeId;
use crate::network::Class;

/// The class whose probes decide that a route has failed.
const PROBE_CLASS: Class = Class::KvControl;

/// How long a probe may take for each hop.
const HOP_TIMEOUT: Duration = Duration::from_millis(500);

/// The shortest time between rounds of probes.
const ROUND: Duration = Duration::from_millis(500);

/// Members asked at a time to act as the relay.
const CANDIDATES: usize = 8;

/// Consecutive rounds that the direct link must pass to replace a working relay.
const ROUNDS_TO_RESTORE: u32 = 4;

/// Rounds that the direct link must fail before the operator is told. A restarted peer is often reachable through a
/// relay a moment before this node reconnects to it.
const ROUNDS_TO_REPORT: u32 = 4;

/// Consecutive rounds without any route, after which the peer is taken to be down, rather than the link.
const ROUNDS_TO_GIVE_UP: u32 = 4;

/// Checks a link, and bypasses it for as long as it is down. REQUIRES: [`Link::begin_monitoring`] returned true.
pub(super) async fn run(peers: Arc<Peers>, link: Arc<Link>) {
    let monitor = Monitor { peers: &peers, link: &link };
    match monitor.diagnose().await {
        Some(relay) => monitor.bypass(relay).await,
        // Limits the rate of probes for a dead peer.
        None => sleep(ROUND).await,
    }
    link.end_monitoring();
}

struct Monitor<'a> {
    peers: &'a Peers,
    link: &'a Link,
}

impl Monitor<'_> {
    /// The relay to use, if the peer is up and the direct link is not.
    async fn diagnose(&self) -> Option<NodeId> {
        let began = Instant::now();
        let relay = self.find_relay().await?;

        // Distance or load that slowed the relayed probe will slow the direct one too.
        let timeout = HOP_TIMEOUT + began.elapsed();
        let answers = self.link.answers();
        let is_up = self.probe_direct(PROBE_CLASS, timeout).await || self.link.answers() != answers;
        (!is_up).then_some(relay)
    }

    /// Keeps requests on a working relay, and returns when they go directly again.
    async fn bypass(&self, mut relay: NodeId) {
        let peer = self.link.peer;
        self.link.fail_over(Some(relay));

        let mut rounds = Rounds::default();
        let is_restored = loop {
            let next_round = Instant::now() + ROUND;
            let (direct_works, working_relay) = futures::join!(self.probe_all_classes(), self.keep_or_replace(relay));
            relay = working_relay.unwrap_or(relay);
            rounds.count(direct_works, working_relay.is_some());

            if rounds.direct_passed >= ROUNDS_TO_RESTORE {
                self.link.restore_direct();
                break true;
            }
            if working_relay.is_none() {
                if direct_works || rounds.without_relay >= ROUNDS_TO_GIVE_UP {
                    self.link.fail_over(None);
                    break direct_works;
                }
            } else if rounds.direct_failed >= ROUNDS_TO_REPORT && self.link.report() {
                tracing::warn!(%peer, %relay, "direct link to peer is down; forwarding requests through a relay");
            }
            sleep_until(next_round).await;
        };

        match (self.link.report(), is_restored) {
            (true, true) => tracing::info!(%peer, "direct link to peer is restored"),
            (true, false) => tracing::warn!(%peer, "peer is no longer reachable through any relay"),
            (false, _) => {}
        }
    }

    /// Moves requests to another relay if this one has failed. Returns the relay in use, if it works.
    async fn keep_or_replace(&self, relay: NodeId) -> Option<NodeId> {
        if self.probe_through(relay).await {
            return Some(relay);
        }

        let found = self.find_relay().await?;
        if found != relay {
            self.link.fail_over(Some(found));
        }
        Some(found)
    }

    /// The member through which the peer answers first.
    async fn find_relay(&self) -> Option<NodeId> {
        let mut candidates = self.peers.links();
        candidates.retain(|other| other.peer != self.link.peer);
        let first = (self.link.count_search() as usize).wrapping_mul(CANDIDATES).checked_rem(candidates.len())?;
        candidates.rotate_left(first);
        candidates.truncate(CANDIDATES);

        let mut probes = FuturesUnordered::new();
        for candidate in candidates {
            probes.push(async move { self.probe_through(candidate.peer).await.then_some(candidate.peer) });
        }
        loop {
            if let Some(relay) = probes.next().await? {
                return Some(relay);
            }
        }
    }

    async fn probe_through(&self, relay: NodeId) -> bool {
        let probe = Bytes::from_static(PROBE);
        self.peers.call_through(relay, self.link.peer, PROBE_CLASS, probe, 2 * HOP_TIMEOUT).await.is_ok()
    }

    /// Each class has its own connection, and they reconnect at different times.
    async fn probe_all_classes(&self) -> bool {
        let classes = [Class::Raft, Class::RaftControl, Class::Kv, Class::KvControl, Class::Bulk];
        let probes = classes.map(|class| self.probe_direct(class, HOP_TIMEOUT));
        !join_all(probes).await.contains(&false)
    }

    async fn probe_direct(&self, class: Class, timeout: Duration) -> bool {
        let result = self.peers.direct.call(self.link.peer, class, Bytes::from_static(PROBE), timeout).await;
        !link::is_failure(&result)
    }
}

/// The results of the rounds of one bypass.
#[derive(Default)]
struct Rounds {
    /// Consecutive rounds in which the direct link worked.
    direct_passed: u32,
    /// All rounds in which it did not.
    direct_failed: u32,
    /// Consecutive rounds in which no relay worked.
    without_relay: u32,
}

impl Rounds {
    fn count(&mut self, direct_works: bool, relay_works: bool) {
        self.direct_passed = if direct_works { self.direct_passed + 1 } else { 0 };
        self.direct_failed = self.direct_failed.saturating_add(u32::from(!direct_works));
        self.without_relay = if relay_works { 0 } else { self.without_relay + 1 };
    }
}
