//! What a node promises about the catalog it uses, as stored.

use serde::{Deserialize, Serialize};

use crate::{LockMode, TableUse};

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

impl Lease {
    /// Whether the node has seen `version`, and no transaction of it from before is in the way of this use.
    pub fn has_reached(&self, version: u64, (wanted, mode): TableUse) -> bool {
        let is_in_the_way = |OlderPin(table, pinned, held): &OlderPin| {
            *pinned < version && *table == wanted && held.conflicts_with(mode)
        };
        self.version >= version && !self.pins.iter().any(is_in_the_way)
    }
}
