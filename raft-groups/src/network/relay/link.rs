//! The route to one peer, shared by the calls that use it and the monitor that changes it.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

use crate::NodeId;
use crate::network::NetworkError;

/// This node's view of its link to a peer.
#[derive(Default)]
pub(super) struct Link {
    pub peer: NodeId,
    /// `None` while requests go directly.
    relay: Mutex<Option<NodeId>>,
    /// The relay that the operator was told about.
    reported_relay: Mutex<Option<NodeId>>,
    /// Calls answered over the direct link.
    answers: AtomicU64,
    /// Searches for a relay, which take turns over the members of a large cluster.
    searches: AtomicU64,
    is_monitored: AtomicBool,
    route_failed: Notify,
}

impl Link {
    pub fn new(peer: NodeId) -> Self {
        Link { peer, ..Link::default() }
    }

    pub fn relay(&self) -> Option<NodeId> {
        *self.relay.lock()
    }

    /// Replaces a route that has failed, and ends the calls in flight.
    pub fn fail_over(&self, relay: Option<NodeId>) {
        *self.relay.lock() = relay;
        self.route_failed.notify_waiters();
    }

    /// Sends new calls directly. Calls in flight finish through their relay.
    pub fn restore_direct(&self) {
        *self.relay.lock() = None;
    }

    /// Completes at the next [`Link::fail_over`], even one before the first poll.
    pub fn route_failure(&self) -> Notified<'_> {
        self.route_failed.notified()
    }

    pub fn reported_relay(&self) -> Option<NodeId> {
        *self.reported_relay.lock()
    }

    /// Shows the current route to the operator. Returns whether that is a change.
    pub fn report(&self) -> bool {
        let relay = self.relay();
        std::mem::replace(&mut *self.reported_relay.lock(), relay) != relay
    }

    pub fn answers(&self) -> u64 {
        self.answers.load(Ordering::Relaxed)
    }

    pub fn count_answer(&self) {
        self.answers.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a search for a relay, and returns the number of earlier ones.
    pub fn count_search(&self) -> u64 {
        self.searches.fetch_add(1, Ordering::Relaxed)
    }

    /// Whether the caller is now the link's only monitor.
    pub fn begin_monitoring(&self) -> bool {
        !self.is_monitored.swap(true, Ordering::AcqRel)
    }

    pub fn end_monitoring(&self) {
        self.is_monitored.store(false, Ordering::Release);
    }
}

/// Whether a broken link can explain a call's result. A refusal, also of a timestamp, has crossed the link.
pub(super) fn is_failure(result: &Result<Bytes, NetworkError>) -> bool {
    matches!(result, Err(NetworkError::Unreachable { .. } | NetworkError::Timeout { .. } | NetworkError::Lost { .. }))
}
