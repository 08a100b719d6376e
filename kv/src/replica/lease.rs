//! Getting, keeping and giving up the lease.
//!
//! ```text
//!   request at ts ─▶ ts below what may be served? ─ yes ─▶ go on (and extend in the background past half the lease)
//!                        │ no
//!                        ├ leader, lease ours in this term ─▶ extend
//!                        ├ leader, lease ours otherwise    ─▶ new sequence at once, start = Hlc::now()
//!                        ├ leader, another's lease         ─▶ wait until earliest > expiration, then new sequence
//!                        └ not leader                      ─▶ redirect
//! ```
//!
//! One change is proposed at a time; everyone who needs it waits for it. While a change by this holder is on its way,
//! nothing at or above its start is served under the former sequence; a transfer once proposed stops service for good.
//!
//! To extend thousands of leases through their logs would take all of a node's time. So the lease of a range of rows whose group is
//! quiescent becomes a leader lease, which costs nothing to keep, and up to its duration more to take over:
//!
//! ```text
//!   holder       a quorum confirms its term after s ─▶ serves below s + duration
//!   new leader   its clock reads e > s once it is elected ─▶ starts at or above e + duration
//! ```
//!
//! Sources: leader leases in Spanner, YugabyteDB and CockroachDB.

use std::time::Duration;

use clock::Timestamp;

use super::propose::ProposalOutcome;
use super::{Proposer, Replica};
use crate::api::{CarriedLocks, KvError, error_detail};
use crate::command::{Command, Trigger};
use crate::concurrency::latches::whole;
use crate::keys;
use crate::lease::{Lease, LeaseChange};
use crate::mutation::{self, Mutant};

/// How long a request looks again for a leader before it is sent elsewhere.
const LEADER_PATIENCE: Duration = Duration::from_millis(300);
/// How long a change rests after the log refused it.
const REFUSED_PAUSE: Duration = Duration::from_millis(5);
/// How long waiting for a change goes on before the state is looked at again, should a bell be missed.
const LOOK_AGAIN: Duration = Duration::from_millis(100);

/// How long a transfer waits for writes in flight. After that it goes ahead without the unreplicated locks.
const TRANSFER_LATCH_TIMEOUT: Duration = Duration::from_secs(2);

/// For how long a lease that has run out counts towards what its node carries.
const LATELY: Duration = Duration::from_secs(15);

/// The lease as this process may use it.
#[derive(Debug)]
pub(super) struct LeaseState {
    /// As applied; at the holder of a leader lease, with the expiration that it has come to since.
    pub applied: Lease,
    /// The sequence this process acquired, if it is the applied one.
    own: Option<u64>,
    /// Serve only below: the expiration, or less while a change is on its way.
    limit: Timestamp,
    /// Where a transfer of the applied sequence was proposed to.
    transferred_to: Option<u64>,
    /// A change is being proposed.
    changing: bool,
    /// The newest term that this replica has led in, and a reading of its clock from after that election.
    elected: (u64, Timestamp),
    /// Above every future timestamp that this process has served or closed.
    promised: Timestamp,
    /// The highest future timestamp that a request has asked for.
    wanted: Timestamp,
    /// The next leader lease is to be [short](Lease::is_short).
    prefers_short: bool,
}

/// The right to evaluate: which sequence, in which term, and up to when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct HeldLease {
    pub sequence: u64,
    pub term: u64,
    /// Exclusive.
    pub limit: Timestamp,
}

impl LeaseState {
    pub fn new(applied: Lease) -> Self {
        LeaseState {
            applied,
            own: None,
            limit: Timestamp::MIN,
            transferred_to: None,
            changing: false,
            elected: (0, Timestamp::MIN),
            promised: Timestamp::MIN,
            wanted: Timestamp::MIN,
            prefers_short: false,
        }
    }

    /// What a mutant takes a lease for: its own still, although it was restarted.
    pub fn held_from_former_life(applied: Lease) -> Self {
        LeaseState { own: Some(applied.sequence), limit: applied.expiration, ..LeaseState::new(applied) }
    }

    /// Takes over a lease that came with a snapshot: never this process's own.
    pub fn install(&mut self, applied: Lease) {
        let changing = self.changing;
        *self = LeaseState { changing, ..LeaseState::new(applied) };
    }

    /// The lease, if a request at the timestamp may be served under it.
    pub fn serve(&self, at: Timestamp) -> Option<HeldLease> {
        let held = self.held()?;
        (at < held.limit || mutation::is(Mutant::LeaseNeverEnds)).then_some(held)
    }

    /// The same for a timestamp ahead of the clock, which counts as promised from now on.
    pub fn serve_future(&mut self, at: Timestamp) -> Option<HeldLease> {
        self.wanted = self.wanted.max(at);
        let held = self.serve(at).filter(|_| Some(at) < self.applied.future_limit)?;
        self.promised = self.promised.max(at.next());
        Some(held)
    }

    /// The future limit for the next change of the lease. `global` is the one that a GLOBAL range needs.
    fn next_future_limit(&self, now: Timestamp, global: Option<Timestamp>) -> Option<Timestamp> {
        // No margin: a split starts its right side at the limit, so margins would add up over many splits.
        let wanted = (self.wanted > now).then(|| Timestamp::new(self.wanted.wall_ns + 1, 0));
        self.applied.future_limit.max(wanted).max(global)
    }

    /// The lease, if this process holds it, whatever timestamps it still covers.
    pub fn held(&self) -> Option<HeldLease> {
        let sequence = self.own.filter(|own| *own == self.applied.sequence)?;
        Some(HeldLease { sequence, term: self.applied.term, limit: self.limit })
    }

    fn extend_to(&mut self, expiration: Timestamp) {
        let expiration = expiration.max(self.applied.expiration);
        if self.limit == self.applied.expiration {
            self.limit = expiration;
        }
        self.applied.expiration = expiration;
    }

    /// A timestamp that was issued after this replica had won the term. REQUIRES: `now` is one.
    pub fn elected_by(&mut self, term: u64, now: Timestamp) -> Timestamp {
        if self.elected.0 < term {
            self.elected = (term, now);
        }
        self.elected.1
    }

    /// Below what another replica that holds the applied lease has served, and ever will. REQUIRES: as [`Self::elected_by`].
    fn end(&mut self, term: u64, now: Timestamp, support: impl Fn(bool) -> Duration) -> Timestamp {
        let duration = support(self.applied.is_short);
        match self.applied.is_leader_lease && !mutation::is(Mutant::LeaderLeaseCutShort) {
            true => self.applied.expiration.max(self.elected_by(term, now).plus(duration)),
            false => self.applied.expiration,
        }
    }

    /// A change has applied. `ours`: this very process proposed it.
    pub fn apply(&mut self, change: &LeaseChange, ours: bool, replica: u64) {
        let next = change.lease;
        if next.sequence == self.applied.sequence {
            assert!(
                !self.applied.is_leader_lease || (next.is_leader_lease && next.is_short == self.applied.is_short),
                "lease_length_is_agreed: an extension changes how long the successor of lease {} must wait",
                next.sequence
            );
            self.applied.is_leader_lease = next.is_leader_lease;
            self.applied.is_short = next.is_short;
            self.applied.future_limit = next.future_limit;
            self.extend_to(next.expiration);
            return;
        }
        let acquired = ours && next.holder == replica && next.term > 0;
        let former_end = if self.own.is_some() { self.limit } else { Timestamp::MIN };
        assert!(
            former_end <= next.start,
            "lease_disjointness: sequence {} was served up to {former_end}, {} starts at {}",
            self.applied.sequence,
            next.sequence,
            next.start
        );
        assert!(self.promised <= next.start, "handover_covers_promises: a lease starts below {}", self.promised);
        self.applied = next;
        self.own = acquired.then_some(next.sequence);
        self.limit = if acquired { next.expiration } else { Timestamp::MIN };
        self.transferred_to = None;
    }
}

/// What to do about a lease that does not cover a request.
enum Step {
    /// A change is on its way.
    AwaitChange,
    /// The former lease has to run out first.
    AwaitExpiry(Duration),
    /// This replica is about to become leader, or nobody is.
    AwaitLeader(Option<u64>),
    /// Another node.
    Redirect(u64),
}

impl Replica {
    /// The lease, if it covers the timestamp already.
    pub(super) fn lease_at_once(&self, at: Timestamp) -> Option<HeldLease> {
        let held = self.covering_lease(at)?;
        self.extend_when_due(held);
        Some(held)
    }

    /// The lease, once it covers the timestamp.
    pub(super) async fn lease_for(&self, at: Timestamp) -> Result<HeldLease, KvError> {
        self.wait_until_servable(at).await?;
        let (mut patience, mut span) = (LEADER_PATIENCE, None);
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if let Some(held) = self.lease_at_once(at) {
                return Ok(held);
            }
            if self.is_shut_down() {
                return Err(self.not_leaseholder(0));
            }
            span.get_or_insert_with(|| traces::span!("lease wait"));
            match self.lease_step()? {
                Step::AwaitChange => {
                    let _ = tokio::time::timeout(LOOK_AGAIN, changed).await;
                }
                Step::AwaitExpiry(duration) => {
                    let _ = tokio::time::timeout(duration, changed).await;
                }
                Step::AwaitLeader(hint) if patience.is_zero() => return Err(self.not_leaseholder(hint.unwrap_or(0))),
                Step::AwaitLeader(_) => {
                    let _ = tokio::time::timeout(LOOK_AGAIN, changed).await;
                    patience = patience.saturating_sub(LOOK_AGAIN);
                }
                Step::Redirect(node) => return Err(self.not_leaseholder(node)),
            }
        }
    }

    /// The lease, once it covers the timestamp and belongs to the term this replica leads in: what a proposal needs.
    pub(super) async fn lease_to_write(&self, at: Timestamp) -> Result<HeldLease, KvError> {
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            let held = self.lease_for(at).await?;
            let Some(proposer) = self.proposer.get() else { return Err(self.not_leaseholder(0)) };
            match proposer.leader_term() {
                Some(term) if term == held.term => return Ok(held),
                Some(term) => {
                    self.begin_acquisition(term, self.global_reach())?;
                    let _ = tokio::time::timeout(LOOK_AGAIN, changed).await;
                }
                // Reads may go on here until the lease runs out; writes need the leader, who then acquires.
                None => return Err(self.not_leaseholder(self.leader_node().unwrap_or(0))),
            }
        }
    }

    fn leader_node(&self) -> Option<u64> {
        let status = self.proposer.get()?.status();
        status.leader_node().map(|(_, node)| node.0).filter(|node| *node != self.node_id)
    }

    /// Whether this replica holds the lease by this node's clock, and may serve now.
    pub fn is_leaseholder(&self) -> bool {
        let now = Timestamp::new(self.hlc.interval().latest_ns, 0);
        self.lease.lock().serve(now).is_some()
    }

    /// Whether the lease is this replica's, or was a short while ago and is nobody else's: a range that is used now and then lets it run
    /// out in between.
    pub fn has_lease_lately(&self) -> bool {
        let lease = self.lease();
        lease.holder == self.replica_id && self.hlc.interval().latest_ns < lease.expiration.plus(LATELY).wall_ns
    }

    /// Serves nothing more under the lease this process holds, without a word to the others, who wait until it has run out.
    pub fn drop_lease(&self) {
        let mut state = self.lease.lock();
        state.own = None;
        state.limit = Timestamp::MIN;
        drop(state);
        self.changed.notify_waiters();
    }

    /// The applied lease.
    pub fn lease(&self) -> Lease {
        self.lease.lock().applied
    }

    /// Gets the lease, or extends it, if this replica can: keeps a range's lease alive without a request.
    ///
    /// # Errors
    /// `NotLeaseholder`.
    pub async fn keep_lease(&self) -> Result<(), KvError> {
        let now = self.clock_now()?;
        self.lease_for(now).await.map(|_| ())
    }

    pub(super) fn not_leaseholder(&self, holder: u64) -> KvError {
        let view = self.view.read();
        let descriptor = (!view.destroyed).then(|| view.descriptor.clone());
        let detail = error_detail::NotLeaseholder { range_id: self.range_id, node: self.node_id, holder, descriptor };
        KvError::NotLeaseholder(detail)
    }

    /// How long a lease lasts: long enough to be renewed two clock errors early, twice over.
    pub(super) fn lease_duration(&self) -> Duration {
        self.settings.lease_duration().max(4 * self.hlc.max_clock_error())
    }

    /// How long a leader lease lasts after a quorum's confirmation.
    fn support(&self, is_short: bool) -> Duration {
        (self.lease_duration() / if is_short { 2 } else { 1 }).max(4 * self.hlc.max_clock_error())
    }

    /// Chooses the length of leader leases, and replaces a long one that should be [short](Lease::is_short).
    pub(crate) fn prefer_short_leases(&self, is_short: bool) {
        self.lease.lock().prefers_short = is_short;
        let lease = self.lease();
        if is_short && lease.is_leader_lease && !lease.is_short && self.is_leaseholder() {
            // The next call tries again.
            let _ = self.end_leader_lease();
        }
    }

    fn extend_when_due(&self, held: HeldLease) {
        let early = (self.lease_duration() / 2).max(2 * self.hlc.max_clock_error() + Duration::from_millis(50));
        let latest = Timestamp::new(self.hlc.interval().latest_ns, 0);
        if latest.plus(early) >= held.limit {
            self.extend_in_background(held);
        }
    }

    pub(super) fn extend_in_background(&self, held: HeldLease) {
        if self.proposer.get().and_then(|proposer| proposer.leader_term()) == Some(held.term) {
            let _ = self.begin_extension();
        }
    }

    fn lease_step(&self) -> Result<Step, KvError> {
        let Some(proposer) = self.proposer.get() else { return Ok(Step::AwaitLeader(None)) };
        let Some(term) = proposer.leader_term() else {
            proposer.wake();
            return Ok(self.step_of_follower(&**proposer));
        };
        let (lease, held, transferred_to, changing) = {
            let state = self.lease.lock();
            (state.applied, state.held(), state.transferred_to, state.changing)
        };
        if let Some(target) = transferred_to {
            return Ok(Step::Redirect(target));
        }
        if changing {
            return Ok(Step::AwaitChange);
        }
        if held.is_some_and(|held| held.term == term && held.limit == lease.expiration) {
            self.begin_extension()?;
            return Ok(Step::AwaitChange);
        }
        // A GLOBAL range need not wait: its writers land above the old lease's end, and wait that out themselves.
        let reach = self.global_reach();
        if lease.sequence > 0 && lease.holder != self.replica_id && reach.is_none() {
            let (now, earliest_ns) = (self.clock_now()?, self.hlc.interval().earliest_ns);
            let end = self.lease.lock().end(term, now, |is_short| self.support(is_short));
            if earliest_ns <= end.wall_ns && !mutation::is(Mutant::LeaseOverlaps) {
                return Ok(Step::AwaitExpiry(Duration::from_nanos(end.wall_ns - earliest_ns + 1)));
            }
        }
        self.begin_acquisition(term, reach)?;
        Ok(Step::AwaitChange)
    }

    fn step_of_follower(&self, proposer: &dyn Proposer) -> Step {
        let status = proposer.status();
        let lease = self.lease.lock().applied;
        let latest = Timestamp::new(self.hlc.interval().latest_ns, 0);
        let leader = status.leader.filter(|leader| leader.0 != self.replica_id);
        let leader_node = leader.and_then(|leader| status.node_of(leader)).map(|node| node.0);
        if lease.holder == self.replica_id || leader_node.is_none() {
            // Received by transfer: leadership follows. Otherwise an election is on.
            return Step::AwaitLeader(leader_node);
        }
        let holder = if lease.sequence > 0 && latest < lease.expiration { Some(lease.node) } else { leader_node };
        Step::Redirect(holder.unwrap_or(0))
    }

    fn begin_extension(&self) -> Result<(), KvError> {
        let now = self.clock_now()?;
        let global = self.global_reach().map(|reach| now.plus(reach));
        let mut state = self.lease.lock();
        let Some(held) = state.held().filter(|held| !state.changing && held.limit == state.applied.expiration) else {
            return Ok(());
        };
        let (former, duration) = (state.applied, self.lease_duration());
        let confirmed = self.proposer.get().and_then(|proposer| proposer.confirmed(held.term));
        // Only the log can raise the future limit.
        let future_limit = state.next_future_limit(now, global);
        let confirmed = confirmed.filter(|_| future_limit == former.future_limit && global.is_none());
        let is_short = if former.is_leader_lease { former.is_short } else { state.prefers_short };
        let support = self.support(is_short && !mutation::is(Mutant::ShortLeaseServedLong));
        let supported = confirmed.map(|at| at.plus(support)).filter(|until| now.plus(support / 4) < *until);
        // A split on its way would give a part of the range to a group whose elections no confirmation speaks of.
        if let Some(until) = supported.filter(|_| former.is_leader_lease && !self.has_open_proposals()) {
            state.extend_to(until);
            drop(state);
            if former.expiration < until {
                self.changed.notify_waiters();
            }
            return Ok(());
        }
        state.changing = true;
        drop(state);
        // Everything waits for the system's ranges when a node is lost, and they are few.
        let is_leader_lease =
            former.is_leader_lease || (supported.is_some() && !keys::is_system(&self.view.read().descriptor.start));
        let expiration = now.plus(duration).max(former.expiration).max(future_limit.unwrap_or_default());
        let lease =
            Lease { expiration, is_leader_lease, is_short: is_leader_lease && is_short, future_limit, ..former };
        self.spawn_lease_change(self.lease_change(former, lease), None);
        Ok(())
    }

    /// Begins to replace a leader lease by an ordinary one, if this replica leads: whoever is elected after that has run out need not wait.
    pub(crate) fn end_leader_lease(&self) -> Result<(), KvError> {
        match self.proposer.get().and_then(|proposer| proposer.leader_term()) {
            Some(term) if self.lease().holder == self.replica_id => self.begin_acquisition(term, self.global_reach()),
            _ => self.lease_step().map(drop),
        }
    }

    fn lease_change(&self, former: Lease, lease: Lease) -> LeaseChange {
        let follows_leader_lease = former.is_leader_lease;
        LeaseChange { expected_sequence: former.sequence, proposer: self.replica_id, lease, follows_leader_lease }
    }

    /// Takes a new sequence. REQUIRES: this replica leads in `term`, and holds the applied lease or its
    /// clock's `earliest` has passed the expiration, or the range is GLOBAL and has a [`reach`](Self::global_reach).
    fn begin_acquisition(&self, term: u64, reach: Option<Duration>) -> Result<(), KvError> {
        let mut state = self.lease.lock();
        if state.changing || state.transferred_to.is_some() {
            return Ok(());
        }
        let former = state.applied;
        // The order matters: first nothing more is served, then the start is taken, above all that was served.
        let restore = std::mem::replace(&mut state.limit, Timestamp::MIN);
        let now = match self.clock_now() {
            Ok(now) => now,
            Err(error) => {
                state.limit = restore;
                return Err(error);
            }
        };
        let own = former.sequence > 0 && former.holder == self.replica_id;
        let may_overlap = own || mutation::is(Mutant::LeaseOverlaps);
        let duration = self.lease_duration();
        let start = now.max(if may_overlap {
            former.earliest_reacquisition()
        } else {
            state.end(term, now, |is_short| self.support(is_short))
        });
        let future_limit = state.next_future_limit(now, reach.map(|reach| now.plus(reach).max(start)));
        // Below the expiration in any case: an extension of a former term that applies only now must not bring it past the start.
        state.limit = restore.min(start).min(former.expiration.prev());
        state.changing = true;
        drop(state);
        let lease = Lease {
            sequence: former.sequence + 1,
            holder: self.replica_id,
            node: self.node_id,
            start,
            expiration: now.plus(duration).max(start.next()).max(future_limit.unwrap_or_default()),
            future_limit,
            term,
            is_leader_lease: false,
            is_short: false,
        };
        self.spawn_lease_change(self.lease_change(former, lease), Some(restore));
        Ok(())
    }

    /// Proposes a change in the background. `restore`: the limit to go back to when it certainly cannot apply.
    fn spawn_lease_change(&self, change: LeaseChange, restore: Option<Timestamp>) {
        let replica = self.handle();
        self.tasks.spawn("lease change", async move {
            let LeaseChange { expected_sequence, lease, .. } = change;
            let outcome = replica.propose_lease_change(change, lease.term, Vec::new()).await;
            tracing::debug!(range = replica.range_id, ?outcome, sequence = lease.sequence, "lease change proposed");
            if outcome == ProposalOutcome::Rejected && replica.lease().sequence == expected_sequence {
                // Refused at the door: a new leader takes nothing before a quorum has answered it.
                tokio::time::sleep(REFUSED_PAUSE).await;
            }
            let mut state = replica.lease.lock();
            state.changing = false;
            if let (ProposalOutcome::Rejected, Some(restore), true) =
                (outcome, restore, state.applied.sequence == expected_sequence)
            {
                state.limit = restore;
            }
            drop(state);
            replica.changed.notify_waiters();
        });
    }

    /// Gives the lease to another replica, and leadership with it.
    pub(super) async fn transfer_lease(&self, target_node: u64) -> Result<(), KvError> {
        self.lease_for(self.clock_now()?).await?;
        self.return_reserves().await;
        // A task of its own: given up half-way, it would leave the lease with nobody, or with one that does not lead.
        let replica = self.handle();
        let transfer = self.tasks.spawn("lease transfer", async move { replica.hand_lease_to(target_node).await });
        transfer.await.unwrap_or_else(|_| Err(self.not_leaseholder(0)))
    }

    async fn hand_lease_to(&self, target_node: u64) -> Result<(), KvError> {
        if target_node == self.node_id {
            return Ok(());
        }
        let Some(proposer) = self.proposer.get().cloned() else { return Err(self.not_leaseholder(0)) };
        let target = self.descriptor().replicas.into_iter().find(|replica| replica.node_id == target_node);
        let Some(target) = target.filter(|replica| proposer.status().voters.contains_key(&replica.replica_id.into()))
        else {
            return Err(KvError::invalid(format!("node {target_node} holds no voting replica of the range")));
        };
        // Waiting would mask this mutant, which needs writes in flight.
        let patience = if mutation::is(Mutant::LeaseSequenceIgnored) { Duration::ZERO } else { TRANSFER_LATCH_TIMEOUT };
        let latches = tokio::time::timeout(patience, self.concurrency.latch(whole())).await;
        let (change, term) = {
            let mut state = self.lease.lock();
            let Some(held) = state.held().filter(|_| state.transferred_to.is_none()) else {
                return Err(self.not_leaseholder(0));
            };
            // Stop serving, then take the start. Whatever becomes of the proposal, this sequence is over here.
            if !mutation::is(Mutant::TransferKeepsServing) {
                state.limit = Timestamp::MIN;
                state.transferred_to = Some(target_node);
            }
            let now = self.clock_now().inspect_err(|_| {
                // Nothing is proposed. Once its disk is back, this replica must be able to acquire a new sequence.
                state.own = None;
                state.transferred_to = None;
            })?;
            let promised = if mutation::is(Mutant::TransferForgetsFuture) { now } else { state.promised };
            let start = now.max(state.applied.start).max(promised);
            let lease = Lease {
                sequence: held.sequence + 1,
                holder: target.replica_id,
                node: target_node,
                start,
                expiration: now.plus(self.lease_duration()).max(start.next()),
                future_limit: state.applied.future_limit.map(|limit| limit.min(start)),
                term: 0,
                is_leader_lease: false,
                is_short: false,
            };
            (self.lease_change(state.applied, lease), held.term)
        };
        let locks = latches.map(|_latches| self.export_locks(&[])).unwrap_or_default();
        let outcome = self.propose_lease_change(change, term, locks).await;
        if outcome != ProposalOutcome::Applied {
            // The sequence is dead for this process. As its holder it takes a new one, should it still lead.
            let mut state = self.lease.lock();
            if state.applied.sequence == change.expected_sequence {
                state.own = None;
                state.transferred_to = None;
            }
            drop(state);
            self.changed.notify_waiters();
            return Err(self.not_leaseholder(0));
        }
        if let Err(error) = proposer.transfer_leadership(target.replica_id.into()).await {
            tracing::info!(range = self.range_id, %error, "transferred the lease, but failed to transfer Raft leadership");
        }
        Ok(())
    }

    async fn propose_lease_change(&self, change: LeaseChange, term: u64, locks: Vec<CarriedLocks>) -> ProposalOutcome {
        let proposal = self.random.next_u64();
        let trigger = Some(Trigger::Lease(change));
        let command =
            Command { proposal, lease_sequence: change.expected_sequence, trigger, locks, ..Command::default() };
        let Some(proposer) = self.proposer.get().cloned() else { return ProposalOutcome::Rejected };
        let outcome = self.propose_at_once(proposer, &command, term).await;
        // Unknown: decided by the log, at the latest by the next change that applies.
        match tokio::time::timeout(self.lease_duration(), outcome).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_)) | Err(_) => ProposalOutcome::Unknown,
        }
    }
}
