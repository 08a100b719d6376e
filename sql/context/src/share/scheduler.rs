//! Divides a node's CPU time between the roles that compete for it. Pure bookkeeping: the caller supplies the time.
//!
//! ```text
//!   used     ──────────────┬────┬────┬────▶   grows by each slice of work, whose ticket is the new total
//!   granted  ─────────▶    ▲ the next worker goes on when `granted`, which grows at the role's rate, gets here
//! ```
//!
//! So a role's workers take turns, and on average only `rate` of them are runnable, however many there are. The run queues
//! stay short for other roles. A ticket is no permit, so a worker that blocks does not stall the queue.
//!
//! Rates follow weighted max-min fairness. A role's demand is estimated well above its use, so that it can grow. It includes
//! the time spent waiting for a CPU, since a starved role uses next to nothing.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// How often the rates are recomputed.
const PLAN_INTERVAL: Duration = Duration::from_millis(20);
/// The time over which a role's use is averaged.
const AVERAGE_SPAN: Duration = Duration::from_millis(200);
/// The same for its waits, of which a starved role reports few.
const WAIT_SPAN: Duration = Duration::from_secs(1);
/// How long a role competes after its last work. A starved role works rarely.
const ACTIVE_FOR: Duration = Duration::from_secs(3);
/// The unused time that a role can save up, for each CPU of its rate. It makes up for late timers.
const CREDIT_MAX: Duration = Duration::from_millis(5);
/// The fraction of the CPUs that one role leaves free for its competitors, however little they use.
const STANDBY: f64 = 0.1;
/// A role's demand exceeds its use by this multiple of it, but by at most one CPU.
const GROWTH: f64 = 3.0;
/// The fraction of its nominal share that a role keeps, however little CPU time the node's SQL work gets.
const SHARE_MIN: f64 = 0.4;
/// A role with this many statements waiting, on average, is starved.
const FULL_PRESSURE: f64 = 0.5;
/// The lowest rate, in CPUs.
const RATE_MIN: f64 = 0.05;

/// A place in a role's queue.
pub(crate) type Ticket = Duration;

#[derive(Debug)]
pub(crate) struct Scheduler {
    cpus: f64,
    /// The only active role, or 0.
    sole_role: AtomicU32,
    /// Not parking_lot's, which would hand the lock to sleeping query threads of low priority while sessions wait.
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    active: BTreeMap<u32, Account>,
    planned_at: Option<Instant>,
    /// The work of all roles. A new account starts here, above every ticket of the role's former account.
    total: Duration,
}

#[derive(Debug)]
struct Account {
    weight: f64,
    used: Duration,
    used_when_planned: Duration,
    granted: Duration,
    seen_at: Instant,
    /// The recent use, in CPUs.
    average: f64,
    /// How many of its statements have recently waited for a CPU, on average.
    waiting: f64,
    /// In CPUs; `None` without competitors.
    rate: Option<f64>,
}

impl Scheduler {
    pub fn new(cpus: usize) -> Self {
        Scheduler { cpus: cpus as f64, sole_role: AtomicU32::new(0), state: Mutex::default() }
    }

    /// Whether another role is active. Takes no lock.
    pub fn has_competitor(&self, role: u32) -> bool {
        self.sole_role.load(Ordering::Relaxed) != role
    }

    /// Records work. Returns the worker's ticket, unless the role has no competitor.
    pub fn charge(&self, role: u32, weight: usize, worked: Duration, now: Instant) -> Option<Ticket> {
        let mut state = self.lock();
        let start = state.total;
        let is_new = !state.active.contains_key(&role);
        state.total += worked;

        let account = state.active.entry(role).or_insert_with(|| Account::new(start, now));
        account.weight = weight as f64;
        account.used += worked;
        account.advance(now);
        let ticket = account.rate.map(|_| account.used);

        self.plan(&mut state, now, is_new);
        ticket
    }

    /// Records time for which a statement was runnable but did not run.
    pub fn note_wait(&self, role: u32, waited: Duration) {
        if let Some(account) = self.lock().active.get_mut(&role) {
            account.waiting += waited.div_duration_f64(WAIT_SPAN);
        }
    }

    /// The time until a ticket is due at the current rate; `None` if it is due.
    pub fn delay(&self, role: u32, ticket: Ticket, now: Instant) -> Option<Duration> {
        let mut state = self.lock();
        self.plan(&mut state, now, false);

        let account = state.active.get_mut(&role)?;
        account.advance(now);
        Some(ticket.checked_sub(account.granted)?.div_f64(account.rate?)).filter(|delay| !delay.is_zero())
    }

    /// A competing role's recent use and its rate.
    pub fn cpus_of(&self, role: u32, now: Instant) -> Option<(f64, f64)> {
        let mut state = self.lock();
        self.plan(&mut state, now, false);
        state.active.get(&role).and_then(|account| Some((account.average, account.rate?)))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn plan(&self, state: &mut State, now: Instant, is_forced: bool) {
        let elapsed = now - *state.planned_at.get_or_insert(now);
        if elapsed < PLAN_INTERVAL && !is_forced {
            return;
        }
        state.planned_at = state.planned_at.max(Some(now));
        state.active.retain(|_, account| now - account.seen_at < ACTIVE_FOR);

        for account in state.active.values_mut() {
            let worked = account.used - std::mem::replace(&mut account.used_when_planned, account.used);
            account.average = (AVERAGE_SPAN.mul_f64(account.average) + worked).div_duration_f64(AVERAGE_SPAN + elapsed);
            account.waiting *= WAIT_SPAN.div_duration_f64(WAIT_SPAN + elapsed);
            account.rate = None;
        }

        let sole_role = state.active.keys().next().copied().filter(|_| state.active.len() == 1);
        self.sole_role.store(sole_role.unwrap_or(0), Ordering::Relaxed);
        if sole_role.is_none() {
            assign_rates(self.cpus, state.active.values_mut().collect());
        }
    }
}

impl Account {
    fn new(start: Duration, now: Instant) -> Self {
        Account {
            weight: 1.0,
            used: start,
            used_when_planned: start,
            granted: start,
            seen_at: now,
            average: 0.0,
            waiting: 0.0,
            rate: None,
        }
    }

    fn advance(&mut self, now: Instant) {
        self.granted = match self.rate {
            Some(rate) => (self.granted + (now - self.seen_at).mul_f64(rate)).min(self.used + CREDIT_MAX.mul_f64(rate)),
            None => self.used,
        };
        self.seen_at = self.seen_at.max(now);
    }

    fn runnable(&self) -> f64 {
        self.average + self.waiting
    }

    fn demand(&self) -> f64 {
        self.runnable() + (self.runnable() * GROWTH).min(1.0)
    }
}

fn assign_rates(cpus: f64, mut accounts: Vec<&mut Account>) {
    let capacity = cpus * (1.0 - STANDBY);
    let total_weight: f64 = accounts.iter().map(|account| account.weight).sum();
    let total_runnable: f64 = accounts.iter().map(|account| account.runnable()).sum();

    // Modest demands are met first, and what they leave goes to the others.
    accounts.sort_by(|left, right| (left.demand() / left.weight).total_cmp(&(right.demand() / right.weight)));
    let (mut unassigned, mut weight_left) = (capacity, total_weight);
    let mut parts = Vec::with_capacity(accounts.len());
    for account in &accounts {
        let part = account.demand().min(unassigned * account.weight / weight_left);
        unassigned -= part;
        weight_left -= account.weight;
        parts.push(part);
    }

    let total_use: f64 = accounts.iter().map(|account| account.average).sum();
    let mut by_use = Vec::from_iter(accounts.into_iter().zip(parts));
    by_use.sort_by(|(left, _), (right, _)| (left.average / left.weight).total_cmp(&(right.average / right.weight)));

    // How much the roles that use less than the next one wait, from 0 to 1.
    let mut pressure: f64 = 0.0;
    for (account, part) in by_use {
        let by_weight = cpus * account.weight / total_weight;
        // The estimated demands of many small roles would otherwise keep most of a large node idle.
        let idle = capacity - (total_runnable - account.runnable()) - 1.0;
        let nominal = (part + unassigned).max(by_weight).max(idle);

        // Replication and other processes take CPU time too. Under pressure, the roles divide what they really get.
        let actual = nominal * (total_use / cpus).clamp(SHARE_MIN, 1.0);
        account.rate = Some((nominal + (actual - nominal) * pressure).clamp(RATE_MIN, capacity));
        pressure = pressure.max(account.waiting / FULL_PRESSURE).min(1.0);
    }
}

#[cfg(test)]
mod tests;
