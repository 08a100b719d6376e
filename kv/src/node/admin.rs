//! What people, and SQL on their behalf, ask of the cluster beside data.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use clock::Timestamp;
use futures::StreamExt;
use prost::Message;
use raft_groups::{Class, NodeId};

use super::Shared;
use super::checker::{CheckCounts, CheckInfo};
use super::clocks::{ClockInfo, error_bound};
use super::conformance::Conformance;
use super::explain::DecisionInfo;
use super::peers::PeerHandler;
use super::range_info::{MEASURE_TIMEOUT, RangeInfo, covers};
use super::upgrade::{PRESERVE_DOWNGRADE, Upgrade, UpgradeError, VERSION};
use crate::api::{
    KvError, LockInfo, Put, RequestKind, ResponseKind, Span, SplitRange, TransferLease, TxnId, UnsplitRange,
};
use crate::descriptor::RangeDescriptor;
use crate::directory;
use crate::keys;
use crate::liveness::{Membership, NodeDescriptor, NodeStatus};
use crate::message::{Measure, Measured, NodeAnswer, NodeAnswerKind, NodeRequest, NodeRequestKind};
use crate::replica::RequestCounts;
use crate::settings::{ClusterValues, InvalidSetting, SettingInfo, Settings};
use crate::store::HotKey;
use crate::version::{ClusterVersion, Feature, FeatureGated};
use crate::zone::Zone;

/// Of how many ranges that is asked at a time.
const MEASURED_AT_ONCE: usize = 256;

/// How often, and how far apart, the directory is asked until it knows of every range.
const DIRECTORY_TRIES: u32 = 20;
const DIRECTORY_PAUSE: Duration = Duration::from_millis(100);

/// One node as the cluster knows it.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeInfo {
    /// Who it is.
    pub descriptor: NodeDescriptor,
    /// What it last said; `None` before its first heartbeat.
    pub status: Option<NodeStatus>,
    /// Whether it was heard of lately.
    pub live: bool,
    /// Whether it is to stay.
    pub membership: Membership,
    /// The newest cluster version that its binary supports.
    pub newest_version: ClusterVersion,
    /// The format of its store.
    pub store_version: ClusterVersion,
}

/// What this node says about itself.
#[derive(Clone, Debug, PartialEq)]
pub struct StatusInfo {
    /// The cluster.
    pub cluster_id: u128,
    /// This node.
    pub node_id: u64,
    /// What its Raft log has written.
    pub log: raft_groups::wal::WalStats,
    /// The peers that it reaches only through another node.
    pub relayed_links: Vec<raft_groups::network::RelayedLink>,
    /// How many replicas it holds.
    pub replicas: usize,
    /// How many of them hibernate.
    pub hibernating: usize,
    /// How many leases it holds.
    pub leases: usize,
    /// Requests a second that it serves under them.
    pub requests: u64,
    /// How many actions on ranges it has begun since it started, by kind: copies moved, leases transferred, and so on.
    pub actions: BTreeMap<&'static str, u64>,
    /// How many ranges it leads have fewer voters that answer than they should have voters.
    pub underreplicated: usize,
    /// How many ranges with a replica here have no quorum of voters on live nodes.
    pub unavailable: usize,
    /// Why it cannot go on: its process is about to end. `None` while it can.
    pub failure: Option<String>,
    /// The storage call that hangs, while its disk is stalled.
    pub stall: Option<String>,
    /// Why its clock is fenced: it serves nothing, and its process is about to end. `None` while it is not.
    pub clock_fault: Option<String>,
    /// How far its clock may be off at the moment.
    pub clock_error: Duration,
    /// It refuses writes, since its disk is full.
    pub disk_full: bool,
    /// It takes no clients any more, and hands its leases over.
    pub draining: bool,
    /// Free room on its disk, in bytes.
    pub free_bytes: u64,
    /// The size of its disk, in bytes.
    pub capacity_bytes: u64,
    /// What the checks that it began came to.
    pub checks: CheckCounts,
    /// What its replicas have done.
    pub counts: RequestCounts,
}

/// What people, and SQL on their behalf, ask of the cluster beside data.
#[async_methods]
pub trait Admin: Send + Sync + 'static {
    /// The ranges that overlap a span, in key order.
    ///
    /// # Errors
    /// `Unavailable` when the directory does not answer.
    async fn ranges(&self, span: Span) -> Result<Vec<RangeInfo>, KvError>;

    /// The nodes of the cluster, by ID.
    fn nodes(&self) -> Vec<NodeInfo>;

    /// Their clocks, read now.
    async fn clocks(&self) -> Vec<ClockInfo>;

    /// Splits the range that contains the key at the key, for good. Returns the new right range, 0 when the key is a boundary already.
    ///
    /// # Errors
    /// As any write.
    async fn split_at(&self, key: Bytes) -> Result<u64, KvError>;

    /// Lets the ranges that were split off by hand at keys in a span be merged again. Returns those keys.
    ///
    /// # Errors
    /// As any write.
    async fn unsplit(&self, span: Span) -> Result<Vec<Bytes>, KvError>;

    /// Moves the lease (and the leadership) of the range that contains the key to a node.
    ///
    /// # Errors
    /// As any write; `Invalid` when the node holds no voting replica.
    async fn transfer_lease(&self, key: Bytes, node: u64) -> Result<(), KvError>;

    /// Spreads the leases of the ranges that lie within a span over their voters, as far as their zones allow and it succeeds.
    ///
    /// # Errors
    /// As [`Admin::ranges`].
    async fn scatter(&self, span: Span) -> Result<(), KvError>;

    /// Compares the replicas of every range that overlaps a span, in key order. Takes as long as it takes to read them, at the
    /// bound of the cluster's settings.
    ///
    /// # Errors
    /// As [`Admin::ranges`]; of a range that cannot be checked its own entry says so.
    async fn check_replicas(&self, span: Span) -> Result<Vec<CheckInfo>, KvError>;

    /// What was decided lately about where a range's replicas and its lease should be, oldest first, and last what its leader would do
    /// now. What nodes that do not answer decided is missing.
    ///
    /// # Errors
    /// `Invalid` when there is no such range; as [`Admin::ranges`].
    async fn explain_range(&self, range_id: u64) -> Result<Vec<DecisionInfo>, KvError>;

    /// The locks at this node's leaseholders, each key's holders before those who wait, in order: all at the keys where somebody
    /// waits, and of the rest up to [`super::LISTED_LOCKS_MAX`].
    async fn locks(&self) -> Vec<LockInfo>;

    /// The keys that have lately taken most of this node's requests and lock waits.
    fn hot_keys(&self) -> Vec<HotKey>;

    /// Lets a transaction pass the earlier waiters for a key, to end a cycle. Returns whether it was behind any here.
    fn let_pass(&self, key: &[u8], txn: TxnId) -> bool;

    /// See [`crate::router::Router::believed_leaseholder`]. It asks nobody.
    fn believed_leaseholder(&self, key: &[u8]) -> Option<(u64, Bytes)>;

    /// The unreachable regions without which the key's range has no quorum, and the cluster's limit on serving stale
    /// reads meanwhile. It asks nobody, and knows only of cached ranges.
    fn cut_off_from(&self, key: &[u8]) -> Option<(Vec<String>, Duration)>;

    /// The ranges without a quorum that this node can reach, in key order.
    ///
    /// # Errors
    /// `Unavailable` when no replica of the directory answers.
    async fn unavailable_ranges(&self) -> Result<Vec<super::UnavailableRange>, KvError>;

    /// A node's region, if the cluster has several.
    fn region_of(&self, node: u64) -> Option<String>;

    /// Says who answers the SQL layers of other nodes. Only the first call counts.
    fn set_peer_handler(&self, handler: PeerHandler);

    /// Asks the SQL layer of another node, once.
    ///
    /// # Errors
    /// Why there is no answer within `timeout`, in words for people. The question may have arrived all the same.
    async fn ask_peer(&self, node: u64, question: Bytes, timeout: Duration) -> Result<Bytes, String>;

    /// Keeps what is needed to read at this timestamp or later from garbage collection, in place of what was said before.
    fn protect(&self, from: Timestamp);

    /// Whether nobody may count any more on reading a span below a timestamp, by its zones and by what is protected.
    ///
    /// # Errors
    /// When the directory does not answer.
    async fn has_expired(&self, span: Span, below: Timestamp) -> Result<bool, KvError>;

    /// How the ranges that overlap a span stand with their zones, in key order.
    ///
    /// # Errors
    /// As [`Admin::ranges`].
    async fn conformance(&self, span: Span) -> Result<Vec<Conformance>, KvError>;

    /// What holds where no zone is configured, the cluster's replication factor included.
    fn base_zone(&self) -> Zone;

    /// The cluster version whose features this node may use.
    fn cluster_version(&self) -> ClusterVersion;

    /// The format of this node's store. Every member has persisted a version before any node uses its features.
    fn store_version(&self) -> ClusterVersion;

    /// Checks that a feature may be used.
    ///
    /// # Errors
    /// [`FeatureGated`], which says what finalization is waiting for.
    fn require(&self, feature: Feature) -> Result<(), FeatureGated>;

    /// The cluster's settings, as this node knows them.
    fn settings(&self) -> Vec<SettingInfo>;

    /// Their values.
    fn setting_values(&self) -> crate::settings::ClusterValues;

    /// Changes a setting of the cluster; `None` for what it is when nobody says otherwise. Other nodes hear of it within
    /// [`crate::Settings::liveness_interval_ms`].
    ///
    /// # Errors
    /// [`SettingError`].
    async fn set_setting(&self, name: &str, value: Option<&str>) -> Result<(), SettingError>;

    /// Decides whether a node is to stay: one that is being decommissioned loses its replicas to others, and is gone for good once it is
    /// said to be decommissioned. Returns how many replicas it has, by the directory.
    ///
    /// # Errors
    /// As any write; `Invalid` for a node that is not there, that has replicas still, or that cannot be done without.
    async fn set_membership(&self, node: u64, membership: Membership) -> Result<u64, KvError>;

    /// This node.
    fn status(&self) -> StatusInfo;
}

/// Why a cluster setting was not changed.
#[derive(Debug, thiserror::Error)]
pub enum SettingError {
    /// There is none of this name, or the value does not fit it.
    #[error(transparent)]
    Invalid(#[from] InvalidSetting),
    /// The setting needs a newer cluster version.
    #[error(transparent)]
    Gated(#[from] FeatureGated),
    /// The upgrade could not be held or finalized.
    #[error(transparent)]
    Upgrade(#[from] UpgradeError),
    /// It was not written.
    #[error("the setting was not written")]
    Kv(#[from] KvError),
}

impl Shared {
    /// A replica that its leader has not heard of for longer does not count.
    pub(super) fn answers_within(&self) -> Duration {
        Duration::from_millis(self.settings.node_suspect_after_ms)
    }

    /// The descriptors that overlap a span, in key order, by the directory.
    pub(super) async fn descriptors(&self, span: &Span) -> Result<Vec<RangeDescriptor>, KvError> {
        let (start, end) = keys::bounds(span);
        let mut found: Vec<RangeDescriptor> = Vec::new();
        let mut position = start;
        while position < end {
            let entries = directory::list(&*self.router, keys::meta_scan_start(&position), found.len()).await?;
            let Some(last) = entries.last() else { break };
            let next = last.end.clone();
            // A lagging entry covers what its successors hold too: the newest word on each position counts.
            found.extend(entries.into_iter().filter(|entry| entry.start < end));
            if next.is_empty() || next <= position {
                break;
            }
            position = next;
        }
        found.sort_by(|a, b| a.start.cmp(&b.start));
        found.dedup_by(|later, earlier| later.start < earlier.end && !earlier.end.is_empty() || earlier.end.is_empty());
        Ok(found)
    }

    /// What a range's leaseholder, or else any of its replicas, says of its size; and its leader, which need not be the leaseholder,
    /// of the voters that answer.
    pub(super) async fn measure_range(&self, descriptor: RangeDescriptor, timeout: Duration) -> RangeInfo {
        let believed = self.router.believed_leaseholder(&descriptor.start).map(|(node, _)| node);
        let mut nodes: Vec<u64> = descriptor.replicas.iter().map(|replica| replica.node_id).collect();
        nodes.sort_by_key(|node| (believed != Some(*node), !self.registry.is_live(*node), *node));
        let mut found: Option<RangeInfo> = None;
        for node in nodes {
            if let Some(measured) = self.measure_at(node, descriptor.range_id, timeout).await
                && let Some(newest) = measured.descriptor
            {
                let leaseholder = (measured.leaseholder != 0).then_some(measured.leaseholder);
                let descriptor = if newest.generation > descriptor.generation { newest } else { descriptor.clone() };
                let (bytes, keys) = (Some(measured.bytes), Some(measured.keys));
                let info = found.get_or_insert(RangeInfo {
                    descriptor: descriptor.clone(),
                    leaseholder,
                    leader: None,
                    catching_up: Vec::new(),
                    live_voters: None,
                    bytes,
                    keys,
                    requests: None,
                });
                if measured.leaseholder == node {
                    info.requests = Some(measured.requests);
                }
                // Whoever leads hears itself.
                if !measured.live_voters.is_empty() {
                    if descriptor.generation >= info.descriptor.generation {
                        (info.descriptor, info.leaseholder) = (descriptor, leaseholder);
                    }
                    (info.leader, info.catching_up) = (Some(node), measured.catching_up);
                    info.live_voters = Some(measured.live_voters);
                    break;
                }
            }
        }
        found.unwrap_or(RangeInfo {
            descriptor,
            leaseholder: believed,
            leader: None,
            catching_up: Vec::new(),
            live_voters: None,
            bytes: None,
            keys: None,
            requests: None,
        })
    }

    pub(super) async fn measure_at(&self, node: u64, range_id: u64, timeout: Duration) -> Option<Measured> {
        let measure = Measure { range_id };
        if node == self.identity.node_id {
            return Some(self.measure(measure));
        }
        let body = NodeRequest::encode_kind(NodeRequestKind::Measure(measure));
        let answer = self.transport.call(NodeId(node), Class::Kv, body, timeout).await.ok()?;
        match NodeAnswer::decode(answer).ok()?.kind {
            Some(NodeAnswerKind::Measured(measured)) => Some(measured),
            _ => None,
        }
    }
}

impl Shared {
    /// The ranges that overlap a span, as the directory and their leaseholders have them.
    pub(super) async fn measured_ranges(&self, span: Span) -> Result<Vec<RangeInfo>, KvError> {
        let mut tries = 0;
        loop {
            let descriptors = self.descriptors(&span).await?;
            let measured = descriptors.into_iter().map(|descriptor| self.measure_range(descriptor, MEASURE_TIMEOUT));
            let ranges: Vec<RangeInfo> = futures::stream::iter(measured).buffered(MEASURED_AT_ONCE).collect().await;
            tries += 1;
            if tries == DIRECTORY_TRIES || covers(&ranges, &span) {
                return Ok(ranges);
            }
            // A split that the directory does not know of yet: its leaseholder tells it soon.
            tokio::time::sleep(DIRECTORY_PAUSE).await;
        }
    }
}

#[async_methods]
impl Admin for Shared {
    async fn ranges(&self, span: Span) -> Result<Vec<RangeInfo>, KvError> {
        self.measured_ranges(span).await
    }

    async fn clocks(&self) -> Vec<ClockInfo> {
        self.read_clocks().await
    }

    async fn check_replicas(&self, span: Span) -> Result<Vec<CheckInfo>, KvError> {
        self.check_span(span).await
    }

    async fn locks(&self) -> Vec<LockInfo> {
        self.list_locks().await
    }

    fn hot_keys(&self) -> Vec<HotKey> {
        self.store.hot_keys()
    }

    fn let_pass(&self, key: &[u8], txn: TxnId) -> bool {
        self.store.awake().into_iter().any(|(_, held)| held.replica.let_pass(key, txn))
    }

    fn believed_leaseholder(&self, key: &[u8]) -> Option<(u64, Bytes)> {
        self.router.believed_leaseholder(key)
    }

    fn cut_off_from(&self, key: &[u8]) -> Option<(Vec<String>, Duration)> {
        super::outage::cut_off_from(self, key)
    }

    async fn unavailable_ranges(&self) -> Result<Vec<super::UnavailableRange>, KvError> {
        super::outage::unavailable_ranges(self).await
    }

    fn region_of(&self, node: u64) -> Option<String> {
        self.registry.regions.of(node).filter(|_| self.registry.regions.are_several())
    }

    fn set_peer_handler(&self, handler: PeerHandler) {
        self.peer_handler.get_or_init(|| handler);
    }

    async fn ask_peer(&self, node: u64, question: Bytes, timeout: Duration) -> Result<Bytes, String> {
        self.call_peer(node, question, timeout).await
    }

    async fn explain_range(&self, range_id: u64) -> Result<Vec<DecisionInfo>, KvError> {
        self.decisions_about(range_id).await
    }

    async fn conformance(&self, span: Span) -> Result<Vec<Conformance>, KvError> {
        self.conformance_of(span).await
    }

    fn protect(&self, from: Timestamp) {
        *self.protected.lock() = Some(from);
    }

    async fn has_expired(&self, span: Span, below: Timestamp) -> Result<bool, KvError> {
        self.may_raise_thresholds(&span, below).await
    }

    fn base_zone(&self) -> Zone {
        Zone { num_replicas: Some(self.registry.cluster().get().replication_factor), ..Zone::of(&self.settings) }
    }

    fn settings(&self) -> Vec<SettingInfo> {
        let mut settings = self.registry.cluster().get().all();
        settings.extend(Upgrade(self).settings());
        settings
    }

    fn setting_values(&self) -> crate::settings::ClusterValues {
        self.registry.cluster().get()
    }

    fn cluster_version(&self) -> ClusterVersion {
        self.registry.gates().active()
    }

    fn store_version(&self) -> ClusterVersion {
        self.registry.gates().store_version()
    }

    fn require(&self, feature: Feature) -> Result<(), FeatureGated> {
        Upgrade(self).require(feature)
    }

    async fn set_setting(&self, name: &str, value: Option<&str>) -> Result<(), SettingError> {
        let upgrade = Upgrade(self);
        let feature = crate::settings::cluster::feature_of(name);
        if feature.is_some() || matches!(name, VERSION | PRESERVE_DOWNGRADE) {
            // Another node may have finalized the upgrade since the last heartbeat.
            self.read_records(self.settings.request_timeout_ms).await?;
        }
        match name {
            VERSION => return Ok(upgrade.finalize(upgrade.parse_version(value)?).await?),
            PRESERVE_DOWNGRADE => return Ok(upgrade.hold(upgrade.parse_hold(value)?).await?),
            _ => feature.map_or(Ok(()), |feature| upgrade.require(feature))?,
        }

        let mut values = ClusterValues::of(&Settings::default());
        if let Some(value) = value {
            values.set(name, value)?;
        }
        let found = values.all().into_iter().find(|info| info.name == name);
        let value = found.ok_or_else(|| InvalidSetting::Unknown(name.to_owned()))?.value;
        let put = Put { key: keys::setting(name), value: Bytes::from(value.clone()), ..Put::default() };
        self.send_one(RequestKind::Put(put)).await?;
        tracing::info!(name, value, "a cluster setting was changed");
        // So that whoever changed it sees it here at once.
        self.read_records(self.settings.request_timeout_ms).await?;
        Ok(())
    }

    fn nodes(&self) -> Vec<NodeInfo> {
        let stalled = self.stalls.stall().map(|_| self.identity.node_id);
        let info = |member: crate::liveness::Member| NodeInfo {
            live: self.registry.is_live(member.descriptor.node_id) && stalled != Some(member.descriptor.node_id),
            membership: member.membership,
            newest_version: member.newest_version(),
            store_version: member.store_version(),
            descriptor: member.descriptor,
            status: member.status,
        };
        self.registry.members().into_iter().map(info).collect()
    }

    async fn split_at(&self, key: Bytes) -> Result<u64, KvError> {
        let response = self.send_one(RequestKind::SplitRange(SplitRange { key, is_sticky: true })).await?;
        match response.responses.into_iter().next().and_then(|response| response.kind) {
            Some(ResponseKind::Split(split)) => Ok(split.right_range_id),
            _ => Err(KvError::invalid("the split was answered with something else")),
        }
    }

    async fn unsplit(&self, span: Span) -> Result<Vec<Bytes>, KvError> {
        let ranges = self.measured_ranges(span.clone()).await?.into_iter().map(|range| range.descriptor);
        let sticky = ranges.filter(|range| range.is_sticky && range.start >= span.start);
        let keys: Vec<Bytes> = sticky.map(|range| range.start).collect();
        for key in &keys {
            self.send_one(RequestKind::UnsplitRange(UnsplitRange { key: key.clone() })).await?;
        }
        Ok(keys)
    }

    async fn transfer_lease(&self, key: Bytes, node: u64) -> Result<(), KvError> {
        self.send_one(RequestKind::TransferLease(TransferLease { key, target_node: node })).await.map(|_| ())
    }

    async fn scatter(&self, span: Span) -> Result<(), KvError> {
        self.scatter_leases(span).await
    }

    async fn set_membership(&self, node: u64, membership: Membership) -> Result<u64, KvError> {
        self.decide_membership(node, membership).await
    }

    fn status(&self) -> StatusInfo {
        let held = self.store.all();
        let is_short = |held: &crate::store::Held| {
            let live = self.live_voters(held);
            live.is_some_and(|voters| voters.len() < self.voters_wanted(&held.replica.descriptor()))
        };
        StatusInfo {
            counts: self.store.request_counts(),
            log: self.wal.stats(),
            relayed_links: self.relay.relayed_links(),
            cluster_id: self.identity.cluster_id(),
            node_id: self.identity.node_id,
            replicas: held.len(),
            hibernating: held.iter().filter(|(_, held)| held.log.is_hibernating()).count(),
            leases: self.leases(),
            requests: held.iter().map(|(_, held)| held.replica.served().requests()).sum::<f64>().round() as u64,
            actions: self.maintenance.actions(),
            underreplicated: held.iter().filter(|(_, held)| is_short(held)).count(),
            unavailable: held.iter().filter(|(_, held)| super::outage::lacks_quorum(self, held)).count(),
            failure: self.store.failure(),
            stall: self.stalls.stall(),
            clock_error: error_bound(self.hlc.interval()),
            clock_fault: self.hlc.fault().map(|fault| fault.to_string()),
            disk_full: self.store.disk().is_full().is_some(),
            draining: self.draining.load(Ordering::SeqCst),
            free_bytes: self.store.disk().free_bytes(),
            capacity_bytes: self.store.disk().capacity_bytes(),
            checks: self.checker.counts(),
        }
    }
}
