//! One transaction at its gateway.
//!
//! ```text
//!   snapshot R ──────────────────────────────▶ R' (refreshed: nothing it read changed in between)
//!      │  reads at R, their spans remembered      │
//!      │  writes buffered, or intents at W ≥ R    │ commit at W = R'
//!      └ statement ┬ statement ┬ statement        └ answered once this clock's earliest is past the effect timestamp
//!                  └ mark      └ mark: what rewind goes back to
//! ```
//!
//! Invariants:
//! - Every span in `reads` holds at `read_timestamp`: it was read there, or refreshed to there. An answer that was read at a
//!   former snapshot is never recorded: the request is sent again.
//! - It commits at or above `read_timestamp`, with its reads valid there; so it is serializable at its commit timestamp. For the
//!   weaker levels, see [`isolation`].
//! - After [`Error::StatementRetry`] nothing is accepted but a rewind or a rollback; after a fatal error, nothing but a rollback.
//! - What was written above a savepoint that was rolled back to does not count, in the buffer or in intents (`meta.ignored`). What
//!   was read there does: it stays among the spans. Its locks go.
//! - It is answered only after commit wait for the effect timestamp: the newest of its commit timestamp and of every version
//!   observed (`external_consistency`). A relaxed one waits only for the versions of strict writers.
//!
//! Locks: `state` is never held over an await. `moving` (held while the snapshot moves) is taken before `state`.
//!
//! Sources: CockroachDB's `txnSpanRefresher`, `txnWriteBuffer`, `txnCommitter`; Spanner (OSDI '12) for commit wait.

mod assume;
mod bulk;
mod cached;
mod commit;
mod concurrent;
mod constraints;
mod fence;
mod fork;
mod global;
mod insert;
mod intent_batches;
mod isolation;
mod kept_alive;
mod leaf;
mod leased;
mod local;
mod lock;
mod multi_scan;
mod nested;
mod outcome;
mod read;
mod read_options;
mod refresh;
mod rivals;
mod rollback;
mod savepoint;
mod send;
mod start;
mod trace;
mod trailer;
mod write;

use std::collections::BTreeSet;
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::{
    BatchHeader, BatchResponse, Cost, Isolation, LockStrength, RegionTrace, Span, TxnId, TxnMeta, WorkClass,
};
use parking_lot::Mutex;

pub use commit::{CommitOutcome, PreparedTxn};
pub use concurrent::ConcurrentStatements;
pub use constraints::{Announcement, CheckMark, Recheck, RowKeys};
pub use leaf::{LeafInput, LeafOutput};
pub use leased::{COMMIT_WINDOW, Expiration, LeasedReads};
pub use lock::{HeldLocks, WaitPolicy};
pub use nested::{NestedStatement, ReadOn, StatementView};
pub use outcome::Outcome;
pub use read::{Page, Revalidated, ScanRequest};
pub use read_options::{GetOptions, OwnWrites, ReadKind};
pub use savepoint::{LockMark, Savepoint, StillHeld};
pub use trailer::Trailer;

use crate::assumptions::Assumptions;
use crate::buffer::WriteBuffer;
use crate::checks::Checks;
use crate::gateway::Gateway;
use crate::granted_locks::GrantedLocks;
use crate::locks::LockSpans;
use crate::read_cache::ReadCache;
use crate::spans::SpanSet;
use crate::{Conflict, Error};
use bulk::Bulk;

/// How a transaction is to be.
#[derive(Clone, Copy, Debug, Default)]
pub struct TxnOptions {
    /// Give up commit wait: serializable and linearizable per key, no longer externally consistent.
    pub relaxed: bool,
    /// Read a past snapshot, and nothing else.
    pub as_of: Option<Timestamp>,
    /// That snapshot may be [backfilled](Transaction::backfill) after followers have closed it, so they must not serve it.
    pub reads_backfill: bool,
    /// Bounded staleness: rather than wait for a leaseholder, fail with [`RetryReason::NotClosed`](crate::RetryReason) and the newest
    /// snapshot that the nearest replica has, if that is no older than this. Until [`Transaction::keep_snapshot`].
    pub min_timestamp: Option<Timestamp>,
    /// How long each wait for a lock may take; `None`: as long as it takes.
    pub lock_timeout: Option<Duration>,
    /// The higher one wins a conflict or a deadlock. Raise it with each automatic retry.
    pub priority: u32,
    /// What it is promised about the others.
    pub isolation: Isolation,
}

/// A transaction. All methods take `&self`; reads may run side by side, writes and statements one after the other.
///
/// Dropping one that has not ended rolls it back in the background.
pub struct Transaction {
    gateway: Arc<Gateway>,
    this: Weak<Transaction>,
    /// Set if this is a [`fork`] of that transaction.
    root: OnceLock<Weak<Transaction>>,
    /// Reads a past snapshot: no locks, no writes, nothing to refresh.
    historical: bool,
    /// See [`TxnOptions::reads_backfill`].
    reads_backfill: bool,
    state: Mutex<State>,
    moving: tokio::sync::Mutex<()>,
    /// See [`Transaction::stop_waiting`].
    stopped_waiting: tokio::sync::Notify,
    bulk: Bulk,
    local: OnceLock<local::Local>,
    trailer: OnceLock<Arc<dyn Trailer>>,
    /// See [`Transaction::rounds`].
    rounds: AtomicU32,
    cost: Mutex<Cost>,
    region_trace: Mutex<Option<RegionTrace>>,
    /// Present during [`ConcurrentStatements`].
    footprints: Mutex<Option<Box<crate::footprints::Footprints>>>,
}

struct State {
    meta: TxnMeta,
    lock_timeout: Option<Duration>,
    /// See [`TxnOptions::min_timestamp`].
    min_timestamp: Option<Timestamp>,
    /// See [`Transaction::set_non_blocking`].
    non_blocking: bool,
    /// It reads for its root, which has the same identity; see [`leaf`].
    is_leaf: bool,
    phase: Phase,
    /// Why nothing but a rollback is left.
    failure: Option<Error>,
    /// Why nothing but a rewind is left.
    must_rewind: Option<Box<Conflict>>,
    /// See [`Transaction::initial_snapshot`].
    initial_snapshot: Timestamp,
    outcome: Option<Box<outcome::OutcomeKey>>,
    /// How often the snapshot has moved.
    moves: u64,
    buffer: WriteBuffer,
    /// The part of the gateway's shared buffer that it uses.
    loans: Vec<tokio::sync::OwnedSemaphorePermit>,
    assumptions: Assumptions,
    cache: ReadCache,
    /// No write above this sequence number is an intent.
    spilled_through: u32,
    /// How often what was buffered has become intents.
    spills: u64,
    /// What earlier statements read.
    reads: SpanSet,
    /// What the statement in hand has read.
    statement_reads: SpanSet,
    /// What the checks of constraints have read, below SERIALIZABLE.
    checks: Checks,
    recheck: Option<Weak<dyn Recheck>>,
    /// The transaction in which the commit is repeating the checks.
    recheck_reader: Weak<Transaction>,
    row_keys: Option<Arc<dyn RowKeys>>,
    /// See [`Transaction::set_companion`].
    companion: Option<Box<TxnMeta>>,
    /// See [`Transaction::fence_by`].
    fences: Vec<Arc<Transaction>>,
    /// The newest heartbeat that its record is known to have.
    heard: Timestamp,
    /// What it took from a cache.
    leased: Option<LeasedReads>,
    /// Earlier statements that may still read; see [`ReadOn`].
    reading_on: u32,
    /// Other transactions may be reading at its snapshot.
    is_exported: bool,
    /// Some were still reading when the current statement began, so `statement_reads` may include their reads.
    shares_reads: bool,
    /// Counts statements.
    statement: u64,
    /// The newest sequence number before the statement in hand.
    statement_sequence: u32,
    /// The statements that it is nested in, the innermost last.
    enclosing: Vec<StatementView>,
    /// The number of nested statements so far.
    nested_count: u64,
    /// While a suspended query is resumed: the buffered writes that it sees.
    frozen_writes: Option<Arc<WriteBuffer>>,
    /// A query has been suspended, and may be resumed.
    has_suspended: bool,
    /// The number of its [forks](fork) that are still in use.
    forks: u32,
    /// The statement in hand, or one around it or within it, has written intents, which a rewind must ignore.
    statement_spilled: bool,
    /// The statement in hand has loaded rows in bulk, which a rewind cannot undo.
    statement_loaded: bool,
    /// The unreplicated ones.
    locks: LockSpans,
    replicated_locks: LockSpans,
    granted: GrantedLocks,
    /// The keys among `locks` that claims have not locked, or a search for [rivals] has found absent.
    vacant_locks: BTreeSet<Bytes>,
    /// The ranges that answered locking reads, in order.
    lock_ranges: Vec<u64>,
    /// Locking reads that were sent and not answered: their locks may be anywhere in `locks`.
    lock_requests_open: u32,
    intents: LockSpans,
    /// Every key put into `intents` was answered as written.
    all_written: bool,
    /// A record was, or may have been, written at the anchor.
    has_record: bool,
    /// Once it has ended: what its client still waits for.
    release: Option<crate::cleanup::Release>,
    /// Bulk writes were sent, at or below the write timestamp.
    loaded: bool,
    /// The newest version observed.
    observed: Timestamp,
    /// The newest of those that a strict transaction may have written.
    observed_strict: Timestamp,
    /// See [`BatchResponse::visible_at`].
    visible_at: Option<Timestamp>,
    /// The ranges that took part, in order.
    ranges: Vec<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Active,
    /// Between the first commit request and knowing what it came to.
    Committing,
    Committed,
    RolledBack,
    /// Only its record knows: the commit was ambiguous, or it is prepared.
    Unknown,
}

/// Where a statement began; see [`Transaction::statement`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StatementMark {
    statement: u64,
}

impl Transaction {
    pub(crate) fn begin(gateway: Arc<Gateway>, meta: TxnMeta, options: TxnOptions) -> Arc<Self> {
        let historical = options.as_of.is_some();
        Arc::new_cyclic(|this| Transaction {
            gateway,
            this: this.clone(),
            root: OnceLock::new(),
            historical,
            reads_backfill: options.reads_backfill,
            state: Mutex::new(State::new(meta, options)),
            moving: tokio::sync::Mutex::default(),
            stopped_waiting: tokio::sync::Notify::new(),
            bulk: Bulk::default(),
            local: OnceLock::new(),
            trailer: OnceLock::new(),
            rounds: AtomicU32::new(0),
            cost: Mutex::default(),
            region_trace: Mutex::default(),
            footprints: Mutex::default(),
        })
    }

    /// Its identity, as error messages of others name it.
    pub fn id(&self) -> TxnId {
        self.state.lock().meta.id
    }

    /// The snapshot it reads. Moves when the transaction is refreshed.
    pub fn read_timestamp(&self) -> Timestamp {
        self.state.lock().meta.read_timestamp
    }

    /// When it began, by its gateway's clock: what `now()` in SQL is. Never moves.
    pub fn begin_timestamp(&self) -> Timestamp {
        self.state.lock().meta.begin_timestamp
    }

    /// Whether it was committed or rolled back, or failed to commit.
    pub fn is_finished(&self) -> bool {
        self.state.lock().phase != Phase::Active
    }

    /// Whether it reads a past snapshot.
    pub fn is_historical(&self) -> bool {
        self.historical
    }

    /// Whether all ranges are known to understand a feature.
    pub fn supports(&self, feature: kv_types::version::Feature) -> bool {
        self.gateway.sender.supports(feature)
    }

    /// The identifiers of the ranges that took part so far, in order.
    pub fn ranges_touched(&self) -> Vec<u64> {
        self.state.lock().ranges.clone()
    }

    /// Ends the search of bounded staleness: from here on, what the nearest replica cannot serve is read at the leaseholder.
    ///
    /// # Errors
    /// When a read has found an older snapshot before, or the transaction has failed otherwise.
    pub fn keep_snapshot(&self) -> Result<(), Error> {
        let mut state = self.state.lock();
        state.min_timestamp = None;
        state.check_active()
    }

    /// Bytes of writes buffered at the gateway.
    pub fn buffered_bytes(&self) -> usize {
        self.state.lock().buffer.bytes()
    }

    /// Has its reads without locks push the writers in their way rather than wait for them, as those of the past always do. For a
    /// transaction that will not write: one that does may then fail for what they commit.
    pub fn set_non_blocking(&self, non_blocking: bool) {
        self.state.lock().non_blocking = non_blocking;
    }

    /// Takes in that a version was observed on this transaction's behalf outside it (a cached catalog entry): commit wait
    /// covers it.
    pub fn observe(&self, version_timestamp: Timestamp) {
        let mut state = self.state.lock();
        state.observed = state.observed.max(version_timestamp);
        state.observed_strict = state.observed_strict.max(version_timestamp);
    }

    /// Starts a statement, at READ COMMITTED with a snapshot of its own. What was written before stays when the statement is executed again.
    pub fn statement(&self) -> StatementMark {
        let cap_bytes = self.gateway.settings.read_span_bytes;
        let mut state = self.state.lock();
        state.buffer.mark();
        if state.meta.isolation() == Isolation::ReadCommitted {
            self.renew_snapshot(&mut state);
        }
        state.begin_statement(cap_bytes)
    }

    /// Undoes what the statement has written and forgets what it has read, so that it can be executed again. Locks stay.
    ///
    /// # Errors
    /// [`Error::Retry`] when the statement has loaded rows in bulk: the transaction must start over. The error that ended it, when
    /// it cannot go on.
    ///
    /// # Panics
    /// When the mark is not that of the statement in hand.
    pub fn rewind(&self, mark: StatementMark) -> Result<(), Error> {
        let mut state = self.state.lock();
        assert!(mark.statement == state.statement, "only the statement in hand can be rewound");
        if let Some(failure) = &state.failure {
            return Err(failure.clone());
        }
        if state.phase != Phase::Active {
            return Err(Error::Finished);
        }
        let conflict = state.must_rewind.take();
        if state.statement_loaded {
            let conflict = conflict.unwrap_or_else(|| Box::new(Conflict::loaded()));
            state.failure = Some(Error::Retry(conflict.clone()));
            return Err(Error::Retry(conflict));
        }
        if conflict.is_some() || !state.shares_reads {
            state.statement_reads.clear();
        }
        if let Some(conflict) = conflict {
            *self.gateway.counts.lock().statement_retries.entry(conflict.reason.word()).or_default() += 1;
        }
        state.unnest(0);
        state.buffer.rewind();
        state.drop_statement_assumptions();
        state.cache.clear();
        if std::mem::take(&mut state.statement_spilled) {
            let before = state.statement_sequence;
            state.ignore_above(before);
        }
        Ok(())
    }

    /// Opens a request: the header to send it under, and the snapshot it belongs to.
    fn open(&self, lock: LockStrength, lock_spans: impl FnOnce() -> Vec<Span>) -> Result<(BatchHeader, u64), Error> {
        let mut state = self.state.lock();
        state.check_active()?;
        if self.historical {
            if lock != LockStrength::None {
                return Err(Error::ReadOnly);
            }
            let header = BatchHeader {
                read_timestamp: state.meta.read_timestamp,
                historical: true,
                reads_backfill: self.reads_backfill,
                non_blocking: true,
                min_timestamp: state.min_timestamp,
                ..self.gateway.header(None)
            };
            return Ok((header, state.moves));
        }
        if lock != LockStrength::None {
            let cap_bytes = self.gateway.settings.intent_span_bytes;
            for span in lock_spans() {
                state.anchor_at(&span.start);
                state.locks.insert(span, cap_bytes);
            }
            self.keep_alive(&mut state);
        }
        self.assert_present(&state);
        let non_blocking = state.non_blocking && lock == LockStrength::None;
        Ok((BatchHeader { non_blocking, ..self.header(&state) }, state.moves))
    }

    /// The header of a batch that may wait for locks.
    fn header(&self, state: &State) -> BatchHeader {
        let mut header = self.gateway.header(Some(state.meta.clone()));
        header.companion = state.companion.clone();
        header.min_closed = state.visible_at;
        let holds_locks = state.spills > 0 || !state.lock_ranges.is_empty() || !state.replicated_locks.is_empty();
        if holds_locks || state.phase == Phase::Committing {
            header.set_work_class(WorkClass::LockHolder);
        }
        if let Some(limit) = state.lock_timeout {
            header.lock_timeout_ms = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX).max(1);
        }
        header
    }

    /// Sees to it that the record is kept alive from an interval from now on. REQUIRES: to be called before anything is asked for
    /// that others may meet.
    fn keep_alive(&self, state: &mut State) {
        let now = self.gateway.hlc.interval();
        state.hold_from(now);
        self.gateway.heartbeats.register(state.meta.id, self.this.clone(), now.latest_ns);
    }
}

impl State {
    fn new(meta: TxnMeta, options: TxnOptions) -> Self {
        State {
            initial_snapshot: meta.read_timestamp,
            outcome: None,
            meta,
            lock_timeout: options.lock_timeout,
            min_timestamp: options.min_timestamp,
            non_blocking: false,
            is_leaf: false,
            phase: Phase::Active,
            failure: None,
            must_rewind: None,
            moves: 0,
            buffer: WriteBuffer::default(),
            loans: Vec::new(),
            assumptions: Assumptions::default(),
            cache: ReadCache::default(),
            spilled_through: 0,
            spills: 0,
            reads: SpanSet::default(),
            statement_reads: SpanSet::default(),
            checks: Checks::default(),
            recheck: None,
            recheck_reader: Weak::new(),
            row_keys: None,
            companion: None,
            fences: Vec::new(),
            heard: Timestamp::MIN,
            leased: None,
            reading_on: 0,
            is_exported: false,
            shares_reads: false,
            statement: 0,
            statement_sequence: 0,
            enclosing: Vec::new(),
            nested_count: 0,
            frozen_writes: None,
            has_suspended: false,
            forks: 0,
            statement_spilled: false,
            statement_loaded: false,
            locks: LockSpans::default(),
            replicated_locks: LockSpans::default(),
            granted: GrantedLocks::default(),
            vacant_locks: BTreeSet::new(),
            lock_ranges: Vec::new(),
            lock_requests_open: 0,
            intents: LockSpans::default(),
            all_written: true,
            has_record: false,
            release: None,
            loaded: false,
            observed: Timestamp::MIN,
            observed_strict: Timestamp::MIN,
            visible_at: None,
            ranges: Vec::new(),
        }
    }

    /// # Errors
    /// When nothing but a rewind or a rollback is left, or not even that.
    fn check_active(&self) -> Result<(), Error> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        if let Some(conflict) = &self.must_rewind {
            return Err(Error::StatementRetry(conflict.clone()));
        }
        if self.phase == Phase::Active { Ok(()) } else { Err(Error::Finished) }
    }

    fn begin_statement(&mut self, read_span_bytes: usize) -> StatementMark {
        self.reads.take_from(&mut self.statement_reads, read_span_bytes);
        self.statement += 1;
        self.shares_reads = self.reading_on > 0;
        self.enclosing.clear();
        self.cache.clear();
        self.frozen_writes = None;
        self.statement_sequence = self.meta.sequence;
        self.statement_spilled = false;
        self.statement_loaded = false;
        StatementMark { statement: self.statement }
    }

    /// Notes that it may end from now on, by a pusher or by its commit; its record is kept for a time from then. Were that counted
    /// from its snapshot, one that has only read for so long could never commit.
    fn hold_from(&mut self, now: clock::Interval) {
        // True time is not before it, and so no clock by which it can be ended.
        self.meta.held_since.get_or_insert(Timestamp::new(now.earliest_ns, 0));
    }

    /// Anchors the record at the key, if it has no anchor yet.
    fn anchor_at(&mut self, key: &Bytes) {
        if self.meta.anchor.is_empty() {
            self.meta.anchor = kv_types::limits::local_prefix(key);
        }
    }

    /// Takes in what every answer carries.
    fn absorb(&mut self, response: &BatchResponse) {
        self.meta.write_timestamp = self.meta.write_timestamp.max(response.write_timestamp);
        self.observed = self.observed.max(response.observed_timestamp);
        self.observed_strict = self.observed_strict.max(response.strict_bound());
        self.visible_at = self.visible_at.max(response.visible_at);
        merge_ranges(&mut self.ranges, &response.ranges);
    }

    /// Whether the end of the transaction in these ranges released all its locks.
    fn locks_lie_within(&self, ranges: &[u64]) -> bool {
        self.lock_requests_open == 0 && self.lock_ranges.iter().all(|range| ranges.contains(range))
    }

    fn next_sequence(&mut self) -> u32 {
        self.meta.sequence += 1;
        self.meta.sequence
    }
}

/// Adds to a sorted list what it lacks.
fn merge_ranges(known: &mut Vec<u64>, more: &[u64]) {
    for range in more {
        if let Err(place) = known.binary_search(range) {
            known.insert(place, *range);
        }
    }
}

impl std::fmt::Debug for Transaction {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let state = self.state.lock();
        f.debug_struct("Transaction").field("meta", &state.meta).field("phase", &state.phase).finish_non_exhaustive()
    }
}
