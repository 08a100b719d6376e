//! The objects and options of a RESTORE.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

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
    /// Those of the [`FLAGS`] that were given.
    #[serde(rename = "flags")]
    pub flags: BTreeSet<String>,
    /// The OID of the role that restores.
    #[serde(rename = "role")]
    pub role: u32,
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
}
