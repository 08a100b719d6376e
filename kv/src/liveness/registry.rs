//! What this node knows of the others, and of the cluster's settings: in memory, fed by announcements and by reading the records now
//! and then.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::{Hlc, Timestamp};
use parking_lot::{Mutex, RwLock};
use prost::Message;

use super::round_trips::RoundTrips;
use super::{LivenessSummary, Locality, Membership, NodeDescriptor, NodeMembership, NodeStatus, Records};
use crate::api::{BatchHeader, BatchRequest, KvError, Put, RequestKind, Sender};
use crate::gates::Gates;
use crate::keys;
use crate::placement::{ClusterView, DiskRoom, NodeHealth, NodeView};
use crate::settings::{ClusterSettings, Settings};
use crate::version::{ClusterVersion, Feature};

const DISK_ROOM: Feature = Feature::v6("placement by disk space");

/// Round trips are compared in steps of this many milliseconds, so that jitter does not reorder nearby nodes.
const DISTANCE_STEP_MS: u128 = 5;

/// A node and what it last said.
#[derive(Clone, Debug, PartialEq)]
pub struct Member {
    /// Who it is.
    pub descriptor: NodeDescriptor,
    /// Its last heartbeat that this node read.
    pub status: Option<NodeStatus>,
    /// Whether it is to stay, when this node read that last.
    pub membership: Membership,
}

impl Member {
    /// The newest cluster version that the node's binary supports.
    pub fn newest_version(&self) -> ClusterVersion {
        ClusterVersion::from_field(self.descriptor.newest_version)
    }

    /// The format that the node's store is known to have reached.
    pub fn store_version(&self) -> ClusterVersion {
        let reported = self.status.as_ref().map_or(0, |status| status.store_version);
        ClusterVersion::from_field(reported.max(self.descriptor.store_version))
    }
}

/// The nodes of the cluster, as this one knows them. Share it in an `Arc`.
pub struct Registry {
    pub(crate) regions: super::regions::Regions,
    hlc: Arc<Hlc>,
    settings: Settings,
    cluster: Arc<ClusterSettings>,
    gates: Arc<Gates>,
    members: RwLock<BTreeMap<u64, Member>>,
    own: RwLock<Option<u64>>,
    round_trips: RwLock<RoundTrips>,
    /// The timestamp and the digest of the last reading or summary in this life. Locked before `members`, while one is applied.
    last_read: Mutex<Option<(Timestamp, u32)>>,
}

impl Registry {
    /// A registry of nobody.
    pub fn new(hlc: Arc<Hlc>, settings: Settings) -> Self {
        let cluster = Arc::new(ClusterSettings::new(&settings));
        Registry {
            regions: Default::default(),
            hlc,
            settings,
            cluster,
            gates: Arc::default(),
            members: RwLock::default(),
            own: RwLock::default(),
            round_trips: RwLock::default(),
            last_read: Mutex::default(),
        }
    }

    /// The numbers of the cluster, as this node knows them.
    pub fn cluster(&self) -> &Arc<ClusterSettings> {
        &self.cluster
    }

    /// The cluster version, as this node knows it.
    pub fn gates(&self) -> &Arc<Gates> {
        &self.gates
    }

    /// Whether the node records were read since this node started.
    pub(crate) fn was_read(&self) -> bool {
        self.read_timestamp().is_some()
    }

    /// The timestamp as of which the node records are known.
    pub(crate) fn read_timestamp(&self) -> Option<Timestamp> {
        self.last_read.lock().map(|(timestamp, _)| timestamp)
    }

    /// Says which of the nodes this is.
    pub fn set_own(&self, node: u64) {
        *self.own.write() = Some(node);
    }

    /// Takes note of a node. Returns whether it is new, or started anew.
    pub fn learn(&self, descriptor: &NodeDescriptor) -> bool {
        let rank = |descriptor: &NodeDescriptor| (descriptor.started, descriptor.encoded_len());
        let mut members = self.members.write();
        match members.get_mut(&descriptor.node_id) {
            // An older binary relays descriptors without the fields that it does not know: prefer the complete one.
            Some(known) if rank(&known.descriptor) >= rank(descriptor) => false,
            Some(known) => {
                known.descriptor = descriptor.clone();
                true
            }
            None => {
                let (descriptor, membership) = (descriptor.clone(), Membership::Active);
                members.insert(descriptor.node_id, Member { descriptor, status: None, membership });
                true
            }
        }
    }

    /// Takes note of a heartbeat.
    pub fn note(&self, status: &NodeStatus) {
        if let Some(known) = self.members.write().get_mut(&status.node_id)
            && known.status.as_ref().is_none_or(|former| former.heartbeat <= status.heartbeat)
        {
            known.status = Some(status.clone());
        }
    }

    /// Takes note of what operators decided. A node that is gone stays so.
    fn note_membership(&self, record: &NodeMembership) {
        if let Some(known) = self.members.write().get_mut(&record.node_id)
            && known.membership != Membership::Decommissioned
        {
            known.membership = record.membership();
        }
    }

    /// Whether a node is to stay. One that is not known is.
    pub fn membership(&self, node: u64) -> Membership {
        self.members.read().get(&node).map_or(Membership::Active, |member| member.membership)
    }

    /// How many nodes are to stay.
    pub fn active(&self) -> usize {
        self.members.read().values().filter(|member| member.membership == Membership::Active).count()
    }

    /// Whether the cluster has only one node, apart from decommissioned ones.
    pub(crate) fn is_alone(&self) -> bool {
        self.members.read().values().filter(|member| member.membership != Membership::Decommissioned).count() <= 1
    }

    /// The IDs of all known nodes, in order.
    pub fn nodes(&self) -> Vec<u64> {
        self.members.read().keys().copied().collect()
    }

    /// The IDs of the other nodes that are not decommissioned, in order. Periodic calls go only to these.
    pub(crate) fn peers(&self) -> Vec<u64> {
        let own = *self.own.read();
        let members = self.members.read();
        let remaining = members.iter().filter(|(_, member)| member.membership != Membership::Decommissioned);
        remaining.map(|(node, _)| *node).filter(|node| Some(*node) != own).collect()
    }

    /// All known nodes, by ID.
    pub fn members(&self) -> Vec<Member> {
        self.members.read().values().cloned().collect()
    }

    /// Whether a node was heard of lately; a node that has just announced itself was.
    pub fn is_live(&self, node: u64) -> bool {
        matches!(self.health(node), NodeHealth::Live | NodeHealth::Draining)
    }

    /// How a node does. One that is not known is suspect.
    pub fn health(&self, node: u64) -> NodeHealth {
        self.members.read().get(&node).map_or(NodeHealth::Suspect, |member| self.health_of(member))
    }

    /// Records how long a node took to answer a trivial request.
    pub(crate) fn note_round_trip(&self, node: u64, sample: Duration) {
        self.round_trips.write().record(node, sample);
    }

    /// The measured round trip to a node, without queueing; `None` until it has answered. Zero for this node.
    pub fn round_trip(&self, node: u64) -> Option<Duration> {
        if *self.own.read() == Some(node) { Some(Duration::ZERO) } else { self.round_trips.read().to(node) }
    }

    /// A key that sorts nodes from near to far: this node's region first, then by measured round trip, then by the
    /// number of locality tiers that differ.
    pub fn distance(&self, node: u64) -> (bool, u128, usize) {
        let steps = self.round_trip(node).map_or(u128::MAX, |time| time.as_millis() / DISTANCE_STEP_MS);
        let members = self.members.read();
        let own = self.own.read().and_then(|own| members.get(&own));
        let (Some(own), Some(other)) = (own, members.get(&node)) else { return (true, steps, usize::MAX) };
        let locality: &Locality = &own.descriptor.locality;
        let is_remote = locality.tier("region") != other.descriptor.locality.tier("region");
        (is_remote, steps, locality.tiers.len() - locality.common_tiers(&other.descriptor.locality))
    }

    /// The nodes as placement sees them.
    pub fn view(&self) -> ClusterView {
        let view = |member: &Member| {
            let status = member.status.clone().unwrap_or_default();
            NodeView {
                node_id: member.descriptor.node_id,
                locality: member.descriptor.locality.clone(),
                health: match self.health_of(member) {
                    // It joined during finalization, and must persist the version before it is given replicas.
                    NodeHealth::Live if member.store_version() < self.gates.active() => NodeHealth::Suspect,
                    health => health,
                },
                replicas: status.replicas,
                receiving: status.receiving,
                bytes: status.bytes,
                leases: status.leases,
                requests: status.requests,
                disk_full: status.disk_full,
                // Older nodes do not tell the size of their disks, and would move replicas back.
                room: if self.gates.active() >= DISK_ROOM.since { status.room() } else { DiskRoom::Ample },
                is_leaving: member.membership != Membership::Active,
            }
        };
        let nodes = self.members.read().values().map(view).collect();
        ClusterView::with_requests_floor(nodes, self.cluster.get().balance_requests_floor)
    }

    /// The lowest timestamp that a node protects which is not dead. One whose heartbeat was not read yet may protect anything.
    pub fn oldest_protected(&self) -> Timestamp {
        let was_read = self.was_read();
        let protected = |member: &Member| match &member.status {
            Some(status) => status.protected.filter(|_| self.health_of(member) != NodeHealth::Dead),
            None => (!was_read).then_some(Timestamp::MIN),
        };
        self.members.read().values().filter_map(protected).min().unwrap_or(Timestamp::MAX)
    }

    /// Where a node stands, if it is known.
    pub fn locality(&self, node: u64) -> Option<Locality> {
        self.members.read().get(&node).map(|member| member.descriptor.locality.clone())
    }

    fn health_of(&self, member: &Member) -> NodeHealth {
        let id = member.descriptor.node_id;
        let draining = member.status.as_ref().is_some_and(|status| status.draining);
        if *self.own.read() == Some(id) {
            return if draining { NodeHealth::Draining } else { NodeHealth::Live };
        }
        let status = member.status.as_ref().map_or(0, |status| status.heartbeat.wall_ns);
        let heard_ns = status.max(member.descriptor.started.wall_ns);
        let silent_ms = self.hlc.interval().earliest_ns.saturating_sub(heard_ns) / 1_000_000;
        let dead_after_ms = match self.cluster.get().node_dead_after_ms {
            0 => self.settings.node_dead_after_ms,
            of_cluster => of_cluster,
        };
        if silent_ms > dead_after_ms {
            NodeHealth::Dead
        } else if silent_ms > self.settings.node_suspect_after_ms {
            NodeHealth::Suspect
        } else if draining && status >= member.descriptor.started.wall_ns {
            NodeHealth::Draining
        } else {
            NodeHealth::Live
        }
    }

    /// Reads all records anew. Returns the descriptors that were new.
    ///
    /// # Errors
    /// As any read.
    pub async fn refresh(&self, sender: &dyn Sender, timeout_ms: u64) -> Result<Vec<NodeDescriptor>, KvError> {
        let records = Records::read(sender, timeout_ms).await?;

        let mut last_read = self.last_read.lock();
        let fresh = records.descriptors.into_iter().filter(|descriptor| self.learn(descriptor)).collect();
        records.statuses.iter().for_each(|status| self.note(status));
        records.memberships.iter().for_each(|record| self.note_membership(record));
        self.cluster.learn(records.settings);
        if let Some(record) = records.version {
            self.gates.set_record(record);
        }
        *last_read = Some((records.read_timestamp, records.digest));
        Ok(fresh)
    }

    /// Takes note of a summary. Returns `false`, and changes nothing, if other records than statuses differ from those read last.
    pub(crate) fn apply_summary(&self, summary: &LivenessSummary) -> bool {
        let mut last_read = self.last_read.lock();
        let Some((read_timestamp, _)) = last_read.as_mut().filter(|(_, digest)| *digest == summary.digest) else {
            return false;
        };
        *read_timestamp = summary.read_timestamp;

        summary.statuses.iter().for_each(|status| self.note(status));
        let mut excepted = BTreeSet::from_iter(summary.statuses.iter().map(|status| status.node_id));
        excepted.extend(summary.silent.iter().copied().chain(*self.own.read()));

        for (_, member) in self.members.write().iter_mut().filter(|(node_id, _)| !excepted.contains(node_id)) {
            if let Some(status) = member.status.as_mut().filter(|status| status.heartbeat < summary.heartbeat) {
                status.heartbeat = summary.heartbeat;
                status.protected = status.protected.and(Some(summary.protected));
            }
        }
        true
    }
}

/// Writes a node's descriptor.
///
/// # Errors
/// As any write.
pub async fn write_descriptor(sender: &dyn Sender, node: &NodeDescriptor, timeout_ms: u64) -> Result<(), KvError> {
    write(sender, keys::node_status(node.node_id), node.encode_to_vec(), timeout_ms).await
}

/// Writes a node's heartbeat.
///
/// # Errors
/// As any write.
pub async fn write_status(sender: &dyn Sender, status: &NodeStatus, timeout_ms: u64) -> Result<(), KvError> {
    write(sender, keys::node_liveness(status.node_id), status.encode_to_vec(), timeout_ms).await
}

/// Writes what operators decided about a node.
///
/// # Errors
/// As any write.
pub async fn write_membership(sender: &dyn Sender, record: &NodeMembership, timeout_ms: u64) -> Result<(), KvError> {
    write(sender, keys::node_membership(record.node_id), record.encode_to_vec(), timeout_ms).await
}

async fn write(sender: &dyn Sender, key: Bytes, value: Vec<u8>, timeout_ms: u64) -> Result<(), KvError> {
    let header = BatchHeader { timeout_ms, ..BatchHeader::default() };
    let put = Put { key, value: value.into(), ..Put::default() };
    sender.send(BatchRequest { header, requests: vec![RequestKind::Put(put).into()] }).await.map(|_| ())
}

impl std::fmt::Debug for Registry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Registry").field("nodes", &self.nodes()).finish_non_exhaustive()
    }
}
