//! What hits a node at an exact step of it, not at a time.
//!
//! ```text
//!   call     the n-th write or sync of its engine    ─▶ it fails, and poisons the engine · the process dies before it is done, or
//!                                                       after · the process stands still right after
//!   poll     the n-th poll of the node's tasks       ─▶ the process dies
//! ```
//!
//! Virtual time stands still while a node works, so that a time cannot be put between two pieces of a long local step, such as an
//! installed snapshot, a removal or the founding of the cluster; a count can. One that is armed while the node does not run, or for
//! several lives, counts from the start of each.

use std::io::ErrorKind;
use std::time::Duration;

/// What a process leaves behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Death {
    /// The machine loses power: what was not synced is lost, or torn.
    PowerLoss,
    /// The process is killed: what was written stays.
    Kill,
}

/// What happens.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Blow {
    /// A call of the engine fails, and none of its later writes succeeds.
    Fails {
        /// Why.
        error: ErrorKind,
        /// Whether a batch that was refused is found all the same when the store is opened anew.
        survives: bool,
    },
    /// The process ends before a call of the engine is done.
    DiesBefore(Death),
    /// The process ends after a call of the engine is done.
    DiesAfter(Death),
    /// The process stands still for so long after a call of the engine is done.
    Stalls(Duration),
    /// The process ends between two polls of its tasks.
    DiesBetweenPolls(Death),
}

/// What hits a node, at which step, and how often.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Strike {
    /// Calls, or polls, that are let pass first.
    pub after: u64,
    /// What happens then.
    pub blow: Blow,
    /// In how many lives of the node.
    pub lives: u32,
}

impl Blow {
    /// The call it hits is done by then.
    pub(super) fn is_after(self) -> bool {
        matches!(self, Blow::DiesAfter(_) | Blow::Stalls(_))
    }
}
