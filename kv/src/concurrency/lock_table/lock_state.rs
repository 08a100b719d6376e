//! One key of the lock table: its holders and its queue.

use std::sync::Arc;

use bytes::Bytes;
use clock::Timestamp;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::api::{LockInfo, LockStrength, TxnId, TxnMeta, error_detail};

/// What a request wants of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockAccess {
    /// To see what is committed at `read`; marked values count up to `uncertainty_limit`.
    Read {
        /// The snapshot.
        read: Timestamp,
        /// Upper end, inclusive, of the uncertainty interval.
        uncertainty_limit: Timestamp,
    },
    /// To lock it so, or to write as needs such a lock.
    Lock(LockStrength),
    /// To wait for its writers, and to lock it so if it is absent. Replicated locks are not in the way.
    Claim(LockStrength),
}

impl LockAccess {
    pub(in crate::concurrency) fn strength(self) -> LockStrength {
        match self {
            LockAccess::Read { .. } => LockStrength::None,
            LockAccess::Lock(strength) => strength,
            // It queues like a writer, or the writers of a hot key would starve it.
            LockAccess::Claim(_) => LockStrength::NoKeyUpdate,
        }
    }
}

/// The ways in which one transaction holds a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Holding {
    /// It has left an intent.
    pub intent: bool,
    /// Its lock in the engine.
    pub replicated: LockStrength,
    /// Its lock that lives in this table alone.
    pub unreplicated: LockStrength,
}

impl Holding {
    /// Whether something of it is in the engine, and goes by a resolution only.
    pub fn is_replicated(self) -> bool {
        self.intent || self.replicated != LockStrength::None
    }

    pub(super) fn strength(self) -> LockStrength {
        if self.intent { LockStrength::Exclusive } else { self.replicated.max(self.unreplicated) }
    }

    /// The least that its transaction was granted: an intent keeps all others out, but a put has let `KeyShare` stay.
    pub(super) fn granted(self) -> LockStrength {
        let written = if self.intent { LockStrength::NoKeyUpdate } else { LockStrength::None };
        written.max(self.replicated).max(self.unreplicated)
    }
}

/// Who holds a key.
#[derive(Clone, Debug, PartialEq)]
pub struct LockHolder {
    /// The transaction, as it was last seen.
    pub txn: TxnMeta,
    /// In which ways.
    pub holding: Holding,
    /// The transaction's sequence number when it first took its unreplicated lock.
    pub locked_at: u32,
    /// When the lock was taken or met, by this node's clock.
    pub last_active: Timestamp,
}

impl LockHolder {
    pub(super) fn is_in_way_of(&self, txn: Option<TxnId>, access: LockAccess) -> bool {
        Some(self.txn.id) != txn
            && match access {
                LockAccess::Lock(strength) => self.holding.strength().conflicts_with(strength),
                LockAccess::Claim(strength) => {
                    self.holding.intent || self.holding.unreplicated.conflicts_with(strength.max(LockStrength::Share))
                }
                LockAccess::Read { read, uncertainty_limit } => {
                    let until = if self.txn.relaxed { read.max(uncertainty_limit) } else { read };
                    self.holding.intent && self.txn.write_timestamp <= until
                }
            }
    }
}

/// In whose way a request is, and how it learns that this changed.
#[derive(Clone, Debug)]
pub struct Blocked {
    /// Where.
    pub key: Bytes,
    /// The holders that it cannot pass; without any, an earlier request of the queue goes first.
    pub holders: Vec<LockHolder>,
    /// The transaction of the earlier request, when no holder is in the way.
    pub ahead: Option<TxnMeta>,
    /// Whether it pushes the holders, for those behind it too.
    pub pushes: bool,
    /// Rings when something changed at the key.
    pub changed: Arc<Notify>,
}

impl Blocked {
    /// What a request is told that does not wait on.
    pub fn conflict(&self) -> error_detail::Conflict {
        let other = self.holders.first().map(|holder| holder.txn.id);
        error_detail::Conflict { key: self.key.clone(), actual: Timestamp::MIN, other, waited_micros: 0 }
    }
}

/// What a request has to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    /// Nothing is in its way.
    Go,
    /// Holders are, and nobody else.
    Push,
    /// An earlier request is.
    Follow,
}

#[derive(Debug)]
pub(super) struct Waiter {
    pub sequence: u64,
    pub txn: Option<TxnMeta>,
    pub access: LockAccess,
    /// What it was last told.
    pub turn: Turn,
    /// It waits only for holders, because its place closed a cycle.
    pub passes: bool,
    pub since: Instant,
    pub changed: Arc<Notify>,
}

impl Waiter {
    fn txn_id(&self) -> Option<TxnId> {
        self.txn.as_ref().map(|txn| txn.id)
    }
}

#[derive(Debug, Default)]
pub(super) struct LockState {
    pub holders: Vec<LockHolder>,
    /// Ordered by `sequence`.
    pub queue: Vec<Waiter>,
    /// The key is in a table. A request that can join its holders then passes those who wait for them, as in PostgreSQL.
    pub is_row: bool,
}

impl LockState {
    /// The turn of a request that arrived as `sequence`, whether or not it stands in the queue.
    pub fn turn_of(&self, sequence: u64, txn: Option<TxnId>, access: LockAccess) -> Turn {
        let passes = self.queue.iter().any(|waiter| waiter.passes && waiter.sequence == sequence);
        let ahead = self.earlier(sequence).map(|waiter| waiter.access.strength()).max().filter(|_| !passes);
        self.turn_behind(ahead.unwrap_or_default(), txn, access)
    }

    /// `ahead` is the most that earlier requests want. A transaction that holds the key, or is the next to, does not queue: those
    /// before it may be waiting for it.
    fn turn_behind(&self, ahead: LockStrength, txn: Option<TxnId>, access: LockAccess) -> Turn {
        let is_held_against = |txn, access| self.holders.iter().any(|holder| holder.is_in_way_of(txn, access));
        let is_privileged = || {
            let head = self.queue.iter().find(|waiter| waiter.access.strength() != LockStrength::None);
            let joins_holders = self.is_row
                && !is_held_against(txn, access)
                && head.is_some_and(|head| is_held_against(head.txn_id(), head.access));
            joins_holders
                || txn.is_some_and(|txn| self.holder(txn).is_some() || head.and_then(Waiter::txn_id) == Some(txn))
        };
        if ahead.conflicts_with(access.strength()) && !is_privileged() {
            Turn::Follow
        } else if is_held_against(txn, access) {
            Turn::Push
        } else {
            Turn::Go
        }
    }

    fn earlier(&self, sequence: u64) -> impl Iterator<Item = &Waiter> {
        self.queue.iter().take_while(move |waiter| waiter.sequence < sequence)
    }

    pub fn holder(&self, txn: TxnId) -> Option<&LockHolder> {
        self.holders.iter().find(|holder| holder.txn.id == txn)
    }

    /// Gives a request its place, or brings that up to date.
    pub fn enqueue(&mut self, waiter: Waiter) {
        match self.queue.binary_search_by_key(&waiter.sequence, |other| other.sequence) {
            Ok(at) => self.queue[at] = Waiter { since: self.queue[at].since, passes: self.queue[at].passes, ..waiter },
            Err(at) => self.queue.insert(at, waiter),
        }
        assert!(self.queue.is_sorted_by(|a, b| a.sequence < b.sequence), "lock_fifo: the queue is out of order");
    }

    /// What is in the way of a request of the queue; `None` when nothing is, or it has no place.
    pub fn blocked(&mut self, sequence: u64, key: &Bytes) -> Option<Blocked> {
        let at = self.queue.iter().position(|waiter| waiter.sequence == sequence)?;
        let (txn, access) = (self.queue[at].txn_id(), self.queue[at].access);
        let turn = self.turn_of(sequence, txn, access);
        self.queue[at].turn = turn;
        if turn == Turn::Go {
            return None;
        }
        let holders: Vec<_> = self.holders.iter().filter(|holder| holder.is_in_way_of(txn, access)).cloned().collect();
        let ahead = self.earlier(sequence).find(|waiter| waiter.access.strength().conflicts_with(access.strength()));
        let ahead = ahead.filter(|_| holders.is_empty()).and_then(|waiter| waiter.txn.clone());
        let changed = self.queue[at].changed.clone();
        Some(Blocked { key: key.clone(), holders, ahead, pushes: turn == Turn::Push, changed })
    }

    /// Wakes those whose turn is another than they were told.
    pub fn wake_changed(&mut self) {
        let mut ahead = LockStrength::None;
        for at in 0..self.queue.len() {
            let heeded = if self.queue[at].passes { LockStrength::None } else { ahead };
            let turn = self.turn_behind(heeded, self.queue[at].txn_id(), self.queue[at].access);
            let waiter = &mut self.queue[at];
            ahead = ahead.max(waiter.access.strength());
            if std::mem::replace(&mut waiter.turn, turn) != turn {
                waiter.changed.notify_one();
            }
        }
    }

    /// See [`super::LockTable::let_pass`].
    pub fn let_pass(&mut self, txn: TxnId) -> bool {
        let mut followers = self.queue.iter_mut().filter(|waiter| waiter.turn == Turn::Follow);
        let Some(waiter) = followers.find(|waiter| waiter.txn_id() == Some(txn)) else { return false };
        waiter.passes = true;
        self.wake_changed();
        true
    }

    pub fn wake_all(&self) {
        self.queue.iter().for_each(|waiter| waiter.changed.notify_one());
    }

    /// The holders, then the waiters, in order. A read outside any transaction, such as an export, has the ID zero.
    pub fn list(&self, key: &Bytes, now: Timestamp) -> impl Iterator<Item = LockInfo> {
        let info = move |txn, strength, granted, since| LockInfo { key: key.clone(), txn, strength, granted, since };
        let held = self.holders.iter().map(move |holder| {
            let since = std::time::Duration::from_nanos(now.wall_ns.saturating_sub(holder.last_active.wall_ns));
            info(holder.txn.id, holder.holding.strength(), true, since)
        });
        let waiting = self.queue.iter().filter(|waiter| waiter.turn != Turn::Go);
        held.chain(waiting.filter_map(move |waiter| {
            let strength = waiter.access.strength();
            let anonymous = (strength == LockStrength::None).then(|| TxnId::from_bytes([0; 16]));
            Some(info(waiter.txn_id().or(anonymous)?, strength, false, waiter.since.elapsed()))
        }))
    }
}
