//! The lock table: who holds which key for the length of a transaction, and who waits, in order.
//!
//! ```text
//!            ┌ holders: T1 (share), T2 (share)                 unreplicated locks; replicated ones and intents that were met
//!   key "a" ─┤
//!            └ queue:   request 5 (T3, exclusive) ─▶ request 8 (T4, share)       ordered by arrival
//! ```
//!
//! Unreplicated locks live only here. Intents and replicated locks live in the engine and are entered here when a request meets
//! them, so that those who wait form one queue. A request keeps its places in the queues until it is done, so that a
//! later one does not slip in when the lock is free and the head is still waking up.
//!
//! T4 above could share the key with its holders, and waits all the same: sharers that come and go would otherwise keep T3 out for
//! ever. On a row it passes T3, as in PostgreSQL. Only those are woken who can go on, or have to push from then on.
//!
//! Invariants: `lock_exclusive` (the locks that are granted on a key do not conflict), `lock_fifo` (a locking request goes before one
//! that it conflicts with only if it arrived earlier, its transaction holds the key, it joins the holders of a row, or its place closes
//! a cycle). Reads that do not lock heed intents only, and are in nobody's way.
//! The module knows nothing of latches, timeouts or pushes.

mod carry;
mod lock_state;
mod resume;
mod runs;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::Timestamp;
use parking_lot::Mutex;
use tokio::sync::Notify;

pub use lock_state::{Blocked, Holding, LockAccess, LockHolder};

use crate::api::{LockInfo, LockStrength, TxnId, TxnMeta, UNREPLICATED_LOCKS_MAX};
use lock_state::{LockState, Turn, Waiter};
use resume::InterruptedWaits;
use runs::{LockRun, LockRuns};

/// The fewest locks that are kept as a run. Development builds use runs wherever they can, so that the simulator tests them.
const RUN_KEYS_MIN: usize = if cfg!(debug_assertions) { 2 } else { 32 };

/// A transaction that holds more keys gives up the unreplicated lock of each that it writes: the intent stands for it.
const KEPT_BESIDE_INTENTS: usize = 1 << 10;

/// A span a request wants: `[start, end)`, or the one key `start` when `end` is `None`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockSpan {
    /// First key, inclusive.
    pub start: Bytes,
    /// End, exclusive; an empty one stands for the end of the keyspace.
    pub end: Option<Bytes>,
    /// What for.
    pub access: LockAccess,
}

/// A request as the lock table knows it; its places in queues are given up by [`LockTable::leave`].
#[derive(Debug)]
pub struct LockRequest {
    /// The order of arrival.
    pub sequence: u64,
    /// Whom it acts for.
    pub txn: Option<TxnMeta>,
    /// What it wants.
    pub spans: Vec<LockSpan>,
    /// The keys within those spans that it will not lock.
    pub passed: BTreeSet<Bytes>,
    /// How long earlier requests have waited for the lock that the last check found in its way.
    pub waited: Duration,
    changed: Arc<Notify>,
    places: BTreeSet<Bytes>,
}

#[derive(Debug, Default)]
struct Inner {
    last_sequence: u64,
    locks: BTreeMap<Bytes, LockState>,
    held: BTreeMap<TxnId, BTreeSet<Bytes>>,
    runs: LockRuns,
    interrupted: InterruptedWaits,
}

/// The lock table of one range.
#[derive(Debug, Default)]
pub struct LockTable {
    inner: Mutex<Inner>,
}

impl LockTable {
    /// A request that arrives now.
    pub fn arrive(&self, txn: Option<TxnMeta>, spans: Vec<LockSpan>) -> LockRequest {
        let mut inner = self.inner.lock();
        inner.last_sequence += 1;
        LockRequest {
            sequence: inner.last_sequence,
            txn,
            spans,
            passed: BTreeSet::new(),
            waited: Duration::ZERO,
            changed: Arc::new(Notify::new()),
            places: BTreeSet::new(),
        }
    }

    /// Looks for something in the request's way; it then takes its place in that queue.
    pub fn check(&self, request: &mut LockRequest) -> Option<Blocked> {
        let mut inner = self.inner.lock();
        inner.expand_contended(request);
        if inner.locks.is_empty() {
            return None;
        }
        let (mut key, mut access) = inner.first_blocked(request)?;

        let mut since = crate::pace::now();
        request.waited = Duration::ZERO;
        if let Some(txn) = request.txn.as_ref().filter(|_| request.places.is_empty())
            && let Some(place) = inner.interrupted.take(txn.id, &key)
        {
            since = place.since;
            request.sequence = place.sequence;
            request.waited = since.elapsed();
            (key, access) = inner.first_blocked(request)?;
        }

        let state = inner.locks.get_mut(&key).expect("a key in the way is in the table");
        request.places.insert(key.clone());
        let (sequence, txn, changed) = (request.sequence, request.txn.clone(), request.changed.clone());
        state.enqueue(Waiter { sequence, txn, access, turn: Turn::Follow, passes: false, since, changed });
        state.blocked(sequence, &key)
    }

    /// Whether the request that was blocked at the key still is.
    pub fn still_blocked(&self, request: &LockRequest, key: &Bytes) -> Option<Blocked> {
        self.inner.lock().locks.get_mut(key)?.blocked(request.sequence, key)
    }

    /// Enters an intent or a replicated lock that a request met.
    pub fn discover(&self, key: &Bytes, txn: &TxnMeta, holding: Holding, now: Timestamp) {
        let mut inner = self.inner.lock();
        // Where it cannot stand beside a holder, the table has lost sight of a release. The engine is right, the table only advises.
        // An unreplicated lock stays: the previous leaseholder granted it over an intent that it knew to have committed.
        for rival in inner.rivals(key, txn.id, holding) {
            inner.change(key, rival, |holder| {
                holder.holding = Holding { unreplicated: holder.holding.unreplicated, ..Holding::default() }
            });
        }
        inner.hold(key, txn, holding, now);
    }

    /// Grants locks. REQUIRES: write latches on the keys, and that [`LockTable::check`] found nothing.
    pub fn acquire_all(&self, locks: &[(Bytes, Holding)], txn: &TxnMeta, now: Timestamp) {
        for run in locks.chunk_by(|one, next| one.1 == next.1 && one.0 < next.0) {
            if run.len() < RUN_KEYS_MIN || !self.inner.lock().acquire_run(run, txn, now) {
                run.iter().for_each(|(key, holding)| self.acquire(key, txn, *holding, now));
            }
        }
    }

    fn acquire(&self, key: &Bytes, txn: &TxnMeta, holding: Holding, now: Timestamp) {
        let mut inner = self.inner.lock();
        inner.expand(key, key, |_| true);
        let held_max = match holding.replicated {
            _ if holding.intent => usize::MAX,
            LockStrength::None => UNREPLICATED_LOCKS_MAX,
            // A load may lock any number of parents. A conflicting request discovers those locks in the engine.
            LockStrength::KeyShare => KEPT_BESIDE_INTENTS,
            // These must leave room for the unreplicated locks that the gateway relies on.
            _ => UNREPLICATED_LOCKS_MAX / 4,
        };
        if inner.count_held(txn.id) < held_max || inner.locks.contains_key(key) {
            let rivals = rivals_in(inner.hold(key, txn, holding, now), txn.id, holding);
            assert!(rivals.is_empty(), "lock_exclusive: {} holds the key that {} locks", rivals[0], txn.id);
        }
    }

    /// Whether the transaction has an unreplicated lock of this strength, which it took no later than at `sequence`.
    pub fn is_held_since(&self, key: &[u8], txn: TxnId, strength: LockStrength, sequence: u32) -> bool {
        let inner = self.inner.lock();
        if let Some(run) = inner.runs.get(key) {
            return run.txn.id == txn && run.holding.unreplicated >= strength && run.txn.sequence <= sequence;
        }
        let holder = inner.locks.get(key).and_then(|state| state.holder(txn));
        holder.is_some_and(|holder| holder.holding.unreplicated >= strength && holder.locked_at <= sequence)
    }

    /// Whether another holder conflicts with such a lock. REQUIRES: [`LockTable::check`] has covered the key.
    pub fn is_contested(&self, key: &[u8], txn: Option<TxnId>, strength: LockStrength) -> bool {
        let is_in_way = |holder: &LockHolder| holder.is_in_way_of(txn, LockAccess::Lock(strength));
        self.inner.lock().locks.get(key).is_some_and(|state| state.holders.iter().any(is_in_way))
    }

    /// Up to `max` keys in `[start, end)` that other transactions hold.
    pub fn held_by_others(&self, start: &Bytes, end: &Bytes, txn: Option<TxnId>, max: usize) -> Vec<Bytes> {
        if start >= end {
            return Vec::new();
        }
        let mut inner = self.inner.lock();
        inner.expand(start, end, |run| Some(run.txn.id) != txn);

        let inside = inner.locks.range(start.clone()..end.clone());
        let held = inside.filter(|(_, state)| state.holders.iter().any(|holder| Some(holder.txn.id) != txn));
        held.map(|(key, _)| key.clone()).take(max).collect()
    }

    /// The transaction has an intent on the key now. The table of a large one stays as small as its write buffer so.
    pub fn note_intent(&self, key: &[u8], txn: TxnId) {
        let mut inner = self.inner.lock();
        if inner.count_held(txn) <= KEPT_BESIDE_INTENTS {
            return;
        }
        inner.runs.release(key, txn);
        if inner.locks.get(key).is_some_and(|state| state.queue.is_empty()) {
            inner.change(key, txn, |holder| holder.holding.unreplicated = LockStrength::None);
        }
    }

    /// Lets a transaction's request pass the earlier waiters for a key. Returns whether it was behind any.
    pub fn let_pass(&self, key: &[u8], txn: TxnId) -> bool {
        self.inner.lock().locks.get_mut(key).is_some_and(|state| state.let_pass(txn))
    }

    /// Takes a request out of a queue for good: the transaction's next request starts a new wait.
    pub fn give_up(&self, request: &LockRequest, key: &Bytes) {
        if let Some(state) = self.inner.lock().locks.get_mut(key) {
            state.queue.retain(|waiter| waiter.sequence != request.sequence);
        }
    }

    /// Gives up the places of a request that is done.
    pub fn leave(&self, request: &mut LockRequest) {
        if request.places.is_empty() {
            return;
        }
        let mut inner = self.inner.lock();
        // Two requests must not inherit one sequence number.
        let mut is_kept = false;
        for key in std::mem::take(&mut request.places) {
            let Inner { locks, interrupted, .. } = &mut *inner;
            let Some(state) = locks.get_mut(&key) else { continue };
            if let Some(waiter) = state.queue.iter().find(|waiter| waiter.sequence == request.sequence) {
                is_kept = is_kept || interrupted.keep(&key, waiter);
            }
            state.queue.retain(|waiter| waiter.sequence != request.sequence);
            state.wake_changed();
            inner.drop_if_empty(&key);
        }
    }

    /// The transaction no longer holds the key, or (when it was only pushed) stands at a later timestamp.
    pub fn update(&self, key: &[u8], txn: TxnId, ended: bool, write_timestamp: Timestamp) {
        self.inner.lock().update(key, txn, ended, write_timestamp);
    }

    /// The transaction holds nothing in `[start, end)` any more (an empty end: to the end of the keyspace), or
    /// stands at a later timestamp there.
    pub fn update_span(&self, start: &[u8], end: &[u8], txn: TxnId, ended: bool, write_timestamp: Timestamp) {
        let mut inner = self.inner.lock();
        if ended {
            inner.runs.release_within(start, end, txn);
        }
        if ended && start.is_empty() && end.is_empty() {
            return inner.release_all(txn);
        }
        for key in inner.held_within(start, end, txn) {
            inner.update(&key, txn, ended, write_timestamp);
        }
    }

    /// Releases the unreplicated locks of a transaction in a span; what it has in the engine stays.
    pub fn release_unreplicated(&self, start: &[u8], end: &[u8], txn: TxnId) {
        self.weaken_unreplicated(start, end, txn, LockStrength::None);
    }

    /// Makes those locks no stronger than `kept`.
    pub fn weaken_unreplicated(&self, start: &[u8], end: &[u8], txn: TxnId, kept: LockStrength) {
        let mut inner = self.inner.lock();
        if kept == LockStrength::None {
            inner.runs.release_within(start, end, txn);
        }
        for key in inner.held_within(start, end, txn) {
            inner.weaken(&key, txn, |holding| holding.unreplicated = holding.unreplicated.min(kept));
        }
    }

    /// The transaction has no more than this on the key in the engine; an unreplicated lock stays.
    pub fn release_replicated(&self, key: &[u8], txn: TxnId, left: Holding) {
        self.inner.lock().weaken(key, txn, |holding| {
            (holding.intent, holding.replicated) =
                (holding.intent && left.intent, holding.replicated.min(left.replicated));
        });
    }

    /// The keys a transaction holds in the engine, as far as they were met: what its end may resolve at once.
    pub fn replicated_keys_of(&self, txn: TxnId) -> Vec<Bytes> {
        let inner = self.inner.lock();
        let keys = inner.held.get(&txn).into_iter().flatten();
        let is_replicated = |key: &&Bytes| {
            let holder = inner.locks.get(*key).and_then(|state| state.holder(txn));
            holder.is_some_and(|holder| holder.holding.is_replicated())
        };
        keys.filter(is_replicated).cloned().collect()
    }

    /// Forgets everything at or above a key (an empty one: everything), and wakes all who wait there: the lease
    /// is gone, or the keys belong to another range now.
    pub fn clear_from(&self, start: &[u8]) {
        let mut inner = self.inner.lock();
        inner.expand(start, &[], |_| true);
        let gone = if start.is_empty() { std::mem::take(&mut inner.locks) } else { inner.locks.split_off(start) };
        for (key, state) in gone {
            state.holders.iter().for_each(|holder| inner.forget_held(holder.txn.id, &key));
            state.wake_all();
        }
    }

    /// Whether no lock is held or waited for.
    pub fn is_empty(&self) -> bool {
        let inner = self.inner.lock();
        inner.locks.is_empty() && inner.runs.is_empty()
    }

    /// What is held and waited for, by key: all at the keys where somebody waits, and up to `max` of the rest.
    pub fn list(&self, now: Timestamp, max: usize) -> Vec<LockInfo> {
        let (mut inner, mut listed) = (self.inner.lock(), Vec::new());
        inner.expand(&[], &[], |_| true);
        for (key, state) in &inner.locks {
            if listed.len() < max || !state.queue.is_empty() {
                listed.extend(state.list(key, now));
            }
        }
        listed
    }
}

/// The other holders of a key that a transaction could not have been granted this beside.
fn rivals_in(state: &LockState, txn: TxnId, holding: Holding) -> Vec<TxnId> {
    let is_rival = |holder: &&LockHolder| holder.holding.granted().conflicts_with(holding.granted());
    state.holders.iter().filter(is_rival).map(|holder| holder.txn.id).filter(|other| *other != txn).collect()
}

impl Inner {
    /// Grants equal locks on ascending keys as a run. Returns `false` if they need entries.
    fn acquire_run(&mut self, locks: &[(Bytes, Holding)], txn: &TxnMeta, granted: Timestamp) -> bool {
        let [(first, holding), .., (last, _)] = locks else { return false };
        if holding.is_replicated()
            || self.locks.range(first.clone()..=last.clone()).next().is_some()
            || self.runs.overlapping(first, last).next().is_some()
        {
            return false;
        }

        let room = UNREPLICATED_LOCKS_MAX.saturating_sub(self.count_held(txn.id));
        let keys = locks.iter().take(room).map(|(key, _)| key.clone()).collect();
        self.runs.insert(LockRun { txn: txn.clone(), holding: *holding, granted, keys });
        true
    }

    /// Replaces some of the runs that reach into `[first, last]` by entries. An empty `last` is the end of the keyspace.
    fn expand(&mut self, first: &[u8], last: &[u8], matches: impl Fn(&LockRun) -> bool) {
        for run in self.runs.take(first, last, matches) {
            for key in &run.keys {
                self.hold(key, &run.txn, run.holding, run.granted);
            }
        }
    }

    /// Expands the runs that a request may have to wait for.
    fn expand_contended(&mut self, request: &LockRequest) {
        let txn = request.txn.as_ref().map(|txn| txn.id);
        if self.runs.has_others(txn) {
            for span in request.spans.iter().filter(|span| span.access.strength() != LockStrength::None) {
                self.expand(&span.start, span.end.as_ref().unwrap_or(&span.start), |run| Some(run.txn.id) != txn);
            }
        }
    }

    /// The first key where something is in the request's way, and what it wants there.
    fn first_blocked(&self, request: &LockRequest) -> Option<(Bytes, LockAccess)> {
        request.spans.iter().find_map(|span| Some((self.find_blocked(request, span)?, span.access)))
    }

    /// The first key of the span where something is in the request's way.
    fn find_blocked(&self, request: &LockRequest, span: &LockSpan) -> Option<Bytes> {
        let txn = request.txn.as_ref().map(|txn| txn.id);
        let is_blocked = |state: &LockState| state.turn_of(request.sequence, txn, span.access) != Turn::Go;
        let Some(end) = &span.end else {
            let must_wait = is_blocked(self.locks.get(&span.start)?) && !request.passed.contains(&span.start);
            return must_wait.then(|| span.start.clone());
        };
        if !end.is_empty() && span.start >= *end {
            return None;
        }
        let upper = if end.is_empty() { Bound::Unbounded } else { Bound::Excluded(end.clone()) };
        let mut inside = self.locks.range((Bound::Included(span.start.clone()), upper));
        inside.find(|(key, state)| is_blocked(state) && !request.passed.contains(*key)).map(|(key, _)| key.clone())
    }

    fn count_held(&self, txn: TxnId) -> usize {
        self.held.get(&txn).map_or(0, BTreeSet::len) + self.runs.count(txn)
    }

    fn held_within(&mut self, start: &[u8], end: &[u8], txn: TxnId) -> Vec<Bytes> {
        self.expand(start, end, |run| run.txn.id == txn);
        let keys = self.held.get(&txn).into_iter();
        let from_start = keys.flat_map(|keys| keys.range::<[u8], _>((Bound::Included(start), Bound::Unbounded)));
        from_start.take_while(|key| end.is_empty() || &key[..] < end).cloned().collect()
    }

    fn rivals(&self, key: &[u8], txn: TxnId, holding: Holding) -> Vec<TxnId> {
        self.locks.get(key).map(|state| rivals_in(state, txn, holding)).unwrap_or_default()
    }

    fn hold(&mut self, key: &Bytes, txn: &TxnMeta, more: Holding, now: Timestamp) -> &LockState {
        self.expand(key, key, |_| true);
        let state = self.locks.entry(key.clone()).or_default();
        state.is_row = key.starts_with(&[kv_types::keys::TABLE]);
        match state.holders.iter_mut().find(|holder| holder.txn.id == txn.id) {
            Some(LockHolder { txn: known, holding, locked_at, .. }) => {
                if holding.unreplicated == LockStrength::None {
                    *locked_at = txn.sequence;
                }
                // Readers go by where the intent stands, which a lock does not tell.
                if txn.epoch >= known.epoch && (more.intent || !holding.intent) {
                    *known = txn.clone();
                }
                holding.intent |= more.intent;
                holding.replicated = holding.replicated.max(more.replicated);
                holding.unreplicated = holding.unreplicated.max(more.unreplicated);
            }
            None => {
                // Most keys never have a second one.
                state.holders.reserve_exact(usize::from(state.holders.is_empty()));
                state.holders.push(LockHolder {
                    txn: txn.clone(),
                    holding: more,
                    locked_at: txn.sequence,
                    last_active: now,
                });
            }
        }
        self.held.entry(txn.id).or_default().insert(key.clone());
        state
    }

    /// Removes a transaction from all keys that it holds, with one lookup for each.
    fn release_all(&mut self, txn: TxnId) {
        for key in self.held.remove(&txn).unwrap_or_default() {
            let Entry::Occupied(mut entry) = self.locks.entry(key) else { continue };
            let state = entry.get_mut();
            state.holders.retain(|holder| holder.txn.id != txn);
            state.wake_changed();
            if state.holders.is_empty() && state.queue.is_empty() {
                entry.remove();
            }
        }
    }

    fn update(&mut self, key: &[u8], txn: TxnId, ended: bool, write_timestamp: Timestamp) {
        self.change(key, txn, |holder| match ended {
            true => holder.holding = Holding::default(),
            false => holder.txn.write_timestamp = holder.txn.write_timestamp.max(write_timestamp),
        });
    }

    /// The transaction goes on: whoever has noted to wait for it must note anew, or a deadlock would be seen where none is.
    fn weaken(&mut self, key: &[u8], txn: TxnId, weaken: impl FnOnce(&mut Holding)) {
        self.locks.get(key).into_iter().for_each(LockState::wake_all);
        self.change(key, txn, |holder| weaken(&mut holder.holding));
    }

    /// Changes a holder, if the transaction is one. It is gone when it holds nothing any more.
    fn change(&mut self, key: &[u8], txn: TxnId, change: impl FnOnce(&mut LockHolder)) {
        self.expand(key, key, |run| run.txn.id == txn);
        let Some(state) = self.locks.get_mut(key) else { return };
        let Some(at) = state.holders.iter().position(|holder| holder.txn.id == txn) else { return };
        change(&mut state.holders[at]);
        if state.holders[at].holding != Holding::default() {
            return state.wake_changed();
        }
        state.holders.remove(at);
        state.wake_changed();
        if state.holders.is_empty() && state.queue.is_empty() {
            self.locks.remove(key);
        }
        self.forget_held(txn, key);
    }

    fn forget_held(&mut self, txn: TxnId, key: &[u8]) {
        if let Some(keys) = self.held.get_mut(&txn) {
            keys.remove(key);
            if keys.is_empty() {
                self.held.remove(&txn);
            }
        }
    }

    fn drop_if_empty(&mut self, key: &[u8]) {
        if self.locks.get(key).is_some_and(|state| state.holders.is_empty() && state.queue.is_empty()) {
            self.locks.remove(key);
        }
    }
}

#[cfg(test)]
mod tests;
