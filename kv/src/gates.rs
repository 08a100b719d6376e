//! The cluster version as one node knows it.
//!
//! Invariant (`apply_ignores_version`): the command alone decides the applied bytes. Gates open at different moments
//! on different nodes, so replicas that consulted them while applying would diverge.

use parking_lot::RwLock;

use crate::version::{ClusterVersion, VersionRecord};

tokio::task_local! {
    static APPLYING: ();
}

/// Runs the application of log entries, during which no gate may be read.
pub(crate) fn while_applying<F: Future>(apply: F) -> impl Future<Output = F::Output> {
    APPLYING.scope((), apply)
}

/// The versions that this node has persisted, and the cluster's record as it was last read.
#[derive(Debug, Default)]
pub struct Gates {
    persisted: RwLock<VersionRecord>,
    last_read: RwLock<VersionRecord>,
}

impl Gates {
    /// The version whose features this node may use. It never decreases, not even over a restart.
    pub fn active(&self) -> ClusterVersion {
        assert!(APPLYING.try_with(|()| ()).is_err(), "apply_ignores_version: a gate was read while applying a command");
        self.persisted.read().active_version()
    }

    /// The format of this node's store.
    pub fn store_version(&self) -> ClusterVersion {
        self.persisted.read().fence_version()
    }

    /// The record, with its versions raised to those that this node has persisted.
    pub(crate) fn raised(&self, record: VersionRecord) -> VersionRecord {
        let own = *self.persisted.read();
        if record.fence_version() < own.fence_version() || record.active_version() < own.active_version() {
            return VersionRecord {
                active: own.active.max(record.active),
                fence: own.fence.max(record.fence),
                is_held: false,
            };
        }
        record
    }

    pub(crate) fn record(&self) -> VersionRecord {
        *self.last_read.read()
    }

    pub(crate) fn set_record(&self, record: VersionRecord) {
        *self.last_read.write() = record;
    }

    /// REQUIRES: the store's identity with these versions is synced.
    pub(crate) fn set_persisted(&self, store_version: u32, active: u32) {
        assert!(
            active <= store_version,
            "finalize_is_fenced: version {active} is active on a store of format {store_version}"
        );
        *self.persisted.write() = VersionRecord { active, fence: store_version, is_held: false };
    }
}
