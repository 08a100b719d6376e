//! The keys that a transaction has assumed to be absent or present, and has yet to read.

use std::collections::BTreeSet;

use bytes::Bytes;
use kv_types::api::{Request, RequestKind};

use crate::mutation::{self, Mutant};

/// Names one assumption of a transaction. Later ones are greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AssumptionId(pub(crate) u32);

/// The first assumption that was found to be false.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refuted {
    /// The assumption.
    pub id: AssumptionId,
    /// The first of its keys for which it is false.
    pub key: Bytes,
}

/// A key that must be absent while another is inserted. See [`crate::Transaction::find_rivals`].
#[derive(Clone, Debug)]
pub struct Rival {
    /// The key.
    pub key: Bytes,
    /// Whether it comes before the inserted key, in an order that all inserters share.
    pub precedes: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Assumption {
    /// A sequence number of its own, so that it is undone along with the writes of its statement.
    pub id: AssumptionId,
    pub keys: Vec<Bytes>,
    pub are_present: bool,
    /// The rivals of absent `keys`.
    pub rivals: Vec<Rival>,
    /// Keys that nobody else can write while `keys` are absent: the other index entries of the new rows.
    pub dependents: Vec<Bytes>,
    /// Its statement may be undone while the transaction goes on.
    pub is_undoable: bool,
}

/// Unverified assumptions, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Assumptions {
    pub open: Vec<Assumption>,
    pub refuted: Option<Refuted>,
}

impl Assumptions {
    /// Drops those made after a sequence number.
    pub fn drop_above(&mut self, sequence: u32) {
        self.open.truncate(self.open.partition_point(|assumption| assumption.id.0 <= sequence));
        self.refuted.take_if(|refuted| refuted.id.0 > sequence);
    }

    /// Whether there are some, and they only need keys to be absent that conditional puts can check.
    pub fn are_conditions(&self, is_checkable: impl Fn(&[u8]) -> bool) -> bool {
        let is_condition = |assumption: &Assumption| {
            !assumption.are_present
                && assumption.rivals.is_empty()
                && assumption.keys.iter().all(|key| is_checkable(key))
        };
        !self.open.is_empty() && self.refuted.is_none() && self.open.iter().all(is_condition)
    }

    /// Makes the puts of the assumed keys conditional. REQUIRES: there are no assumptions, or they
    /// [are conditions](Assumptions::are_conditions).
    pub fn mark(&self, requests: &mut [Request]) {
        let mut unchecked = BTreeSet::from_iter(self.open.iter().flat_map(|assumption| &assumption.keys));
        for request in requests {
            if let Some(RequestKind::Put(put)) = &mut request.kind {
                put.expects_absent |= unchecked.remove(&put.key) && !mutation::is(Mutant::CommitConditionDropped);
            }
        }
        assert!(
            unchecked.is_empty() && (self.open.is_empty() || self.are_conditions(|_| true)),
            "insert_finds_absent: a commit leaves the gateway with assumptions that it does not check"
        );
    }

    pub fn assert_verified(&self) {
        assert!(self.open.is_empty(), "insert_finds_absent: writes leave the gateway with unverified assumptions");
    }
}
