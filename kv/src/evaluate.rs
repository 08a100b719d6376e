//! What requests mean: from a batch and a view of the data to a response and the effects to replicate.
//!
//! ```text
//!   Input {view of data, bounds, threshold, clock, timestamp cache} ─▶ evaluate ─▶ Evaluated {response, command, reads, locks}
//!                                                                       └────────▶ Refusal {intents in the way, error}
//! ```
//!
//! Two modes of writing:
//!
//! - *Intents*, for a transaction that goes on: each write stands at or above every read served of its key.
//! - *Direct*, for a batch without transaction, and for a transaction that commits in one phase: all of it happens at one
//!   timestamp. If nothing was read before, that timestamp moves up by itself until nothing is in the way;
//!   otherwise the coordinator is told to refresh.
//!
//! Invariant: `read_protected` (checked for each write). Evaluation changes nothing but the timestamp cache, and that only
//! for what must be remembered without being written (a push of a transaction without a record, a write that is prevented, a lock that is
//! released). It waits for
//! nothing, and knows nothing of latches, leases or proposals.

mod counters;
mod declare;
mod end_txn;
mod locks;
mod prefetch;
mod prepared;
mod put_run;
mod reads;
mod records;
mod spans;
mod staging;
mod writes;

use std::collections::BTreeMap;

use bytes::Bytes;
use clock::Timestamp;

pub(crate) use declare::{Declared, check_shape, declare, is_span_within, is_within};
pub(crate) use end_txn::find_outcome;
pub(crate) use records::{OldRecord, TxnRecordStore, find_old_records};

use crate::api::*;
use crate::command::{Command, Trigger};
use crate::concurrency::committed::{Commit, CommittedIntents};
use crate::concurrency::heartbeats::ReceivedHeartbeats;
use crate::concurrency::lock_table::{Holding, LockTable};
use crate::concurrency::timestamp_cache::{ReadMark, TimestampCache};
use crate::concurrency::wait_for_graph::WaitForGraph;
use crate::concurrency::{LockUpdate, ServedRead};
use crate::counters::{Counters, Reserve};
use crate::descriptor::RangeDescriptor;
use crate::engine::{EngineError, Overlay, Reader};
use crate::mutation::{self, Mutant};
use crate::mvcc::{CommittedRun, FoundIntent, Ingested, MvccStats, ReadAt, ReplicatedLock, Resolution, WriteHistory};
use crate::settings::Settings;

/// What a batch is evaluated against.
pub(crate) struct Input<'a> {
    pub batch: &'a BatchRequest,
    pub reader: &'a dyn Reader,
    /// The bounds and the threshold that go with what the reader sees.
    pub descriptor: &'a RangeDescriptor,
    pub gc_threshold: Timestamp,
    pub cache: &'a TimestampCache,
    pub locks: &'a LockTable,
    pub waits: &'a WaitForGraph,
    pub committed: &'a CommittedIntents,
    pub heartbeats: &'a ReceivedHeartbeats,
    pub history: &'a WriteHistory,
    pub counters: &'a Counters,
    /// The reader sees the entries of the log up to this one, and perhaps more.
    pub applied_index: u64,
    /// For an export: if set, the reader has no intent in the range, and no version above this timestamp.
    pub unchanged_since: Option<Timestamp>,
    /// For a sample: the size of the range, by its statistics.
    pub range_bytes: u64,
    pub settings: &'a Settings,
    /// Whether all replicas can apply [mixed](PutRun::MIXED) runs.
    pub may_mix_runs: bool,
    /// This node's clock, read for this evaluation.
    pub now: Timestamp,
    /// Where a batch without transaction, and without a timestamp of its own, begins.
    pub chosen: Timestamp,
    /// The uncertainty limit of such a batch.
    pub uncertainty_limit: Timestamp,
    /// See [`ReadAt::known`].
    pub known: &'a [Resolution],
}

/// Why a batch was not evaluated.
#[derive(Debug)]
pub(crate) enum Refusal {
    /// Other transactions' intents are in the way.
    Intents(Vec<FoundIntent>),
    /// Their replicated locks on this key are.
    Locks(Bytes, Vec<ReplicatedLock>),
    /// The timestamp must be at least this; resolved inside when the batch may move.
    Later { key: Bytes, at: Timestamp, cause: LaterCause },
    /// It fails.
    Error(KvError),
    /// The store failed.
    Engine(EngineError),
}

/// What a batch has to move above.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LaterCause {
    Read,
    Version,
    Uncertain,
}

impl From<EngineError> for Refusal {
    fn from(error: EngineError) -> Self {
        Refusal::Engine(error)
    }
}

impl From<KvError> for Refusal {
    fn from(error: KvError) -> Self {
        Refusal::Error(error)
    }
}

/// An evaluated batch. What a read has none of is boxed.
#[derive(Debug, Default)]
pub(crate) struct Evaluated {
    pub response: BatchResponse,
    /// The effects, if there are any. Proposal and lease sequence are filled in by whoever proposes.
    pub command: Option<Box<Command>>,
    pub reads: Vec<ServedRead>,
    /// What the lock table is to grant the batch's transaction.
    pub locks: Vec<(Bytes, Holding)>,
    /// A key that it locks was written since its snapshot: it gets the locks, unreplicated, and `WriteTooOld` for an answer.
    pub too_old: Option<error_detail::Conflict>,
    pub lock_updates: Vec<LockUpdate>,
    /// The new state of the counters that it has advanced or read.
    pub reserves: Vec<(Bytes, Reserve)>,
    /// What is left to do of a batch that was cut into pieces: evaluated once this piece applied.
    pub rest: Option<Box<BatchRequest>>,
    /// The newest timestamp at which anything was read or written: the lease must cover it.
    pub final_timestamp: Timestamp,
    /// The oldest timestamp at which a key was written that readers could pass before: it must not be closed.
    pub oldest_write: Option<Timestamp>,
}

/// How many times a batch that may move is tried before the conflict is reported.
const MOVES: usize = 16;

/// Evaluates a batch. REQUIRES: latches on everything [`declare()`] names, and a view within whose bounds it lies.
pub(crate) fn evaluate(input: &Input<'_>) -> Result<Evaluated, Refusal> {
    let mut committed = input.committed.among(staging::keys_in_question(input.batch));
    loop {
        let evaluated = match committed.is_empty() {
            true => evaluate_moving(input, &committed),
            false => {
                let reader = staging::as_resolved(input, &committed)?;
                evaluate_moving(&Input { reader: &reader, ..*input }, &committed)
            }
        };
        // Those in spans are found only by meeting them.
        let (Err(Refusal::Intents(met)), known) = (&evaluated, committed.len()) else { return evaluated };
        let clears = input.batch.requests.iter().any(|request| matches!(request.kind, Some(RequestKind::ClearSpan(_))));
        if clears || input.batch.header.backfill {
            // A mark is not enough for that: the record may be STAGING still.
            return evaluated;
        }
        committed.extend(input.committed.among(met.iter().map(|intent| &intent.key[..])));
        if committed.len() == known {
            return evaluated;
        }
    }
}

/// Evaluates a batch where it stands, or as much later as it needs to and may.
fn evaluate_moving(input: &Input<'_>, committed: &BTreeMap<Bytes, Commit>) -> Result<Evaluated, Refusal> {
    let mut at = Stand::of(input);
    for _ in 0..MOVES {
        let mut evaluation = Evaluation::new(input, at);
        evaluation.resolve_overwritten(committed)?;
        match evaluation.run() {
            Ok(responses) => return Ok(evaluation.finish(responses)),
            Err(Refusal::Later { key, at: later, cause }) if !at.movable => {
                return Err(Refusal::Error(later_error(key, later, cause)));
            }
            Err(Refusal::Later { at: later, .. }) => {
                assert!(later > at.write, "a batch that moves rises");
                at.read = later;
                at.write = later;
            }
            Err(other) => return Err(other),
        }
    }
    let conflict = error_detail::Conflict { key: Bytes::new(), actual: at.write, other: None, waited_micros: 0 };
    Err(Refusal::Error(KvError::WriteTooOld(conflict)))
}

fn later_error(key: Bytes, actual: Timestamp, cause: LaterCause) -> KvError {
    let conflict = error_detail::Conflict { key, actual, other: None, waited_micros: 0 };
    match cause {
        LaterCause::Read => KvError::CommitPushed(conflict),
        LaterCause::Version => KvError::WriteTooOld(conflict),
        LaterCause::Uncertain => KvError::Uncertain(conflict),
    }
}

/// Where a batch stands in time.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Stand {
    read: Timestamp,
    write: Timestamp,
    uncertainty_limit: Timestamp,
    /// Writes are committed versions at `write`.
    direct: bool,
    /// Nothing was read before: both timestamps may rise together.
    movable: bool,
}

impl Stand {
    fn of(input: &Input<'_>) -> Stand {
        let header = &input.batch.header;
        let one_phase = end_txn::of(input.batch).filter(|end| end.commit && end.one_phase);
        match (&header.txn, one_phase) {
            (Some(txn), Some(end)) => {
                let movable = end.can_forward_timestamp;
                let write = txn.write_timestamp.max(txn.read_timestamp);
                let read = if movable { write } else { txn.read_timestamp };
                Stand { read, write, uncertainty_limit: txn.uncertainty_limit, direct: true, movable }
            }
            (Some(txn), None) => Stand {
                read: txn.read_timestamp,
                write: txn.write_timestamp.max(txn.read_timestamp),
                uncertainty_limit: txn.uncertainty_limit,
                direct: false,
                movable: false,
            },
            (None, _) if header.read_timestamp.is_min() => Stand {
                read: input.chosen,
                write: input.chosen,
                uncertainty_limit: input.uncertainty_limit,
                direct: true,
                movable: true,
            },
            (None, _) => Stand {
                read: header.read_timestamp,
                write: header.read_timestamp,
                uncertainty_limit: header.read_timestamp,
                direct: true,
                movable: false,
            },
        }
    }
}

/// A batch on its way through its requests.
struct Evaluation<'a> {
    input: &'a Input<'a>,
    txn: Option<&'a TxnMeta>,
    stand: Stand,
    overlay: Overlay<'a>,
    /// What is written as sorted runs, which go past the overlay: nothing else in their batch looks there.
    ingested: Ingested,
    /// Takes the versions of a large resolution, and becomes `ingested`.
    committed_run: Option<CommittedRun>,
    stats: MvccStats,
    observed: Timestamp,
    observed_strict: Timestamp,
    out: Evaluated,
    trigger: Option<Trigger>,
    /// The record of the batch's transaction, when the batch ends it.
    record: Option<records::StoredRecord>,
    /// Keys on which the batch wrote intents.
    written: Vec<Bytes>,
    /// A span in which no other transaction has a replicated lock.
    unlocked: Option<std::ops::Range<Bytes>>,
    /// All writes are known to lie above the reads of their keys.
    are_writes_placed: bool,
    rows: u64,
    bytes: u64,
}

impl<'a> Evaluation<'a> {
    fn new(input: &'a Input<'a>, stand: Stand) -> Self {
        Evaluation {
            input,
            txn: input.batch.header.txn.as_ref(),
            stand,
            overlay: Overlay::new(input.reader),
            ingested: Ingested::at(stand.write),
            committed_run: spans::committed_run(input),
            stats: MvccStats::default(),
            observed: Timestamp::MIN,
            observed_strict: Timestamp::MIN,
            out: Evaluated::default(),
            trigger: None,
            record: None,
            written: Vec::new(),
            unlocked: None,
            are_writes_placed: false,
            rows: 0,
            bytes: 0,
        }
    }

    fn run(&mut self) -> Result<Vec<Response>, Refusal> {
        self.check_threshold()?;
        self.prepare_end()?;
        self.place_large_commit()?;
        let mut responses = Vec::with_capacity(self.input.batch.requests.len());
        for requests in self.input.batch.requests.chunks(self.requests_per_prefetch()) {
            self.prefetch(requests)?;
            for request in requests {
                let kind = request.kind.as_ref().ok_or_else(|| KvError::invalid("a request of an unknown kind"))?;
                responses.push(self.request(kind)?.into());
            }
        }
        self.observe_former_holders();
        Ok(responses)
    }

    fn request(&mut self, kind: &RequestKind) -> Result<ResponseKind, Refusal> {
        let done = || ResponseKind::Done(Done {});
        match kind {
            RequestKind::Get(get) => self.get(get),
            RequestKind::Scan(scan @ Scan { export: Some(export), .. }) => self.export(scan, **export),
            RequestKind::Scan(scan @ Scan { sampling: Some(sampling), .. }) => self.sample(scan, **sampling),
            RequestKind::Scan(scan) => self.scan(scan),
            RequestKind::Refresh(refresh) => self.refresh(refresh).map(|()| done()),
            RequestKind::Ingest(run) => self.ingest(run).map(|()| done()),
            RequestKind::PutRun(put) => self.put_run(put).map(|()| done()),
            RequestKind::Put(put) => self.put(put).map(|()| done()),
            RequestKind::Delete(delete) => {
                self.check_lock_held(&delete.key, LockStrength::of_write(true), delete.locked_at)?;
                self.write(&delete.key, None, delete.sequence, delete.read_at).map(|_| done())
            }
            RequestKind::AcquireLock(lock) => self.acquire_lock(lock).map(|()| done()),
            RequestKind::Increment(increment) => self.increment(increment),
            RequestKind::EnterRange(enter) => self.enter_range(enter).map(|()| done()),
            RequestKind::EndTxn(end) => self.end_txn(end),
            RequestKind::HeartbeatTxn(heartbeat) => self.heartbeat_txn(heartbeat),
            RequestKind::PushTxn(push) => self.push_txn(push),
            RequestKind::QueryTxn(query) => self.query_txn(query),
            RequestKind::ResolveIntents(resolve) => self.resolve_intents(resolve).map(|()| done()),
            RequestKind::ReleaseLocks(release) => {
                let (start, end) = crate::keys::bounds(&release.span);
                self.out.lock_updates.push(LockUpdate::Release { start, end, txn: release.txn, kept: release.kept() });
                Ok(done())
            }
            RequestKind::ClearSpan(clear) => self.clear_span(clear).map(|()| done()),
            RequestKind::QueryIntent(query) => self.query_intent(query),
            RequestKind::MarkCommitted(mark) => self.mark_committed(mark).map(|()| done()),
            RequestKind::RecoverTxn(recover) => self.recover_txn(recover),
            RequestKind::UpdatePrepared(update) => self.update_prepared(update),
            RequestKind::SplitRange(_)
            | RequestKind::UnsplitRange(_)
            | RequestKind::DecideMerge(_)
            | RequestKind::TransferLease(_)
            | RequestKind::CollectGarbage(_) => {
                let message = "a split, a merge, a lease transfer or a garbage collection is a batch of its own";
                Err(Refusal::Error(KvError::invalid(message)))
            }
        }
    }

    /// A read, a refresh, or a transaction that read, below the threshold may miss versions: refused, not answered wrong.
    fn check_threshold(&self) -> Result<(), Refusal> {
        let threshold = self.input.gc_threshold;
        let reads = |request: &Request| {
            matches!(request.kind, Some(RequestKind::Get(_) | RequestKind::Scan(_) | RequestKind::Refresh(_)))
        };
        let snapshot = self.txn.map_or(self.stand.read, |txn| txn.read_timestamp);
        if mutation::is(Mutant::ThresholdUnchecked) {
            return Ok(());
        }
        // A backfill relies on the tombstones above its timestamp.
        if snapshot < threshold && (self.input.batch.header.backfill || self.input.batch.requests.iter().any(reads)) {
            let conflict =
                error_detail::Conflict { key: Bytes::new(), actual: threshold, other: None, waited_micros: 0 };
            return Err(Refusal::Error(KvError::BelowGcThreshold(conflict)));
        }
        Ok(())
    }

    fn read_at(&self) -> ReadAt<'a> {
        let uncertainty_limit =
            if mutation::is(Mutant::UncertaintyIgnored) { Timestamp::MIN } else { self.stand.uncertainty_limit };
        ReadAt {
            read_timestamp: self.stand.read,
            uncertainty_limit: uncertainty_limit.max(self.stand.read),
            txn: self.txn,
            known: self.input.known,
        }
    }

    /// Keeps later writes of a key above a timestamp, whoever makes them. The lease must cover it, so that the next one begins above.
    fn keep_writes_above(&mut self, key: &[u8], timestamp: Timestamp) {
        self.input.cache.add_key(&Bytes::copy_from_slice(key), ReadMark { timestamp, owner: None });
        self.out.final_timestamp = self.out.final_timestamp.max(timestamp);
    }

    /// Notes a version that the batch has seen, for its transaction's commit wait.
    fn observe(&mut self, version: Timestamp, is_relaxed: bool) {
        self.observed = self.observed.max(version);
        if !is_relaxed {
            self.observed_strict = self.observed_strict.max(version);
        }
    }

    fn txn_id(&self) -> Option<TxnId> {
        self.txn.map(|txn| txn.id)
    }

    fn finish(self, responses: Vec<Response>) -> Evaluated {
        let mut out = self.out;
        if out.too_old.is_some() {
            for (_, holding) in &mut out.locks {
                *holding = Holding { unreplicated: holding.unreplicated.max(holding.replicated), ..Holding::default() };
            }
            let (locks, too_old) = (out.locks, out.too_old);
            return Evaluated { locks, too_old, final_timestamp: self.stand.read, ..Evaluated::default() };
        }
        let write_timestamp = self.stand.write;
        out.response = BatchResponse {
            responses,
            write_timestamp,
            observed_timestamp: self.observed,
            observed_strict: (self.observed_strict < self.observed).then_some(self.observed_strict),
            ranges: vec![self.input.descriptor.range_id],
            read_timestamp: self.stand.read,
            ..BatchResponse::default()
        };
        out.final_timestamp = out.final_timestamp.max(self.stand.read).max(write_timestamp);
        let trigger = self.trigger;
        let ingested = self.committed_run.map_or(self.ingested, CommittedRun::finish);
        let ingested = (!ingested.is_empty()).then(|| Box::new(ingested));
        if !self.overlay.is_empty() || ingested.is_some() || trigger.is_some() {
            let batch = self.overlay.into_batch();
            let stats_delta = (self.stats != MvccStats::default()).then_some(self.stats);
            out.command = Some(Box::new(Command { batch, ingested, stats_delta, trigger, ..Command::default() }));
        }
        out
    }
}

#[cfg(test)]
mod tests;
