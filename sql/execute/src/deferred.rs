//! Deferred constraint checks and trigger events, from the statements that caused them to the commit.

mod check_log;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use sql_catalog::Deferrability;
use sql_context::Row;
use sql_context::memory::{ClientMemory, Hold};
use sql_error::SqlError;
use sql_types::row_bytes;
use txn::ConcurrentStatements;

pub(crate) use self::check_log::CheckLog;
use crate::changed_rows::RowWatches;
use crate::postponed::PostponedChecks;
use crate::referrers::LiveReferrers;
use crate::routines::TriggerCall;
use crate::vanished::VanishedRows;

/// A constraint that may be broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Subject {
    /// The table that has it, and its OID.
    pub table: u32,
    pub constraint: u32,
    pub check: Check,
}

/// Why it may be. Each is judged by the rows as they are then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Check {
    /// A row was written that refers to this key, which was not there or not looked up.
    Reference,
    /// A row was written with these values, of which MATCH FULL does not allow only some to be NULL.
    PartialKey,
    /// This key went.
    Removal,
    /// This key went under RESTRICT. The check is never deferred, and a new row with the same key does not satisfy it.
    Restriction,
    /// The row with this key, a bytea, was written.
    Exclusion,
}

/// The position of an event in PostgreSQL's row-by-row queue, within one statement. It decides which violation is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EventOrder {
    /// Rises from row to row, and from a row's removed keys to its new references.
    pub number: usize,
    /// The OID of the constraint, so that older ones come first.
    pub constraint: u32,
}

/// The events of one constraint, each with its key.
pub(crate) type KeyedEvents = Vec<(EventOrder, Row)>;

/// Checks by constraint. The subject says what their keys are.
pub(crate) type Checks = BTreeMap<Subject, KeyedEvents>;

/// What the open transaction of a session has put off. A check stays even after SET CONSTRAINTS has run it, because
/// the transaction may go back to a savepoint at which it did not hold.
#[derive(Debug, Default)]
pub struct DeferredChecks {
    state: Mutex<State>,
    /// For the checks and actions that are put off only until the end of their statement.
    pub(crate) referrers: LiveReferrers,
    pub(crate) vanished: VanishedRows,
    /// The checks that are put off within a statement, to save requests.
    pub postponed: Arc<PostponedChecks>,
    /// The changes that locking queries check for before they return a row.
    pub row_watches: RowWatches,
    /// The checks that the commit may have to repeat.
    pub(crate) log: Mutex<CheckLog>,
}

#[derive(Debug, Default)]
struct State {
    modes: ConstraintModes,
    checks: Vec<Arc<Deferred>>,
    /// The number of keys in `checks`.
    key_count: usize,
    /// How many of the first batches SET CONSTRAINTS has checked.
    passed: usize,
    triggers: Vec<DeferredTrigger>,
    /// The positions of the triggers that have fired, in the order in which they did.
    fired: Vec<usize>,
}

/// An event of a deferred constraint trigger.
#[derive(Debug)]
struct DeferredTrigger {
    call: TriggerCall,
    has_fired: bool,
    _held: Hold,
}

/// The state that a savepoint, an exception handler or a retry restores.
#[derive(Clone, Debug)]
pub struct DeferredMark {
    modes: ConstraintModes,
    checks: usize,
    passed: usize,
    triggers: usize,
    fired: usize,
    row_changes: u64,
    logged: usize,
}

/// The deferred checks of one batch.
#[derive(Debug)]
pub(crate) struct Deferred {
    pub checks: Vec<(Subject, KeyedEvents)>,
    key_count: usize,
    /// The position of its statement in a group of pipelined statements.
    position: usize,
    _held: Hold,
}

/// What SET CONSTRAINTS has said: whether all are deferred, and since then whether single ones are, by OID.
#[derive(Clone, Debug, Default)]
struct ConstraintModes {
    all: Option<bool>,
    named: BTreeMap<u32, bool>,
}

impl ConstraintModes {
    fn is_deferred(&self, constraint: u32, declared: Deferrability) -> bool {
        let said = self.named.get(&constraint).copied().or(self.all);
        !declared.is_immediate() && said.unwrap_or(declared == Deferrability::InitiallyDeferred)
    }

    fn defers(&self, call: &TriggerCall) -> bool {
        call.table.triggers[call.place].constraint.is_some_and(|own| self.is_deferred(own.id, own.deferrability))
    }
}

impl DeferredChecks {
    /// Whether there is nothing to check.
    pub fn is_empty(&self) -> bool {
        let state = self.state.lock();
        state.checks.is_empty() && state.triggers.is_empty()
    }

    /// Whether the commit has checks that it can repeat.
    pub fn has_logged_checks(&self) -> bool {
        !self.log.lock().subjects.is_empty()
    }

    /// The transaction has ended.
    pub fn clear(&self) {
        *self.state.lock() = State::default();
        self.postponed.clear();
        *self.log.lock() = CheckLog::default();
    }

    /// SET CONSTRAINTS, of these or, without any, of all.
    pub fn set_mode(&self, constraints: &[u32], are_deferred: bool) {
        let modes = &mut self.state.lock().modes;
        if constraints.is_empty() {
            *modes = ConstraintModes { all: Some(are_deferred), named: BTreeMap::new() };
        }
        modes.named.extend(constraints.iter().map(|id| (*id, are_deferred)));
    }

    /// The current modes, checks and trigger events.
    pub fn mark(&self) -> DeferredMark {
        let state = self.state.lock();
        DeferredMark {
            modes: state.modes.clone(),
            checks: state.checks.len(),
            passed: state.passed,
            triggers: state.triggers.len(),
            fired: state.fired.len(),
            row_changes: self.row_watches.mark(),
            logged: self.log.lock().mark(),
        }
    }

    /// Goes back to a mark. A trigger that has fired since must fire again, because its effects are undone.
    pub fn restore(&self, mark: &DeferredMark) {
        let State { modes, checks, key_count, passed, triggers, fired } = &mut *self.state.lock();
        modes.clone_from(&mark.modes);
        *key_count -= checks.iter().skip(mark.checks).map(|batch| batch.key_count).sum::<usize>();
        checks.truncate(mark.checks);
        *passed = mark.passed.min(*passed);
        for position in fired.drain(mark.fired.min(fired.len())..) {
            triggers[position].has_fired = false;
        }
        triggers.truncate(mark.triggers);
        self.row_watches.restore(mark.row_changes);
        self.log.lock().restore(mark.logged);
    }

    /// Sorts the checks that concurrent statements have queued after a mark, since the first violation is reported.
    pub fn sort_by_statement(&self, since: &DeferredMark) {
        if let Some(batches) = self.state.lock().checks.get_mut(since.checks..) {
            batches.sort_by_key(|batch| batch.position);
        }
    }

    /// Whether a trigger event was queued after a mark.
    pub fn has_triggers_since(&self, mark: &DeferredMark) -> bool {
        self.state.lock().triggers.len() > mark.triggers
    }

    /// Whether a trigger has yet to fire on a table whose OID passes a test.
    pub fn has_pending_triggers(&self, is_meant: impl Fn(u32) -> bool) -> bool {
        self.state.lock().triggers.iter().any(|event| !event.has_fired && is_meant(event.call.table.id))
    }

    pub(crate) fn is_deferred(&self, constraint: u32, declared: Deferrability) -> bool {
        self.state.lock().modes.is_deferred(constraint, declared)
    }

    pub(crate) fn defers(&self, call: &TriggerCall) -> bool {
        self.state.lock().modes.defers(call)
    }

    pub(crate) fn add_trigger(&self, call: TriggerCall, memory: &ClientMemory) -> Result<(), SqlError> {
        let held = memory.hold(size_of::<DeferredTrigger>() + call.old.heap_bytes() + call.new.heap_bytes())?;
        self.state.lock().triggers.push(DeferredTrigger { call, has_fired: false, _held: held });
        Ok(())
    }

    /// Marks the first due trigger at or after `position` as fired, and moves `position` to it.
    pub(crate) fn next_trigger(&self, position: &mut usize, is_commit: bool) -> Option<TriggerCall> {
        let State { modes, triggers, fired, .. } = &mut *self.state.lock();
        let is_due = |event: &DeferredTrigger| !event.has_fired && (is_commit || !modes.defers(&event.call));
        *position += triggers.get(*position..)?.iter().position(is_due)?;

        fired.push(*position);
        triggers[*position].has_fired = true;
        Some(triggers[*position].call.clone())
    }

    pub(crate) fn add(&self, checks: Checks, memory: &ClientMemory) -> Result<(), SqlError> {
        let bytes: usize = checks.values().flatten().map(|(_, key)| size_of::<EventOrder>() + row_bytes(key)).sum();
        let held = memory.hold(size_of::<Deferred>() + bytes)?;
        let key_count: usize = checks.values().map(Vec::len).sum();
        let position = ConcurrentStatements::current_position();

        let mut state = self.state.lock();
        state.key_count += key_count;
        state.checks.push(Arc::new(Deferred { checks: Vec::from_iter(checks), key_count, position, _held: held }));
        Ok(())
    }

    /// The number of keys that it holds.
    pub(crate) fn key_count(&self) -> usize {
        self.state.lock().key_count
    }

    /// The first `count` of [`DeferredChecks::unchecked`] have passed.
    pub(crate) fn note_passed(&self, count: usize) {
        self.state.lock().passed += count;
    }

    /// The batches to check. The commit repeats those that have passed.
    pub(crate) fn unchecked(&self, is_commit: bool) -> Vec<Arc<Deferred>> {
        let state = self.state.lock();
        state.checks.get(if is_commit { 0 } else { state.passed }..).unwrap_or_default().to_vec()
    }
}

/// The error for a check that a security-restricted operation would leave to its caller's commit.
pub(crate) fn restricted_deferral() -> SqlError {
    SqlError::denied("cannot fire deferred trigger within security-restricted operation")
}
