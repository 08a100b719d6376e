//! The commit.
//!
//! ```text
//!   nothing written ─▶ done, without a request
//!   writes in one range ─▶ [puts, EndTxn one phase] ─────────────────────────────────▶ commit wait ─▶ answer
//!   over ranges ─▶ [puts, EndTxn staging], all ranges at once ───────────────────────▶ commit wait ─▶ answer
//!                                                              └▶ record committed, intents resolved meanwhile
//!   much, or that went wrong ─▶ intents, all ranges at once ─▶ EndTxn at the anchor ─▶ commit wait ─▶ answer
//! ```
//!
//! Commit wait runs from the moment the timestamp was chosen, hence beside replication: what is left of it when the range has
//! answered is slept.

mod ambiguous_commit;
mod conditional_commit;
mod parallel_commit;
mod prepare;

use std::time::Duration;

use clock::{HlcError, Timestamp};
use kv_types::api::{
    BatchHeader, BatchResponse, Cost, EndTxn, HeartbeatTxn, KvError, Prepared, Request, RequestKind, ResponseKind,
    RetryReason, TxnStatus,
};
use shortcuts::Shortcut;

use super::refresh::Attempts;
use super::{Phase, Transaction};
use crate::cleanup::{self, Ending};
use crate::mutation::{self, Mutant};
use crate::{Conflict, Error};
use parallel_commit::Staged;
pub use prepare::PreparedTxn;

/// What a commit came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitOutcome {
    /// When it happened. For a transaction that wrote nothing: its snapshot.
    pub commit_timestamp: Timestamp,
    /// Whether it took one phase, or wrote nothing.
    pub one_phase: bool,
    /// Whether there was anything to write.
    pub wrote: bool,
    /// The identifiers of the ranges that took part in the transaction, in order.
    pub ranges: Vec<u64>,
    /// [`Transaction::rounds`], those of the commit included.
    pub rounds: u32,
    /// [`Transaction::cost`], likewise.
    pub cost: Cost,
    /// How long it waited for the clock, beyond what the ranges took.
    pub commit_wait: Duration,
}

/// How the record ended.
#[derive(Clone, Copy, Debug)]
struct Committed {
    timestamp: Timestamp,
    one_phase: bool,
    /// The end reached the ranges in which all of the transaction's locks lie.
    locks_released: bool,
    /// It has resolved all intents and replicated locks.
    is_resolved: bool,
    /// The record is STAGING still.
    is_implicit: bool,
    /// The answers to all of its writes have arrived.
    is_answered: bool,
}

impl Committed {
    /// As an earlier attempt, or a retry on the way, has left it.
    fn already(timestamp: Timestamp, one_phase: bool) -> Self {
        Committed {
            timestamp,
            one_phase,
            locks_released: false,
            is_resolved: false,
            is_implicit: false,
            is_answered: false,
        }
    }
}

/// The outcome of trying to commit in one phase.
enum OnePhase {
    Committed(Committed),
    /// The writes are in several ranges, or readers keep pushing the commit. Intents would make those wait.
    Unsuitable,
    /// This [conditional commit](conditional_commit) was refused.
    ConditionFailed(Box<Sent>),
}

/// A request that may have committed, for sending it again.
struct Sent {
    one_phase: bool,
    header: BatchHeader,
    requests: Vec<Request>,
    /// When it was first sent.
    at: tokio::time::Instant,
}

impl Sent {
    #[allow(clippy::disallowed_methods, reason = "measures how long a client waits; virtual under simulation")]
    fn new(one_phase: bool, header: BatchHeader, requests: Vec<Request>) -> Sent {
        Sent { one_phase, header, requests, at: tokio::time::Instant::now() }
    }

    /// Gives the range more time, which does not count towards the bound on an unknown outcome.
    fn extend_time(&mut self, more: Duration) {
        self.header.timeout_ms = self.header.timeout_ms.saturating_add(more.as_millis() as u64);
        self.at += more;
    }
}

/// How often a commit in one phase is tried; readers far nearer to the range than this gateway could push it for ever.
const PUSHED_COMMITS_MAX: u32 = 3;

/// A commit in one phase may take the time of a request for each so many bytes.
const BYTES_A_TIMEOUT: usize = 4 << 20;

impl Transaction {
    /// Commits, and returns when the client may be told: after commit wait. When it fails, the transaction is rolled back, and
    /// the error, too, may be told.
    ///
    /// Must not be dropped before it returns; if it is, the transaction is rolled back unless it has committed.
    ///
    /// # Errors
    /// Any [`Error`] but `StatementRetry`. Only after [`Error::Ambiguous`] may it have committed.
    pub async fn commit(&self) -> Result<CommitOutcome, Error> {
        if self.is_finished() {
            return Err(Error::Finished);
        }
        match self.try_commit().await {
            Ok(mut outcome) => {
                outcome.wrote |= self.commit_local(outcome.commit_timestamp);
                self.wait_for_release().await;
                let unknown = |fenced| Error::Ambiguous(format!("it cannot be said yet that it did: {fenced}"));
                let commit_wait = self.wait_for_effect().await.map_err(unknown)?;
                self.audit_acknowledgement();
                Ok(CommitOutcome { commit_wait, ..outcome })
            }
            Err(error) => Err(self.abandon_commit(error).await),
        }
    }

    /// Ends the transaction after a failed commit, and returns the error for its client.
    async fn abandon_commit(&self, error: Error) -> Error {
        let error = match self.explain_outcome(error) {
            Error::StatementRetry(conflict) => Error::Retry(conflict),
            other => other,
        };
        let phase = if matches!(error, Error::Ambiguous(_)) { Phase::Unknown } else { Phase::RolledBack };
        self.state.lock().failure = Some(error.clone());
        self.end(phase, Ending::RollBack);
        self.wait_for_release().await;
        // What failed promises nothing that a wrong clock could break.
        let _ = self.wait_for_effect().await;
        error
    }

    /// Completes postponed work. Returns whether there are writes, and whether some are intents already.
    async fn begin_commit(&self, is_prepared: bool) -> Result<(bool, bool), Error> {
        self.finish_bulk().await?;
        self.seal_local().await?;

        let (wrote, spilled) = {
            let state = self.state.lock();
            state.check_active()?;
            let spilled = !state.intents.is_empty();
            (spilled || !state.buffer.is_empty(), spilled)
        };
        if wrote {
            self.buffer_outcome()?;
            self.buffer_trailer(is_prepared)?;
        }
        Ok((wrote, spilled))
    }

    async fn try_commit(&self) -> Result<CommitOutcome, Error> {
        if !self.may_commit_conditionally() {
            self.verify_assumptions().await?;
        }
        let (wrote, spilled) = self.begin_commit(false).await?;
        self.state.lock().enter_commit();
        if !wrote {
            self.deadline().await?;
            self.confirm_locks().await?;
            self.write_outcome_apart().await?;
            return Ok(self.commit_reads());
        }
        Box::pin(self.commit_writes(spilled)).await
    }

    async fn commit_writes(&self, spilled: bool) -> Result<CommitOutcome, Error> {
        let loaded_by = self.state.lock().visible_at;
        let committed = match self.oldest_assumption() {
            Some(_) => Box::pin(self.commit_conditionally()).await?,
            None => self.send_commit(spilled).await?,
        };
        Shortcut::OnePhaseCommit.reached_if(committed.one_phase);
        self.assert_fenced(committed.timestamp);
        let ranges = {
            let mut state = self.state.lock();
            assert!(
                committed.timestamp >= state.meta.read_timestamp,
                "external_consistency: {} commits below its snapshot at {}",
                committed.timestamp,
                state.meta.read_timestamp
            );
            assert!(
                !state.loaded || loaded_by <= Some(committed.timestamp),
                "definitions_cover_future: a load commits at {}, where followers may lack its rows",
                committed.timestamp
            );
            state.observed = state.observed.max(committed.timestamp);
            if !committed.is_answered {
                // The lost answer may have been that of a GLOBAL range.
                state.observed_strict = state.observed;
            }
            if committed.locks_released {
                state.locks.clear();
            }
            if committed.is_resolved {
                state.intents.clear();
                state.replicated_locks.clear();
            }
            state.ranges.clone()
        };
        self.count_commit(committed);
        let ending = if committed.is_implicit { Ending::Staged } else { Ending::Committed };
        self.end(Phase::Committed, ending(committed.timestamp));
        Ok(CommitOutcome {
            commit_timestamp: committed.timestamp,
            one_phase: committed.one_phase,
            wrote: true,
            ranges,
            rounds: self.rounds(),
            cost: self.cost(),
            commit_wait: Duration::ZERO,
        })
    }

    async fn choose_commit_timestamp(&self) -> Result<(), Error> {
        self.rise_above_closed();
        self.aim_ahead(Duration::ZERO)?;
        self.catch_up().await
    }

    /// Commits by the fastest protocol that applies. REQUIRES: no assumption is open.
    async fn send_commit(&self, spilled: bool) -> Result<Committed, Error> {
        self.choose_commit_timestamp().await?;
        let fits = !spilled && self.state.lock().buffer.fits_one_command();
        if fits
            && Shortcut::OnePhaseCommit.is_enabled()
            && let OnePhase::Committed(committed) = self.one_phase().await?
        {
            return Ok(committed);
        }
        Box::pin(self.two_phases()).await
    }

    fn count_commit(&self, committed: Committed) {
        let mut counts = self.gateway.counts.lock();
        match committed {
            Committed { one_phase: true, .. } => counts.one_phase_commits += 1,
            Committed { is_implicit: true, .. } => counts.parallel_commits += 1,
            Committed { .. } => counts.two_phase_commits += 1,
        }
    }

    /// Nothing was written: the reads hold at the snapshot, and that is all there is to it.
    fn commit_reads(&self) -> CommitOutcome {
        let outcome = {
            let mut state = self.state.lock();
            if state.loaded {
                state.observed = state.observed.max(state.meta.write_timestamp);
            }
            let commit_timestamp = state.meta.read_timestamp;
            CommitOutcome {
                commit_timestamp,
                one_phase: true,
                wrote: state.loaded,
                ranges: state.ranges.clone(),
                rounds: self.rounds(),
                cost: self.cost(),
                commit_wait: Duration::ZERO,
            }
        };
        self.end(Phase::Committed, Ending::RollBack);
        outcome
    }

    /// Tries to commit with one command, which also checks the open assumptions.
    async fn one_phase(&self) -> Result<OnePhase, Error> {
        let is_conditional = self.oldest_assumption().is_some();
        let mut attempts = Attempts::default();
        let mut late_by = Duration::ZERO;
        for attempt in 0..PUSHED_COMMITS_MAX {
            let end = EndTxn { one_phase: true, ..self.prepare_commit().await? };
            let (header, requests, moves) = {
                let mut state = self.state.lock();
                state.choose_anchor();
                if state.meta.held_since.is_none() {
                    state.hold_from(self.gateway.hlc.interval());
                }
                (BatchHeader { no_wait: is_conditional, ..self.header(&state) }, state.writes_and(end), state.moves)
            };
            let mut sent = Sent::new(true, header, requests);
            sent.extend_time(self.gateway.settings.request_timeout * (self.buffered_bytes() / BYTES_A_TIMEOUT) as u32);
            match self.send(sent.header.clone(), sent.requests.clone()).await {
                Err(refused) if is_conditional && conditional_commit::is_failed_condition(&refused) => {
                    return Ok(OnePhase::ConditionFailed(Box::new(sent)));
                }
                Err(KvError::NotOnePhase(_)) => return Ok(OnePhase::Unsuitable),
                answer => {
                    if let Err(KvError::CommitPushed(pushed)) = &answer {
                        let late_ns = pushed.actual.wall_ns.saturating_sub(self.read_timestamp().wall_ns);
                        late_by += super::global::expected_delay(attempt == 0, Duration::from_nanos(late_ns));
                        self.aim_ahead(late_by)?;
                    }
                    if let Some(committed) = self.after_commit_request(answer, sent, moves, &mut attempts).await? {
                        return Ok(OnePhase::Committed(committed));
                    }
                }
            }
            if self.buffered_bytes() > BYTES_A_TIMEOUT {
                // Evaluation takes so long that whatever pushed it, such as the closed timestamp, would do so again.
                self.commit_not_before(self.gateway.hlc.now()?);
                self.catch_up().await?;
            }
        }
        Ok(OnePhase::Unsuitable)
    }

    /// Shows what must hold at the snapshot for a commit there, beside the reads. Answers what every request to commit says.
    async fn prepare_commit(&self) -> Result<EndTxn, Error> {
        self.verify_checks().await?;
        self.reserve_commit_timestamp().await?;
        let deadline = [self.deadline().await?, self.fence_deadline().await?].into_iter().flatten().min();
        let state = self.state.lock();
        let (can_forward_timestamp, locks) = (state.has_read_nothing(), state.replicated_locks.to_sorted());
        Ok(EndTxn { commit: true, can_forward_timestamp, deadline, locks, ..EndTxn::default() })
    }

    async fn two_phases(&self) -> Result<Committed, Error> {
        match self.stage().await? {
            Staged::Committed(committed) => return Ok(committed),
            Staged::Written => {}
            Staged::Unwritten => self.write_intents(false).await?,
        }
        self.write_record(None).await
    }

    /// Commits or prepares the record. REQUIRES: all writes are intents.
    async fn write_record(&self, prepare: Option<Box<Prepared>>) -> Result<Committed, Error> {
        let mut attempts = Attempts::default();
        loop {
            // An intent may lie above the snapshot: what was read must hold there too.
            self.catch_up().await?;
            let end = EndTxn { prepare: prepare.clone(), ..self.prepare_commit().await? };
            let (header, requests, moves) = {
                let mut state = self.state.lock();
                state.has_record = true;
                let end = EndTxn { intents: state.intents.to_sorted(), all_written: state.all_written, ..end };
                let header = self.gateway.header(Some(state.meta.clone()));
                (header, vec![Request::from(RequestKind::EndTxn(end))], state.moves)
            };
            let sent = Sent::new(false, header, requests);
            let answer = self.send(sent.header.clone(), sent.requests.clone()).await;
            if let Some(committed) = self.after_commit_request(answer, sent, moves, &mut attempts).await? {
                return Ok(committed);
            }
            self.hold_readers_off().await;
        }
    }

    /// Has non-blocking reads wait for the commit: each of them would push it again, and it would never catch up.
    async fn hold_readers_off(&self) {
        let Ok(now) = self.gateway.hlc.now() else { return };
        let header = self.gateway.header(Some(self.state.lock().meta.clone()));
        let committing = RequestKind::HeartbeatTxn(HeartbeatTxn { now, withdraw: false, committing: true });
        // Whatever is wrong, the next attempt to commit meets too.
        let _ = self.send(header, vec![committing.into()]).await;
    }

    /// Reads the answer to a request that may have committed. `None`: it has not, and may be sent anew.
    async fn after_commit_request(
        &self,
        answer: Result<BatchResponse, KvError>,
        sent: Sent,
        moves: u64,
        attempts: &mut Attempts,
    ) -> Result<Option<Committed>, Error> {
        let refused = match answer {
            Ok(response) => return self.read_ending(&sent.requests, &response).map(Some),
            Err(KvError::AlreadyCommitted(detail)) => {
                return Ok(Some(Committed::already(detail.actual, sent.one_phase)));
            }
            Err(KvError::Ambiguous(detail)) if mutation::is(Mutant::LostAnswerIsFailure) => KvError::TxnAborted(detail),
            Err(KvError::Ambiguous(detail)) => {
                tracing::debug!(reason = detail.message, "the answer to a commit was lost");
                return Box::pin(self.resolve_ambiguous(sent, detail.message)).await.map(Some);
            }
            Err(refused) => refused,
        };
        let is_unread = ambiguous_commit::is_unread(&refused);
        match Box::pin(self.recover(refused, moves, attempts)).await {
            Ok(()) => Ok(None),
            Err(error) if is_unread => Box::pin(self.confirm_refusal(&sent, error)).await.map(Some),
            Err(error) => Err(error),
        }
    }

    fn read_ending(&self, requests: &[Request], response: &BatchResponse) -> Result<Committed, Error> {
        let locks_released = {
            let mut state = self.state.lock();
            state.absorb(response);
            state.locks_lie_within(&response.ranges)
        };
        let Some(ResponseKind::Ended(ended)) = response.responses.last().and_then(|answer| answer.kind.as_ref()) else {
            return Err(Error::Ambiguous("a commit was answered by something else".into()));
        };
        let prepares = matches!(requests, [Request { kind: Some(RequestKind::EndTxn(end)) }] if end.prepare.is_some());
        match ended.status() {
            TxnStatus::Pending if prepares => Ok(Committed::already(ended.commit_timestamp, false)),
            TxnStatus::Committed => {
                let committed = Committed::already(ended.commit_timestamp, ended.one_phase);
                Ok(Committed { locks_released, is_resolved: ended.is_resolved, is_answered: true, ..committed })
            }
            _ => Err(Error::Retry(Box::new(Conflict {
                reason: RetryReason::Aborted,
                ..Conflict::pushed(ended.commit_timestamp)
            }))),
        }
    }

    /// Ends the transaction at the gateway, and starts cleaning up behind it.
    pub(super) fn end(&self, phase: Phase, ending: Ending) {
        if phase == Phase::RolledBack {
            self.start_aborting();
        }
        let mut leftovers = {
            let mut state = self.state.lock();
            state.phase = phase;
            state.buffer = crate::buffer::WriteBuffer::default();
            state.loans.clear();
            state.cache.clear();
            state.forget_reads();
            if let Some(Error::Retry(conflict) | Error::Deadlock(conflict)) = &state.failure {
                *self.gateway.counts.lock().restarts.entry(conflict.reason.word()).or_default() += 1;
            }
            if state.meta.held_since.is_none() && state.holds_nothing() {
                // It has only read.
                return;
            }
            state.take_leftovers()
        };
        self.gateway.heartbeats.remove(leftovers.meta.id);
        if phase != Phase::Unknown {
            self.release_vacant_locks(&mut leftovers);
            let leads_to_commit = matches!(ending, Ending::Committed(_))
                && leftovers.replicated_locks.is_empty()
                && self.state.lock().granted.check_anchor.as_ref() == Some(&leftovers.meta.anchor);
            let release = cleanup::start(&self.gateway, leftovers, ending);
            self.state.lock().release = release.filter(|_| !leads_to_commit);
        }
    }

    /// After the end: waits until its locks, if it had any, are in nobody's way.
    pub(super) async fn wait_for_release(&self) {
        let release = self.state.lock().release.take();
        if let Some(release) = release {
            Box::pin(release.wait()).await;
        }
        self.wait_for_aborting().await;
    }

    fn audit_acknowledgement(&self) {
        let state = self.state.lock();
        if !self.historical {
            crate::audit::acknowledged(&state.meta, state.effect());
        }
    }

    /// Commit wait; answers how much was left of it. Having found nothing is an answer too, which a fenced clock must not give.
    pub(super) async fn wait_for_effect(&self) -> Result<Duration, HlcError> {
        let (effect, relaxed) = {
            let mut state = self.state.lock();
            // Only up to the clock is a relaxed transaction's version uncertain to later readers.
            if state.meta.relaxed && self.gateway.hlc.is_future(state.observed) {
                state.observed_strict = state.observed;
            }
            (state.effect(), state.meta.relaxed)
        };
        if (relaxed && mutation::is(Mutant::RelaxedReaderSkipsWait)) || mutation::is(Mutant::NoCommitWait) {
            return Ok(Duration::ZERO);
        }
        if (mutation::is(Mutant::FutureWriterHurries) && self.gateway.hlc.is_future(effect))
            || (mutation::is(Mutant::FutureReaderHurries) && self.cost().follower_reads > 0)
        {
            return Ok(Duration::ZERO);
        }
        let left = self.gateway.hlc.commit_wait(effect).await?;
        if !left.is_zero() {
            let mut counts = self.gateway.counts.lock();
            counts.commit_waits += 1;
            counts.commit_wait_time += left;
        }
        Ok(left)
    }
}

impl super::State {
    /// The timestamp that must be in the past before the client is answered. Even a relaxed transaction waits for the
    /// versions of strict writers: those are not uncertain to a later reader with a slower clock, who would miss them.
    fn effect(&self) -> Timestamp {
        let observed = if self.meta.relaxed { self.observed_strict } else { self.observed };
        // A follower that lacks a write cannot tell that it is uncertain.
        let must_be_visible = self.phase == Phase::Committed && (self.meta.relaxed || self.loaded);
        observed.max(self.visible_at.filter(|_| must_be_visible).unwrap_or_default())
    }

    fn enter_commit(&mut self) {
        self.phase = Phase::Committing;
        if !self.is_serializable() {
            self.forget_reads();
        }
    }

    pub(super) fn has_read_nothing(&self) -> bool {
        self.reads.is_empty() && self.statement_reads.is_empty() && self.checks.is_empty()
    }

    /// The buffered writes, and the end behind them.
    fn writes_and(&self, end: EndTxn) -> Vec<Request> {
        let mut requests = self.buffer.to_requests();
        self.assumptions.mark(&mut requests);
        self.granted.mark(&mut requests);
        requests.push(RequestKind::EndTxn(end).into());
        requests
    }
}
