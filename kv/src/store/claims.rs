//! Which part of the keyspace is spoken for on a store, and by which of its ranges.
//!
//! ```text
//!   snapshot begun ──▶ incoming ── switched to ──▶ held by its replica
//!                               ── given up after rows were written ──▶ left over
//!   held by a replica ── split applied ──▶ left │ right: its replica's, or left over
//!                     ── merged ──▶ its left neighbour's
//!                     ── replica destroyed ──▶ clearing ┐
//!                                         left over ────┴── last byte cleared ──▶ free
//! ```
//!
//! A claim outlives the replica it was made for: whoever clears a span has it until its last byte is gone, however long that
//! takes, and again after a crash (the store's tombstones and leftovers say what is still to be cleared). Whether a span is free
//! is asked, and the span taken, in one step.
//!
//! A message may ask for a range before the split that makes it is applied: a replica without data takes the range's place then. While
//! it comes into being a split that makes the range waits, and takes it over once it runs.
//!
//! Invariant: `span_claimed` (the claims of different ranges do not overlap; nothing is written to a span, or cleared in it,
//! but for the range that has it claimed), `right_side_kept` (a split leaves its right side over only where the replica that was to have it
//! is on its way out, or was there before).
//!
//! It knows nothing of the engine: what it says must hold before the engine is touched, and until after.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::descriptor::RangeDescriptor;
use crate::mutation::{self, Mutant};

#[cfg(test)]
mod tests;

/// The claims of one store.
#[derive(Debug, Default)]
pub(super) struct Claims {
    state: Mutex<State>,
    /// Rung when a replica has come into being, or has not after all, and when a snapshot is in place.
    changed: Notify,
}

/// The place of a replica that comes into being by a message. It is given up when this is dropped before [`Claims::started`].
#[derive(Debug)]
#[must_use = "the place is given up with it"]
pub(super) struct Starting<'c> {
    claims: &'c Claims,
    range_id: u64,
}

impl Drop for Starting<'_> {
    fn drop(&mut self) {
        let mut state = self.claims.state.lock();
        if state.is_starting(self.range_id) {
            state.ranges.remove(&self.range_id);
        }
        drop(state);
        self.claims.changed.notify_waiters();
    }
}

#[derive(Debug, Default)]
struct State {
    ranges: BTreeMap<u64, Claim>,
    /// Right sides of splits that have no replica here, and unfinished snapshots, by range ID. Not even the range itself may be
    /// installed over them.
    leftovers: BTreeMap<u64, KeySpan>,
    /// The install IDs of the snapshots that write their rows into place, by range ID. Their spans are among the leftovers until the switch.
    reservations: BTreeMap<u64, u64>,
    /// Right sides whose state a split is about to write.
    births: BTreeSet<u64>,
}

/// What one range has.
#[derive(Debug)]
struct Claim {
    /// The newest replica of the range here.
    replica_id: u64,
    stage: Stage,
    /// Where its data is, or is still to be cleared: two spans while a snapshot takes the place of what was there before.
    spans: Vec<KeySpan>,
    /// Where the data of a snapshot that is being received will be.
    incoming: Option<Incoming>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// It comes into being by a message: a split must leave it alone until it runs.
    Starting,
    Live,
    /// The replica is gone, or about to go, and what it held is to be cleared.
    Clearing,
}

#[derive(Debug)]
struct Incoming {
    install_id: u64,
    span: KeySpan,
}

/// Keys `[start, end)`; an empty end is the end of the keyspace.
#[derive(Clone, Debug, PartialEq, Eq)]
struct KeySpan {
    start: Bytes,
    end: Bytes,
}

impl KeySpan {
    fn of(descriptor: &RangeDescriptor) -> Self {
        KeySpan { start: descriptor.start.clone(), end: descriptor.end.clone() }
    }

    fn overlaps(&self, other: &KeySpan) -> bool {
        (other.end.is_empty() || self.start < other.end) && (self.end.is_empty() || other.start < self.end)
    }
}

/// The span of a descriptor; nothing for a replica that has no data.
fn span_of(descriptor: &RangeDescriptor) -> Vec<KeySpan> {
    if descriptor.is_initialized() { vec![KeySpan::of(descriptor)] } else { Vec::new() }
}

impl Claim {
    fn all_spans(&self) -> impl Iterator<Item = &KeySpan> {
        self.spans.iter().chain(self.incoming.iter().map(|incoming| &incoming.span))
    }

    fn overlaps(&self, span: &KeySpan) -> bool {
        self.all_spans().any(|own| own.overlaps(span))
    }
}

impl State {
    /// What another range than this one does where it wants to be.
    fn in_the_way(&self, range_id: u64, span: &KeySpan) -> Option<String> {
        let others = self.ranges.iter().filter(|(other, _)| **other != range_id);
        let claimed = others.filter(|(_, claim)| claim.overlaps(span)).map(|(other, claim)| match claim.stage {
            Stage::Clearing => format!("range {range_id} overlaps range {other}, which is still being cleared here"),
            _ => format!("range {range_id} overlaps range {other}, whose split is still to be applied here"),
        });
        let leftovers = self.leftovers.iter().filter(|(_, left)| left.overlaps(span));
        let left = leftovers.map(|(other, _)| {
            format!("range {range_id} overlaps what is left over of range {other}, which is still being cleared here")
        });
        claimed.chain(left).next()
    }

    /// Returns whether the snapshot had a reservation.
    fn end_reservation(&mut self, range_id: u64, install_id: u64) -> bool {
        let is_reserved = self.reservations.get(&range_id) == Some(&install_id);
        if is_reserved {
            self.reservations.remove(&range_id);
        }
        is_reserved
    }

    fn is_starting(&self, range_id: u64) -> bool {
        self.ranges.get(&range_id).is_some_and(|claim| claim.stage == Stage::Starting)
    }

    /// Gives the span of a frozen range to its left neighbour. Not while a snapshot of it is being put into place.
    fn subsume(&mut self, left_range_id: u64, right: &RangeDescriptor) -> Option<()> {
        if let Some(claim) = self.ranges.get_mut(&right.range_id) {
            if claim.spans.len() > 1 {
                return None;
            }
            (claim.stage, claim.spans, claim.incoming) = (Stage::Clearing, Vec::new(), None);
        }
        if let Some(span) = self.ranges.get_mut(&left_range_id).and_then(|claim| claim.spans.first_mut()) {
            span.end = right.end.clone();
        }
        self.check(left_range_id);
        Some(())
    }

    /// Whether a range's claim lies apart from all others.
    fn is_apart(&self, range_id: u64) -> bool {
        let mut spans = self.ranges.get(&range_id).into_iter().flat_map(Claim::all_spans);
        mutation::is(Mutant::SnapshotOverSplit) || spans.all(|span| self.in_the_way(range_id, span).is_none())
    }

    /// REQUIRES: to be called for each range whose claim has grown.
    fn check(&self, range_id: u64) {
        debug_assert!(self.is_apart(range_id), "span_claimed: two ranges have the same keys: {self:?}");
    }
}

impl Claims {
    /// A replica that was here before the store started.
    pub fn hold(&self, replica_id: u64, descriptor: &RangeDescriptor) {
        self.take_back(replica_id, descriptor, Stage::Live);
    }

    /// A replica that was removed before the store started, and is still to be cleared.
    pub fn resume_removal(&self, descriptor: &RangeDescriptor) {
        self.take_back(0, descriptor, Stage::Clearing);
    }

    fn take_back(&self, replica_id: u64, descriptor: &RangeDescriptor, stage: Stage) {
        let claim = Claim { replica_id, stage, spans: span_of(descriptor), incoming: None };
        self.state.lock().ranges.insert(descriptor.range_id, claim);
    }

    /// Checks all that was here before the store started.
    ///
    /// # Errors
    /// When two ranges have the same keys: the words say which.
    pub fn check_apart(&self) -> Result<(), String> {
        let state = self.state.lock();
        let held = state.ranges.iter().flat_map(|(range, claim)| claim.spans.iter().map(move |span| (range, span)));
        let mut spans: Vec<_> = held.chain(&state.leftovers).collect();
        spans.sort_by_key(|(_, span)| &span.start);
        match spans.windows(2).find(|pair| pair[0].1.overlaps(pair[1].1)) {
            Some(pair) => Err(format!("range {} overlaps range {}", pair[0].0, pair[1].0)),
            None => Ok(()),
        }
    }

    /// The range whose data lies at a key, or did. It looks at all claims.
    pub fn range_at(&self, key: &[u8]) -> Option<u64> {
        let has_key = |span: &KeySpan| span.start <= key && (span.end.is_empty() || key < &span.end[..]);
        self.state.lock().ranges.iter().find(|(_, claim)| claim.spans.iter().any(has_key)).map(|(range, _)| *range)
    }

    /// Takes a range's place for a replica that comes into being by a message. Not while anything else of the range is here,
    /// or a split is about to make it: who sent the message sends another one.
    pub fn start(&self, range_id: u64, replica_id: u64) -> Option<Starting<'_>> {
        let mut state = self.state.lock();
        if state.births.contains(&range_id) || state.ranges.contains_key(&range_id) {
            return None;
        }
        let claim = Claim { replica_id, stage: Stage::Starting, spans: Vec::new(), incoming: None };
        state.ranges.insert(range_id, claim);
        Some(Starting { claims: self, range_id })
    }

    /// The replica that took the range's place, if one did, runs.
    pub fn started(&self, range_id: u64) {
        if let Some(claim) = self.state.lock().ranges.get_mut(&range_id)
            && claim.stage == Stage::Starting
        {
            claim.stage = Stage::Live;
        }
        self.changed.notify_waiters();
    }

    /// Whether a split that is about to apply may write the state of its right side, which nothing else of that range does
    /// until [`Claims::split`]. Waits while a replica of the right side comes into being by a message: a split that went on would leave
    /// the data over, on every node that a message had reached first, and so lose copies.
    pub async fn begin_birth(&self, range_id: u64, replica_id: u64) -> bool {
        clock::wait_for(&self.changed, || self.try_birth(range_id, replica_id)).await
    }

    /// What [`Claims::begin_birth`] says, unless it must wait.
    fn try_birth(&self, range_id: u64, replica_id: u64) -> Option<bool> {
        let mut state = self.state.lock();
        if state.is_starting(range_id) && !mutation::is(Mutant::SplitPassesStarting) {
            return None;
        }
        let claim = state.ranges.get(&range_id);
        let may = claim.is_none_or(|claim| claim.stage == Stage::Live && claim.replica_id <= replica_id);
        let is_past = claim.is_some_and(|claim| claim.stage == Stage::Clearing || claim.replica_id > replica_id);
        debug_assert!(
            may || is_past,
            "right_side_kept: a split leaves over what replica {replica_id} is to have: {claim:?}"
        );
        if may {
            state.births.insert(range_id);
        }
        Some(may)
    }

    /// The split will not write its right side's state after all.
    pub fn give_up_birth(&self, range_id: u64) {
        self.state.lock().births.remove(&range_id);
    }

    /// A split has applied: its right side goes to the replica that was born, if one was, and is left over otherwise.
    /// Returns whether one was.
    pub fn split(&self, left: &RangeDescriptor, right: &RangeDescriptor, right_replica_id: u64) -> bool {
        let mut state = self.state.lock();
        if let Some(claim) = state.ranges.get_mut(&left.range_id) {
            debug_assert!(
                claim.overlaps(&KeySpan::of(right)),
                "span_claimed: a split gives away what it has not: {claim:?}"
            );
            claim.spans = vec![KeySpan::of(left)];
            // A snapshot of before the split has come too late: what it would replace is the right side's in part.
            claim.incoming.take_if(|incoming| incoming.span.overlaps(&KeySpan::of(right)));
        }
        let was_born = state.births.remove(&right.range_id);
        if was_born {
            let claim = state.ranges.entry(right.range_id).or_insert(Claim {
                replica_id: right_replica_id,
                stage: Stage::Live,
                spans: Vec::new(),
                incoming: None,
            });
            claim.replica_id = right_replica_id;
            claim.spans = vec![KeySpan::of(right)];
        } else {
            state.leftovers.insert(right.range_id, KeySpan::of(right));
        }
        was_born
    }

    /// A merge is about to apply: the right range's span is the left one's from now on. Waits while a snapshot of the right one is
    /// being put into place.
    pub async fn merge(&self, left_range_id: u64, right: &RangeDescriptor) {
        clock::wait_for(&self.changed, || self.state.lock().subsume(left_range_id, right)).await;
    }

    /// Claims the span of a snapshot for a replica. `has_data`: whether the replica has any so far.
    ///
    /// # Errors
    /// When the span is not free, or the replica is about to give way: the words say why. The same snapshot may be welcome later.
    pub fn begin_install(
        &self,
        replica_id: u64,
        has_data: bool,
        install_id: u64,
        descriptor: &RangeDescriptor,
    ) -> Result<(), String> {
        let (range_id, span) = (descriptor.range_id, KeySpan::of(descriptor));
        let mut state = self.state.lock();
        let in_the_way = state.in_the_way(range_id, &span).filter(|_| !mutation::is(Mutant::SnapshotOverSplit));
        let own = state.ranges.get_mut(&range_id);
        let Some(claim) = own.filter(|claim| claim.replica_id == replica_id && claim.stage != Stage::Clearing) else {
            return Err(format!("replica {replica_id} of range {range_id} is being removed here"));
        };
        if !has_data && !claim.spans.is_empty() {
            return Err(format!("range {range_id} has just come into being here by a split"));
        }
        if let Some(words) = in_the_way {
            return Err(words);
        }
        claim.incoming = Some(Incoming { install_id, span });
        state.check(range_id);
        Ok(())
    }

    /// Makes the span of a snapshot a leftover, so that it stays claimed whatever becomes of the replica. Returns `false` if the replica
    /// has data, or the snapshot has lost its claim.
    pub fn reserve(&self, range_id: u64, install_id: u64) -> bool {
        let mut state = self.state.lock();
        let claim =
            state.ranges.get(&range_id).filter(|claim| claim.stage != Stage::Clearing && claim.spans.is_empty());
        let incoming = claim.and_then(|claim| claim.incoming.as_ref());
        let Some(span) = incoming.filter(|own| own.install_id == install_id).map(|own| own.span.clone()) else {
            return false;
        };

        state.leftovers.insert(range_id, span);
        state.reservations.insert(range_id, install_id);
        true
    }

    /// Ends a reservation. Returns whether its span is still left over, and so must be cleared.
    pub fn release(&self, range_id: u64, install_id: u64) -> bool {
        self.state.lock().end_reservation(range_id, install_id)
    }

    /// The snapshot takes the place of what was there, and of the right neighbour that it `subsumes`: all of that is the range's until
    /// [`Claims::installed`].
    ///
    /// # Errors
    /// When its span is not claimed any more: the words say why.
    pub fn switch(
        &self,
        install_id: u64,
        descriptor: &RangeDescriptor,
        subsumes: Option<&RangeDescriptor>,
    ) -> Result<(), String> {
        let (range_id, mut state) = (descriptor.range_id, self.state.lock());
        let claim = state.ranges.get_mut(&range_id);
        if claim.and_then(|claim| claim.incoming.take_if(|incoming| incoming.install_id == install_id)).is_none() {
            return Err(format!("a split of range {range_id} was faster than its snapshot"));
        }
        if state.end_reservation(range_id, install_id) {
            // Nothing can have come in its way.
            state.leftovers.remove(&range_id);
        } else if let Some(right) = subsumes {
            state.subsume(range_id, right).ok_or("the range that it has merged is being installed")?;
        } else if !mutation::is(Mutant::SnapshotOverSplit) {
            // It may have counted on a neighbour's span.
            state.in_the_way(range_id, &KeySpan::of(descriptor)).map_or(Ok(()), Err)?;
        }
        state.ranges.entry(range_id).and_modify(|claim| claim.spans.push(KeySpan::of(descriptor)));
        state.check(range_id);
        Ok(())
    }

    /// The snapshot is in place, and what it replaced is cleared.
    pub fn installed(&self, descriptor: &RangeDescriptor) {
        if let Some(claim) = self.state.lock().ranges.get_mut(&descriptor.range_id) {
            claim.spans = vec![KeySpan::of(descriptor)];
        }
        self.changed.notify_waiters();
    }

    /// The snapshot was given up before it was switched to.
    pub fn abandon(&self, range_id: u64, install_id: u64) {
        if let Some(claim) = self.state.lock().ranges.get_mut(&range_id) {
            claim.incoming.take_if(|incoming| incoming.install_id == install_id);
        }
    }

    /// The range's replica is to be removed. Not while a split is about to replace it: who asked for it asks again.
    pub fn begin_removal(&self, range_id: u64) -> bool {
        let mut state = self.state.lock();
        if state.births.contains(&range_id) {
            return false;
        }
        if let Some(claim) = state.ranges.get_mut(&range_id) {
            claim.stage = Stage::Clearing;
        }
        true
    }

    /// Nothing of the removed replica is left.
    pub fn cleared(&self, range_id: u64) {
        self.state.lock().ranges.remove(&range_id);
    }

    /// What was left over before the store started.
    pub fn resume_leftover(&self, descriptor: &RangeDescriptor) {
        self.state.lock().leftovers.insert(descriptor.range_id, KeySpan::of(descriptor));
    }

    /// The leftover has been cleared.
    pub fn leftover_cleared(&self, range_id: u64) {
        self.state.lock().leftovers.remove(&range_id);
    }
}
