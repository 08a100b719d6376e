//! Finalizes an upgrade: raises the cluster version once every node runs a binary that supports it.
//!
//! ```text
//!   record {active 4, fence 4}    old and new binaries mix, and a node can be rolled back
//!        │  no hold, and every member answers that it supports 5
//!   record {active 4, fence 5}    old binaries cannot join; each node syncs store format 5,
//!        │                        stops talking to old binaries, and reports that in its heartbeat
//!        │  every member has reported store format 5
//!   record {active 5, fence 5}    each node opens its gates when it reads this
//! ```
//!
//! There is no coordinator. Any node takes the next step, as a compare-and-swap of the record, so a crash leaves
//! nothing to recover. The hold is in the same record: either the hold or the fence wins.
//!
//! Invariant (`finalize_is_fenced`): no gate opens before every member has persisted the version. A member that is down
//! blocks finalization until it returns or is decommissioned.

mod settings;

use std::sync::Arc;
use std::time::Duration;

use clock::Timestamp;
use futures::TryFutureExt;
use prost::Message;
use raft_groups::{Transport, WireVersions};

pub use settings::{PRESERVE_DOWNGRADE, VERSION};

use super::Shared;
use crate::api::{Get, KvError, Put, RequestKind, ResponseKind};
use crate::engine::WriteBatch;
use crate::gates::Gates;
use crate::keys;
use crate::liveness::{Member, Membership, NodeDescriptor};
use crate::message::{Discover, Join, NodeAnswerKind, NodeRequestKind};
use crate::mutation::{self, Mutant};
use crate::settings::Settings;
use crate::store::StoreIdentity;
use crate::version::{ClusterVersion, Feature, FeatureGated, VersionRecord};

const _: () = assert!(ClusterVersion::OLDEST.wire_version() == WireVersions::SUPPORTED.oldest);
const _: () = assert!(ClusterVersion::NEWEST.wire_version() == WireVersions::SUPPORTED.newest);

/// How long a member may take to say which binary it runs.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Why the version record was not changed.
#[derive(Debug, thiserror::Error)]
pub enum UpgradeError {
    /// Finalization waits for an operator or a node.
    #[error("cannot finalize the upgrade: {0}")]
    Blocked(String),
    /// The fence is set, but a member has not persisted it.
    #[error("finalization has begun and cannot be undone; it will complete by itself, but is waiting because {0}")]
    Unfinished(String),
    /// The cluster has passed the version that was asked for.
    #[error("the cluster is committed to version {0}, which cannot be undone")]
    Irreversible(ClusterVersion),
    /// The record could not be read or written.
    #[error("failed to access the cluster version")]
    Kv(#[from] KvError),
}

/// One node's part in the protocol.
#[derive(Clone, Copy)]
pub(super) struct Upgrade<'a>(pub &'a Shared);

/// Finalizes the upgrade once nothing has blocked it for [`Settings::finalize_after_ms`].
pub(super) async fn run(node: Arc<Shared>) {
    let upgrade = Upgrade(&node);
    let gates = node.registry.gates();
    let newest = node.settings.newest_version;
    let interval_ms = node.settings.liveness_interval_ms;
    let mut unblocked_ms = 0;
    let mut logged = None;

    while gates.record().active_version() < newest {
        tokio::time::sleep(Duration::from_millis(interval_ms)).await;
        let record = gates.record();
        if let Some(reason) = upgrade.obstacle(record, newest) {
            if logged.as_ref() != Some(&reason) {
                tracing::info!(reason, "the upgrade is not finalized yet");
            }
            logged = Some(reason);
            unblocked_ms = 0;
            continue;
        }

        unblocked_ms += interval_ms;
        let is_due = unblocked_ms >= node.settings.finalize_after_ms || record.is_finalizing();
        if is_due && let Err(error) = upgrade.step(newest).await {
            tracing::debug!(%error, "a step of finalization failed and will be retried");
        }
    }
}

/// Makes the transport and the gates follow the versions in a store's identity. REQUIRES: the identity is synced.
pub(super) fn enforce(identity: &StoreIdentity, settings: &Settings, transport: &dyn Transport, gates: &Gates) {
    let oldest = ClusterVersion(identity.format_version).wire_version();
    transport.set_wire_versions(WireVersions { oldest, newest: settings.newest_version.wire_version() });
    gates.set_persisted(identity.format_version, identity.active_version);
}

impl Upgrade<'_> {
    /// Checks that a feature's gate is open on this node.
    pub fn require(self, feature: Feature) -> Result<(), FeatureGated> {
        let gates = self.0.registry.gates();
        let active = gates.active();
        if active >= feature.since || mutation::is(Mutant::GateIgnored) {
            return Ok(());
        }

        let waiting_for = self.obstacle(gates.record(), self.0.settings.newest_version);
        let waiting_for = waiting_for.unwrap_or_else(|| "the upgrade will be finalized shortly".to_owned());
        Err(FeatureGated { feature, active, waiting_for })
    }

    /// Checks that a new node's binary can run in this cluster, and returns the versions that its store starts at.
    pub async fn admit(self, join: &Join) -> Result<VersionRecord, KvError> {
        let (record, _) = self.read_record().await?;
        let oldest = ClusterVersion(join.format_version);
        let newest = ClusterVersion(join.newest_version).max(oldest);

        if oldest > record.active_version() || newest < record.fence_version() {
            return Err(KvError::invalid(format!(
                "the cluster is at version {}, but the joining node supports versions {oldest} to {newest}: \
                 start it with the binary that the other nodes run",
                record.fence_version()
            )));
        }
        Ok(record)
    }

    /// Brings this node's store up to the record that was last read.
    pub async fn persist_versions(self) -> Result<(), KvError> {
        let Shared { registry, store, settings, .. } = self.0;
        let gates = registry.gates();
        let _writing = self.0.identity_write.lock().await;

        let record = gates.raised(gates.record());
        let (fence, active) = (record.fence_version(), record.active_version());
        if (fence, active) == (gates.store_version(), gates.active()) {
            return Ok(());
        }
        if fence > settings.newest_version {
            let reason = format!("the cluster is at version {fence}: start this node with a newer binary");
            store.fail(reason.clone());
            return Err(KvError::invalid(reason));
        }

        let identity = StoreIdentity { format_version: fence.0, active_version: active.0, ..self.0.identity };
        let mut batch = WriteBatch::new();
        identity.save(&mut batch);
        let synced = store.write(batch).and_then(|()| store.sync_engine()).await;
        synced.map_err(|error| KvError::invalid(format!("failed to persist the cluster version: {error}")))?;

        enforce(&identity, settings, &*self.0.transport, gates);
        tracing::info!(store_version = fence.0, cluster_version = active.0, "persisted a new version");
        Ok(())
    }

    /// Rewrites the record if it is behind this node's store. Recovery from the loss of a quorum can roll it back.
    pub async fn repair_record(self) -> Result<(), KvError> {
        let gates = self.0.registry.gates();
        let last_read = gates.record();
        if gates.raised(last_read) != last_read {
            let (record, read_at) = self.read_record().await?;
            self.swap_record(record, read_at).await?;
        }
        Ok(())
    }

    /// Takes the next step towards `target`, if there is one: sets the fence, or activates the fenced version.
    async fn step(self, target: ClusterVersion) -> Result<(), UpgradeError> {
        let (record, read_at) = self.read_record().await?;
        // After the record, so that the members include every node that registered before the fence.
        self.0.read_records(0).await?;
        if record.active_version() >= target {
            return Ok(());
        }
        if let Some(reason) = self.obstacle(record, target) {
            return Err(UpgradeError::Blocked(reason));
        }

        // Heartbeats are seconds old: a member may have been stopped for a rollback, or have met a new node, since.
        self.probe_members().await?;
        if let Some(reason) = self.obstacle(record, target) {
            return Err(UpgradeError::Blocked(reason));
        }

        let next = match record.is_finalizing() {
            true => VersionRecord::at(record.fence_version()),
            false => VersionRecord { fence: target.0, ..record },
        };
        self.swap_record(next, read_at).await?;
        Ok(())
    }

    /// Why the next step towards `target` cannot be taken, as far as this node knows.
    fn obstacle(self, record: VersionRecord, target: ClusterVersion) -> Option<String> {
        let wanted = if record.is_finalizing() { record.fence_version() } else { target };
        let mut reasons = Vec::new();
        if record.is_held {
            reasons.push(format!("{PRESERVE_DOWNGRADE} is set"));
        }

        for member in self.members() {
            let id = member.descriptor.node_id;
            if !self.0.registry.is_live(id) {
                reasons.push(format!("node {id} is down (start it with the new binary, or decommission it)"));
            } else if member.newest_version() < wanted {
                reasons.push(format!("node {id} runs an older binary"));
            } else if record.is_finalizing() && member.store_version() < wanted {
                reasons.push(format!("node {id} has not persisted version {wanted} yet"));
            }
        }
        (!reasons.is_empty()).then(|| reasons.join("; "))
    }

    fn members(self) -> Vec<Member> {
        let mut members = self.0.registry.members();
        members.retain(|member| member.membership != Membership::Decommissioned);
        if mutation::is(Mutant::FinalizeSkipsAbsent) {
            members.retain(|member| self.0.registry.is_live(member.descriptor.node_id));
        }
        members
    }

    /// Requires an answer from every member, and learns the descriptors that each knows, its own included.
    async fn probe_members(self) -> Result<(), UpgradeError> {
        let ids: Vec<u64> = self.members().iter().map(|member| member.descriptor.node_id).collect();
        for known in futures::future::join_all(ids.into_iter().map(|id| self.probe(id))).await {
            for descriptor in known? {
                self.0.meet(&descriptor).await;
            }
        }
        Ok(())
    }

    async fn probe(self, id: u64) -> Result<Vec<NodeDescriptor>, UpgradeError> {
        match self.0.ask_node(id, NodeRequestKind::Discover(Discover::default()), PROBE_TIMEOUT).await {
            Ok(NodeAnswerKind::Known(known)) => Ok(known.nodes),
            _ => Err(UpgradeError::Blocked(format!("node {id} does not answer (restart or decommission it)"))),
        }
    }

    /// The record, and the timestamp at which it was read.
    async fn read_record(self) -> Result<(VersionRecord, Timestamp), KvError> {
        let mut answer =
            self.0.send_one(RequestKind::Get(Get { key: keys::cluster_version(), ..Get::default() })).await?;
        let Some(ResponseKind::Value(found)) = answer.responses.pop().and_then(|response| response.kind) else {
            return Err(KvError::invalid("unexpected response to a read of the cluster version"));
        };

        let record = VersionRecord::decode(found.value.unwrap_or_default())
            .map_err(|error| KvError::invalid(format!("the cluster version record is corrupt: {error}")))?;
        Ok((self.0.registry.gates().raised(record), answer.read_timestamp))
    }

    /// Replaces the record unless it was written after `read_at`. Returns whether it was replaced.
    async fn swap_record(self, record: VersionRecord, read_at: Timestamp) -> Result<bool, KvError> {
        let value = record.encode_to_vec().into();
        let put = Put { key: keys::cluster_version(), value, read_at: Some(read_at), ..Put::default() };
        let is_replaced = match self.0.send_one(RequestKind::Put(put)).await {
            Ok(_) => true,
            Err(KvError::Overwritten(_)) => false,
            Err(error) => return Err(error),
        };

        self.0.read_records(0).await?;
        Ok(is_replaced)
    }
}
