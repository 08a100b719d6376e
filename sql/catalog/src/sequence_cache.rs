//! The blocks of sequence values that a node has reserved, and how long it may use them.
//!
//! Invariant (`sequence_reset_holds`): once `setval` or a change of a sequence is acknowledged, no `nextval` that starts
//! later returns a value from a block reserved before. A block is valid while three things are as they were *before*
//! its increment was sent. `setval` writes the counter, and then waits until one of them has changed on every node:
//!
//! | A node that | loses its blocks by |
//! |---|---|
//! | answers the revocation | the counter's local generation |
//! | does not answer, but reads the catalog | the catalog's sequence epoch |
//! | is paused or cut off | the end of its catalog lease |
//!
//! DDL instead gives the sequence a new counter, and waits until every node knows that or has lost its lease.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use txn::{Expiration, Timestamp};

use crate::SequenceDescriptor;
use crate::mutation::{self, Mutant};
use crate::sequence_counter::value_ending_at;

/// Prefetched blocks grow until one lasts this long, which is many round trips between regions.
const BLOCK_LIFETIME: std::time::Duration = std::time::Duration::from_secs(5);

/// The conditions under which a block is reserved or used.
#[derive(Clone, Debug)]
pub struct BlockLease {
    pub(crate) generation: u64,
    pub(crate) epoch: u64,
    pub(crate) expiration: Expiration,
    /// When these were observed.
    pub(crate) now: Timestamp,
}

/// Reserved positions of a counter.
#[derive(Clone, Debug)]
pub struct Block {
    /// The unused positions.
    pub positions: Range<i64>,
    /// Added to every value.
    pub offset: i64,
    /// The definition that they were reserved under.
    pub sequence: Arc<SequenceDescriptor>,
    /// Observed before they were reserved.
    pub lease: BlockLease,
}

impl Block {
    /// How many values are left.
    pub fn remaining(&self) -> i64 {
        (self.positions.end - self.positions.start) / self.sequence.stride()
    }

    /// Whether it has values that may be used under this definition and these conditions.
    pub fn is_usable(&self, sequence: &SequenceDescriptor, current: &BlockLease) -> bool {
        current.now < self.lease.expiration.get()
            && self.lease.generation >= current.generation
            && self.lease.epoch >= current.epoch
            && self.sequence.has_same_values(sequence)
            && !self.positions.is_empty()
    }

    /// Uses the next value; `None` if the sequence is exhausted. REQUIRES: one remains.
    pub fn pop(&mut self) -> Option<i64> {
        self.positions.start += self.sequence.stride();
        value_ending_at(&self.sequence, self.offset, self.positions.start)
    }

    /// Removes the first values, at most `count`.
    #[must_use]
    pub fn split_off(&mut self, count: i64) -> Block {
        let start = self.positions.start;
        self.positions.start += count.min(self.remaining()) * self.sequence.stride();
        Block { positions: start..self.positions.start, ..self.clone() }
    }
}

/// A node's blocks, by counter.
#[derive(Default)]
pub struct SequenceCache {
    slots: Mutex<BTreeMap<u32, Slot>>,
}

#[derive(Default)]
struct Slot {
    /// The number of revocations.
    generation: u64,
    block: Option<Block>,
    /// Reserved ahead, to follow `block`.
    next: Option<Block>,
    /// The number of values in the last prefetch, and when it began.
    prefetched: (i64, Timestamp),
    refill: Arc<tokio::sync::Mutex<()>>,
    /// The calls that the next increment will serve, oldest first.
    requests: Vec<Weak<BlockRequest>>,
}

/// A call that waits for values. Only an increment that is sent later serves it, which keeps the order of `CACHE 1`.
pub struct BlockRequest {
    /// The number of values.
    pub count: i64,
    /// The values, once another call has reserved them.
    pub granted: Mutex<Option<Block>>,
}

impl SequenceCache {
    /// Takes at least one cached value, and at most `count`.
    pub fn take(&self, sequence: &SequenceDescriptor, count: i64, current: &BlockLease) -> Option<Block> {
        let mut slots = self.slots.lock();
        let slot = slots.get_mut(&sequence.counter().id)?;
        if slot.next.is_some() && !slot.block.as_ref().is_some_and(|block| block.is_usable(sequence, current)) {
            slot.block = slot.next.take();
        }
        let block = slot.block.as_mut()?;
        assert!(block.lease.generation == slot.generation, "sequence_reset_holds: a revoked block is cached");

        block.is_usable(sequence, current).then(|| block.split_off(count))
    }

    /// Caches a block, unless a revocation arrived while it was being reserved.
    pub fn put(&self, block: Block) {
        if let Some(slot) = self.slots.lock().get_mut(&block.sequence.counter().id)
            && slot.generation == block.lease.generation
        {
            let is_usable = |old: &&mut Block| old.is_usable(&block.sequence, &block.lease);
            slot.next = None;
            match slot.block.as_mut().filter(is_usable) {
                Some(old) if (old.positions.end, old.offset) == (block.positions.start, block.offset) => {
                    old.positions.end = block.positions.end;
                }
                Some(_) => slot.next = Some(block),
                None => slot.block = Some(block),
            }
        }
    }

    /// Claims the refill of a counter whose block is half used. Returns the number of values to reserve, which adapts
    /// to the rate of use within `sizes`.
    pub fn begin_prefetch(
        &self,
        counter: u32,
        sizes: RangeInclusive<i64>,
        current: &BlockLease,
    ) -> Option<(i64, tokio::sync::OwnedMutexGuard<()>)> {
        let mut slots = self.slots.lock();
        let slot = slots.get_mut(&counter).filter(|slot| slot.next.is_none())?;
        let (former, at) = slot.prefetched;
        let former = former.clamp(*sizes.start(), *sizes.end());
        let remaining = slot.block.as_ref()?.remaining();
        if remaining > former / 2 || mutation::is(Mutant::SequenceNotPrefetched) {
            assert!(remaining > 0, "home_is_local: counter {counter} has run out of values without a prefetch");
            return None;
        }

        let turn = slot.refill.clone().try_lock_owned().ok()?;
        let size = if current.now < at.plus(BLOCK_LIFETIME) { former.saturating_mul(4) } else { former / 2 };
        slot.prefetched = (size.clamp(*sizes.start(), *sizes.end()), current.now);
        Some((slot.prefetched.0, turn))
    }

    /// Asks the next increment of a counter to reserve values for this call too. Dropping the result withdraws it.
    pub fn request(&self, counter: u32, count: i64) -> Arc<BlockRequest> {
        let request = Arc::new(BlockRequest { count, granted: Mutex::default() });
        let mut slots = self.slots.lock();
        let requests = &mut slots.entry(counter).or_default().requests;
        requests.retain(|other| other.strong_count() > 0);
        requests.push(Arc::downgrade(&request));
        request
    }

    /// Takes the requests that an increment is about to serve.
    pub fn take_requests(&self, counter: u32) -> Vec<Arc<BlockRequest>> {
        self.slots
            .lock()
            .entry(counter)
            .or_default()
            .requests
            .drain(..)
            .filter_map(|request| request.upgrade())
            .collect()
    }

    /// Makes sessions take turns to refill one counter's block. Revocations do not wait for it.
    pub async fn lock_refill(&self, counter: u32) -> tokio::sync::OwnedMutexGuard<()> {
        let refill = self.slots.lock().entry(counter).or_default().refill.clone();
        refill.lock_owned().await
    }

    /// The start and the end of a counter's last unused positions. With `revoke`, none will ever be used.
    pub fn unused(&self, counter: u32, revoke: bool) -> Option<(i64, i64)> {
        let mut slots = self.slots.lock();
        let slot = slots.get_mut(&counter)?;
        let unused =
            slot.next.as_ref().or(slot.block.as_ref()).map(|block| (block.positions.start, block.positions.end));
        if revoke {
            slot.generation += 1;
            slot.block = None;
            slot.next = None;
        }
        unused
    }

    pub(crate) fn generation(&self, counter: u32) -> u64 {
        self.slots.lock().entry(counter).or_default().generation
    }
}
