//! The maintenance loop: looks after the ranges this node leads, and after replicas that may have been removed unheard.
//!
//! ```text
//!   event or tick ─▶ each range led here, not yet in process:   anything to do? ─▶ a task of the replicate queue
//!                                                                nothing, and idle? ─▶ it hibernates
//!                    each replica that does not lead, now and then ─▶ is it still a member?
//!                    each replica ─▶ lets go of what was read long ago
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use clock::Timestamp;
use parking_lot::Mutex;

use super::learners::Learners;
use super::{Shared, replicate_queue};
use crate::directory;
use crate::keys;
use crate::placement::{Action, ClusterView, Decision, Openings, RangeView, Shares};
use crate::replica::Proposer;
use crate::store::Held;
use crate::zone::Survival;

/// At most so many times `replica_silent_after_ms` pass between a replica's questions whether it is a member.
const ASK_RARELY: u32 = 12;

/// How long a period lasts in which each leader moves its share of copies and leases. Nodes count them by their clocks, which agree well
/// enough.
const PERIOD_NS: u64 = 5_000_000_000;

/// How long the loop rests after a look, for each range that it looked at.
const REST_A_RANGE: Duration = Duration::from_micros(400);

/// So many decisions are remembered of each range.
const PAST_MAX: usize = 16;

/// How long a leaseholder remembers key by key what it served, in nanoseconds. Only transactions older than that are pushed by what
/// is forgotten. A range remembers many thousands of keys, and a node has many ranges.
const READS_KEPT_NS: u64 = 10_000_000_000;

/// What the loop remembers between rounds.
pub(super) struct Maintenance {
    state: Mutex<State>,
    /// Held by the one sweep that runs at a time.
    sweep_turn: tokio::sync::Mutex<()>,
    /// A permit for each lease transfer that may be under way.
    pub(super) lease_transfers: tokio::sync::Semaphore,
}

#[derive(Default)]
struct State {
    /// Ranges that a task is at.
    in_process: BTreeSet<u64>,
    /// Ranges whose sweep is running or waiting for its turn.
    sweeping: BTreeSet<u64>,
    /// The generation of each range's descriptor that the directory was seen to have, and when.
    entered: BTreeMap<u64, (u64, Timestamp)>,
    /// When each range was last looked through for garbage.
    collected: BTreeMap<u64, Timestamp>,
    /// When each replica that does not lead asks next whether it is still a member, and how long it waits then.
    asks: BTreeMap<u64, (Timestamp, Duration)>,
    /// Since when each range that could be merged is small and cold.
    cold: BTreeMap<u64, Timestamp>,
    /// Where the log of each range that could hibernate ends, and since when.
    still: BTreeMap<u64, (u64, Timestamp)>,
    /// The latest term in which each range's lease was to move while a voter was silent, and since when.
    transfer_wanted: BTreeMap<u64, (u64, Timestamp)>,
    /// How the learners of ranges led here do.
    learners: Learners,
    /// What is left of this node's share of moves, and of which period it is.
    shares: (u64, Shares),
    /// How many actions of each kind this node has begun.
    actions: BTreeMap<&'static str, u64>,
    /// What was decided lately about each range, oldest first.
    past: BTreeMap<u64, VecDeque<PastDecision>>,
}

/// What was decided about a range, and begun.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct PastDecision {
    pub at: Timestamp,
    pub decision: Decision,
}

impl Maintenance {
    pub(super) fn new(lease_transfers_max: usize) -> Self {
        let lease_transfers = tokio::sync::Semaphore::new(lease_transfers_max);
        Maintenance { state: Mutex::default(), sweep_turn: tokio::sync::Mutex::default(), lease_transfers }
    }

    /// Forgets ranges of which there is no replica here any more.
    pub(super) fn keep_only(&self, is_held: impl Fn(u64) -> bool) {
        let mut state = self.state.lock();
        state.entered.retain(|range, _| is_held(*range));
        state.collected.retain(|range, _| is_held(*range));
        state.cold.retain(|range, _| is_held(*range));
        state.still.retain(|range, _| is_held(*range));
        state.transfer_wanted.retain(|range, _| is_held(*range));
        state.asks.retain(|range, _| is_held(*range));
        state.past.retain(|range, _| is_held(*range));
    }

    /// A range's log ends at this index now: since when it does.
    pub(super) fn still_since(&self, range_id: u64, index: u64, now: Timestamp) -> Timestamp {
        unchanged_since(&mut self.state.lock().still, range_id, index, now)
    }

    /// When this was first called for a range in this term.
    pub(super) fn transfer_wanted_since(&self, range_id: u64, term: u64, now: Timestamp) -> Timestamp {
        unchanged_since(&mut self.state.lock().transfer_wanted, range_id, term, now)
    }

    /// Whether the directory is known to have this generation, as of lately.
    pub(super) fn is_entered(&self, range_id: u64, generation: u64, not_before: Timestamp) -> bool {
        let state = self.state.lock();
        state.entered.get(&range_id).is_some_and(|(known, at)| *known >= generation && *at >= not_before)
    }

    /// The directory has this generation.
    pub(super) fn enter(&self, range_id: u64, generation: u64, now: Timestamp) {
        self.state.lock().entered.insert(range_id, (generation, now));
    }

    /// Whether it is time to look for garbage; if so, it is taken for done.
    pub(super) fn take_collection(&self, range_id: u64, now: Timestamp, interval: Duration) -> bool {
        let mut state = self.state.lock();
        let last = *state.collected.entry(range_id).or_insert(now);
        let is_due = last.plus(interval) <= now;
        if is_due {
            state.collected.insert(range_id, now);
        }
        is_due
    }

    /// A range is small and cold now: since when it is.
    pub(super) fn cold_since(&self, range_id: u64, now: Timestamp) -> Timestamp {
        *self.state.lock().cold.entry(range_id).or_insert(now)
    }

    /// How long a range has been cold is counted anew.
    pub(super) fn forget_cold(&self, range_id: u64) {
        self.state.lock().cold.remove(&range_id);
    }

    /// Takes note of what is being done about a range.
    pub(super) fn note(&self, range_id: u64, at: Timestamp, decision: Decision) {
        let mut state = self.state.lock();
        *state.actions.entry(decision.action.word()).or_default() += 1;
        let past = state.past.entry(range_id).or_default();
        if past.len() == PAST_MAX {
            past.pop_front();
        }
        past.push_back(PastDecision { at, decision });
    }

    /// How many actions of each kind this node has begun.
    pub(super) fn actions(&self) -> BTreeMap<&'static str, u64> {
        self.state.lock().actions.clone()
    }

    /// What was done about a range lately, oldest first.
    pub(super) fn past(&self, range_id: u64) -> Vec<PastDecision> {
        self.state.lock().past.get(&range_id).map(|past| past.iter().cloned().collect()).unwrap_or_default()
    }

    /// Lets somebody look at what is remembered of learners.
    pub(super) fn with_learners<T>(&self, look: impl FnOnce(&mut Learners) -> T) -> T {
        look(&mut self.state.lock().learners)
    }

    /// Whether it is time for a replica that no quorum follows to ask after its membership: soon after its start, then
    /// ever more rarely. A replica cannot tell a leader that fell silent from one that has nothing to say to it.
    fn take_asking(&self, range_id: u64, now: Timestamp, patience: Duration, waits: RangeInclusive<Duration>) -> bool {
        let mut state = self.state.lock();
        let (at, wait) = state.asks.entry(range_id).or_insert((now.plus(patience), patience));
        *at = (*at).min(now.plus(*waits.end()));
        let is_due = *at <= now;
        if is_due {
            *wait = (*wait * 2).clamp(*waits.start(), *waits.end());
            *at = now.plus(*wait);
        }
        is_due
    }
}

/// Notes a range's current value, and returns since when it has had it.
fn unchanged_since(
    known: &mut BTreeMap<u64, (u64, Timestamp)>,
    range_id: u64,
    value: u64,
    now: Timestamp,
) -> Timestamp {
    let entry = known.entry(range_id).or_insert((value, now));
    if entry.0 != value {
        *entry = (value, now);
    }
    entry.1
}

impl Shared {
    /// This node's idea of now, without moving the clock.
    pub(super) fn wall_now(&self) -> Timestamp {
        Timestamp::new(self.hlc.interval().latest_ns, 0)
    }

    /// Where this node may still move something in this period; nowhere before what the last period's moves did shows in what nodes say
    /// of themselves.
    pub(super) fn openings(&self, cluster: &ClusterView) -> Arc<Openings> {
        self.with_shares(cluster, |shares| Arc::new(shares.openings())).unwrap_or_default()
    }

    /// Takes a move out of this node's share; `false` when another range took the last one.
    pub(super) fn take_move(&self, cluster: &ClusterView, range: &RangeView, action: &Action) -> bool {
        self.with_shares(cluster, |shares| shares.take(action, range, cluster)).unwrap_or(false)
    }

    fn with_shares<T>(&self, cluster: &ClusterView, look: impl FnOnce(&mut Shares) -> T) -> Option<T> {
        let now_ns = self.wall_now().wall_ns;
        let period = now_ns / PERIOD_NS;
        let quiet_ns = 2_000_000 * self.settings.liveness_interval_ms;
        if now_ns % PERIOD_NS < quiet_ns.min(PERIOD_NS / 2) {
            return None;
        }
        let mut state = self.maintenance.state.lock();
        if state.shares.0 != period {
            state.shares = (period, Shares::of(cluster, self.identity.node_id, period));
        }
        Some(look(&mut state.shares.1))
    }

    fn look_at_all(self: &Arc<Self>) {
        let cluster = self.registry.view();
        let openings = self.openings(&cluster);
        for (range_id, held) in self.store.awake() {
            self.age_replica(&held);
            self.sweep_if_due(&held);
            if held.log.leader_term().is_none() {
                self.maintenance.with_learners(|learners| learners.forget(range_id));
                let lease = held.replica.lease();
                if lease.is_leader_lease || lease.expiration > self.wall_now() {
                    // What another replica serves is not known here.
                    self.maintenance.forget_cold(range_id);
                }
            } else if self.lead_change(&held.replica.descriptor()).is_some() {
                self.spawn_for(&held, |shared, held| async move { shared.change_lead(&held).await });
            } else if replicate_queue::has_something_to_do(self, &held, &cluster, &openings) {
                self.spawn_for(&held, |shared, held| async move { replicate_queue::process(&shared, &held).await });
            } else if let Some(index) = self.hibernation_due(&held) {
                self.spawn_for(&held, |shared, held| async move { shared.hibernate(&held, index).await });
            }
            self.look_after_membership(&held, Duration::ZERO);
        }
    }

    /// Lets a replica forget old reads, take in the load since the last look, and know how large it may grow.
    pub(super) fn age_replica(&self, held: &Held) {
        let now = self.wall_now();
        held.replica.forget_reads_before(Timestamp::new(now.wall_ns.saturating_sub(READS_KEPT_NS), 0));
        self.store.note_if_global(held);
        held.replica.measure_load(now, &self.registry.cluster().get());
        if let Some(zones) = self.zones.get() {
            let zone = zones.at(&held.replica.descriptor().start);
            held.replica.set_max_bytes(zone.range_max_bytes);
            // Elections between regions take longer, which leaves less time to wait for the lease.
            held.replica.prefer_short_leases(zone.survival_goal == Some(Survival::Region));
        }
    }

    /// Has a replica index its deleted keys, if it has many new ones.
    fn sweep_if_due(self: &Arc<Self>, held: &Held) {
        let range_id = held.replica.range_id();
        if !held.replica.is_sweep_due() || !self.maintenance.state.lock().sweeping.insert(range_id) {
            return;
        }
        let (shared, replica) = (self.clone(), held.replica.clone());
        self.tasks.spawn("sweep", async move {
            let _turn = shared.maintenance.sweep_turn.lock().await;
            if let Err(error) = replica.sweep().await {
                tracing::debug!(range_id, %error, "failed to index deleted keys");
            }
            shared.maintenance.state.lock().sweeping.remove(&range_id);
        });
    }

    /// Starts a task for a range, unless one is at it.
    pub(super) fn spawn_for<F>(self: &Arc<Self>, held: &Held, work: impl FnOnce(Arc<Shared>, Held) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let range_id = held.replica.range_id();
        if self.maintenance.state.lock().in_process.insert(range_id) {
            let (shared, work) = (self.clone(), Box::pin(work(self.clone(), held.clone())));
            self.tasks.spawn("range maintenance", async move {
                work.await;
                shared.maintenance.state.lock().in_process.remove(&range_id);
            });
        }
    }

    /// Has a replica ask whether it is a member, if that is due; then not again for `rest` at least. Answers whether it asks.
    pub(super) fn look_after_membership(self: &Arc<Self>, held: &Held, rest: Duration) -> bool {
        let patience = Duration::from_millis(self.settings.replica_silent_after_ms);
        // One that leads in its own eyes only was perhaps removed by what it could not see committed.
        if held.log.heard_quorum_within(patience) {
            return false;
        }
        // A frozen one that was left behind is in the way of whoever has its keys now.
        let longest = if held.replica.descriptor().freeze.is_some() { patience } else { patience * ASK_RARELY };
        let is_due =
            self.maintenance.take_asking(held.replica.range_id(), self.wall_now(), patience, rest..=longest.max(rest));
        if is_due {
            let (shared, held) = (self.clone(), held.clone());
            self.tasks.spawn("membership", async move { shared.ask_membership(&held).await });
        }
        is_due
    }

    /// A replica that hears nobody, or leads nobody, may have been removed or merged away without being told: the directory knows, and of the
    /// first range the other nodes.
    async fn ask_membership(&self, held: &Held) {
        let mut own = held.replica.descriptor();
        let timeout_ms = self.settings.liveness_interval_ms;
        if own.range_id == directory::FIRST_RANGE_ID {
            // Not what this node knows: as long as the leaseholder that it knows answers, that may be as old as its replica.
            if let Some(first) = self.router.first_range_anew(Duration::from_millis(timeout_ms)).await {
                self.store.told_of_removal(&first);
            }
            return;
        }
        if !own.is_initialized() {
            // It was to be sent its data, and does not know where in the directory it stands.
            let Ok(Some(entry)) = directory::find(&*self.router, own.range_id, timeout_ms).await else { return };
            self.store.told_of_removal(&entry);
            own = entry;
        }
        let entries = directory::lookup(&*self.router, keys::meta_scan_start(&own.start), timeout_ms).await;
        for entry in entries.iter().flatten() {
            if entry.supersedes(&own) {
                self.store.told_of_merge(own.range_id);
            }
            // Its neighbours, too: a node that was away for long has lost many.
            if self
                .store
                .held(entry.range_id)
                .is_some_and(|held| held.replica.descriptor().generation < entry.generation)
            {
                self.store.told_of_removal(entry);
            }
        }
    }
}

/// The loop: at each event, and at each tick.
pub(super) async fn run(shared: Arc<Shared>) {
    let tick = Duration::from_millis(shared.settings.placement_interval_ms);
    loop {
        shared.look_at_all();
        // Events come in bursts, and a look takes as long as there are ranges.
        tokio::time::sleep(REST_A_RANGE * u32::try_from(shared.store.count_awake()).unwrap_or(u32::MAX)).await;
        // A tick is as good as an event.
        let _ = tokio::time::timeout(tick, shared.store.changed.notified()).await;
    }
}
