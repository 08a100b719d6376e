//! A piece of upkeep.

use std::time::Duration;

use bytes::Bytes;
use kv_types::keys::decode_index_prefix;

use super::keys::{NodeId, TreeKeys};

/// An epoch stays open this long after the next has begun, for transactions that have a snapshot but have not written yet.
pub(crate) const GRACE: Duration = Duration::from_secs(5);

/// A piece of upkeep.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Task {
    pub(crate) step: Step,
    /// The prefix of a tree, or of the index for a survey.
    pub(crate) prefix: Bytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Step {
    /// Finds the trees of a new index.
    Survey,
    /// Splits a leaf if it is large. Only deletions ask to merge a small one, so that splits and merges cannot alternate.
    Check { leaf: NodeId, may_merge: bool },
    /// Removes the draining leaves that no writer can use any more.
    Retire,
}

impl Task {
    /// The OID of its table.
    pub fn table_id(&self) -> u32 {
        decode_index_prefix(&self.prefix).map_or(0, |(table, ..)| table as u32)
    }

    pub(crate) fn on(tree: &TreeKeys, step: Step) -> Task {
        Task { step, prefix: tree.0.clone() }
    }
}
