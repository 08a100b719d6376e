//! The concurrency manager of one replica: what a request goes through before it is evaluated, and what it leaves behind after.
//!
//! ```text
//!   latch ─▶ arrive, check ─┬─ free ─▶ (evaluate) ─┬─ served ─▶ note_reads, acquire_locks ─▶ (apply) ─▶ update_locks
//!     ▲                     │                      └─ met a holder ─▶ discover ───────┐
//!     │                     └─ blocked ─▶ LockWaiter ─┐                               │
//!     └───────────────────────────────────────────────┴───────────────────────────────┘
//! ```
//!
//! Latches are taken anew in each round and are never held while a lock is waited for. Places in the queues of locks are kept over all
//! rounds.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use clock::Timestamp;
use parking_lot::Mutex;

use super::committed::{Commit, CommittedIntents};
use super::heartbeats::ReceivedHeartbeats;
use super::latches::{LatchGuard, LatchSpan, Latches};
use super::lock_table::{Blocked, Holding, LockAccess, LockRequest, LockSpan, LockTable};
use super::timestamp_cache::{ReadMark, TimestampCache};
use super::txn_status_cache::TxnStatusCache;
use super::wait_for_graph::WaitForGraph;
use crate::api::{BatchRequest, LockInfo, LockStrength, TxnId, TxnMeta};
use crate::mvcc::{FoundIntent, Resolution};

/// The latches, the lock table, the timestamp cache and the wait-for graph of one replica.
#[derive(Debug)]
pub struct ConcurrencyManager {
    latches: Arc<Latches>,
    locks: LockTable,
    timestamp_cache: TimestampCache,
    wait_for_graph: WaitForGraph,
    statuses: TxnStatusCache,
    committed: CommittedIntents,
    heartbeats: ReceivedHeartbeats,
    /// When the latest holder that a push found abandoned was last seen active.
    abandoned_at: Mutex<Timestamp>,
}

/// A request with its places in the lock table's queues, which it leaves however it ends.
#[derive(Debug)]
pub struct QueuedRequest<'a> {
    pub(super) locks: &'a LockTable,
    pub(super) request: LockRequest,
    pub(super) statuses: &'a TxnStatusCache,
    pub(super) abandoned_at: &'a Mutex<Timestamp>,
    /// The ended holders whose intents or replicated locks it has resolved.
    pub(super) resolved: Mutex<BTreeSet<TxnId>>,
    /// Of a non-blocking read: the keys whose intents its last evaluation met.
    met: Vec<Bytes>,
    /// See [`QueuedRequest::contest`].
    contested: Vec<Bytes>,
    /// Of any read without locks: the writers that it does not wait for.
    known: Vec<Resolution>,
}

/// What the lock table is told once a command applied.
#[derive(Clone, Debug, PartialEq)]
pub enum LockUpdate {
    /// The transaction holds nothing in this range any more.
    Txn { txn: TxnId },
    /// It does not hold the key any more, or stands later there.
    Key { key: Bytes, txn: TxnId, ended: bool, timestamp: Timestamp },
    /// The same of a span.
    Span { start: Bytes, end: Bytes, txn: TxnId, ended: bool, timestamp: Timestamp },
    /// Its intent on the key has committed, and is in nobody's way.
    Committed { key: Bytes, commit: Commit },
    /// It has gone back over some of what it had on the key in the engine, and goes on.
    Left { key: Bytes, txn: TxnId, left: Holding },
    /// It has written an intent, and goes on.
    Intent { key: Bytes, txn: TxnId },
    /// Its unreplicated locks in the span are weakened to `kept`.
    Release { start: Bytes, end: Bytes, txn: TxnId, kept: LockStrength },
}

/// A read that was served: what the timestamp cache must know.
#[derive(Clone, Debug, PartialEq)]
pub struct ServedRead {
    pub start: Bytes,
    /// `None` for the one key.
    pub end: Option<Bytes>,
    pub mark: ReadMark,
}

impl ConcurrencyManager {
    /// Without latches or locks, and with everything taken as read up to `low_water`.
    pub fn new(low_water: Timestamp) -> Self {
        ConcurrencyManager {
            latches: Arc::default(),
            locks: LockTable::default(),
            timestamp_cache: TimestampCache::new(low_water),
            wait_for_graph: WaitForGraph::default(),
            statuses: TxnStatusCache::default(),
            committed: CommittedIntents::default(),
            heartbeats: ReceivedHeartbeats::default(),
            abandoned_at: Mutex::new(Timestamp::MIN),
        }
    }

    /// The transaction heartbeats that have arrived.
    pub fn heartbeats(&self) -> &ReceivedHeartbeats {
        &self.heartbeats
    }

    /// Takes latches on all spans at once, after every conflicting request that asked before.
    pub async fn latch(&self, spans: Vec<LatchSpan>) -> LatchGuard {
        let mut guard = self.latches.enter(spans);
        if !guard.is_uncontended() {
            let _span = traces::span!("latch wait");
            guard.ready().await;
        }
        guard
    }

    /// Gives a request its turn in the order of arrival, which decides every queue that it will stand in.
    pub fn arrive(&self, txn: Option<TxnMeta>) -> QueuedRequest<'_> {
        QueuedRequest {
            locks: &self.locks,
            request: self.locks.arrive(txn, Vec::new()),
            statuses: &self.statuses,
            abandoned_at: &self.abandoned_at,
            resolved: Mutex::default(),
            met: Vec::new(),
            contested: Vec::new(),
            known: Vec::new(),
        }
    }

    /// Enters an intent or a replicated lock that evaluation met, so that the request queues for it in its next round.
    pub fn discover(&self, key: &Bytes, holder: &TxnMeta, holding: Holding, now: Timestamp) {
        self.locks.discover(key, holder, holding, now);
    }

    /// Keeps later writes above these reads (`read_protected`). REQUIRES: the latches that they were served under.
    pub fn note_reads(&self, reads: &[ServedRead]) {
        for read in reads {
            match &read.end {
                None => self.timestamp_cache.add_key(&read.start, read.mark),
                Some(end) => self.timestamp_cache.add_span(&read.start, end, read.mark),
            }
        }
    }

    /// Grants locks. REQUIRES: write latches on the keys, under which [`QueuedRequest::check`] found nothing.
    pub fn acquire_locks(&self, locks: &[(Bytes, Holding)], txn: &TxnMeta, now: Timestamp) {
        self.locks.acquire_all(locks, txn, now);
    }

    /// See [`LockTable::list`].
    pub fn list_locks(&self, now: Timestamp, max: usize) -> Vec<LockInfo> {
        self.locks.list(now, max)
    }

    /// Releases or moves locks as a request that took effect says, and wakes those who can go on.
    pub fn update_locks(&self, updates: &[LockUpdate]) {
        for update in updates {
            match update {
                LockUpdate::Txn { txn } => self.locks.update_span(&[], &[], *txn, true, Timestamp::MIN),
                LockUpdate::Key { key, txn, ended, timestamp } => {
                    if *ended {
                        self.committed.forget(key, *txn);
                    }
                    self.locks.update(key, *txn, *ended, *timestamp);
                }
                LockUpdate::Committed { key, commit } => {
                    self.committed.note(key, *commit);
                    self.locks.update(key, commit.txn, true, commit.timestamp);
                }
                LockUpdate::Span { start, end, txn, ended, timestamp } => {
                    self.locks.update_span(start, end, *txn, *ended, *timestamp);
                }
                LockUpdate::Left { key, txn, left } => self.locks.release_replicated(key, *txn, *left),
                LockUpdate::Intent { key, txn } => self.locks.note_intent(key, *txn),
                LockUpdate::Release { start, end, txn, kept } => {
                    self.locks.weaken_unreplicated(start, end, *txn, *kept)
                }
            }
        }
    }

    /// Forgets all locks, and wakes all who wait: the replica serves no more, or its data was replaced.
    pub fn clear_locks(&self) {
        self.clear_locks_from(&[]);
    }

    /// The same from a key on: those keys belong to another range now.
    pub fn clear_locks_from(&self, start: &[u8]) {
        self.committed.clear_from(start);
        self.locks.clear_from(start);
    }

    /// Takes every key as read up to the timestamp: another replica may have served it so far.
    pub fn assume_read_until(&self, timestamp: Timestamp) {
        self.timestamp_cache.raise_low_water(timestamp);
        self.timestamp_cache.note_release(timestamp);
    }

    /// Returns once no write can land at or below the timestamp any more: later ones are placed above it, and those under way are over.
    pub async fn close_writes_until(&self, timestamp: Timestamp) {
        self.timestamp_cache.raise_low_water(timestamp);
        self.wait_for_writers().await;
    }

    /// Returns once the writes that are under way have applied, or cannot any more. For whoever reads the engine without latches.
    pub async fn wait_for_writers(&self) {
        self.latches.wait_for_writers().await;
    }

    /// Whether no request holds a latch, and no lock is held or waited for.
    pub fn is_idle(&self) -> bool {
        self.latches.is_idle() && self.locks.is_empty()
    }

    /// What evaluation places writes by, and remembers pushes in.
    pub fn timestamp_cache(&self) -> &TimestampCache {
        &self.timestamp_cache
    }

    /// The locks, for checking that one is still held and for carrying them to another leaseholder.
    pub fn lock_table(&self) -> &LockTable {
        &self.locks
    }

    /// The intents that evaluation takes for versions.
    pub fn committed_intents(&self) -> &CommittedIntents {
        &self.committed
    }

    /// What reads know of writers without asking.
    pub fn txn_statuses(&self) -> &TxnStatusCache {
        &self.statuses
    }

    /// The waits of the transactions that are anchored in this range.
    pub fn wait_for_graph(&self) -> &WaitForGraph {
        &self.wait_for_graph
    }
}

impl QueuedRequest<'_> {
    /// Looks for a lock in the way of these spans; the request then stands in that lock's queue. REQUIRES: latches on them.
    pub fn check(&mut self, spans: Vec<LockSpan>) -> Option<Blocked> {
        self.request.spans = spans;
        for span in &mut self.request.spans {
            if let LockAccess::Claim(strength) = span.access
                && self.contested.contains(&span.start)
            {
                span.access = LockAccess::Lock(strength);
            }
        }
        self.locks.check(&mut self.request)
    }

    /// Makes the next check of a span ignore these keys.
    pub fn pass(&mut self, keys: BTreeSet<Bytes>) {
        self.request.passed = keys;
    }

    /// Makes its claim of an absent key wait for replicated locks too.
    pub fn contest(&mut self, key: Bytes) {
        self.contested.push(key);
    }

    /// The same of a non-blocking read, which looks only where it has met an intent: the table has those of pushed writers, too.
    pub fn check_met(&mut self, access: LockAccess) -> Option<Blocked> {
        let spans = self.met.drain(..).map(|start| LockSpan { start, end: None, access }).collect();
        self.check(spans)
    }

    /// Keeps of the intents that its evaluation has met those that it must wait for. It waits for no other of the rest's writers.
    pub fn meet(
        &mut self,
        intents: &mut Vec<FoundIntent>,
        batch: &BatchRequest,
        read: Timestamp,
        uncertainty_limit: Timestamp,
    ) {
        if batch.header.non_blocking {
            let until = |writer: &TxnMeta| if writer.relaxed { read.max(uncertainty_limit) } else { read };
            intents.retain(|intent| !self.learns(intent.txn.id, until(&intent.txn)));
            self.met.extend(intents.iter().map(|intent| intent.key.clone()));
        } else if batch.only_reads() || batch.only_refreshes() {
            // It may yet move to any timestamp, so only a commit spares it the wait.
            intents.retain(|intent| !self.learns(intent.txn.id, Timestamp::MAX));
        }
    }

    /// Whether a writer is known to have committed, or to have been pushed above a timestamp.
    fn learns(&mut self, writer: TxnId, until: Timestamp) -> bool {
        self.known.iter().any(|known| known.txn == writer)
            || self.statuses.deciding(writer, until).map(|status| self.known.push(status)).is_some()
    }

    /// The writers that it does not wait for, and why.
    pub fn known(&self) -> &[Resolution] {
        &self.known
    }
}

impl Drop for QueuedRequest<'_> {
    fn drop(&mut self) {
        self.locks.leave(&mut self.request);
    }
}
