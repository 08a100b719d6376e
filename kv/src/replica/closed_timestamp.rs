//! Closed timestamps: the leaseholder's promise that no write lands at or below a timestamp any more.
//!
//! ```text
//!   leaseholder   later writes are placed above C ─▶ those under way have applied ─▶ the lease covers C ─▶ C is closed
//!                                                                                                             │
//!   follower      serves reads up to C ◀─ has applied as far ◀─ C, with a command or with an applied index ◀──┘
//! ```
//!
//! Invariant: `closed_ts_final` (no write applies at or below a closed timestamp, intent resolution and rows that nobody can see yet
//! excepted). Without any one of the three conditions a follower would miss a write:
//!
//! ```text
//!   under way   a write at 5 is proposed ─▶ 10 is closed ─▶ a follower reads at 8 ─▶ the write applies
//!   the lease   n1's lease ends at 7, n2's begins ─▶ n2 writes at 8 ─▶ n1, cut off, closes 10 ─▶ its follower reads at 9
//!   the index   a write at 5 is entry 20 ─▶ 10 is closed ─▶ a follower at entry 19 is told so ─▶ it reads at 8
//! ```
//!
//! Whoever holds the lease later writes above its start, which is above all that an earlier lease covered.
//!
//! GLOBAL ranges close timestamps [ahead](super::future) all the time, and ranges that span regions do so
//! [in the background](super::idle_closing).
//! Others are closed only while a follower asks for it. That keeps the lease alive and pushes transactions that take longer than
//! the lag, and a range that no follower is read at pays for neither. They are kept in memory: a replica that was restarted, or split
//! off, asks anew.
//!
//! Source: CockroachDB's closed timestamps.

use std::time::Duration;

use clock::Timestamp;

use super::Replica;
use crate::api::KvError;
use crate::mutation::{self, Mutant};

/// How long closing waits for a lease that covers the present, before it makes do with what there is.
const LEASE_PATIENCE: Duration = Duration::from_millis(100);

/// A promise: every write of a range at or below a timestamp lies at or before an index of its log.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct ClosedTimestamp {
    /// Which range.
    #[prost(uint64, tag = "1")]
    pub range_id: u64,
    /// Whoever has applied this entry may go by it.
    #[prost(uint64, tag = "2")]
    pub index: u64,
    /// What is closed, inclusive.
    #[prost(message, required, tag = "3")]
    pub timestamp: Timestamp,
}

/// What a replica knows to be closed.
#[derive(Debug, Default)]
pub(super) struct Closed {
    /// All writes at or below it have applied here.
    timestamp: Timestamp,
    /// The newest promise that counts from an entry on that has not applied here yet.
    pending: Option<ClosedTimestamp>,
    /// A task is closing a later one.
    is_closing: bool,
}

impl Replica {
    /// All writes at or below it have applied here; `MIN` when nothing is known to be closed.
    pub fn closed_timestamp(&self) -> Timestamp {
        let mut closed = self.closed.lock();
        let is_due = |promise: &mut ClosedTimestamp| {
            promise.index <= self.applied_index() || mutation::is(Mutant::ClosedBeforeApplied)
        };
        if let Some(promise) = closed.pending.take_if(is_due) {
            closed.timestamp = closed.timestamp.max(promise.timestamp);
        }
        closed.timestamp
    }

    /// What other replicas may go by.
    pub(crate) fn promise_closed(&self) -> ClosedTimestamp {
        // In this order: the index must cover the timestamp.
        let timestamp = self.closed_timestamp();
        ClosedTimestamp { range_id: self.range_id, index: self.applied_index(), timestamp }
    }

    /// Takes in what another replica promises.
    pub(crate) fn learn_closed(&self, promise: ClosedTimestamp) {
        if promise.timestamp > self.closed_timestamp() {
            self.closed.lock().pending = Some(promise);
        }
    }

    /// REQUIRES: all writes at or below the timestamp have applied here.
    pub(super) fn advance_closed(&self, timestamp: Timestamp) {
        let mut closed = self.closed.lock();
        closed.timestamp = closed.timestamp.max(timestamp);
    }

    /// Closes what may be closed by now, in the background, if this replica has the lease or can get it.
    pub(crate) fn begin_closing(&self) {
        if std::mem::replace(&mut self.closed.lock().is_closing, true) {
            return;
        }
        let replica = self.handle();
        self.tasks.spawn("close timestamp", async move {
            if let Err(error) = replica.close().await {
                tracing::debug!(range = replica.range_id, %error, "no timestamp was closed");
            }
            replica.closed.lock().is_closing = false;
        });
    }

    async fn close(&self) -> Result<(), KvError> {
        // Whether that went well shows below.
        let _ = tokio::time::timeout(LEASE_PATIENCE, self.keep_lease()).await;
        // Below a timestamp that this clock has issued, and so below the start of a lease that is handed on from here.
        let target = self.settings.closable(self.hlc.interval()).min(self.clock_now()?);
        self.close_until(target).await
    }

    /// Closes a timestamp, if the lease covers it once the writes in flight have applied.
    pub(super) async fn close_until(&self, target: Timestamp) -> Result<(), KvError> {
        if mutation::is(Mutant::ClosedAboveWrites) {
            self.concurrency.assume_read_until(target);
        } else {
            self.concurrency.close_writes_until(target).await;
        }
        let covered = if mutation::is(Mutant::ClosedBeyondLease) { Timestamp::MIN } else { target };
        if self.covering_lease(covered).is_none() {
            return Err(self.not_leaseholder(0));
        }
        self.advance_closed(target);
        Ok(())
    }

    /// Panics unless a write that is about to be proposed lies above what is closed. REQUIRES: its latches.
    pub(super) fn check_not_closed(&self, written: Timestamp) {
        let closed = self.closed_timestamp();
        assert!(written > closed, "closed_ts_final: a write at {written} would land at or below {closed}");
    }

    fn applied_index(&self) -> u64 {
        self.applied_position().map_or(0, |position| position.index)
    }
}
