//! Conflicts: the snapshot moves forward if what was read still holds there.
//!
//! ```text
//!   conflict at C ─▶ refresh every span to max(C, W) ─┬─ unchanged ─▶ send the request again, at the new snapshot
//!                                                     └─ changed ─▶ refresh the earlier statements' spans alone
//!                                                          ├─ unchanged ─▶ StatementRetry
//!                                                          └─ changed ───▶ Retry (40001)
//! ```

use clock::Timestamp;
use kv_types::api::{Isolation, KvError, Refresh, Request, RequestKind, RetryReason, Span, TxnMeta, error_detail};
use kv_types::keys::decode_index_prefix;

use super::{Phase, State, Transaction};
use crate::mutation::{self, Mutant};
use crate::{Conflict, Error};

/// Counts the attempts at one request: a bound, so that a fault elsewhere cannot make an endless loop of it.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    made: u32,
    lost: u32,
    /// Full times of a request that went by in waiting for a lock.
    waits: u32,
}

impl Attempts {
    /// Counts one, and answers whether another may follow.
    pub fn count(&mut self) -> bool {
        self.made += 1;
        self.made < MAX_ATTEMPTS
    }
}

const MAX_ATTEMPTS: u32 = 100;
/// Attempts at an idempotent request whose answer was lost.
const MAX_LOST_ANSWERS: u32 = 5;

/// What is to be refreshed, and to where.
struct Move {
    meta: TxnMeta,
    from: Timestamp,
    earlier: Vec<Span>,
    statement: Vec<Span>,
    /// Insertions into both sets: if more came meanwhile, they are refreshed too.
    inserted: u64,
    may_retry_statement: bool,
}

impl Transaction {
    /// Makes good what a range refused, as far as that is possible: `Ok` means that the request is to be sent again.
    ///
    /// `moves` tells at which snapshot the request was sent.
    pub(super) async fn recover(&self, error: KvError, moves: u64, attempts: &mut Attempts) -> Result<(), Error> {
        if matches!(error, KvError::LockUnavailable(_)) && !self.is_concurrent() && self.waits_on(attempts) {
            return Ok(());
        }
        let may_go_on = attempts.count();
        attempts.lost += u32::from(matches!(error, KvError::Ambiguous(_)));
        let conflict = match error {
            KvError::WriteTooOld(detail) => Conflict::new(RetryReason::WriteTooOld, detail),
            KvError::Uncertain(detail) => Conflict::new(RetryReason::Uncertain, detail),
            KvError::CommitPushed(detail) => Conflict::new(RetryReason::CommitPushed, detail),
            KvError::NotClosed(_) => return self.state.lock().give_up_snapshot(error),
            KvError::KeyExists(found) => {
                self.observe(found.actual);
                return Err(Error::KeyExists(found.key));
            }
            KvError::Overwritten(ref newer) if self.gateway.hlc.is_future(newer.actual) => {
                self.observe(newer.actual);
                self.wait_to_read_at(newer.actual).await?;
                return Err(self.fail(error.into()));
            }
            // Reads and intents may be sent twice. A commit's ambiguity never comes here.
            KvError::Ambiguous(_) if attempts.lost < MAX_LOST_ANSWERS => return Ok(()),
            KvError::Ambiguous(detail) => return Err(unanswered(detail).into()),
            other => return Err(self.fail(other.into())),
        };
        let is_changed_row =
            conflict.reason != RetryReason::CommitPushed && decode_index_prefix(&conflict.key).is_some();
        let must_stay = is_changed_row && self.state.lock().shares_snapshot();
        let is_bound = self.state.lock().is_leaf && self.root.get().is_none();
        if self.historical || !may_go_on || must_stay || is_bound {
            return Err(self.fail(Error::Retry(Box::new(conflict))));
        }
        self.advance(conflict, moves).await
    }

    /// Whether to wait on for a lock after a request's time went by. A limit shorter than that ended the wait itself.
    pub(super) fn waits_on(&self, attempts: &mut Attempts) -> bool {
        attempts.waits += 1;
        let waited = self.gateway.settings.request_timeout * attempts.waits;
        self.state.lock().lock_timeout.is_none_or(|limit| waited < limit)
    }

    /// Moves the snapshot to the present: from here on it sees every commit that was acknowledged before the call.
    ///
    /// # Errors
    /// [`Error::StatementRetry`] or [`Error::Retry`] when something that it has read was written since; as any read.
    pub async fn refresh_to_now(&self) -> Result<(), Error> {
        if self.historical {
            return Err(Error::ReadOnly);
        }
        let moves = {
            let state = self.state.lock();
            state.check_active()?;
            state.moves
        };
        self.advance(Conflict::pushed(self.gateway.hlc.now()?), moves).await
    }

    /// Like [`Transaction::refresh_to_now`], but if a read is outdated it keeps the snapshot and returns `false`.
    ///
    /// # Errors
    /// As any read.
    pub async fn try_refresh_to_now(&self) -> Result<bool, Error> {
        if self.historical || self.state.lock().shares_snapshot() {
            return Ok(false);
        }

        let _turn = self.moving.lock().await;
        let target = Conflict::pushed(self.gateway.hlc.now()?);
        loop {
            let planned = {
                let mut state = self.state.lock();
                state.check_active()?;
                let moves = state.moves;
                state.plan_move(&target, moves)
            };
            let Some(planned) = planned else { return Ok(true) };

            self.wait_to_read_at(planned.meta.read_timestamp).await?;
            let spans = planned.earlier.iter().chain(&planned.statement);
            match self.refresh(&planned.meta, planned.from, spans).await {
                Ok(()) if self.state.lock().move_to(&planned) => return Ok(true),
                Ok(()) => {}
                Err(KvError::RefreshFailed(_)) => return Ok(false),
                Err(other) => return Err(self.fail(other.into())),
            }
        }
    }

    /// Makes its writes commit at or above a timestamp. REQUIRES: the gateway's clock has reached it.
    pub fn commit_not_before(&self, timestamp: Timestamp) {
        let meta = &mut self.state.lock().meta;
        meta.write_timestamp = meta.write_timestamp.max(timestamp);
    }

    /// Moves the snapshot up to the write timestamp, before a commit.
    pub(super) async fn catch_up(&self) -> Result<(), Error> {
        let (behind, moves) = {
            let state = self.state.lock();
            let behind = state.meta.write_timestamp > state.meta.read_timestamp;
            (behind.then(|| Conflict::pushed(state.meta.write_timestamp)), state.moves)
        };
        match behind {
            Some(conflict) => Box::pin(self.advance(conflict, moves)).await,
            None => Ok(()),
        }
    }

    /// Moves the snapshot to the conflict's timestamp or above, unless somebody else did since `moves`.
    async fn advance(&self, mut conflict: Conflict, moves: u64) -> Result<(), Error> {
        let _turn = self.moving.lock().await;
        loop {
            let Some(planned) = self.state.lock().plan_move(&conflict, moves) else { return Ok(()) };
            self.wait_to_read_at(planned.meta.read_timestamp).await?;
            let all = planned.earlier.iter().chain(&planned.statement);
            match self.refresh(&planned.meta, planned.from, all).await {
                Ok(()) => {
                    if self.state.lock().move_to(&planned) {
                        return Ok(());
                    }
                }
                Err(KvError::RefreshFailed(found)) => {
                    conflict.blame(found);
                    if planned.may_retry_statement {
                        match self.refresh(&planned.meta, planned.from, planned.earlier.iter()).await {
                            Ok(()) => return Err(self.state.lock().retry_statement(&planned, conflict)),
                            Err(KvError::RefreshFailed(found)) => conflict.blame(found),
                            Err(other) => return Err(self.fail(other.into())),
                        }
                    }
                    return Err(self.fail(Error::Retry(Box::new(conflict))));
                }
                Err(other) => return Err(self.fail(other.into())),
            }
        }
    }

    /// Verifies that nothing was written in the spans between `from` and the snapshot of `meta`.
    pub(super) async fn refresh<'a>(
        &self,
        meta: &TxnMeta,
        from: Timestamp,
        spans: impl Iterator<Item = &'a Span>,
    ) -> Result<(), KvError> {
        let refresh = |span: &Span| Refresh { span: span.clone(), from, ..Refresh::default() };
        let refreshes = spans.map(refresh).collect();
        self.send_refreshes(meta, refreshes).await
    }

    pub(super) async fn send_refreshes(&self, meta: &TxnMeta, refreshes: Vec<Refresh>) -> Result<(), KvError> {
        let requests: Vec<Request> =
            refreshes.into_iter().map(|refresh| RequestKind::Refresh(refresh).into()).collect();
        if requests.is_empty() || mutation::is(Mutant::RefreshSkipped) {
            return Ok(());
        }
        let mut lost = 0;
        loop {
            let sent = self.send(self.gateway.header(Some(meta.clone())), requests.clone());
            match traces::Instrument::instrument(sent, traces::span!("refresh")).await {
                Ok(response) => {
                    self.gateway.counts.lock().refreshes += 1;
                    self.state.lock().absorb(&response);
                    return Ok(());
                }
                Err(KvError::Ambiguous(detail)) => {
                    lost += 1;
                    if lost == MAX_LOST_ANSWERS {
                        return Err(unanswered(detail));
                    }
                }
                Err(error) => {
                    if let KvError::RefreshFailed(found) = &error
                        && self.gateway.hlc.is_future(found.actual)
                    {
                        self.observe(found.actual);
                    }
                    self.gateway.counts.lock().failed_refreshes +=
                        u64::from(matches!(error, KvError::RefreshFailed(_)));
                    return Err(error);
                }
            }
        }
    }

    /// Remembers an error after which only a rollback is left.
    pub(super) fn fail(&self, error: Error) -> Error {
        let error = if self.historical { error } else { error.in_the_present() };
        if error.is_fatal() {
            self.state.lock().failure.get_or_insert(error.clone());
        }
        error
    }
}

/// Whether it happened does not matter: it would only have to happen again.
fn unanswered(detail: error_detail::Ended) -> KvError {
    KvError::Unavailable(error_detail::Unavailable { range_id: 0, message: detail.message, ..Default::default() })
}

impl Conflict {
    /// Takes in which key read earlier was written since, and by whom.
    fn blame(&mut self, found: error_detail::Conflict) {
        self.other = found.other.or(self.other);
        self.timestamp = found.actual;
        self.changed = Some(found.key);
    }
}

impl State {
    /// Whether its later statements must see what the importers of its snapshot see. Their reads cannot be refreshed.
    pub(super) fn shares_snapshot(&self) -> bool {
        self.is_exported && self.phase == Phase::Active && self.meta.isolation() != Isolation::ReadCommitted
    }

    /// Fails for the sake of an older snapshot, unless it has been told meanwhile to keep this one.
    fn give_up_snapshot(&mut self, not_closed: KvError) -> Result<(), Error> {
        if self.min_timestamp.is_none() {
            return Ok(());
        }
        Err(self.failure.get_or_insert(not_closed.into()).clone())
    }

    /// `None` when the snapshot has moved far enough since.
    fn plan_move(&mut self, conflict: &Conflict, moves: u64) -> Option<Move> {
        self.observed = self.observed.max(conflict.timestamp);
        if self.moves != moves && self.meta.read_timestamp >= conflict.timestamp {
            return None;
        }
        let from = self.meta.read_timestamp;
        let target = self.meta.write_timestamp.max(conflict.timestamp);
        let mut meta = self.meta.clone();
        (meta.read_timestamp, meta.write_timestamp) = (target, target);
        let goes_on = meta.isolation() == Isolation::ReadCommitted && mutation::is(Mutant::StatementNotRepeated);
        Some(Move {
            meta,
            from,
            earlier: self.reads.to_sorted(),
            statement: if goes_on { Vec::new() } else { self.statement_reads.to_sorted() },
            inserted: self.inserted(),
            may_retry_statement: self.phase == Phase::Active
                && !self.statement_loaded
                && self.reading_on == 0
                && !self.statement_reads.is_empty(),
        })
    }

    fn inserted(&self) -> u64 {
        self.reads.inserted() + self.statement_reads.inserted()
    }

    /// False when reads have been remembered meanwhile that were not refreshed.
    fn move_to(&mut self, planned: &Move) -> bool {
        if self.inserted() != planned.inserted {
            return false;
        }
        let target = planned.meta.read_timestamp;
        assert!(target >= self.meta.read_timestamp, "a snapshot never moves back");
        self.meta.read_timestamp = target;
        self.meta.write_timestamp = self.meta.write_timestamp.max(target);
        self.moves += 1;
        true
    }

    /// Moves the snapshot although what the statement in hand has read is not valid there.
    fn retry_statement(&mut self, planned: &Move, conflict: Conflict) -> Error {
        let target = planned.meta.read_timestamp;
        self.meta.read_timestamp = target;
        self.meta.write_timestamp = self.meta.write_timestamp.max(target);
        self.moves += 1;
        let conflict = Box::new(conflict);
        self.must_rewind = Some(conflict.clone());
        Error::StatementRetry(conflict)
    }
}
