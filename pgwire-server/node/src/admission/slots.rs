//! Which transactions run and which wait. Pure bookkeeping: the caller supplies the time and the load.
//!
//! A slot only counts a transaction; losing it does not stop the transaction. A holder that starts no statement for longer
//! than the scheduler delay explains is waiting for something other than the CPU: a lock, a commit, an unavailable range,
//! `pg_sleep` or its client. Its slot then goes to the next waiter.
//!
//! Each role has its own queue, and is entitled to a part of the slots by its weight. It gets those even while other roles
//! hold all slots, because their transactions may be much longer than its own.
//!
//! A long queue is served newest first. In arrival order every transaction would wait for the whole queue, and all answers
//! would be late. [`Patience`] bounds how long a waiter can be passed. Waiters with and without a `max_wait` take
//! turns in a long queue, since a flood from one kind of client would otherwise shut out the other kind.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use sql::Timeouts;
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

/// A queue counts as long once its oldest waiter has waited this long, unless that waiter has a `max_wait`.
const LONG_WAIT: Duration = Duration::from_millis(200);

/// How long a transaction may wait.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Patience {
    /// It is refused after this long.
    pub max_wait: Option<Duration>,
    /// After this long, later transactions no longer pass it.
    pub max_bypass: Duration,
}

impl Patience {
    pub fn of(timeouts: &Timeouts, role_limit: Option<Duration>) -> Self {
        // The other half is for the waiters that are due before it, and for its own work.
        let limits =
            [timeouts.statement, timeouts.transaction, role_limit].into_iter().flatten().map(|limit| limit / 2);
        let max_bypass = limits.fold(timeouts.admission_bypass.unwrap_or_default(), Duration::min);
        Patience { max_wait: timeouts.admission, max_bypass }
    }
}

/// The role that a transaction is charged to.
#[derive(Clone, Copy)]
pub(crate) struct Claimant {
    pub role: u32,
    weight: usize,
}

impl Claimant {
    pub fn of(share: &Share) -> Self {
        Claimant { role: share.role, weight: share.limit(Limit::Weight) }
    }
}

/// See the module. Nobody waits while a slot is free.
pub(super) struct Slots {
    limit: f64,
    /// The limit under moderate congestion.
    usual_limit: f64,
    last_number: u64,
    holders: BTreeMap<u64, Holder>,
    /// By role, for those that hold a slot or wait.
    queues: BTreeMap<u32, Queue>,
}

#[derive(Default)]
struct Queue {
    weight: f64,
    held: usize,
    /// By number, which is arrival order. A connection has at most one, so `max_connections` bounds them.
    waiters: BTreeMap<u64, Waiter>,
    /// The waiters that may no longer be passed, as of the last tick. Some may have left since.
    due: BTreeSet<u64>,
    /// The waiters without and with a `max_wait`. Some may have left since the last tick.
    by_kind: [BTreeSet<u64>; 2],
    /// The index of the kind that was served last.
    last_kind: usize,
}

struct Holder {
    role: u32,
    admitted: Instant,
    renewed: Instant,
}

struct Waiter {
    arrived: Instant,
    patience: Patience,
    /// Dropped unsent to refuse the transaction.
    admit: oneshot::Sender<()>,
}

impl Slots {
    pub fn new(usual_limit: usize) -> Self {
        let usual_limit = usual_limit as f64;
        Slots { limit: usual_limit, usual_limit, last_number: 0, holders: BTreeMap::new(), queues: BTreeMap::new() }
    }

    pub fn waiting(&self) -> usize {
        self.queues.values().map(|queue| queue.waiters.len()).sum()
    }

    /// Enters a transaction. Returns its number and, unless a slot was free, the channel that tells its fate.
    pub fn arrive(
        &mut self,
        claimant: Claimant,
        now: Instant,
        patience: Patience,
    ) -> (u64, Option<oneshot::Receiver<()>>) {
        self.last_number += 1;
        let number = self.last_number;
        self.queues.entry(claimant.role).or_default().weight = claimant.weight as f64;
        if self.has_slot_for(claimant.role) {
            self.hold(claimant.role, number, now);
            return (number, None);
        }

        let (admit, turn) = oneshot::channel();
        let queue = self.queues.entry(claimant.role).or_default();
        queue.waiters.insert(number, Waiter { arrived: now, patience, admit });
        queue.by_kind[usize::from(patience.max_wait.is_some())].insert(number);
        (number, Some(turn))
    }

    pub fn renew(&mut self, number: u64, now: Instant) {
        if let Some(holder) = self.holders.get_mut(&number) {
            holder.renewed = now;
        }
    }

    pub fn leave(&mut self, role: u32, number: u64, now: Instant) {
        if let Some(queue) = self.queues.get_mut(&role) {
            queue.held -= usize::from(self.holders.remove(&number).is_some());
            queue.waiters.remove(&number);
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
            false if self.waiting() == 0 => self.limit.max(self.usual_limit),
            false => f64::INFINITY,
        };
        self.limit = target.clamp(self.limit / step, self.limit * step);

        let silence_max = SILENCE_MIN + scheduler_delay * SILENCE_DELAYS;
        self.holders.retain(|_, holder| {
            let is_kept = now - holder.renewed < silence_max && now - holder.admitted < HOLD_MAX;
            if !is_kept && let Some(queue) = self.queues.get_mut(&holder.role) {
                queue.held -= 1;
            }
            is_kept
        });
        for queue in self.queues.values_mut() {
            queue.expire(now);
        }
        self.fill(now);
    }

    fn has_slot_for(&self, role: u32) -> bool {
        let total_weight = || self.queues.values().map(|queue| queue.weight).sum::<f64>();
        (self.holders.len() as f64) < self.limit
            || self.queues.get(&role).is_some_and(|queue| queue.usage() < self.limit / total_weight())
    }

    fn hold(&mut self, role: u32, number: u64, now: Instant) {
        self.queues.entry(role).or_default().held += 1;
        self.holders.insert(number, Holder { role, admitted: now, renewed: now });
    }

    /// The waiting role that holds the fewest slots for its weight.
    fn next_role(&self) -> Option<u32> {
        let waiting = self.queues.iter().filter(|(_, queue)| !queue.waiters.is_empty());
        waiting.min_by(|(_, left), (_, right)| left.usage().total_cmp(&right.usage())).map(|(role, _)| *role)
    }

    fn fill(&mut self, now: Instant) {
        while let Some(role) = self.next_role().filter(|role| self.has_slot_for(*role))
            && let Some((number, waiter)) = self.queues.get_mut(&role).and_then(|queue| queue.next_waiter(now))
        {
            if waiter.admit.send(()).is_ok() {
                self.hold(role, number, now);
            }
        }
        self.queues.retain(|_, queue| queue.held > 0 || !queue.waiters.is_empty());
    }
}

impl Queue {
    fn usage(&self) -> f64 {
        self.held as f64 / self.weight
    }

    /// Refuses the waiters that are past their `max_wait`, and notes those that may no longer be passed.
    fn expire(&mut self, now: Instant) {
        self.waiters
            .retain(|_, waiter| waiter.patience.max_wait.is_none_or(|max_wait| now - waiter.arrived < max_wait));
        for numbers in &mut self.by_kind {
            numbers.retain(|number| self.waiters.contains_key(number));
        }

        // One that is about to be refused is better left to that.
        let is_due = |Waiter { arrived, patience, .. }: &Waiter| {
            now - *arrived >= patience.max_bypass
                && patience.max_wait.is_none_or(|max_wait| patience.max_bypass < max_wait)
        };
        self.due = self.waiters.iter().filter(|(_, waiter)| is_due(waiter)).map(|(number, _)| *number).collect();
    }

    fn next_waiter(&mut self, now: Instant) -> Option<(u64, Waiter)> {
        let Waiter { arrived, patience, .. } = self.waiters.values().next()?;
        if now - *arrived <= patience.max_wait.map_or(LONG_WAIT, |max_wait| max_wait / 2) {
            return self.waiters.pop_first();
        }
        let due = std::iter::from_fn(|| self.due.pop_first()).find_map(|number| self.waiters.remove_entry(&number));
        due.or_else(|| self.pop_newest(1 - self.last_kind)).or_else(|| self.pop_newest(self.last_kind))
    }

    fn pop_newest(&mut self, kind: usize) -> Option<(u64, Waiter)> {
        let mut newest_first = std::iter::from_fn(|| self.by_kind[kind].pop_last());
        let newest = newest_first.find_map(|number| self.waiters.remove_entry(&number))?;
        self.last_kind = kind;
        Some(newest)
    }
}

#[cfg(test)]
mod tests;
