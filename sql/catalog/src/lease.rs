//! What a node promises about the catalog it uses, as stored.

use serde::{Deserialize, Serialize};

use crate::{ANY_TABLE, LockMode, TableUse};

/// A node's lease on the catalog.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Lease {
    /// Which life of the node it is: when that began, in nanoseconds since the Unix epoch.
    #[serde(rename = "incarnation")]
    pub incarnation: u64,
    /// It uses this version, and newer ones.
    #[serde(rename = "version")]
    pub version: u64,
    /// Until when, in nanoseconds since the Unix epoch by the cluster's clocks.
    #[serde(rename = "expiration_ns")]
    pub expiration_ns: u64,
    /// What running transactions use that began with an older version.
    #[serde(rename = "pins")]
    pub pins: Vec<OlderPin>,
}

/// A table's ID, the oldest version that it is used by, and the mode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OlderPin(pub u32, pub u64, #[serde(default)] pub LockMode);

impl OlderPin {
    /// Whether it began before `version`, and conflicts with one of these uses.
    pub fn blocks(&self, version: u64, wanted: &[TableUse]) -> bool {
        let OlderPin(table, since, held) = self;
        *since < version && blocks((*table, *held), wanted)
    }
}

/// Whether a use conflicts with one of the wanted ones.
pub(super) fn blocks((table, held): TableUse, wanted: &[TableUse]) -> bool {
    wanted.iter().any(|(id, mode)| (*id == table || *id == ANY_TABLE) && held.conflicts_with(*mode))
}
