//! How a read is made, and what keeps it true.

use kv_types::api::LockStrength;

/// Which of the transaction's own writes a read sees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OwnWrites {
    /// All of them.
    #[default]
    All,
    /// Those of earlier statements: an UPDATE must not meet the rows it has just written.
    BeforeStatement,
}

/// What a read is for, and so what keeps it true.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReadKind {
    /// It is of the snapshot, and is refreshed when that moves.
    #[default]
    Snapshot,
    /// It is of the snapshot, and is not refreshed. REQUIRES: something else keeps writers away, or the caller does not mind them.
    Unverified,
    /// It looks for what would break a constraint. It holds at the commit whatever the level; below SERIALIZABLE it sees the newest
    /// data for that, not the snapshot.
    Constraint,
    /// Likewise, but repeating the constraint checks at the commit does not make up for a change.
    Fence,
    /// As [`ReadKind::Constraint`], of keys that are to exist until the commit. Their rows get key share locks.
    Existence,
    /// It sees what [`ReadKind::Constraint`] sees, and is not refreshed. REQUIRES: as [`ReadKind::Unverified`].
    Newest,
}

impl ReadKind {
    pub(super) fn is_verified(self) -> bool {
        !matches!(self, ReadKind::Unverified | ReadKind::Newest)
    }
}

/// How keys are read.
#[derive(Clone, Copy, Debug, Default)]
pub struct GetOptions {
    /// The unreplicated lock to take on each.
    pub lock: LockStrength,
    /// See [`GetOptions::claim`].
    pub is_claim: bool,
    /// Below SERIALIZABLE, an absent key is not locked, and its inserter is not waited for.
    pub skips_absent: bool,
    /// Which own writes show.
    pub own_writes: OwnWrites,
    /// What for.
    pub kind: ReadKind,
}
