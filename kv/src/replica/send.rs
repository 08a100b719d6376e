//! The leaseholder's side: a batch from arrival to answer.
//!
//! ```text
//!    check its timestamps ▶ ┌ lease ▶ latches ▶ lease ▶ lock table ▶ evaluate ▶ lease on the final timestamp ▶ propose ┐
//!                           └──────────◀ blocked: wait, push; intents met; lease moved; command rejected ◀─────────────┘
//! ```
//!
//! A timestamp may lie [ahead of the clock](super::future), and never advances it.

use std::pin::pin;
use std::time::Duration;

use async_methods::async_methods;
use clock::Timestamp;
use parking_lot::Mutex;
use raft_groups::progress;

use super::lease::HeldLease;
use super::log_progress::LogProgress;
use super::propose::ProposalOutcome;
use super::{Replica, merge, resolve, size_limits};
use crate::api::*;
use crate::concurrency::heartbeats::plain_heartbeat;
use crate::concurrency::latches::LatchGuard;
use crate::concurrency::lock_table::{Blocked, Holding, LockAccess, LockSpan};
use crate::concurrency::{LockUpdate, QueuedRequest};
use crate::engine::EngineError;
use crate::evaluate::{self, Declared, Evaluated, Input, Refusal};
use crate::keys;
use crate::mutation::{self, Mutant};
use crate::mvcc::{FoundIntent, Resolution};

/// How far a batch has come: what to say when its time is up.
#[derive(Debug)]
pub(super) enum Phase {
    /// It waits for the lease, or for latches of commands whose outcome is open.
    Begun,
    /// It waits for a lock, or has done so.
    Locked(error_detail::Conflict),
    /// Its command is on its way.
    Proposed,
}

impl Phase {
    /// One that has met a lock may meet a million, a few each round. If its time is up on the way, that is no fault of the range.
    fn begin_round(&mut self, batch: &BatchRequest) {
        if batch.header.no_wait || !matches!(self, Phase::Locked(_)) {
            *self = Phase::Begun;
        }
    }
}

/// Where a batch stands in time at this replica.
#[derive(Clone, Copy, Debug)]
pub(super) struct Times {
    pub read: Timestamp,
    write: Timestamp,
    uncertainty_limit: Timestamp,
}

impl Times {
    /// Of a batch without a transaction that names its timestamp.
    pub fn historical(at: Timestamp) -> Self {
        Times { read: at, write: at, uncertainty_limit: at }
    }
}

/// What one round through the replica came to.
enum Round {
    Answer(BatchResponse),
    /// Once more, from the lease on.
    Again,
    /// What is left of a batch that was cut into pieces.
    Rest(Box<BatchRequest>),
}

/// What a request keeps over its rounds.
#[derive(Default)]
struct Attempt<'a> {
    queued: Option<QueuedRequest<'a>>,
    /// Where a former round moved the reads to: latched from there on.
    floor: Timestamp,
    /// The lease that a former round held.
    held: Option<HeldLease>,
    /// It has waited for a split once, and does not again.
    was_held_back: bool,
    cost: Cost,
}

impl Attempt<'_> {
    fn with_lock_wait(&self, mut error: KvError) -> KvError {
        if let Some(micros) = error.lock_wait_micros() {
            *micros = self.cost.lock_wait_micros;
        }
        error
    }

    /// The lease of a former round, where a mutant trusts it still.
    fn trusted_lease(&self) -> Option<HeldLease> {
        self.held.filter(|_| mutation::is(Mutant::LeaseCheckedOnce))
    }
}

/// Keys of a batch that is evaluated where it arrives: some hundreds of microseconds at most.
const EVALUATED_INLINE: usize = 128;

/// How long a request rests after its command was rejected, so that what rejected it shows.
const REJECTED_PAUSE: Duration = Duration::from_millis(5);

impl Replica {
    /// Evaluates a batch whose keys lie in the range. See [`crate::api`] for what it answers.
    ///
    /// Dropping the future gives up the wait, never a command that was proposed.
    ///
    /// # Errors
    /// Any [`KvError`].
    pub async fn serve(&self, batch: &BatchRequest) -> Result<BatchResponse, KvError> {
        evaluate::check_shape(batch)?;
        size_limits::check_request(batch)?;
        let is_ahead = self.check_timestamps(batch)?;
        let heartbeat = plain_heartbeat(batch);
        if let Some((txn, at)) = heartbeat {
            let retention = Duration::from_millis(self.settings.txn_heartbeat_ms) * MISSED_HEARTBEATS;
            self.concurrency.heartbeats().note(txn, at.min(self.clock_now()?), retention);
        }

        let timeout = self.timeout_of(batch);
        let phase = Mutex::new(Phase::Begun);
        let run = pin!(self.run(batch, &phase));
        let mut log = LogProgress::default();
        // Heartbeats keep coming, and would pile up in front of their transaction's commit.
        let is_moving = || {
            let may_extend = heartbeat.is_none() && !matches!(*phase.lock(), Phase::Locked(_));
            may_extend && self.proposer.get().is_some_and(|proposer| log.is_transferring(&proposer.status()))
        };

        let result = progress::timeout(timeout, progress::sample(run, is_moving)).await;
        let timed_out = || self.timed_out(std::mem::replace(&mut phase.lock(), Phase::Begun), timeout);
        let mut response = result.ok_or_else(timed_out)??;
        if is_ahead || self.lead().is_some() {
            response.descriptor = Some(Box::new(self.descriptor()));
        }
        Ok(response)
    }

    pub(crate) fn timeout_of(&self, batch: &BatchRequest) -> Duration {
        match batch.header.timeout_ms {
            0 => self.settings.request_timeout(),
            timeout_ms => Duration::from_millis(timeout_ms),
        }
    }

    async fn run(&self, batch: &BatchRequest, phase: &Mutex<Phase>) -> Result<BatchResponse, KvError> {
        if merge::is_frozen(&self.view.read().descriptor) {
            // Not by way of the lease: once the others are merged, there is no quorum to give one.
            return Err(self.not_leaseholder(0));
        }
        if (batch.header.follower_read || batch.header.inconsistent)
            && let Some(response) = Box::pin(self.follower_read(batch)).await?
        {
            return Ok(response);
        }
        if let Some(run) = batch.requests.first().and_then(Request::run) {
            // The run does not depend on it: a range that stays too large is split in its middle.
            let split = tokio::time::timeout(self.timeout_of(batch) / 2, self.split_ahead_of(run));
            if let Ok(Err(error)) = Box::pin(split).await {
                tracing::debug!(range = self.range_id, %error, "a range was not split ahead of a load");
            }
        }
        if let [Request { kind: Some(kind) }] = &batch.requests[..] {
            match kind {
                RequestKind::PutRun(put) => return Box::pin(self.put_run(batch, put, phase)).await,
                RequestKind::PushTxn(_) => self.events.count(|counts| counts.pushes += 1),
                RequestKind::SplitRange(split) => {
                    let right_range_id = Box::pin(self.split(split)).await?;
                    return Ok(self.plain(ResponseKind::Split(SplitDone { right_range_id })));
                }
                RequestKind::UnsplitRange(unsplit) => {
                    Box::pin(self.set_sticky(&unsplit.key, false)).await?;
                    return Ok(self.plain(ResponseKind::Done(Done {})));
                }
                RequestKind::DecideMerge(merge) => {
                    return Ok(self.plain(ResponseKind::Merged(Box::pin(self.decide_merge(merge)).await?)));
                }
                RequestKind::TransferLease(transfer) => {
                    Box::pin(self.transfer_lease(transfer.target_node)).await?;
                    return Ok(self.plain(ResponseKind::Done(Done {})));
                }
                RequestKind::CollectGarbage(collect) => {
                    Box::pin(self.collect_garbage(collect)).await?;
                    return Ok(self.plain(ResponseKind::Done(Done {})));
                }
                RequestKind::ClearSpan(clear) if Box::pin(self.clear_at_once(clear)).await? => {
                    return Ok(self.plain(ResponseKind::Done(Done {})));
                }
                _ => {}
            }
        }
        if let Some(resolve) = resolve::of_spans(batch) {
            let cost = Box::pin(self.resolve_spans(batch, resolve, phase)).await?;
            let responses = vec![ResponseKind::Done(Done {}).into(); batch.requests.len()];
            return Ok(BatchResponse { responses, cost, ranges: vec![self.range_id], ..BatchResponse::default() });
        }
        let mut response = self.run_rounds(batch, phase).await?;
        if batch.header.txn.is_none() {
            // No coordinator waits for it if it was pushed into the future.
            self.hlc.reach(response.write_timestamp).await.map_err(|error| self.ambiguous(&error.to_string()))?;
        }
        for (request, answer) in batch.requests.iter().zip(&mut response.responses) {
            let Some(ResponseKind::Record(record)) = &mut answer.kind else { continue };
            if record.needs_recovery
                && let Some(RequestKind::PushTxn(push)) = &request.kind
            {
                *record = Box::pin(self.recover(push, record)).await?;
            }
            // They may be large, and only this range needs them.
            record.prepared.iter_mut().for_each(|prepared| prepared.reads.clear());
        }
        Ok(response)
    }

    /// Evaluates a batch until it is done, piece by piece when it is cut.
    pub(super) async fn run_rounds(
        &self,
        batch: &BatchRequest,
        phase: &Mutex<Phase>,
    ) -> Result<BatchResponse, KvError> {
        let (mut left, mut cost) = (None::<Box<BatchRequest>>, Cost::default());
        loop {
            let batch = left.as_deref().unwrap_or(batch);
            let mut attempt = Attempt { cost, ..Attempt::default() };
            let rest = loop {
                match self.round(batch, &mut attempt, phase).await.map_err(|error| attempt.with_lock_wait(error))? {
                    Round::Answer(response) => {
                        self.audit_pushes(batch, &response);
                        return Ok(BatchResponse { cost: attempt.cost, ..response });
                    }
                    Round::Rest(rest) => break rest,
                    Round::Again => {}
                }
            };
            (left, cost) = (Some(rest), attempt.cost);
        }
    }

    async fn round<'a>(
        &'a self,
        batch: &BatchRequest,
        attempt: &mut Attempt<'a>,
        phase: &Mutex<Phase>,
    ) -> Result<Round, KvError> {
        let mut times = self.times(batch)?;
        times.read = times.read.max(attempt.floor);
        phase.lock().begin_round(batch);
        // Below `min_closed`, a former holder of a GLOBAL range may lack the transaction's own writes.
        let at = times.read.max(times.write).max(batch.header.min_closed.unwrap_or_default());
        if attempt.trusted_lease().is_none() && self.lease_at_once(at).is_none() {
            attempt.cost.lease_waits += 1;
            Box::pin(self.lease_for(at)).await?;
        }
        let view = self.view.read().clone();
        if view.is_closed() {
            return Err(self.not_leaseholder(0));
        }
        if !evaluate::is_within(batch, &view.descriptor) {
            return Err(self.mismatch());
        }
        let (read, limit) = (times.read, times.uncertainty_limit);
        let Declared { latches, locks, writes } = evaluate::declare(batch, &view.descriptor, read, times.write, limit);
        if writes {
            if attempt.trusted_lease().is_none() {
                Box::pin(self.lease_to_write(at)).await?;
            }
            if let Some(message) = self.events.disk_full().filter(|_| adds_data(batch)) {
                return Err(KvError::DiskFull(error_detail::Ended { message, other: None }));
            }
        }
        let guard = self.concurrency.latch(latches).await;
        if writes && !attempt.was_held_back && !self.touched.admits(batch) {
            drop(guard);
            attempt.was_held_back = true;
            // A split that takes longer is held up rather than this batch failed.
            let _ = Box::pin(tokio::time::timeout(self.timeout_of(batch) / 2, self.touched.unwatched())).await;
            return Ok(Round::Again);
        }
        let held = self.covering_lease(at).or(attempt.trusted_lease());
        // A commit resolves the intents that the range has, and has latched those that it had before a merge.
        let Some(held) = held.filter(|_| self.view.read().rewrites == view.rewrites) else { return Ok(Round::Again) };
        attempt.held = Some(held);
        let queued = attempt.queued.get_or_insert_with(|| self.concurrency.arrive(batch.header.txn.clone()));
        let blocked = match batch.header.non_blocking {
            true => queued.check_met(LockAccess::Read { read, uncertainty_limit: limit }),
            false => self.check_locks(queued, locks, batch)?,
        };
        if let Some(blocked) = blocked {
            self.check_outcome(batch)?;
            drop(guard);
            *phase.lock() = Phase::Locked(blocked.conflict());
            attempt.cost.add_lock_wait(Box::pin(self.wait_for_lock(queued, blocked, batch)).await?);
            return Ok(Round::Again);
        }
        match self.evaluate_fairly(batch, times, queued.known()).await {
            Ok(evaluated) if evaluated.reads.iter().any(|read| read.mark.timestamp > times.read) => {
                // The reads moved up, past where their latches reach: a write on its way there would have been missed.
                attempt.floor = evaluated.response.read_timestamp;
                Ok(Round::Again)
            }
            Ok(evaluated) => self.conclude(batch, evaluated, held, guard, phase, &mut attempt.cost).await,
            Err(Refusal::Intents(mut intents)) => {
                queued.meet(&mut intents, batch, read, limit);
                // It may come to wait for the latches of their resolution instead of for them.
                if let Some(FoundIntent { key, txn }) = intents.first() {
                    let (key, actual, other) = (key.clone(), txn.write_timestamp, Some(txn.id));
                    *phase.lock() = Phase::Locked(error_detail::Conflict { key, actual, other, waited_micros: 0 });
                }
                self.take_in(Refusal::Intents(intents)).map(|()| Round::Again)
            }
            Err(refusal) => {
                if let Refusal::Locks(key, _) = &refusal {
                    queued.contest(key.clone());
                }
                self.take_in(refusal).map(|()| Round::Again)
            }
        }
    }

    fn check_locks(
        &self,
        queued: &mut QueuedRequest<'_>,
        spans: Vec<LockSpan>,
        batch: &BatchRequest,
    ) -> Result<Option<Blocked>, KvError> {
        let passed = super::vacant_locks::passed_by(batch, self.concurrency.lock_table(), &*self.engine);
        queued.pass(passed.map_err(|error| self.engine_failed(&error))?);
        Ok(queued.check(spans))
    }

    /// The time from which a newly met holder's missing heartbeats count: now, or when its gateway stopped answering.
    /// Otherwise the wait for a dead node's transactions would begin only after the election and the wait for its lease.
    fn last_active(&self, holder: &TxnMeta, now: Timestamp) -> Timestamp {
        let silent_since = now.minus(self.sender.silence_of(holder.gateway));
        // A transaction that began later shows that the router's knowledge is out of date.
        if holder.begin_timestamp <= silent_since { silent_since } else { now }
    }

    /// Enters the holders that evaluation has met in the lock table; any other refusal is the request's error.
    fn take_in(&self, refusal: Refusal) -> Result<(), KvError> {
        match refusal {
            Refusal::Intents(intents) => {
                let (holding, now) = (Holding { intent: true, ..Holding::default() }, self.clock_now()?);
                for intent in &intents {
                    self.concurrency.discover(&intent.key, &intent.txn, holding, self.last_active(&intent.txn, now));
                }
                Ok(())
            }
            Refusal::Locks(key, locks) => {
                let now = self.clock_now()?;
                for lock in locks {
                    let holding = Holding { replicated: lock.strength(), ..Holding::default() };
                    self.concurrency.discover(&key, &lock.txn, holding, self.last_active(&lock.txn, now));
                }
                Ok(())
            }
            Refusal::Error(error) => Err(error),
            Refusal::Later { key, at, .. } => {
                Err(KvError::WriteTooOld(error_detail::Conflict { key, actual: at, other: None, waited_micros: 0 }))
            }
            Refusal::Engine(error) => Err(self.engine_failed(&error)),
        }
    }

    /// A commit that is sent again and has taken effect must not wait for those who came after it: they may wait for it.
    fn check_outcome(&self, batch: &BatchRequest) -> Result<(), KvError> {
        let (_, reader) = self.read_view()?;
        match evaluate::find_outcome(batch, &*reader) {
            Ok(None) => Ok(()),
            Ok(Some(committed)) => Err(committed),
            Err(error) => Err(self.engine_failed(&error)),
        }
    }

    pub(super) fn engine_failed(&self, error: &EngineError) -> KvError {
        tracing::error!(range = self.range_id, %error, "storage engine failed during a request");
        self.events.engine_failed(error);
        match error {
            // This node is about to exit, and another replica can serve the request.
            EngineError::Storage(_) => self.not_leaseholder(0),
            _ => KvError::invalid(format!("the storage engine failed: {error}")),
        }
    }

    /// Evaluates a batch, a long one where it delays no other task.
    pub(super) async fn evaluate_fairly(
        &self,
        batch: &BatchRequest,
        times: Times,
        known: &[Resolution],
    ) -> Result<Evaluated, Refusal> {
        let _span = traces::span!("evaluate");
        if !batch.exceeds_keys(EVALUATED_INLINE) {
            return self.evaluate(batch, times, known);
        }
        let (replica, batch, known) = (self.handle(), Box::new(batch.clone()), known.to_vec());
        Box::pin(self.tasks.blocking(move || replica.evaluate(&batch, times, &known))).await
    }

    fn evaluate(&self, batch: &BatchRequest, times: Times, known: &[Resolution]) -> Result<Evaluated, Refusal> {
        let (applied_index, range_bytes) = {
            let applied = self.applied.lock();
            (applied.applied_index(), applied.stats.total_bytes().max(0) as u64)
        };
        let (view, reader) = self.read_view().map_err(Refusal::Error)?;
        if !evaluate::is_within(batch, &view.descriptor) {
            return Err(Refusal::Error(self.mismatch()));
        }
        let now = self.clock_now()?;
        let begun = crate::pace::now();
        let evaluated = evaluate::evaluate(&Input {
            batch,
            reader: &*reader,
            descriptor: &view.descriptor,
            gc_threshold: view.gc_threshold,
            cache: self.concurrency.timestamp_cache(),
            locks: self.concurrency.lock_table(),
            waits: self.concurrency.wait_for_graph(),
            committed: self.concurrency.committed_intents(),
            heartbeats: self.concurrency.heartbeats(),
            history: &self.history,
            counters: &self.counters,
            applied_index,
            unchanged_since: self.unchanged_since(batch, &*reader)?,
            range_bytes,
            settings: &self.settings,
            may_mix_runs: self.events.cluster_version() >= PutRun::MIXED.since,
            now,
            chosen: times.read,
            uncertainty_limit: times.uncertainty_limit,
            known,
        });
        self.load.count_time(begun.elapsed());
        evaluated
    }

    /// Tells the timestamp cache and the lock table what was served, and proposes what is to be written.
    async fn conclude(
        &self,
        batch: &BatchRequest,
        evaluated: Evaluated,
        held: HeldLease,
        guard: LatchGuard,
        phase: &Mutex<Phase>,
        cost: &mut Cost,
    ) -> Result<Round, KvError> {
        // Evaluation may have moved up to where the lease no longer reaches, and the lease may have moved meanwhile.
        let still = self.covering_lease(evaluated.final_timestamp);
        let moved = still.is_none_or(|still| still.sequence != held.sequence);
        if moved && !mutation::is(Mutant::LeaseCheckedOnce) {
            drop(guard);
            Box::pin(self.lease_for(evaluated.final_timestamp)).await?;
            return Ok(Round::Again);
        }
        evaluated.oldest_write.into_iter().for_each(|written| self.check_not_closed(written));
        self.audit(batch, &evaluated, held);
        self.concurrency.note_reads(&evaluated.reads);
        if let (Some(txn), false) = (&batch.header.txn, evaluated.locks.is_empty()) {
            self.concurrency.acquire_locks(&evaluated.locks, txn, self.clock_now()?);
        }
        let Evaluated { mut response, command, mut lock_updates, rest, too_old, reserves, .. } = evaluated;
        reserves.into_iter().for_each(|(key, reserve)| self.counters.update(key, reserve));
        self.note_promises(batch, &mut response);
        if let Some(conflict) = too_old {
            return Err(KvError::WriteTooOld(conflict));
        }
        let outcome = match command {
            None => {
                self.concurrency.update_locks(&lock_updates);
                drop(guard);
                ProposalOutcome::Applied
            }
            Some(command) => {
                size_limits::check_new_data(batch, &command)?;

                // The command is acknowledged before it applies, and a release latches no key. If it waited until then, it could
                // remove a lock that the transaction has taken again since rolling back to a savepoint.
                let releases = lock_updates.extract_if(.., |update| matches!(update, LockUpdate::Release { .. }));
                self.concurrency.update_locks(&Vec::from_iter(releases));

                *phase.lock() = Phase::Proposed;
                cost.consensus_rounds += 1;
                cost.log_syncs += self.view.read().descriptor.voters().count() as u32 / 2 + 1;
                Box::pin(self.propose(*command, held, guard, lock_updates)).await?
            }
        };
        match (outcome, rest) {
            (ProposalOutcome::Applied, None) => Ok(Round::Answer(response)),
            (ProposalOutcome::Applied, Some(rest)) => Ok(Round::Rest(rest)),
            // It certainly did not apply: the request is evaluated anew, wherever the lease is now.
            (ProposalOutcome::Rejected, _) => {
                Box::pin(tokio::time::sleep(REJECTED_PAUSE)).await;
                Ok(Round::Again)
            }
            (ProposalOutcome::Unknown, _) => {
                Err(self.ambiguous("the replica was closed while the command was being replicated"))
            }
        }
    }

    pub(super) fn times(&self, batch: &BatchRequest) -> Result<Times, KvError> {
        let header = &batch.header;
        Ok(match &header.txn {
            Some(txn) => Times {
                read: txn.read_timestamp,
                write: txn.write_timestamp.max(txn.read_timestamp),
                uncertainty_limit: txn.uncertainty_limit,
            },
            None if header.read_timestamp.is_min() => {
                let now = self.clock_now()?;
                Times { read: now, write: now, uncertainty_limit: self.hlc.uncertainty_limit() }
            }
            None => Times::historical(header.read_timestamp),
        })
    }

    fn plain(&self, kind: ResponseKind) -> BatchResponse {
        BatchResponse { responses: vec![kind.into()], ranges: vec![self.range_id], ..BatchResponse::default() }
    }

    fn timed_out(&self, phase: Phase, timeout: Duration) -> KvError {
        let missing_nodes = self.missing_nodes();
        match phase {
            Phase::Locked(conflict) => KvError::LockUnavailable(conflict),
            Phase::Proposed => self.ambiguous(&format!(
                "range {} did not confirm the command within {} ms; nodes not heard from: {missing_nodes:?}",
                self.range_id,
                timeout.as_millis()
            )),
            Phase::Begun => KvError::Unavailable(error_detail::Unavailable {
                range_id: self.range_id,
                message: format!(
                    "no quorum or lease within {} ms; nodes not heard from: {missing_nodes:?}",
                    timeout.as_millis()
                ),
                missing_nodes,
                ..Default::default()
            }),
        }
    }

    /// The nodes of voters that the leader has not heard lately; empty when this replica does not lead.
    fn missing_nodes(&self) -> Vec<u64> {
        let Some(proposer) = self.proposer.get() else { return Vec::new() };
        let status = proposer.status();
        if !status.is_leader {
            return Vec::new();
        }
        let silent = |replica: &raft_groups::ReplicaId| {
            replica.0 != self.replica_id
                && status
                    .peers
                    .get(replica)
                    .and_then(|peer| peer.heard_ago)
                    .is_none_or(|ago| ago > Duration::from_secs(2))
        };
        status.voters.iter().filter(|(replica, _)| silent(replica)).map(|(_, node)| node.0).collect()
    }
}

/// One range by itself: it routes nothing.
#[async_methods]
impl Sender for Replica {
    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        self.serve(&batch).await
    }
}

/// Whether the batch makes a table larger: what a full disk refuses. Ends, resolutions and removals are let through, and what
/// the system writes for itself: reads need leases on the catalog, and the reserve below the floor is there for such.
fn adds_data(batch: &BatchRequest) -> bool {
    batch.requests.iter().any(|request| match &request.kind {
        Some(RequestKind::Put(put)) => put.key.starts_with(&[keys::TABLE]),
        Some(RequestKind::PutRun(put)) => {
            put.writes().any(|write| write.value.is_some() && write.key.starts_with(&[keys::TABLE]))
        }
        _ => request.run().is_some(),
    })
}
