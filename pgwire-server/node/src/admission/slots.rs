//! Which transactions run and which wait. Pure bookkeeping: the caller supplies the time and the load.
//!
//! A slot only counts a transaction; losing it does not stop the transaction. A holder that starts no statement for longer
//! than the scheduler delay explains is waiting for something other than the CPU: a lock, a commit, an unavailable range,
//! `pg_sleep` or its client. Its slot then goes to the next waiter.
//!
//! Each role has its own queue. The queues take turns in proportion to their weights, by stride scheduling.

use std::collections::BTreeMap;
use std::time::Duration;

use sql::share::{Limit, Share};
use tokio::sync::oneshot;
use tokio::time::Instant;

/// A holder loses its slot after this long without a new statement, plus [`SILENCE_DELAYS`] scheduler delays.
const SILENCE_MIN: Duration = Duration::from_millis(20);
/// How often a short statement may wait for a thread, on all the nodes that it involves.
const SILENCE_DELAYS: u32 = 30;
/// Even a busy transaction loses its slot after this long, so long ones cannot keep short ones out.
const HOLD_MAX: Duration = Duration::from_secs(1);

/// While all running transactions are younger than this, congestion is harmless, and concurrency improves batching.
const QUICK_AGE: Duration = Duration::from_millis(100);
/// Above this scheduler delay the limit falls below its usual value. Transactions would otherwise get slow enough to need
/// heartbeats and to outlast their slots, and both add load.
const SEVERE_DELAY: Duration = Duration::from_millis(12);
/// It falls only while some transaction is this old. Refusals raise the delay too, and fewer slots do not help against them.
const SLOW_AGE: Duration = Duration::from_millis(250);
/// The share of the usual limit that always remains.
const SEVERE_SHARE: f64 = 0.25;
/// The factor by which the limit changes per tick.
const STEP: f64 = 1.02;
/// The same under severe congestion, when ticks are late too.
const SEVERE_STEP: f64 = 1.08;

/// Slots that superusers get at once while other roles fill the node.
const RESERVED_SLOTS: usize = 3;

/// The role that a transaction is charged to.
#[derive(Clone, Copy)]
pub(crate) struct Claimant {
    pub role: u32,
    weight: usize,
    is_superuser: bool,
}

impl Claimant {
    pub fn of(share: &Share) -> Self {
        Claimant { role: share.role, weight: share.limit(Limit::Weight), is_superuser: share.is_superuser }
    }
}

/// See the module. Nobody waits while a slot is free.
pub(super) struct Slots {
    limit: f64,
    /// The limit under moderate congestion.
    usual_limit: f64,
    last_number: u64,
    holders: BTreeMap<u64, Holder>,
    /// By role. None is empty.
    queues: BTreeMap<u32, Queue>,
    /// The pass of the queue that was served last.
    pass: f64,
}

struct Queue {
    /// The queue with the lowest is served next. Each admission adds the inverse of the role's weight.
    pass: f64,
    /// By number, which is arrival order. A connection has at most one, so `max_connections` bounds them.
    waiters: BTreeMap<u64, Waiter>,
}

struct Holder {
    is_superuser: bool,
    admitted: Instant,
    renewed: Instant,
}

struct Waiter {
    claimant: Claimant,
    arrived: Instant,
    max_wait: Option<Duration>,
    /// Dropped unsent to refuse the transaction.
    admit: oneshot::Sender<()>,
}

impl Slots {
    pub fn new(usual_limit: usize) -> Self {
        let usual_limit = usual_limit as f64;
        Slots {
            limit: usual_limit,
            usual_limit,
            last_number: 0,
            holders: BTreeMap::new(),
            queues: BTreeMap::new(),
            pass: 0.0,
        }
    }

    pub fn waiting(&self) -> usize {
        self.queues.values().map(|queue| queue.waiters.len()).sum()
    }

    /// Enters a transaction. Returns its number and, unless a slot was free, the channel that tells its fate.
    pub fn arrive(
        &mut self,
        claimant: Claimant,
        now: Instant,
        max_wait: Option<Duration>,
    ) -> (u64, Option<oneshot::Receiver<()>>) {
        self.last_number += 1;
        let number = self.last_number;
        if self.has_free_slot() || (claimant.is_superuser && self.has_reserved_slot()) {
            self.holders.insert(number, Holder { is_superuser: claimant.is_superuser, admitted: now, renewed: now });
            return (number, None);
        }

        let (admit, turn) = oneshot::channel();
        let pass = self.pass + 1.0 / claimant.weight as f64;
        let queue = self.queues.entry(claimant.role).or_insert_with(|| Queue { pass, waiters: BTreeMap::new() });
        queue.waiters.insert(number, Waiter { claimant, arrived: now, max_wait, admit });
        (number, Some(turn))
    }

    pub fn renew(&mut self, number: u64, now: Instant) {
        if let Some(holder) = self.holders.get_mut(&number) {
            holder.renewed = now;
        }
    }

    pub fn leave(&mut self, role: u32, number: u64, now: Instant) {
        if self.holders.remove(&number).is_none()
            && let Some(queue) = self.queues.get_mut(&role)
        {
            queue.waiters.remove(&number);
            self.queues.retain(|_, queue| !queue.waiters.is_empty());
        }
        self.fill(now);
    }

    /// Adjusts the limit, takes back expired slots and refuses overdue waiters.
    pub fn tick(&mut self, now: Instant, is_congested: bool, scheduler_delay: Duration) {
        // Not an average age, which admitting more transactions would lower.
        let oldest_age = self.holders.values().next().map_or(Duration::ZERO, |holder| now - holder.admitted);
        let must_limit = is_congested && oldest_age > QUICK_AGE;
        let is_severe = must_limit && oldest_age > SLOW_AGE && scheduler_delay > SEVERE_DELAY;
        let step = if is_severe { SEVERE_STEP } else { STEP };
        let target = match must_limit {
            true if is_severe => self.usual_limit * SEVERE_SHARE,
            true => self.usual_limit,
            false if self.queues.is_empty() => self.limit.max(self.usual_limit),
            false => f64::INFINITY,
        };
        self.limit = target.clamp(self.limit / step, self.limit * step);

        let silence_max = SILENCE_MIN + scheduler_delay * SILENCE_DELAYS;
        self.holders.retain(|_, holder| now - holder.renewed < silence_max && now - holder.admitted < HOLD_MAX);
        self.queues.retain(|_, queue| {
            queue.waiters.retain(|_, waiter| waiter.max_wait.is_none_or(|max_wait| now - waiter.arrived < max_wait));
            !queue.waiters.is_empty()
        });
        self.fill(now);
    }

    fn has_free_slot(&self) -> bool {
        (self.holders.len() as f64) < self.limit
    }

    fn has_reserved_slot(&self) -> bool {
        let taken = self.holders.values().filter(|holder| holder.is_superuser).take(RESERVED_SLOTS).count();
        taken < RESERVED_SLOTS.min(self.holders.len())
    }

    /// The next queue's oldest waiter, or its newest once the oldest has used half of its time. Some will be refused either way
    /// then, and arrival order would make all the others wait almost as long.
    fn next_waiter(&mut self, now: Instant) -> Option<(u64, Waiter)> {
        let queue = self.queues.values_mut().min_by(|left, right| left.pass.total_cmp(&right.pass))?;
        let oldest = queue.waiters.values().next()?;
        let is_shedding = oldest.max_wait.is_some_and(|max_wait| now - oldest.arrived > max_wait / 2);
        let (number, waiter) = if is_shedding { queue.waiters.pop_last()? } else { queue.waiters.pop_first()? };

        self.pass = queue.pass;
        queue.pass += 1.0 / waiter.claimant.weight as f64;
        if queue.waiters.is_empty() {
            self.queues.remove(&waiter.claimant.role);
        }
        Some((number, waiter))
    }

    fn fill(&mut self, now: Instant) {
        while self.has_free_slot()
            && let Some((number, waiter)) = self.next_waiter(now)
        {
            if waiter.admit.send(()).is_ok() {
                self.holders
                    .insert(number, Holder { is_superuser: waiter.claimant.is_superuser, admitted: now, renewed: now });
            }
        }
    }
}

#[cfg(test)]
mod tests;
