//! The modes in which a transaction holds a table.
//!
//! The three weakest are what statements take. They do not conflict with each other, so their node only notes them in memory
//! ([`crate::Pin`]). A stronger one is an [`ExplicitLock`], of which all nodes must hear before it is granted.
//!
//! Source: PostgreSQL 15 manual, 13.3.1; its fast-path locking makes the same division.

use serde::{Deserialize, Serialize};

use crate::TableLock;

/// From the weakest to the strongest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LockMode {
    /// Of every statement that uses the table.
    #[default]
    #[serde(rename = "AccessShare")]
    AccessShare,
    /// Of one that locks rows.
    #[serde(rename = "RowShare")]
    RowShare,
    /// Of one that changes rows.
    #[serde(rename = "RowExclusive")]
    RowExclusive,
    /// Keeps out only itself and what is stronger.
    #[serde(rename = "ShareUpdateExclusive")]
    ShareUpdateExclusive,
    /// Keeps writers out.
    #[serde(rename = "Share")]
    Share,
    /// The same, for one holder at a time.
    #[serde(rename = "ShareRowExclusive")]
    ShareRowExclusive,
    /// Lets only readers in.
    #[serde(rename = "Exclusive")]
    Exclusive,
    /// Lets nobody in.
    #[serde(rename = "AccessExclusive")]
    AccessExclusive,
}

impl LockMode {
    /// Whether two transactions cannot hold a table in these modes at once.
    pub fn conflicts_with(self, other: LockMode) -> bool {
        use LockMode::*;
        match (self.min(other), self.max(other)) {
            (AccessShare, stronger) => stronger == AccessExclusive,
            (RowShare, stronger) => stronger >= Exclusive,
            (RowExclusive, stronger) => stronger >= Share,
            both => both != (Share, Share),
        }
    }

    /// As `pg_locks` names it.
    pub fn name(self) -> String {
        format!("{self:?}Lock")
    }

    /// Whether it is one of those that statements take.
    pub fn is_weak(self) -> bool {
        self <= LockMode::RowExclusive
    }
}

/// A table or sequence, by its ID, in a mode.
pub type TableUse = (u32, LockMode);

/// A stored lock, held or awaited. Its mode is weak only if it had to pass other requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExplicitLock {
    /// The table's ID.
    #[serde(rename = "table")]
    pub table: u32,
    /// Its mode.
    #[serde(rename = "mode")]
    pub mode: LockMode,
    /// Whose it is.
    #[serde(rename = "holder")]
    pub holder: TableLock,
    /// Weak locks that were awaited before it keep their turn. Since cluster version 6.
    #[serde(rename = "is_fair", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_fair: bool,
    /// Its owner holds the table in SHARE mode, so waiting requests let it go first. Since cluster version 6.
    #[serde(rename = "upgrades_share", default, skip_serializing_if = "std::ops::Not::not")]
    pub upgrades_share: bool,
}

impl ExplicitLock {
    /// Whether another transaction cannot have this at the same time.
    pub fn conflicts_with(&self, (table, mode): TableUse) -> bool {
        self.table == table && self.mode.conflicts_with(mode)
    }
}
