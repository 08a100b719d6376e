//! Waiting for a lock: for a while in silence, then by asking what became of its holder.
//!
//! ```text
//!   blocked ─▶ bell, or push delay ─▶ head of the queue, and readers: push the holder at its anchor
//!                                       ├ committed, aborted ─▶ release its in-memory locks, resolve its leftovers, go on
//!                                       ├ moved above the read ─▶ move its intent, or pass over it, go on
//!                                       └ alive ─▶ wait on, twice as long up to a quarter of a second
//!                                     transactions that hold something: note whom they wait for, walk the edges
//!                                       └ a cycle, twice the same, and ours to end ─▶ pass the queue, or Deadlock
//! ```
//!
//! Nobody waits for a lock that it was granted before. A leaseholder that fails loses the locks that are not in the log; whoever queued for
//! one then gets it, and goes on to wait for the former holder's next. Clients that all lock in one order would meet in one deadlock after
//! the other. The former holder yields at once instead: the row is about to change, so it could hardly commit anyway.
//!
//! Source: CockroachDB's exclusion check of buffered writes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::{Random, Tasks, Timestamp};

use super::lock_table::{Blocked, LockAccess, LockHolder, LockRequest};
use super::wait_for_graph::{Cycle, Walk};
use super::{QueuedRequest, leftovers};
use crate::api::*;
use crate::mutation::{self, Mutant};
use crate::mvcc::Resolution;

/// The longest pause between two rounds, and so how long a deadlock may go unnoticed.
const LONGEST_PAUSE: Duration = Duration::from_millis(250);
/// How long those behind the head of a queue wait before they look for a deadlock: the head does that sooner.
const FOLLOWERS_PAUSE: Duration = Duration::from_millis(200);
/// How long the writes of a commit wait in one request, at least.
const COMMIT_PATIENCE: Duration = Duration::from_secs(1);
/// How long a push or a step of the walk may take.
const STEP_TIMEOUT_MS: u64 = 3_000;
/// How many transactions a walk visits.
const LONGEST_WALK: usize = 64;
/// How many other keys of an ended holder are resolved along with the one in the way.
const RESOLVED_KEYS_MAX: usize = 256;
/// Whoever has met so many intents of an ended holder expects more, and resolves all that lie ahead of it.
const MANY_INTENTS: usize = 32;
/// An intent that is first met this long after its commit timestamp counts as abandoned by its gateway.
const CLEANUP_TIME: Duration = Duration::from_secs(2);

/// What a push found.
#[derive(Debug, PartialEq)]
enum Pushed {
    /// The holder is not in the way any more.
    Cleared,
    /// Its record is STAGING: its client may have been told that it has committed.
    Committing,
    /// It is prepared, and its reads keep it from moving above this one.
    Immovable,
    /// It is prepared, and may stay so indefinitely.
    Prepared,
    /// It is alive, or cannot be reached.
    StillThere,
}

/// One request's wait for a lock, with what it needs of the replica where it waits.
pub struct LockWaiter<'a> {
    /// Who waits.
    pub queued: &'a QueuedRequest<'a>,
    /// The range where it does.
    pub range_id: u64,
    /// The way to that range, for resolving the intents in the way. A resolution never waits for a lock.
    pub own_range: &'a dyn Sender,
    /// The way to any range, for the records of transactions.
    pub sender: &'a Arc<dyn Sender>,
    /// Where a wait that is over is taken out of the wait-for graph.
    pub tasks: &'a Tasks,
    /// For the wait's name in that graph.
    pub random: &'a Random,
    /// How long a holder is left alone before it is pushed.
    pub push_delay: Duration,
}

impl LockWaiter<'_> {
    /// Returns once the request should try again.
    ///
    /// # Errors
    /// `LockUnavailable` for a request that does not wait, or not for so long, `Deadlock` for a victim, `TxnAborted`, `LockLost`,
    /// `RefreshFailed`.
    pub async fn wait(&self, blocked: Blocked, batch: &BatchRequest) -> Result<(), KvError> {
        if expects_lock(batch, &blocked.key) && !is_leftover(&blocked, batch) {
            return Err(KvError::LockLost(blocked.conflict()));
        }
        let mut edge = EdgeGuard { waiter: self, noted_at: BTreeMap::new(), wait: self.random.next_u64() };
        let limit_ms = batch.header.lock_timeout_ms;
        if limit_ms == 0 {
            return self.wait_in_rounds(blocked, batch, &mut edge).await;
        }
        let conflict = blocked.conflict();
        let waiting = self.wait_in_rounds(blocked, batch, &mut edge);
        let left = Duration::from_millis(limit_ms).saturating_sub(self.queued.request.waited);
        tokio::time::timeout(left, waiting).await.unwrap_or_else(|_| {
            self.queued.locks.give_up(&self.queued.request, &conflict.key);
            Err(KvError::LockUnavailable(conflict))
        })
    }

    async fn wait_in_rounds(
        &self,
        mut blocked: Blocked,
        batch: &BatchRequest,
        edge: &mut EdgeGuard<'_>,
    ) -> Result<(), KvError> {
        let begun = crate::pace::now();
        let mut pause = self.push_delay;
        let mut seen_cycle: Option<Vec<u64>> = None;
        if batch.header.no_wait {
            return self.push_once(&blocked, batch).await;
        }
        if blocked.pushes
            && self.may_be_abandoned(&blocked)
            && self.push_holder(&blocked, batch).await == Pushed::Cleared
        {
            return Ok(());
        }
        loop {
            let patience = if blocked.pushes { pause } else { pause.max(FOLLOWERS_PAUSE) };
            let _ = tokio::time::timeout(patience, blocked.changed.notified()).await;
            let Some(now) = self.queued.locks.still_blocked(&self.queued.request, &blocked.key) else { return Ok(()) };
            let pushes_now = now.pushes && !blocked.pushes;
            blocked = now;
            if pushes_now {
                // Whoever holds the key has only just got it.
                pause = self.push_delay;
                continue;
            }
            if blocked.pushes {
                match self.push_holder(&blocked, batch).await {
                    Pushed::Cleared => return Ok(()),
                    // It could only succeed after a ROLLBACK PREPARED.
                    Pushed::Immovable if batch.only_refreshes() => {
                        return Err(KvError::RefreshFailed(blocked.conflict()));
                    }
                    // A commit can be canceled only between requests. Otherwise its coordinator sends this one again.
                    Pushed::Prepared
                        if pause >= LONGEST_PAUSE && batch.header.lock_timeout_ms == 0 && batch.written_bytes() > 0 =>
                    {
                        return Err(KvError::LockUnavailable(blocked.conflict()));
                    }
                    _ => {}
                }
            }
            let mut next = None;
            for waiter in self.queued.request.txn.iter().chain(batch.header.companion.as_deref()) {
                next = next.or(self.look_for_deadlock(waiter, &blocked, edge).await?);
            }
            if let Some(cycle) = next {
                if seen_cycle.as_ref() == Some(&cycle.wait_ids) {
                    if let Some(txn) = self.queued.request.txn.as_ref().filter(|_| !cycle.queued.is_empty()) {
                        self.queued.locks.let_pass(&blocked.key, txn.id);
                        return Ok(());
                    }
                    return Err(KvError::Deadlock(error_detail::Deadlock { cycle: cycle.waits }));
                }
                seen_cycle = Some(cycle.wait_ids);
                pause = self.push_delay;
                continue;
            }
            seen_cycle = None;
            if self.must_report_back(batch, begun.elapsed()) {
                return Err(KvError::LockUnavailable(blocked.conflict()));
            }
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }

    /// A commit can be canceled only between requests, so its coordinator gets to send it again now and then. The
    /// intervals grow, so that even a slow search for deadlocks completes.
    fn must_report_back(&self, batch: &BatchRequest, waited: Duration) -> bool {
        waited >= COMMIT_PATIENCE.max(self.queued.request.waited / 4)
            && batch.header.work_class() == WorkClass::LockHolder
            && batch.header.lock_timeout_ms == 0
            && batch.written_bytes() > 0
    }

    /// For a request that does not wait: only what is left over from those that have ended is cleared away. A parallel commit gets a
    /// moment to show that it has, since this very request may come from a client that was told so.
    async fn push_once(&self, blocked: &Blocked, batch: &BatchRequest) -> Result<(), KvError> {
        let mut pushed = self.push_holder(blocked, batch).await;
        if pushed == Pushed::Committing {
            let _ = tokio::time::timeout(LONGEST_PAUSE, blocked.changed.notified()).await;
            let Some(now) = self.queued.locks.still_blocked(&self.queued.request, &blocked.key) else { return Ok(()) };
            pushed = self.push_holder(&now, batch).await;
        }
        if pushed == Pushed::Cleared { Ok(()) } else { Err(KvError::LockUnavailable(blocked.conflict())) }
    }

    async fn push_holder(&self, blocked: &Blocked, batch: &BatchRequest) -> Pushed {
        let Some(holder) = blocked.holders.first() else { return Pushed::StillThere };
        // A batch without a timestamp reads at a later one each time: no holder is ever moved far enough for it.
        let has_timestamp = batch.header.txn.is_some() || !batch.header.read_timestamp.is_min();
        let push_to = if has_timestamp { push_target(&self.queued.request, holder) } else { Timestamp::MIN };
        // A lock that a client has asked for by name is not taken from it by whoever has the higher priority.
        // Neither is a lock on a system key: schema changes wait for each other there.
        let is_system = blocked.key.starts_with(&[kv_types::keys::SYSTEM]);
        let may_outrank = !push_to.is_min()
            || (holder.holding.replicated == LockStrength::None
                && !is_system
                && may_abort_for(&self.queued.request, &blocked.key));
        let push = PushTxn {
            pushee: holder.txn.clone(),
            pusher: self.queued.request.txn.clone().filter(|_| may_outrank),
            push_to,
            force: false,
            last_active: holder.last_active,
            non_blocking: batch.header.non_blocking,
        };
        let Some(record) = self.push(push).await else { return Pushed::StillThere };
        let mut status = TxnStatus::try_from(record.status).unwrap_or(TxnStatus::Pending);
        if !record.exists && mutation::is(Mutant::MissingRecordIsAbort) {
            status = TxnStatus::Aborted;
        }
        let ended = matches!(status, TxnStatus::Committed | TxnStatus::Aborted);
        let moved = status == TxnStatus::Pending && !push_to.is_min() && record.txn.write_timestamp > push_to;
        if !ended && !moved {
            return match status {
                TxnStatus::Staging => Pushed::Committing,
                _ if record.needs_recovery => Pushed::Immovable,
                _ if record.prepared.is_some() => Pushed::Prepared,
                _ => Pushed::StillThere,
            };
        }
        let TxnMeta { epoch, write_timestamp: timestamp, ignored, .. } = record.txn;
        let epoch = if status == TxnStatus::Committed { epoch } else { holder.txn.epoch };
        let resolution = Resolution { txn: holder.txn.id, epoch, status, timestamp, ignored };
        let reads_on =
            if moved { batch.header.non_blocking } else { status == TxnStatus::Committed && batch.only_reads() };
        if reads_on {
            self.queued.statuses.note(resolution.clone());
            if moved {
                return Pushed::Cleared;
            }
        }
        if status == TxnStatus::Aborted || (ended && timestamp.plus(CLEANUP_TIME) < holder.last_active) {
            let mut abandoned_at = self.queued.abandoned_at.lock();
            *abandoned_at = holder.last_active.max(*abandoned_at);
        }
        // A release wakes this waiter too. Repeating it would turn a resolution that keeps failing into a busy loop.
        if ended && holder.holding.unreplicated != LockStrength::None {
            self.queued.locks.release_unreplicated(&[], &[], holder.txn.id);
        }
        if !holder.holding.is_replicated() {
            self.queued.locks.update(&blocked.key, holder.txn.id, ended, timestamp);
            return Pushed::Cleared;
        }
        self.resolve_met(blocked, batch, &resolution, ended || record.prepared.is_some(), reads_on).await
    }

    /// Resolves or moves the intent in the way, and the holder's others too if it `is_complete` and writes no more.
    async fn resolve_met(
        &self,
        blocked: &Blocked,
        batch: &BatchRequest,
        resolution: &Resolution,
        is_complete: bool,
        reads_on: bool,
    ) -> Pushed {
        let mut met = vec![blocked.key.clone()];
        if is_complete {
            let others = self.queued.locks.replicated_keys_of(resolution.txn).into_iter();
            met.extend(others.filter(|key| *key != blocked.key).take(RESOLVED_KEYS_MAX));
        }
        let is_met_again = is_complete && !self.queued.resolved.lock().insert(resolution.txn);
        let expects_more = !reads_on && (is_met_again || met.len() >= MANY_INTENTS);
        let met = met.into_iter().map(|start| Span { start, end: Bytes::new() }).collect();
        let pushed = self.resolve(met, resolution).await;
        if pushed == Pushed::Cleared && expects_more {
            self.resolve(leftovers::spans_ahead(batch, &blocked.key), resolution).await;
        }
        pushed
    }

    /// Sends a push. A holder's silence normally counts from when its lock was first met, which would make the waits for
    /// a dead node's transactions add up. So one that fell silent before an abandoned holder was met shares that wait.
    async fn push(&self, push: PushTxn) -> Option<TxnRecord> {
        let ask = |push| ask_record(&**self.sender, self.range_id, RequestKind::PushTxn(Box::new(push)));
        let record = ask(push.clone()).await?;

        let abandoned_at = *self.queued.abandoned_at.lock();
        let is_open = record.exists && matches!(record.status(), TxnStatus::Pending | TxnStatus::Staging);
        if is_open && record.heartbeat < abandoned_at && abandoned_at < push.last_active {
            return ask(PushTxn { last_active: abandoned_at, ..push }).await;
        }
        Some(record)
    }

    /// Whether the holder is as old as one that was found abandoned, and so not worth waiting for before the first push.
    fn may_be_abandoned(&self, blocked: &Blocked) -> bool {
        let abandoned_at = *self.queued.abandoned_at.lock();
        let is_old = |holder: &LockHolder| holder.txn.begin_timestamp <= abandoned_at.plus(self.push_delay);
        !abandoned_at.is_min() && blocked.holders.first().is_some_and(is_old)
    }

    /// Resolves the intents and replicated locks of a holder in this range.
    async fn resolve(&self, spans: Vec<Span>, resolution: &Resolution) -> Pushed {
        match leftovers::resolve(self.own_range, spans, resolution).await {
            Ok(()) => Pushed::Cleared,
            Err(error) => {
                tracing::debug!(range = self.range_id, %error, "intents in the way were not resolved");
                Pushed::StillThere
            }
        }
    }

    /// Notes whom a transaction waits for by this request, and walks the edges; answers a cycle that it must end.
    async fn look_for_deadlock(
        &self,
        waiter: &TxnMeta,
        blocked: &Blocked,
        edge: &mut EdgeGuard<'_>,
    ) -> Result<Option<Cycle>, KvError> {
        let blockers = blocked.holders.iter().map(|holder| &holder.txn).chain(&blocked.ahead);
        let blockers: Vec<TxnMeta> = blockers.filter(|blocker| blocker.id != waiter.id).cloned().collect();
        let Some(other) = blockers.first().map(|blocker| blocker.id).filter(|_| !waiter.anchor.is_empty()) else {
            return Ok(None);
        };
        edge.noted_at.insert(waiter.id, waiter.anchor.clone());
        let is_soft = blocked.holders.is_empty() && !mutation::is(Mutant::QueueCycleFails);
        let noted = WaitEdge { wait: edge.wait, blockers, key: blocked.key.clone(), is_soft };
        let Some(own) = self.ask_waits(waiter, Some(noted.clone())).await else { return Ok(None) };
        let is_sender = self.queued.request.txn.as_ref().is_some_and(|txn| txn.id == waiter.id);
        if is_sender && own.status() == TxnStatus::Aborted {
            let message = "another transaction ended it while it waited for a lock".to_owned();
            let ended = error_detail::Ended { message, other: Some(other) };
            return Err(if own.is_certain() { KvError::TxnAborted(ended) } else { KvError::Forgotten(ended) });
        }

        // A soft wait looks for any cycle through itself. A hard one looks for a cycle of hard waits.
        let counted = |waits: Vec<WaitEdge>| Vec::from_iter(waits.into_iter().filter(|wait| is_soft || !wait.is_soft));
        let first = if is_soft { vec![noted] } else { counted(own.waits) };
        let mut walk = Walk::from(waiter);
        let mut frontier = walk.follow(waiter.id, &first);
        let mut visited = 0;
        while let Some(next) = frontier.pop() {
            if next.id == waiter.id {
                let Some(cycle) = walk.cycle(waiter.id) else { break };
                return Ok((cycle.ended_by() == waiter.id).then_some(cycle));
            }
            visited += 1;
            if visited > LONGEST_WALK || next.anchor.is_empty() {
                continue;
            }
            if let Some(answer) = self.ask_waits(&next, None).await
                && matches!(answer.status(), TxnStatus::Pending | TxnStatus::Staging)
            {
                frontier.extend(walk.follow(next.id, &counted(answer.waits)));
            }
        }
        Ok(None)
    }

    async fn ask_waits(&self, txn: &TxnMeta, note: Option<WaitEdge>) -> Option<TxnRecord> {
        let query = QueryTxn { id: txn.id, anchor: txn.anchor.clone(), note };
        ask_record(&**self.sender, self.range_id, RequestKind::QueryTxn(query)).await
    }
}

/// Sends a request to the record of a transaction; `None` when that was not reached.
async fn ask_record(sender: &dyn Sender, range_id: u64, kind: RequestKind) -> Option<TxnRecord> {
    let header = BatchHeader { timeout_ms: STEP_TIMEOUT_MS, ..BatchHeader::default() };
    let batch = BatchRequest { header, requests: vec![kind.into()] };
    match sender.send(batch).await {
        Ok(response) => match response.responses.into_iter().next().and_then(|response| response.kind) {
            Some(ResponseKind::Record(record)) => Some(record),
            _ => None,
        },
        Err(error) => {
            tracing::debug!(range = range_id, %error, "a transaction record was not reached");
            None
        }
    }
}

/// Whether the batch writes the key as one that its transaction has locked.
fn expects_lock(batch: &BatchRequest, key: &[u8]) -> bool {
    batch.requests.iter().any(|request| match &request.kind {
        Some(RequestKind::Put(put)) => put.expects_lock && put.key == key,
        Some(RequestKind::Delete(delete)) => delete.expects_lock && delete.key == key,
        Some(RequestKind::PutRun(put)) => put.writes().any(|write| write.key == key && write.locked_at.is_some()),
        _ => false,
    })
}

/// Whether all that is in the way is an intent at or below the batch's snapshot. The lock was granted over it then, by a leaseholder
/// that knew it to have committed.
fn is_leftover(blocked: &Blocked, batch: &BatchRequest) -> bool {
    let snapshot = batch.header.txn.as_ref().map_or(Timestamp::MIN, |txn| txn.read_timestamp);
    matches!(&blocked.holders[..], [holder] if holder.holding.intent && holder.txn.write_timestamp <= snapshot)
}

/// Where a reader wants the holder to be: above its snapshot. `MIN`, its end, for everyone else.
fn push_target(request: &LockRequest, holder: &LockHolder) -> Timestamp {
    let reads = request.spans.iter().map(|span| match span.access {
        LockAccess::Read { read, uncertainty_limit } if holder.txn.relaxed => Some(read.max(uncertainty_limit)),
        LockAccess::Read { read, .. } => Some(read),
        LockAccess::Lock(_) | LockAccess::Claim(_) => None,
    });
    reads.collect::<Option<Vec<_>>>().and_then(|reads| reads.into_iter().max()).unwrap_or(Timestamp::MIN)
}

/// Whether a request wants more of a key than a foreign key check does, which needs no right to write the parent.
fn may_abort_for(request: &LockRequest, key: &Bytes) -> bool {
    request.spans.iter().any(|span| {
        let has_key = match &span.end {
            Some(end) => span.start <= *key && (end.is_empty() || key < end),
            None => span.start == *key,
        };
        has_key && span.access.strength() > LockStrength::KeyShare
    })
}

/// Takes the noted wait back when it is over, however it ends.
struct EdgeGuard<'a> {
    waiter: &'a LockWaiter<'a>,
    /// The transactions that it was noted of, with their anchors.
    noted_at: BTreeMap<TxnId, bytes::Bytes>,
    wait: u64,
}

impl Drop for EdgeGuard<'_> {
    fn drop(&mut self) {
        for (id, anchor) in std::mem::take(&mut self.noted_at) {
            let note = Some(WaitEdge { wait: self.wait, ..WaitEdge::default() });
            let (sender, range_id) = (self.waiter.sender.clone(), self.waiter.range_id);
            self.waiter.tasks.spawn("wait over", async move {
                ask_record(&*sender, range_id, RequestKind::QueryTxn(QueryTxn { id, anchor, note })).await;
            });
        }
    }
}
