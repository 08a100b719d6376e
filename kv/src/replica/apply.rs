//! Every copy's side: committed commands become data, alike on each replica.
//!
//! ```text
//!   entries ─▶ judged against the applied lease and generation ─▶ effects ⧺ applied record ⧺ statistics ─▶ engine, one batch
//!                └ a plain write is acknowledged                      └ then: lease, proposals finished, events
//! ```
//!
//! Several entries share an engine batch; a split ends one, so that the right side begins with what the left had then, and so does a
//! check, so that every replica looks at what it had at that entry. The engine may block, so none of this is done on the thread that
//! runs it: see [`crate::engine::EngineWriter`].
//!
//! A large command, and any of a bulk load, stands alone, and takes two steps: its rows are ingested, and then the rest is written with the
//! applied record. After a crash between the two it is applied again, which writes the same rows. Until then nobody can tell: its rows lie
//! above the closed timestamp or in an index that nobody sees yet, and a lease of this replica's would lie behind it in the log.
//!
//! Invariants: `applied_with_effects`, `deterministic_application`, `log_order` (entries apply in the order of their
//! positions, each once).

use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;
use clock::Timestamp;
use raft_groups::{
    AppliedState, CommittedEntry, EntryKind, GroupStatus, NodeId, ReplicaId, SnapshotSink, SnapshotSource,
    StateMachine, StateMachineError, initial_state,
};

use super::freed::FreedSpan;
use super::propose::ProposalOutcome;
use super::state::RangeState;
use super::{RangeView, Replica, merge, newest_write};
use crate::api::{CarriedLocks, FrozenRange};
use crate::command::{Check, Command, Condemn, DescriptorChange, Split, Trigger};
use crate::descriptor::RangeDescriptor;
use crate::engine::{Engine, EngineError, WriteBatch};
use crate::keys;
use crate::lease::LeaseChange;
use crate::mutation::{self, Mutant};
use crate::mvcc::{Ingested, MvccStats};
use crate::version::ClusterVersion;

/// How long a replica without room waits before it looks again.
const ROOM_PAUSE: Duration = Duration::from_millis(100);

/// How long a replica waits for an engine that is behind before it looks again.
const BEHIND_PAUSE: Duration = Duration::from_millis(20);

/// From so many writes and bytes on, the rows of a command may become a table of the engine's at once, past its journal and its memtable.
const INGESTED_WRITES_MIN: usize = 1_000;
const INGESTED_BYTES_MIN: usize = 3 << 19;

/// What applying a command means for this process, once the engine has the effects.
enum After {
    FinishProposal(u64, ProposalOutcome),
    Lease(u64, LeaseChange, Vec<CarriedLocks>),
    Split(Box<Split>),
    Merge(Box<FrozenRange>),
    Descriptor,
    Check(Check),
    Condemn(String),
    Close(Timestamp),
    Freed(FreedSpan),
}

/// Entries on their way into one engine batch.
struct Staged {
    state: RangeState,
    batch: WriteBatch,
    view_changes: bool,
    runs: Option<Runs>,
    after: Vec<After>,
}

/// What of one command is ingested before the batch is written.
struct Runs {
    loaded: Option<Box<Ingested>>,
    /// The rows of its batch, if they are many.
    rows: Option<WriteBatch>,
}

impl Runs {
    /// Blocks.
    fn ingest(self, engine: &dyn Engine) -> Result<(), EngineError> {
        self.loaded.map_or(Ok(()), |loaded| engine.ingest(&*loaded))?;
        self.rows.map_or(Ok(()), |rows| engine.ingest(&rows.sorted()))
    }
}

#[async_methods]
impl StateMachine for Replica {
    fn applied_state(&self) -> Result<AppliedState, StateMachineError> {
        Ok(self.applied.lock().applied.clone())
    }

    async fn apply(&self, entries: Vec<CommittedEntry>) -> Result<(), StateMachineError> {
        crate::gates::while_applying(self.apply_entries(entries)).await
    }

    async fn make_durable(&self) -> Result<(), StateMachineError> {
        // A sync writes what the engine has buffered.
        self.until_room().await?;
        let engine = self.engine.clone();
        self.tasks.blocking(move || engine.sync()).await.map_err(StateMachineError::new)
    }

    fn open_snapshot(&self) -> Result<Box<dyn SnapshotSource>, StateMachineError> {
        self.events.open_snapshot(&self.handle())
    }

    async fn begin_install(&self, state: AppliedState) -> Result<Box<dyn SnapshotSink>, StateMachineError> {
        self.events.begin_install(&self.handle(), state).await
    }

    fn is_urgent(&self, command: &[u8]) -> bool {
        // The followers of a GLOBAL range can use a closed timestamp only once they have applied all before it.
        self.view.try_read().is_some_and(|view| view.descriptor.lead_ms > 0) || Command::has_trigger(command)
    }

    fn leadership(&self, status: &GroupStatus) {
        if status.is_leader
            && let Ok(now) = self.hlc.now()
        {
            self.lease.lock().elected_by(status.term, now);
        }
        self.changed.notify_waiters();
        if let Some(replica) = self.this.upgrade() {
            self.events.leadership(&replica, status);
        }
    }
}

impl Replica {
    async fn apply_entries(&self, entries: Vec<CommittedEntry>) -> Result<(), StateMachineError> {
        self.until_room().await?;
        let mut staged = self.begin_staging();
        for entry in entries {
            let position = entry.position;
            assert!(
                staged.state.applied.last_applied.is_none_or(|last| last.index < position.index),
                "log_order: entry {position:?} was to be applied after {:?}",
                staged.state.applied.last_applied
            );
            let before = staged.state.applied.last_applied.replace(position);
            match entry.kind {
                EntryKind::Blank => {}
                EntryKind::Membership(_) if mutation::is(Mutant::MembershipForgotten) => {}
                EntryKind::Membership(membership) => staged.state.applied.membership = membership,
                EntryKind::Command(bytes) => {
                    let command = self.decode_fairly(bytes).await.map_err(StateMachineError::new)?;
                    if matches!(command.trigger, Some(Trigger::Clear(_))) || has_runs(&command) {
                        staged.state.applied.last_applied = before;
                        self.flush(staged).await?;
                        staged = self.begin_staging();
                        staged.state.applied.last_applied = Some(position);
                    }
                    let ends_batch = self.stage(&mut staged, command).await?;
                    if ends_batch {
                        self.flush(staged).await?;
                        staged = self.begin_staging();
                    }
                }
            }
        }
        self.flush(staged).await
    }

    /// Decodes a command, a large one where it delays no other range.
    async fn decode_fairly(&self, entry: bytes::Bytes) -> Result<Command, prost::DecodeError> {
        if entry.len() < INGESTED_BYTES_MIN {
            return self.command_of(entry);
        }
        let replica = self.handle();
        self.tasks.blocking(move || replica.command_of(entry)).await
    }

    /// Waits while a write could fail for want of space: an engine does not survive that.
    async fn until_room(&self) -> Result<(), StateMachineError> {
        while !self.events.has_room() {
            if self.is_shut_down() {
                return Err(StateMachineError::refused("the replica was closed while it waited for space"));
            }
            tokio::time::sleep(ROOM_PAUSE).await;
        }
        Ok(())
    }

    /// Waits while the engine has writers wait for its flushes.
    async fn until_caught_up(&self) {
        loop {
            let engine = self.engine.clone();
            if !self.tasks.blocking(move || engine.is_behind()).await {
                return;
            }
            tokio::time::sleep(BEHIND_PAUSE).await;
        }
    }

    fn begin_staging(&self) -> Staged {
        let state = self.applied.lock().clone();
        Staged { state, batch: WriteBatch::new(), view_changes: false, runs: None, after: Vec::new() }
    }

    /// Judges a command against the applied state and stages its effects; whether the batch must end with it.
    async fn stage(&self, staged: &mut Staged, mut command: Command) -> Result<bool, StateMachineError> {
        let proposal = command.proposal;
        if let Some(Trigger::Lease(change)) = command.trigger {
            match staged.state.lease.check_change(&change) {
                Ok(lease) => {
                    staged.state.lease = lease;
                    staged.state.write_lease(&mut staged.batch);
                    staged.after.push(After::Lease(proposal, change, command.locks));
                }
                Err(refusal) => {
                    tracing::debug!(range = self.range_id, %refusal, "a lease change was rejected");
                    staged.after.push(After::FinishProposal(proposal, ProposalOutcome::Rejected));
                }
            }
            return Ok(false);
        }
        let stale = !fits(&staged.state.descriptor, command.trigger.as_ref());
        let other_lease = command.lease_sequence != staged.state.lease.sequence;
        if stale || (other_lease && !mutation::is(Mutant::LeaseSequenceIgnored)) {
            staged.after.push(After::FinishProposal(proposal, ProposalOutcome::Rejected));
            return Ok(false);
        }
        self.audit_application(command.lease_sequence, staged.state.lease.sequence);
        if command.trigger.is_none() {
            self.acknowledge_proposal(proposal);
        }
        if mutation::is(Mutant::ReplicaDiverges) && self.node_id == 3 && proposal.is_multiple_of(64) {
            command.batch.ops.pop();
        }
        self.touched.note(&command);
        match command.trigger {
            Some(Trigger::Split(_) | Trigger::Merge(_) | Trigger::Clear(_)) => {
                self.history.reset(staged.state.applied_index());
            }
            _ => self.history.note(&command.batch, staged.state.applied_index()),
        }
        newest_write::raise(&mut staged.state, &command);
        self.stage_effects(staged, &mut command);
        if let Some(delta) = &command.stats_delta {
            staged.state.stats.add(delta);
        }
        let ends_batch = staged.runs.is_some()
            || matches!(command.trigger, Some(Trigger::Split(_) | Trigger::Merge(_) | Trigger::Check(_)));
        match command.trigger {
            Some(Trigger::GcThreshold(gc)) => {
                staged.state.gc_threshold = staged.state.gc_threshold.max(gc.threshold);
                staged.state.write_gc_threshold(&mut staged.batch);
                staged.view_changes = true;
            }
            Some(Trigger::Descriptor(change)) => self.stage_descriptor(staged, change),
            Some(Trigger::Split(split)) => self.stage_split(staged, split).await?,
            Some(Trigger::Merge(right)) => self.stage_merge(staged, right).await?,
            Some(Trigger::Clear(span)) => {
                self.apply_clear(&span).await.map_err(StateMachineError::new)?;
                staged.state.stats = MvccStats::default();
            }
            // First of all that follows: nothing may come between its entry and its snapshot.
            Some(Trigger::Check(check)) => staged.after.insert(0, After::Check(check)),
            Some(Trigger::Condemn(condemn)) => self.stage_condemn(staged, condemn),
            Some(Trigger::NewestWrite(change)) => newest_write::apply_change(&mut staged.state, &change),
            Some(Trigger::Lease(_)) | None => {}
        }
        staged.after.extend(command.closed_timestamp.map(After::Close));
        staged.after.push(After::FinishProposal(proposal, ProposalOutcome::Applied));
        Ok(ends_batch)
    }

    /// Takes what a command writes out of it.
    fn stage_effects(&self, staged: &mut Staged, command: &mut Command) {
        if mutation::is(Mutant::ApplyReadsGate) && self.events.cluster_version() < ClusterVersion::NEWEST {
            command.stats_delta = None;
        }
        staged.after.extend(FreedSpan::of(command, &staged.state.stats).map(After::Freed));
        if has_runs(command) {
            let loaded = command.ingested.take();
            loaded.iter().for_each(|loaded| self.history.note_run(&**loaded, staged.state.applied_index()));
            let rows = is_large(command).then(|| {
                let rest = command.batch.ops.extract_if(.., |op| !op.key.starts_with(&[keys::TABLE])).collect();
                std::mem::replace(&mut command.batch, WriteBatch { ops: rest })
            });
            staged.runs = Some(Runs { loaded, rows });
        }
        staged.batch.append(std::mem::take(&mut command.batch));
    }

    /// Remembers that this replica cannot be trusted, in the batch that says that it applied that.
    fn stage_condemn(&self, staged: &mut Staged, Condemn { replicas, words }: Condemn) {
        if replicas.contains(&self.replica_id) {
            self.events.condemn(self.range_id, &words, &mut staged.batch);
            staged.after.push(After::Condemn(words));
        }
    }

    fn stage_descriptor(&self, staged: &mut Staged, change: DescriptorChange) {
        staged.state.descriptor = change.descriptor;
        staged.state.write_descriptor(self.replica_id, &mut staged.batch);
        staged.view_changes = true;
        staged.after.push(After::Descriptor);
    }

    /// Derives the right side: statistics, lease, threshold and the first applied state, alike on every replica.
    async fn stage_split(&self, staged: &mut Staged, split: Split) -> Result<(), StateMachineError> {
        let left = &mut staged.state;
        left.descriptor = split.left.clone();
        left.stats.subtract(&split.right_stats);
        left.write_descriptor(self.replica_id, &mut staged.batch);
        if self.events.before_split(&split.right, &mut staged.batch).await? {
            let voters: Vec<(ReplicaId, NodeId)> =
                split.right.voters().map(|replica| (ReplicaId(replica.replica_id), NodeId(replica.node_id))).collect();
            let future_limit = left.lease.future_limit.filter(|_| !mutation::is(Mutant::SplitForgetsFuture));
            let right = RangeState {
                descriptor: split.right.clone(),
                applied: initial_state(&voters),
                // Received: its holder serves under a sequence of its own, acquired in the right group's term.
                lease: crate::lease::Lease { term: 0, future_limit, ..left.lease },
                gc_threshold: left.gc_threshold,
                stats: split.right_stats,
                newest_write: left.newest_write,
            };
            let own = split.right.replica_on(self.node_id);
            if let Some(own) = own {
                right.write_all(own.replica_id, &mut staged.batch);
            }
        }
        staged.view_changes = true;
        staged.after.push(After::Split(Box::new(split)));
        Ok(())
    }

    /// Takes over the data of the right neighbour, which lies beside this replica's own.
    async fn stage_merge(&self, staged: &mut Staged, right: FrozenRange) -> Result<(), StateMachineError> {
        let left = &mut staged.state;
        if !left.descriptor.replicas.iter().any(|replica| replica.replica_id == self.replica_id) {
            return Err(StateMachineError::refused("a replica that was removed has no neighbour to merge with"));
        }
        self.events.before_merge(self.range_id, &right.descriptor, &mut staged.batch).await?;
        left.descriptor.end = right.descriptor.end.clone();
        left.descriptor.generation = left.descriptor.generation.max(right.descriptor.generation) + 1;
        left.stats.add(&right.stats);
        left.newest_write = left.newest_write.zip(right.newest_write).map(|(left, right)| left.merged(right));
        left.gc_threshold = left.gc_threshold.max(right.gc_threshold);
        left.write_descriptor(self.replica_id, &mut staged.batch);
        left.write_gc_threshold(&mut staged.batch);
        staged.view_changes = true;
        staged.after.push(After::Merge(Box::new(right)));
        Ok(())
    }

    /// Hands the batch to the engine, where that may block, and then tells everyone.
    async fn flush(&self, staged: Staged) -> Result<(), StateMachineError> {
        let Staged { state, mut batch, view_changes, runs, after } = staged;
        if self.tasks.is_deterministic() {
            // A simulated engine cannot block its writers.
            self.until_caught_up().await;
        }
        if let Some(runs) = runs {
            let engine = self.engine.clone();
            self.tasks.blocking(move || runs.ingest(&*engine)).await.map_err(StateMachineError::new)?;
        }
        state.write_applied(&mut batch);
        assert!(!batch.is_empty(), "applied_with_effects: a batch carries what it applied");
        if view_changes {
            let splits = after.iter().filter_map(|after| match after {
                After::Split(split) => Some(split.right.clone()),
                _ => None,
            });
            let (replica, descriptor, gc_threshold) = (self.handle(), state.descriptor.clone(), state.gc_threshold);
            let rights: Vec<RangeDescriptor> = splits.collect();
            self.until_caught_up().await;
            let write = move || replica.write_with_view(batch, descriptor, gc_threshold, rights);
            self.tasks.blocking(write).await.map_err(StateMachineError::new)?;
        } else {
            self.writer.write(batch).await.map_err(StateMachineError::new)?;
        }
        *self.applied.lock() = state;
        after.into_iter().for_each(|after| self.after(after));
        Ok(())
    }

    /// Writes a batch and changes the view with it, in the eyes of all readers at once. Blocks, and readers with it. REQUIRES:
    /// the engine has caught up.
    fn write_with_view(
        &self,
        batch: WriteBatch,
        descriptor: RangeDescriptor,
        gc_threshold: Timestamp,
        rights: Vec<RangeDescriptor>,
    ) -> Result<(), EngineError> {
        let mut view = self.view.write();
        self.engine.write(batch)?;
        let mut split_off = view.split_off.clone();
        rights.into_iter().for_each(|right| split_off.insert(0, right));
        split_off.retain(|right| !descriptor.overlaps(right));
        split_off.truncate(8);
        let rewrites = view.rewrites + u64::from(descriptor.contains(&view.descriptor.end));
        *view = Arc::new(RangeView { descriptor, gc_threshold, split_off, rewrites, ..(**view).clone() });
        Ok(())
    }

    fn after(&self, after: After) {
        match after {
            After::FinishProposal(proposal, outcome) => self.finish_proposal(proposal, outcome),
            After::Lease(proposal, change, locks) => self.after_lease(proposal, &change, &locks),
            After::Split(split) => {
                let leaseholder = self.lease.lock().held().is_some();
                self.concurrency.clear_locks_from(&split.right.start);
                self.load.forget();
                self.split_finder.forget();
                self.events.split_applied(&self.handle(), &split, leaseholder);
            }
            After::Merge(right) => {
                self.upkeep.start_over();
                let leaseholder = self.lease.lock().held().is_some();
                if leaseholder {
                    self.import_locks(&right.locks);
                }
                self.events.merge_applied(&self.handle(), &right.descriptor);
            }
            After::Descriptor => {
                let descriptor = self.descriptor();
                let member = descriptor.replicas.iter().any(|replica| replica.replica_id == self.replica_id);
                let replica = self.handle();
                self.events.descriptor_changed(&replica, &descriptor);
                if !member {
                    self.events.removed(&replica);
                }
            }
            After::Check(check) => self.check_applied(&check),
            After::Close(timestamp) => self.advance_closed(timestamp),
            After::Freed(freed) => freed.report_to(&*self.engine),
            After::Condemn(words) => self.events.condemned(self.range_id, &words),
        }
    }

    fn after_lease(&self, proposal: u64, change: &LeaseChange, carried: &[CarriedLocks]) {
        let ours = self.is_open(proposal);
        let mut state = self.lease.lock();
        let moved = change.lease.sequence != state.applied.sequence;
        // Nobody serves under a lease of term 0, which came from a transfer or a split.
        let has_current_locks = state.applied.holder == self.replica_id || state.applied.term == 0;
        state.apply(change, ours, self.replica_id);
        let held = state.held().is_some();
        if moved && held && !mutation::is(Mutant::ReadsForgottenWithLease) {
            // Everything served by former holders lies below the start. No other thread may find the lease before this is known.
            self.concurrency.assume_read_until(change.lease.start.max(self.idle_closed_bound()));
        }
        if moved && !(held && has_current_locks) {
            self.concurrency.clear_locks();
            self.import_locks(carried);
        }
        drop(state);
        // Before those of earlier sequences are rejected, of which this change was one.
        self.finish_proposal(proposal, ProposalOutcome::Applied);
        if moved {
            // Whatever was evaluated under an earlier sequence is rejected from here on.
            self.reject_proposals_below(change.lease.sequence);
            self.events.lease_changed(&self.handle(), &change.lease, held);
        }
        self.changed.notify_waiters();
    }
}

/// Whether a command has rows to be ingested.
fn has_runs(command: &Command) -> bool {
    command.ingested.is_some() || is_large(command)
}

/// Whether those of its batch are.
fn is_large(Command { batch, trigger, .. }: &Command) -> bool {
    trigger.is_none() && batch.len() >= INGESTED_WRITES_MIN && batch.size_bytes() >= INGESTED_BYTES_MIN
}

/// Whether a command was made for the range as it is now.
fn fits(range: &RangeDescriptor, trigger: Option<&Trigger>) -> bool {
    match trigger {
        Some(Trigger::Descriptor(change)) => {
            // Of a frozen range only the thaw.
            change.expected_generation == range.generation
                && (range.freeze.is_none() || change.descriptor.freeze.is_none())
        }
        _ if merge::is_frozen(range) => false,
        Some(Trigger::Split(split)) => split.left.generation == range.generation + 1,
        Some(Trigger::Merge(right)) => merge::may_merge(range, &right.descriptor),
        Some(Trigger::NewestWrite(change)) => change.expected_generation == range.generation,
        _ => true,
    }
}
