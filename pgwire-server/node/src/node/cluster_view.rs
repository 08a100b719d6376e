//! The cluster as SQL asks for it: `SHOW RANGES`, `SHOW RANGE … WHY`, `SHOW NODES`, `SPLIT AT`, `CHECK REPLICAS`, zones, cluster settings,
//! and the way to the other nodes' sessions.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use clock::Timestamp;
use kv::api::Span;
use kv::liveness::Membership;
use kv::node::upgrade::UpgradeError;
use kv::node::{Admin, LISTED_LOCKS_MAX, SettingError};
use kv::settings::InvalidSetting;
use kv::version::Feature;
use kv::zone::Zone;
use sql::catalog::locks::{LockReport, NodeLocks};
use sql::{
    CheckView, ClockView, ClusterView, ConformanceView, DecisionView, HotKeyReport, NodeView, Peer, PeerHandler,
    PeerNetwork, RangeView, SettingView, SqlError,
};

use super::NodeTime;

/// Does not keep the node: a plan that is still being torn down may hold the view.
struct View(Weak<dyn Admin>, Option<Arc<NodeTime>>);

/// The view on a node's cluster.
pub fn of(admin: &Arc<dyn Admin>) -> Arc<dyn ClusterView> {
    Arc::new(View(Arc::downgrade(admin), None))
}

/// The same, where it is known where the bound of the node's clock comes from.
pub(super) fn with_time(admin: &Arc<dyn Admin>, time: &Arc<NodeTime>) -> Arc<dyn ClusterView> {
    Arc::new(View(Arc::downgrade(admin), Some(Arc::clone(time))))
}

impl View {
    fn admin(&self) -> Result<Arc<dyn Admin>, SqlError> {
        let stopped = || kv::api::KvError::unavailable(0, "this node has stopped".to_owned(), Vec::new());
        self.0.upgrade().ok_or_else(|| SqlError::from(txn::Error::from(stopped())))
    }
}

#[async_methods]
impl PeerNetwork for View {
    fn peers(&self) -> Vec<Peer> {
        let nodes = self.0.upgrade().map(|admin| admin.nodes()).unwrap_or_default().into_iter();
        let members = nodes.filter(|node| node.membership != Membership::Decommissioned);
        members.map(|node| Peer { node_id: node.descriptor.node_id, is_live: node.live }).collect()
    }

    fn let_pass(&self, key: &[u8], transaction: kv::api::TxnId) -> bool {
        self.0.upgrade().is_some_and(|admin| admin.let_pass(key, transaction))
    }

    fn own_hot_keys(&self, node_id: u64) -> Vec<HotKeyReport> {
        let report = |kv::store::HotKey { range_id, key, is_rest, requests_per_second, waiting }| HotKeyReport {
            node_id,
            range_id,
            key: key.into(),
            is_rest,
            requests_per_second,
            waiting,
        };
        self.0.upgrade().map(|admin| admin.hot_keys()).unwrap_or_default().into_iter().map(report).collect()
    }

    async fn own_locks(&self) -> NodeLocks {
        let Some(admin) = self.0.upgrade() else { return NodeLocks::default() };
        let locks = admin.locks().await;
        let report = |lock: kv::api::LockInfo| LockReport {
            key: lock.key.to_vec(),
            table: None,
            transaction: lock.txn.to_bytes(),
            strength: lock.strength as i32,
            is_granted: lock.granted,
            age_micros: i64::try_from(lock.since.as_micros()).unwrap_or(i64::MAX),
            backend_pid: None,
            is_job: false,
            wait: None,
        };
        NodeLocks {
            is_cut: locks.len() >= LISTED_LOCKS_MAX,
            locks: locks.into_iter().map(report).collect(),
            tables: Vec::new(),
        }
    }

    fn believed_leaseholder(&self, key: &[u8]) -> Option<(u64, Bytes)> {
        self.0.upgrade()?.believed_leaseholder(key)
    }

    fn cut_off_from(&self, key: &[u8]) -> Option<(Vec<String>, Duration)> {
        self.0.upgrade()?.cut_off_from(key)
    }

    fn region_of(&self, node_id: u64) -> Option<String> {
        self.0.upgrade()?.region_of(node_id)
    }

    fn require(&self, feature: Feature) -> Result<(), SqlError> {
        Ok(self.admin()?.require(feature)?)
    }

    fn is_fenced(&self, feature: Feature) -> bool {
        self.0.upgrade().is_some_and(|admin| admin.store_version() >= feature.since)
    }

    async fn range_sizes(&self, span: Span) -> Result<Vec<(Span, u64)>, SqlError> {
        let ranges = self.ranges(span.start, span.end).await?.into_iter();
        Ok(ranges.filter_map(|RangeView { start, end, bytes, .. }| Some((Span { start, end }, bytes?))).collect())
    }

    fn set_peer_handler(&self, handler: PeerHandler) {
        if let Ok(admin) = self.admin() {
            admin.set_peer_handler(handler);
        }
    }

    async fn ask_peer(&self, node_id: u64, question: Bytes, timeout: Duration) -> Result<Bytes, String> {
        self.admin().map_err(|error| error.to_string())?.ask_peer(node_id, question, timeout).await
    }
}

#[async_methods]
impl ClusterView for View {
    async fn ranges(&self, start: Bytes, end: Bytes) -> Result<Vec<RangeView>, SqlError> {
        let ranges =
            self.admin()?.ranges(Span { start, end }).await.map_err(|error| SqlError::from(txn::Error::from(error)))?;
        Ok(ranges
            .into_iter()
            .map(|range| RangeView {
                range_id: range.descriptor.range_id,
                voters: range.descriptor.voters().map(|replica| replica.node_id).collect(),
                live_voters: range.live_voters,
                start: range.descriptor.start,
                end: range.descriptor.end,
                replicas: range.descriptor.replicas.iter().map(|replica| replica.node_id).collect(),
                leaseholder: range.leaseholder,
                bytes: range.bytes,
                keys: range.keys,
                requests: range.requests,
            })
            .collect())
    }

    async fn unavailable_ranges(&self) -> Result<Vec<sql::UnavailableView>, SqlError> {
        let ranges = self.admin()?.unavailable_ranges().await.map_err(txn::Error::from)?;
        let view = |kv::node::UnavailableRange { descriptor, missing_nodes, regions }| sql::UnavailableView {
            range_id: descriptor.range_id,
            start: descriptor.start,
            end: descriptor.end,
            missing_nodes,
            regions,
        };
        Ok(ranges.into_iter().map(view).collect())
    }

    async fn explain_range(&self, range_id: u64) -> Result<Vec<DecisionView>, SqlError> {
        let decisions = self.admin()?.explain_range(range_id).await.map_err(|error| match error {
            kv::api::KvError::Invalid(invalid) => SqlError::new(sql::code::INVALID_PARAMETER_VALUE, invalid.message),
            error => SqlError::from(txn::Error::from(error)),
        })?;
        let view = |decision: kv::node::DecisionInfo| DecisionView {
            node_id: decision.node_id,
            at: decision.at.map(|at| i64::try_from(at.wall_ns / 1_000).unwrap_or(i64::MAX)),
            action: decision.action,
            reason: decision.reason,
        };
        Ok(decisions.into_iter().map(view).collect())
    }

    fn nodes(&self) -> Vec<NodeView> {
        let Ok(admin) = self.admin() else { return Vec::new() };
        let nodes = admin.nodes().into_iter();
        nodes
            .map(|node| NodeView {
                node_id: node.descriptor.node_id,
                address: node.descriptor.sql_address,
                locality: node.descriptor.locality.to_string(),
                live: node.live,
                membership: node.membership.word(),
                replicas: node.status.as_ref().map(|status| status.replicas),
                leases: node.status.as_ref().map(|status| status.leases),
                bytes: node.status.as_ref().map(|status| status.bytes),
                requests: node.status.as_ref().map(|status| status.requests),
                build: node.descriptor.version,
                binary_version: node.newest_version.0,
                store_version: node.store_version.0,
                cluster_version: admin.cluster_version().0,
            })
            .collect()
    }

    async fn clocks(&self) -> Vec<ClockView> {
        let Ok(admin) = self.admin() else { return Vec::new() };
        let own = admin.status().node_id;
        let view = |kv::node::ClockInfo { node_id, error_bound, offset_ns, is_shared }| {
            let source = self.1.as_ref().filter(|_| node_id == own).map(|time| time.source());
            ClockView { node_id, source, error_bound, offset_ns, is_shared }
        };
        admin.clocks().await.into_iter().map(view).collect()
    }

    async fn split_at(&self, key: Bytes) -> Result<(), SqlError> {
        self.admin()?.split_at(key).await.map(|_| ()).map_err(|error| SqlError::from(txn::Error::from(error)))
    }

    async fn unsplit(&self, start: Bytes, end: Bytes) -> Result<Vec<Bytes>, SqlError> {
        Ok(self.admin()?.unsplit(Span { start, end }).await.map_err(txn::Error::from)?)
    }

    async fn scatter(&self, span: Span) -> Result<(), SqlError> {
        Ok(self.admin()?.scatter(span).await.map_err(txn::Error::from)?)
    }

    async fn conformance(&self, start: Bytes, end: Bytes) -> Result<Vec<ConformanceView>, SqlError> {
        let ranges = self.admin()?.conformance(Span { start, end }).await.map_err(txn::Error::from)?;
        let view = |range: kv::node::Conformance| ConformanceView {
            range_id: range.descriptor.range_id,
            start: range.descriptor.start,
            end: range.descriptor.end,
            violations: range.violations,
            critical_localities: range.critical_localities.iter().map(ToString::to_string).collect(),
        };
        Ok(ranges.into_iter().map(view).collect())
    }

    fn protect(&self, from: Timestamp) {
        if let Ok(admin) = self.admin() {
            admin.protect(from);
        }
    }

    async fn has_expired(&self, span: Span, below: Timestamp) -> Result<bool, SqlError> {
        Ok(self.admin()?.has_expired(span, below).await.map_err(txn::Error::from)?)
    }

    fn base_zone(&self) -> Result<Zone, SqlError> {
        Ok(self.admin()?.base_zone())
    }

    async fn check(&self, start: Bytes, end: Bytes) -> Result<Vec<CheckView>, SqlError> {
        let checked = self.admin()?.check_replicas(Span { start, end }).await;
        let view = |range: kv::node::CheckInfo| CheckView {
            range_id: range.descriptor.range_id,
            start: range.descriptor.start,
            end: range.descriptor.end,
            status: range.status.word(),
            detail: range.detail,
        };
        Ok(checked.map_err(|error| SqlError::from(txn::Error::from(error)))?.into_iter().map(view).collect())
    }

    fn settings(&self) -> Vec<SettingView> {
        let settings = self.0.upgrade().map(|admin| admin.settings()).unwrap_or_default().into_iter();
        let view = |kv::settings::SettingInfo { name, value, description }| SettingView { name, value, description };
        settings.map(view).collect()
    }

    fn slot_keep_bytes(&self) -> Option<u64> {
        Some(self.0.upgrade()?.setting_values().slot_keep_bytes).filter(|bytes| *bytes > 0)
    }

    async fn set_setting(&self, name: &str, value: Option<&str>) -> Result<(), SqlError> {
        self.admin()?.set_setting(name, value).await.map_err(|error| match error {
            SettingError::Invalid(InvalidSetting::Unknown(name)) => SqlError::no_cluster_setting(&name),
            SettingError::Invalid(error) => SqlError::new(sql::code::INVALID_PARAMETER_VALUE, error.to_string()),
            SettingError::Kv(error) | SettingError::Upgrade(UpgradeError::Kv(error)) => {
                SqlError::from(txn::Error::from(error))
            }
            SettingError::Upgrade(error) => {
                SqlError::new(sql::code::OBJECT_NOT_IN_PREREQUISITE_STATE, error.to_string())
            }
            SettingError::Gated(error) => error.into(),
        })
    }
}
