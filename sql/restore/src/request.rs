//! The objects and options of a RESTORE.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sql_backup::Snapshot;
use sql_catalog::Catalog;

/// A RESTORE statement, with its names resolved in the backup.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RestoreRequest {
    #[serde(rename = "selection")]
    pub selection: Selection,
    /// `new_db_name` or `new_table_name`. The selection then has one object.
    #[serde(rename = "new_name")]
    pub new_name: Option<String>,
    /// `into_db`.
    #[serde(rename = "into_database")]
    pub into_database: Option<String>,
    /// Those of the [`FLAGS`] that were given, and [`REHEARSAL`].
    #[serde(rename = "flags")]
    pub flags: BTreeSet<String>,
    /// The OID of the role that restores.
    #[serde(rename = "role")]
    pub role: u32,
    /// `None` if the restored objects stay apart from existing relations, as they do before cluster version 6.
    #[serde(rename = "connections", default, skip_serializing_if = "Option::is_none")]
    pub connections: Option<Connections>,
    /// The roles that the first plan matched, by their OIDs in the backup and here, so that they may be renamed meanwhile.
    /// Older nodes match them by name again.
    #[serde(rename = "roles", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub roles: BTreeMap<u32, u32>,
}

/// The facts that are needed to fit restored tables into an existing database. OIDs are the backup's.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Connections {
    /// Whether this cluster wrote the backup, so that an OID means the same object in both.
    #[serde(rename = "is_same_cluster")]
    pub is_same_cluster: bool,
    /// The objects that `regtype` and similar values in the rows name.
    #[serde(rename = "named_by_values")]
    pub named_by_values: Vec<u32>,
    /// The text search objects that values name, and that the backup lacks.
    #[serde(rename = "unsaved_configurations")]
    pub unsaved_configurations: Vec<u32>,
    /// The sequences whose positions the backup lacks.
    #[serde(rename = "unsaved_sequences")]
    pub unsaved_sequences: Vec<u32>,
    /// The checksum of the first plan's stale expressions. Rebuilt indexes are valid only while it stays the same.
    #[serde(rename = "stale_checksum")]
    pub stale_checksum: u32,
    /// How many objects the statement has reported as left out.
    #[serde(rename = "left_out")]
    pub left_out: usize,
}

/// The objects to restore, by their OIDs in the backup.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Selection {
    #[serde(rename = "cluster")]
    Cluster,
    #[serde(rename = "databases")]
    Databases(BTreeSet<u32>),
    /// Tables, views and sequences.
    #[serde(rename = "relations")]
    Relations(BTreeSet<u32>),
}

pub(crate) const SKIP_FOREIGN_KEYS: &str = "skip_missing_foreign_keys";
pub(crate) const SKIP_SEQUENCES: &str = "skip_missing_sequences";
pub(crate) const SKIP_SEQUENCE_OWNERS: &str = "skip_missing_sequence_owners";
pub(crate) const SKIP_VIEWS: &str = "skip_missing_views";
pub(crate) const SKIP_ROUTINES: &str = "skip_missing_udfs";
pub(crate) const SKIP_POLICIES: &str = "skip_missing_policies";
/// Marks the verification of a backup of tables, which reports only what they lack. No statement can set it.
pub(crate) const REHEARSAL: &str = "rehearsal";
pub(crate) const SKIP_ROLES: &str = "skip_missing_roles";
pub(crate) const SKIP_LOCALITIES: &str = "skip_localities_check";
pub(crate) const REMOVE_REGIONS: &str = "remove_regions";
pub(crate) const SCHEMA_ONLY: &str = "schema_only";

/// The options that take no value.
pub(crate) const FLAGS: [&str; 10] = [
    SKIP_FOREIGN_KEYS,
    SKIP_SEQUENCES,
    SKIP_SEQUENCE_OWNERS,
    SKIP_VIEWS,
    SKIP_ROUTINES,
    SKIP_POLICIES,
    SKIP_ROLES,
    SKIP_LOCALITIES,
    REMOVE_REGIONS,
    SCHEMA_ONLY,
];

impl RestoreRequest {
    pub fn has(&self, flag: &str) -> bool {
        self.flags.contains(flag)
    }

    /// Follows REASSIGN OWNED. If the former owner is then dropped, the new one gets its restored objects too.
    pub fn set_role(&mut self, owner: u32) {
        if self.role != owner {
            self.role = owner;
            self.flags.insert(SKIP_ROLES.to_owned());
        }
    }

    /// The catalog to plan from.
    pub fn source(&self, snapshot: &Snapshot) -> Catalog {
        let mut catalog = snapshot.catalog.clone();
        if self.connections.is_some() {
            snapshot.neighbors.iter().for_each(|object| catalog.insert(object.clone()));
        }
        catalog
    }
}
