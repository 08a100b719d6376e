//! Which entry of the log last wrote to each part of a range: what a [`Validator`] is given and checked by.
//!
//! ```text
//!   ├─ 7 ──────────────────────────────┤     at first the range is one part
//!   ├─ 7 ──┼─ 7 ────┼─ 7 ────┼─ 7 ─────┤     the bounds of the pages that clients keep divide it
//!   ├─ 7 ──┼─ 9 ────┼─ 7 ────┼─ 7 ─────┤     entry 9 writes a key: one page has to be read again
//! ```
//!
//! A write is noted before the engine has it, and a reader asks after it has taken its snapshot. The other way round:
//!
//! ```text
//!   the engine has entry 9 ─▶ a reader takes its snapshot ─▶ it is told that its page holds ─▶ entry 9 is noted
//! ```
//!
//! Invariant: `validator_holds` (a scan is answered as unchanged only if it would have found what the client has).

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use clock::Timestamp;
use parking_lot::Mutex;

use super::key;
use crate::api::Validator;
use crate::engine::{Run, WriteBatch};
use crate::mutation::{self, Mutant};

/// With more parts, the range becomes one again.
const PARTS_MAX: usize = 4_096;

/// Longer keys divide nothing, so that the parts of a range take about a mebibyte at most.
const BOUND_BYTES_MAX: usize = 256;

/// See the module.
pub(crate) struct WriteHistory {
    node_id: u64,
    opened: Timestamp,
    parts: Mutex<Parts>,
}

/// The index of the last write to each.
struct Parts {
    first: u64,
    /// By the engine key that they begin with.
    others: BTreeMap<Vec<u8>, u64>,
}

impl Parts {
    fn one(index: u64) -> Parts {
        Parts { first: index, others: BTreeMap::new() }
    }

    fn at(&mut self, engine_key: &[u8]) -> &mut u64 {
        let part = self.others.range_mut::<[u8], _>((Unbounded, Included(engine_key))).next_back();
        part.map_or(&mut self.first, |(_, index)| index)
    }

    /// An empty `to` is the end of the keyspace.
    fn last_write(&mut self, from: &[u8], to: &[u8]) -> u64 {
        let first = *self.at(from);
        let later = self.others.range::<[u8], _>((Excluded(from), Unbounded));
        later.take_while(|(start, _)| to.is_empty() || &start[..] < to).map(|(_, index)| *index).fold(first, u64::max)
    }
}

impl WriteHistory {
    /// Of a replica that is opened now, with the entries up to `index` applied.
    pub fn new(node_id: u64, now: Timestamp, index: u64) -> Self {
        WriteHistory { node_id, opened: now, parts: Mutex::new(Parts::one(index)) }
    }

    /// An entry is about to write these keys.
    pub fn note(&self, batch: &WriteBatch, index: u64) {
        if !mutation::is(Mutant::ValidatorMissesWrites) {
            let mut parts = self.parts.lock();
            batch.ops.iter().for_each(|op| *parts.at(&op.key) = index);
        }
    }

    /// The same for a run, which is taken to write all over its span.
    pub fn note_run(&self, run: &dyn Run, index: u64) {
        let Some((from, to)) = run.span().filter(|_| !mutation::is(Mutant::ValidatorMissesWrites)) else { return };
        let mut parts = self.parts.lock();
        *parts.at(&from) = index;
        parts.others.range_mut(from..to).for_each(|(_, last_write)| *last_write = index);
    }

    /// An entry, or a snapshot, may change any key.
    pub fn reset(&self, index: u64) {
        *self.parts.lock() = Parts::one(index);
    }

    /// The validator of `[start, end)`, in which a reader that sees the entries up to `applied` found no intent and no version above
    /// `newest`. `None` if there may be a write that it does not see.
    pub fn validator(&self, start: &[u8], end: &[u8], newest: Timestamp, applied: u64) -> Option<Validator> {
        let ((from, to), mut parts) = (key::span(start, end), self.parts.lock());
        if parts.others.len() >= PARTS_MAX {
            *parts = Parts::one(parts.last_write(&[], &[]));
        }
        let index = parts.last_write(&from, &to);
        for bound in [from, to].into_iter().filter(|bound| bound.len() <= BOUND_BYTES_MAX) {
            let inherited = *parts.at(&bound);
            parts.others.insert(bound, inherited);
        }
        (index <= applied).then_some(Validator { node_id: self.node_id, opened: self.opened, index, newest })
    }

    /// Whether a read of `[start, end)` at a timestamp would find what the page of a validator had there.
    pub fn holds(&self, validator: &Validator, start: &[u8], end: &[u8], read: Timestamp) -> bool {
        let (from, to) = key::span(start, end);
        (validator.node_id, validator.opened) == (self.node_id, self.opened)
            && validator.newest <= read
            && self.parts.lock().last_write(&from, &to) <= validator.index
    }
}
