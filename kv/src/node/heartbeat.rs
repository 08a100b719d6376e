//! A node says that it lives, hears who else does, and watches its disk.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::TryFutureExt;
use prost::Message;
use raft_groups::{Class, NodeId};

use super::Shared;
use super::upgrade::Upgrade;
use crate::api::KvError;
use crate::clock_error::clock_error;
use crate::engine::WriteBatch;
use crate::liveness::{self, Membership, NodeDescriptor, NodeStatus};
use crate::message::{Announce, NodeAnswer, NodeAnswerKind, NodeRequest, NodeRequestKind};
use crate::store::Hints;

/// How long a node waits for another one's answer to its announcement.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(500);

/// After a failed heartbeat, a node announces itself to so many join addresses and as many nodes. Larger clusters take turns.
const SOUGHT_MAX: usize = 4;

impl Shared {
    /// Takes note of a node that has started.
    pub(super) async fn meet(&self, node: &NodeDescriptor) {
        if node.node_id == self.identity.node_id || !self.registry.learn(node) {
            return;
        }
        tracing::info!(node = node.node_id, address = node.address, "discovered a node");
        self.transport.set_address(NodeId(node.node_id), node.address.clone());
        // At once: a node that restarts elsewhere before its next heartbeat is found by nobody, and must find them.
        self.keep_hints().await;
        self.store.changed.notify_one();
    }

    /// Tells every known node that this one has started, and hears from them who else there is. First those at the addresses
    /// it was told to join: the whole cluster may have moved while it was away.
    pub(super) async fn announce(&self) {
        let others = self.join.iter().filter(|address| **address != self.descriptor.address);
        self.announce_to(others.collect(), Vec::new()).await;
    }

    /// The same to a few of them, and to the nodes that those newly tell of. While the heartbeats' range is unavailable, every node
    /// does this once an interval.
    async fn seek_others(&self, attempt: usize) {
        let addresses = Vec::from_iter(self.join.iter().filter(|address| **address != self.descriptor.address));
        let mut passed = self.registry.peers();

        let turn = attempt + self.identity.node_id as usize;
        let sought = in_turn(&passed, turn);
        passed.retain(|node| !sought.contains(node));
        self.announce_to(in_turn(&addresses, turn), passed).await;
    }

    /// Announces this node at some addresses, and then to all nodes that are not `told` yet.
    async fn announce_to(&self, addresses: Vec<&String>, mut told: Vec<u64>) {
        let body = NodeRequest::encode_kind(NodeRequestKind::Announce(Announce { node: self.descriptor.clone() }));
        let calls = addresses
            .into_iter()
            .map(|address| self.transport.call_address(address, Class::Kv, body.clone(), ANNOUNCE_TIMEOUT));
        for answer in futures::future::join_all(calls).await.into_iter().flatten() {
            self.hear(answer).await;
        }
        loop {
            let nodes: Vec<u64> = self.registry.peers().into_iter().filter(|node| !told.contains(node)).collect();
            if nodes.is_empty() {
                return;
            }
            let calls =
                nodes.iter().map(|node| self.transport.call(NodeId(*node), Class::Kv, body.clone(), ANNOUNCE_TIMEOUT));
            for answer in futures::future::join_all(calls).await.into_iter().flatten() {
                self.hear(answer).await;
            }
            told.extend(nodes);
        }
    }

    /// Takes note of what another node knows.
    async fn hear(&self, answer: Bytes) {
        if let Ok(NodeAnswer { kind: Some(NodeAnswerKind::Known(known)), .. }) = NodeAnswer::decode(answer) {
            for node in &known.nodes {
                self.meet(node).await;
            }
            known.first_range.iter().for_each(|first| self.router.learn(first));
        }
    }

    /// Reads what the nodes say of themselves, and the cluster's settings.
    pub(super) async fn read_records(&self, timeout_ms: u64) -> Result<(), KvError> {
        for node in self.registry.refresh(&*self.router, timeout_ms).await? {
            self.transport.set_address(NodeId(node.node_id), node.address);
            self.store.changed.notify_one();
        }
        self.relay.retain_members(|node| self.registry.membership(node.0) != Membership::Decommissioned);
        Upgrade(self).persist_versions().await
    }

    /// Reads the other nodes' heartbeats, by a summary if possible. REQUIRES: this node's descriptor is written.
    async fn read_heartbeats(&self, timeout_ms: u64) -> Result<(), KvError> {
        let begun = self.wall_now();
        let Some(age) = self.read_summary().await else { return self.read_and_share_clock(timeout_ms).await };
        self.share_clock(begun.minus(age));
        Upgrade(self).persist_versions().await
    }

    fn status_now(&self) -> Result<NodeStatus, KvError> {
        let mut status = NodeStatus {
            node_id: self.identity.node_id,
            heartbeat: self.hlc.now().map_err(|error| clock_error(0, &error))?,
            free_bytes: self.store.disk().free_bytes(),
            capacity_bytes: self.store.disk().capacity_bytes(),
            disk_full: self.store.disk().is_full().is_some(),
            draining: self.draining.load(Ordering::SeqCst),
            protected: *self.protected.lock(),
            store_version: self.registry.gates().store_version().0,
            ..NodeStatus::default()
        };
        let mut requests = 0.0;
        (status.replicas, status.bytes) = (self.store.count() as u64, self.store.bytes());
        for (_, held) in self.store.awake() {
            status.receiving += u64::from(held.is_receiving());
            if held.replica.has_lease_lately() {
                status.leases += 1;
                requests += held.replica.served().requests();
            }
        }
        status.requests = requests.round() as u64;
        Ok(status)
    }

    /// Keeps what a restart needs to find the others.
    async fn keep_hints(&self) {
        let mut kept = self.hints.lock().await;
        let known = self.known();
        let hints = Hints { first_range: known.first_range, nodes: known.nodes, settings: known.settings };
        if hints == *kept {
            return;
        }
        let mut batch = WriteBatch::new();
        hints.save(&mut batch);
        match self.store.write(batch).and_then(|()| self.store.sync_engine()).await {
            Ok(()) => *kept = hints,
            Err(error) => {
                tracing::warn!(error = &error as &dyn std::error::Error, "failed to persist the addresses of peers")
            }
        }
    }
}

/// At most [`SOUGHT_MAX`] of them, and others in the next turn.
fn in_turn<T: Copy>(all: &[T], turn: usize) -> Vec<T> {
    let first = if all.len() > SOUGHT_MAX { turn * SOUGHT_MAX % all.len() } else { 0 };
    all.iter().cycle().skip(first).take(all.len().min(SOUGHT_MAX)).copied().collect()
}

/// Writes the node's heartbeat once.
pub(super) async fn say(shared: &Shared) -> Result<(), KvError> {
    let mut status = shared.status_now()?;
    // After a write that fails or overlaps another, the next status counts as changed.
    let published = shared.published.lock().take().filter(|published| published.resembles(&status));
    status.changed = Some(published.as_ref().unwrap_or(&status).heartbeat);

    shared.registry.note(&status);
    liveness::write_status(&*shared.router, &status, shared.settings.liveness_interval_ms).await?;

    // Summaries omit a change that was written too late.
    let deadline = status.heartbeat.plus(2 * Duration::from_millis(shared.settings.liveness_interval_ms));
    *shared.published.lock() = published.or((shared.wall_now() < deadline).then_some(status));
    Ok(())
}

/// The loop: the descriptor until it is written, then heartbeats, for ever.
pub(super) async fn run(shared: Arc<Shared>) {
    let interval = Duration::from_millis(shared.settings.liveness_interval_ms);
    let timeout_ms = shared.settings.liveness_interval_ms;
    let mut is_registered = false;
    let mut failures = 0;
    loop {
        // Counted from the start of the round, so that one that timed out is repeated before the node looks dead.
        let next_round = tokio::time::sleep(interval);
        if !is_registered {
            match liveness::write_descriptor(&*shared.router, &shared.descriptor, timeout_ms).await {
                Ok(()) => is_registered = true,
                Err(error) => tracing::debug!(%error, "the node's descriptor is not written yet"),
            }
        }
        if let Err(error) = say(&shared).await {
            tracing::debug!(%error, "a heartbeat was not written");
            // The others may have moved, and this node too: whoever has heard of either brings them together.
            shared.seek_others(failures).await;
            failures += 1;
        }
        let read = match is_registered {
            true => shared.read_heartbeats(timeout_ms).await,
            false => shared.read_records(timeout_ms).await,
        };
        if let Err(error) = read {
            tracing::debug!(%error, "the other nodes' heartbeats were not read");
        } else if let Err(error) = Upgrade(&shared).repair_record().await {
            tracing::debug!(%error, "failed to repair the cluster version record");
        }
        shared.end_if_decommissioned();
        if shared.draining.load(Ordering::SeqCst) {
            // Leases may come back, with leadership.
            shared.shed_leases().await;
        }
        shared.keep_hints().await;
        next_round.await;
    }
}

/// The loop that watches the disk, and what the engine does on it unasked.
pub(super) async fn watch_disk(shared: Arc<Shared>) {
    let interval = Duration::from_millis(shared.settings.disk_interval_ms);
    loop {
        let disk = shared.store.disk().clone();
        match shared.tasks.blocking(move || disk.look()).await {
            Ok(true) => shared.shed_leases().await,
            Ok(false) => {}
            Err(error) => tracing::warn!(%error, "failed to read the free disk space"),
        }
        // The store takes note of a failure by itself.
        let (engine, has_room) = (shared.store.engine().clone(), shared.store.disk().is_full().is_none());
        let tend = move || engine.probe().and_then(|()| engine.compact_if_due(has_room));
        let _ = shared.tasks.blocking(tend).await;
        tokio::time::sleep(interval).await;
    }
}
