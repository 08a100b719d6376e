//! Cluster versions, and the features that they gate.
//!
//! A binary runs in clusters of the versions [`ClusterVersion::OLDEST`] to [`ClusterVersion::NEWEST`]. Code that stores
//! or sends something new asks for its [`Feature`] first. The protocol that raises the version is `kv::node::upgrade`.
//!
//! Invariant (`old_until_finalized`): until an upgrade is finalized, nothing is stored or sent that the previous
//! release would misread.

use std::fmt;

/// A version of everything that nodes store and send. A store's format has the same number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClusterVersion(pub u32);

impl ClusterVersion {
    /// The version of binaries and clusters that do not state one.
    pub const UNSTATED: ClusterVersion = ClusterVersion(4);
    /// The oldest version that this binary can run at.
    pub const OLDEST: ClusterVersion = ClusterVersion(4);
    /// The newest version that this binary can run at, and the version of the clusters that it creates.
    pub const NEWEST: ClusterVersion = ClusterVersion(6);

    /// The version in a protobuf field, which is 0 if an older binary wrote the message.
    pub fn from_field(field: u32) -> Self {
        ClusterVersion(field).max(Self::UNSTATED)
    }

    /// The wire version that members of a cluster at this version must speak. Each cluster version adds one.
    pub const fn wire_version(self) -> u32 {
        self.0 + 2
    }
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Something that binaries of an earlier cluster version would ignore or misread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Feature {
    /// Its name in error messages.
    pub name: &'static str,
    /// The first version that has it.
    pub since: ClusterVersion,
}

impl Feature {
    /// Older nodes cannot follow a sequence from its retired counter to the next one, and would fail `nextval`.
    pub const SEQUENCE_HANDOVER: Feature =
        Feature { name: "this change of a used sequence without RESTART", since: ClusterVersion(5) };

    /// Older nodes expect stored `bpchar` values to have no trailing blanks, and would compute wrong index keys.
    pub const BPCHAR_BLANKS: Feature =
        Feature { name: "storing trailing blanks in a bpchar without a length", since: ClusterVersion(5) };

    /// Older nodes can read definitions only as SQL text.
    pub const RESOLVED_DEFINITIONS: Feature =
        Feature { name: "a definition that cannot be stored as SQL text", since: ClusterVersion(5) };

    /// Older nodes do not know the row types of relations, and could not decode their values.
    pub const ROW_TYPES: Feature = Feature { name: "storing a relation's row type", since: ClusterVersion(5) };

    /// Older nodes neither adopt jobs nor respect their protected timestamps.
    pub const JOBS: Feature = Feature { name: "a background job", since: ClusterVersion(5) };

    /// Older nodes would answer an export as a plain scan.
    pub const BACKUP: Feature = Feature { name: "BACKUP or RESTORE", since: ClusterVersion(5) };

    /// Older nodes do not know the extension, its views or its functions.
    pub const STATEMENT_STATISTICS: Feature = Feature { name: "pg_stat_statements", since: ClusterVersion(5) };

    /// Older nodes would not maintain the indexes that are being built.
    pub const ONLINE_SCHEMA_CHANGES: Feature = Feature { name: "an online schema change", since: ClusterVersion(5) };

    /// Older nodes lock a whole database for DDL, and ignore locks on single objects.
    pub const OBJECT_LOCKS: Feature = Feature { name: "locking single catalog objects", since: ClusterVersion(5) };

    /// Older nodes can read stored `jsonb` values only as text.
    pub const BINARY_JSONB: Feature = Feature { name: "storing jsonb in binary form", since: ClusterVersion(5) };

    /// Older nodes have no console, and cannot decode the reports that nodes exchange for it.
    pub const CONSOLE_REPORTS: Feature = Feature { name: "the exchange of console reports", since: ClusterVersion(5) };

    /// Older nodes cannot run the stages of these plans.
    pub const PLANNED_EXCHANGE: Feature = Feature { name: "a distributed query plan", since: ClusterVersion(5) };

    /// Older nodes expect notifications to be numbered by a counter that each sender locks.
    pub const CONCURRENT_NOTIFY: Feature = Feature { name: "concurrent notifications", since: ClusterVersion(5) };

    /// Older nodes would drop regions and localities from descriptors, and refuse the future timestamps of GLOBAL tables.
    pub const REGIONS: Feature = Feature { name: "a multi-region database", since: ClusterVersion(5) };

    /// Older nodes ignore collations, and drop them from the descriptors that they rewrite.
    pub const STORED_COLLATIONS: Feature = Feature { name: "storing a collation or locale", since: ClusterVersion(5) };

    /// Older nodes would not enforce the limit, and would drop it when they rewrite the database's descriptor.
    pub const DATABASE_CONNECTION_LIMIT: Feature =
        Feature { name: "a connection limit on a database", since: ClusterVersion(5) };

    /// Older nodes would drop these fields when they rewrite a table's descriptor.
    pub const STORED_TUNING_HINTS: Feature =
        Feature { name: "storing UNLOGGED, index parameters or column options", since: ClusterVersion(5) };

    /// Older nodes would ignore the setting, and replace the replicas of a node that the others still wait for.
    pub const TIME_UNTIL_STORE_DEAD: Feature =
        Feature { name: "cluster setting \"server.time_until_store_dead\"", since: ClusterVersion(5) };

    /// Older nodes would look for the trigger's function among the user-defined ones, and fail every write.
    pub const BUILT_IN_TRIGGERS: Feature =
        Feature { name: "a trigger that executes a built-in function", since: ClusterVersion(5) };

    /// Older nodes would read and write a parent table without its children.
    pub const TABLE_HIERARCHIES: Feature =
        Feature { name: "declarative partitioning or inheritance", since: ClusterVersion(5) };

    /// Older nodes would commit a transaction instead of preparing it, and abort a prepared one for lack of heartbeats.
    pub const PREPARED_TRANSACTIONS: Feature = Feature { name: "PREPARE TRANSACTION", since: ClusterVersion(5) };

    /// Older nodes can read neither an event trigger nor the result type of its function.
    pub const EVENT_TRIGGERS: Feature = Feature::v6("an event trigger or its function");

    /// A kind of catalog object, or an option of one, that nodes before version 5 cannot read or would drop from its
    /// descriptor. `name` describes it in the error message.
    pub const fn catalog_v5(name: &'static str) -> Feature {
        Feature { name, since: ClusterVersion(5) }
    }

    /// Something that nodes before version 6 would misread or drop. `name` describes it in the error message.
    pub const fn v6(name: &'static str) -> Feature {
        Feature { name, since: ClusterVersion(6) }
    }
}

/// A feature was used before the upgrade that brings it was finalized.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{} requires cluster version {}, but the cluster is at version {active}: {waiting_for}", .feature.name, .feature.since)]
pub struct FeatureGated {
    /// The feature.
    pub feature: Feature,
    /// The version that is active on this node.
    pub active: ClusterVersion,
    /// What finalization is waiting for.
    pub waiting_for: String,
}

/// The state of the cluster's upgrade, stored at [`crate::keys::cluster_version`]. A missing record is the default.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct VersionRecord {
    /// The version whose features may be used. Every member has persisted it.
    #[prost(uint32, tag = "1")]
    pub active: u32,
    /// The version that every member must persist. It is above `active` while an upgrade is being finalized.
    #[prost(uint32, tag = "2")]
    pub fence: u32,
    /// Whether an operator holds the cluster at `active`.
    #[prost(bool, tag = "3")]
    pub is_held: bool,
}

impl VersionRecord {
    /// The record of a cluster that is at `version`, with no upgrade under way.
    pub fn at(version: ClusterVersion) -> Self {
        VersionRecord { active: version.0, fence: version.0, is_held: false }
    }

    /// Whether finalization has begun and not ended.
    pub fn is_finalizing(&self) -> bool {
        self.fence_version() > self.active_version()
    }

    /// See the field `active`.
    pub fn active_version(&self) -> ClusterVersion {
        ClusterVersion::from_field(self.active)
    }

    /// See the field `fence`.
    pub fn fence_version(&self) -> ClusterVersion {
        ClusterVersion::from_field(self.fence)
    }
}
