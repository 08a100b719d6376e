//! The work that a statement's writes queue for its end: foreign key actions, constraint checks and AFTER triggers.
//!
//! The queue has PostgreSQL's order: row by row, with the events of a cascade behind all that were queued before it
//! ran. Adjacent events that run no user code are merged into one batch, so that they share their reads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use sql_catalog::Command;
use sql_context::Row;
use sql_context::memory::{ClientMemory, Hold};
use sql_error::SqlError;
use sql_types::row_bytes;
use txn::LockStrength;

use super::parent_key::ParentKey;
use crate::deferred::{Check, Checks, EventOrder, KeyedEvents, Subject};
use crate::executor::InitPlans;
use crate::routines::TriggerCall;
use crate::step_rows::TransitionRows;

/// What a key takes in a set besides its bytes.
const KEY_OVERHEAD_BYTES: usize = 64;
/// The size of an empty batch with the first nodes of its maps, roughly.
const BATCH_OVERHEAD_BYTES: usize = 1024;

/// The handle through which one part of a statement uses the statement's queue.
#[derive(Debug)]
pub struct Pending {
    queue: Arc<Mutex<Queue>>,
    /// The results of the uncorrelated subqueries in the part's policies, check options and ON CONFLICT clause.
    pub(super) init_plans: InitPlans,
}

#[derive(Debug)]
struct Queue {
    events: Vec<Event>,
    /// The last [`EventOrder::number`].
    last_number: usize,
    /// Not looked up yet. Each has the number of events that were queued before it.
    references: Vec<(usize, Reference)>,
    /// Checked before the events.
    exclusions: Checks,
    /// For each exclusion constraint, the number of rows that ON CONFLICT has inserted after finding no conflict.
    arbitrated: BTreeMap<u32, usize>,
    /// The keys whose actions have not run yet.
    actions_left: usize,
    /// See [`Pending::note_exchange`].
    has_exchange: bool,
    /// The foreign key whose action has set a column, by row key and position. Only for columns that several share.
    cascaded: BTreeMap<(Bytes, usize), u32>,
    /// Checks that failed, but that one of those actions may still satisfy.
    failed: Checks,
    /// The commands whose BEFORE STATEMENT triggers have fired, each with the number of its queued
    /// [`Event::StatementTriggers`].
    begun: BTreeMap<Round, usize>,
    /// For each command, the number of its current round and the rows captured in it.
    rounds: BTreeMap<TableCommand, (usize, Option<Arc<TransitionRows>>)>,
    memory: ClientMemory,
    /// Caches whether an action runs user code.
    runs_user_code: BTreeMap<Removal, bool>,
    /// The keys of the rows that must not be changed a second time.
    touched: BTreeSet<Bytes>,
    /// The keys of the rows that were locked, but not written.
    skipped: BTreeMap<LockStrength, BTreeSet<Bytes>>,
    held: Hold,
}

#[derive(Debug)]
pub(super) enum Event {
    Batch(ConstraintBatch),
    /// An action that runs user code, for one key.
    Action(Removal, Row),
    RowTrigger(TriggerCall),
    /// Skipped if a cascade has queued the same triggers again meanwhile.
    StatementTriggers(Round, Vec<TriggerCall>),
}

/// Foreign key events that run no user code.
#[derive(Debug, Default)]
pub(super) struct ConstraintBatch {
    /// The removed keys, each followed by its replacement if it was updated.
    pub actions: BTreeMap<Removal, KeyedEvents>,
    pub checks: Checks,
}

/// A key that a written row refers to.
#[derive(Debug)]
pub(super) struct Reference {
    pub subject: Subject,
    pub order: EventOrder,
    /// The key of the referenced row or index entry.
    pub stored: ParentKey,
    pub values: Row,
}

/// A table's OID, and a command on that table.
type TableCommand = (u32, Command);

/// The changes of a command that share their statement triggers and transition tables. Once a trigger has seen those
/// tables, a cascade's further changes begin a new round.
type Round = (TableCommand, usize);

/// A foreign key whose referenced rows were changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Removal {
    /// The table that has it, and its OID.
    pub table: u32,
    pub constraint: u32,
    pub is_update: bool,
}

impl Pending {
    /// An empty queue.
    pub fn new(memory: &ClientMemory) -> Self {
        let queue = Queue {
            events: Vec::new(),
            last_number: 0,
            references: Vec::new(),
            exclusions: Checks::new(),
            arbitrated: BTreeMap::new(),
            actions_left: 0,
            has_exchange: false,
            cascaded: BTreeMap::new(),
            failed: Checks::new(),
            begun: BTreeMap::new(),
            rounds: BTreeMap::new(),
            memory: memory.clone(),
            runs_user_code: BTreeMap::new(),
            touched: BTreeSet::new(),
            skipped: BTreeMap::new(),
            held: memory.nothing(),
        };
        Pending { queue: Arc::new(Mutex::new(queue)), init_plans: InitPlans::default() }
    }

    /// Notes that ON CONFLICT has found no conflict on an exclusion constraint for a row that it inserts.
    pub(super) fn note_arbitrated(&mut self, constraint: u32) {
        *self.queue.lock().arbitrated.entry(constraint).or_default() += 1;
    }

    /// Takes the number of those rows.
    pub(super) fn take_arbitrated(&mut self, constraint: u32) -> usize {
        self.queue.lock().arbitrated.remove(&constraint).unwrap_or(0)
    }

    /// A handle for another part of the same statement.
    pub(super) fn share(&self) -> Self {
        Pending { queue: self.queue.clone(), init_plans: InitPlans::default() }
    }

    /// Draws an [`EventOrder::number`].
    pub(super) fn next_number(&mut self) -> usize {
        let queue = &mut *self.queue.lock();
        queue.last_number += 1;
        queue.last_number
    }

    pub(super) fn check_later(&mut self, subject: Subject, values: Row) -> Result<(), SqlError> {
        let order = EventOrder { number: self.next_number(), constraint: subject.constraint };
        self.check_at(order, subject, values)
    }

    pub(super) fn check_at(&mut self, order: EventOrder, subject: Subject, values: Row) -> Result<(), SqlError> {
        let queue = &mut *self.queue.lock();
        queue.held.grow(size_of::<EventOrder>() + row_bytes(&values))?;

        let checks =
            if subject.check == Check::Exclusion { &mut queue.exclusions } else { &mut queue.last_batch()?.checks };
        checks.entry(subject).or_default().push((order, values));
        Ok(())
    }

    pub(super) fn look_up_later(&mut self, reference: Reference) {
        let queue = &mut *self.queue.lock();
        queue.references.push((queue.events.len(), reference));
    }

    /// Takes the references that are to be looked up, if there are at least so many.
    pub(super) fn take_references(&mut self, count_min: usize) -> Option<Vec<(usize, Reference)>> {
        let references = &mut self.queue.lock().references;
        (references.len() >= count_min).then(|| std::mem::take(references))
    }

    /// Queues a check for each of those references that was not found, where its row's events stand.
    pub(super) fn check_in_turn(&mut self, missing: Vec<(usize, Reference)>) -> Result<(), SqlError> {
        let Some(mut position) = missing.first().map(|(first, _)| *first) else { return Ok(()) };
        let queue = &mut *self.queue.lock();
        let mut later = queue.events.split_off(position).into_iter().peekable();
        for (turn, Reference { subject, order, values, .. }) in missing {
            queue.events.extend(later.by_ref().take(turn.saturating_sub(position)));
            position = position.max(turn);
            // The actions of an adjacent batch come first: they may supply the key, or remove the row.
            if let Some(batch) = later.next_if(|event| matches!(event, Event::Batch(_))) {
                queue.events.push(batch);
                position += 1;
            }

            queue.held.grow(size_of::<EventOrder>() + row_bytes(&values))?;
            queue.last_batch()?.checks.entry(subject).or_default().push((order, values));
        }
        queue.events.extend(later);
        Ok(())
    }

    /// Whether any event or exclusion check is queued.
    pub(super) fn has_events(&self) -> bool {
        let queue = self.queue.lock();
        !queue.events.is_empty() || !queue.exclusions.is_empty()
    }

    pub(super) fn act_later(
        &mut self,
        order: EventOrder,
        removal: Removal,
        values: Row,
        runs_user_code: impl FnOnce() -> bool,
    ) -> Result<(), SqlError> {
        let queue = &mut *self.queue.lock();
        queue.held.grow(size_of::<EventOrder>() + row_bytes(&values))?;

        queue.actions_left += 1;
        if *queue.runs_user_code.entry(removal).or_insert_with(runs_user_code) {
            return queue.push(Event::Action(removal, values), 0);
        }
        queue.last_batch()?.actions.entry(removal).or_default().push((order, values));
        Ok(())
    }

    /// Notes that a row has taken a key which a later one gave up. Run one by one, their actions would move the first
    /// row's children twice.
    pub(super) fn note_exchange(&mut self) {
        self.queue.lock().has_exchange = true;
    }

    /// Notes that a foreign key's action has set these columns of a row.
    pub(super) fn note_cascade(&mut self, row: &Bytes, positions: &[usize], constraint: u32) -> Result<(), SqlError> {
        let queue = &mut *self.queue.lock();
        queue.cascaded.extend(positions.iter().map(|position| ((row.clone(), *position), constraint)));
        queue.held.grow(positions.len() * KEY_OVERHEAD_BYTES + row.len())
    }

    /// Whether the action of another foreign key has set one of these columns of a row.
    pub(super) fn has_other_cascade(&self, row: &Bytes, positions: &[usize], constraint: u32) -> bool {
        let queue = self.queue.lock();
        positions.iter().any(|at| queue.cascaded.get(&(row.clone(), *at)).is_some_and(|other| *other != constraint))
    }

    /// Notes that the actions for so many keys have run. Returns whether any are left.
    pub(super) fn finish_actions(&mut self, count: usize) -> bool {
        let queue = &mut *self.queue.lock();
        queue.actions_left -= count;
        queue.actions_left > 0
    }

    /// Keeps checks to be repeated once no action is left.
    pub(super) fn keep_failed(&mut self, subject: Subject, events: &[(EventOrder, Row)]) {
        self.queue.lock().failed.entry(subject).or_default().extend_from_slice(events);
    }

    pub(super) fn take_failed(&mut self) -> Checks {
        std::mem::take(&mut self.queue.lock().failed)
    }

    pub(super) fn fire_later(&mut self, call: TriggerCall) -> Result<(), SqlError> {
        let bytes = call.old.heap_bytes() + call.new.heap_bytes();
        self.queue.lock().push(Event::RowTrigger(call), bytes)
    }

    /// Returns whether the statement begins this command for the first time.
    pub(super) fn begin(&mut self, command: TableCommand) -> bool {
        let queue = &mut *self.queue.lock();
        let round = queue.round(command);
        let is_first = !queue.begun.contains_key(&round);
        queue.begun.entry(round).or_default();
        is_first
    }

    /// The transition tables of a command's current round.
    pub(super) fn transition_rows(&mut self, command: TableCommand) -> Arc<TransitionRows> {
        let Queue { rounds, memory, .. } = &mut *self.queue.lock();
        rounds.entry(command).or_default().1.get_or_insert_with(|| TransitionRows::new(memory)).clone()
    }

    /// Ends the round whose transition tables a trigger is about to see.
    pub(super) fn close_round(&mut self, call: &TriggerCall) {
        let Some(seen) = &call.transition else { return };
        let queue = &mut *self.queue.lock();
        let (number, rows) = queue.rounds.entry((call.table.id, call.event)).or_default();
        *number += usize::from(rows.take_if(|current| Arc::ptr_eq(current, seen)).is_some());
    }

    pub(super) fn fire_after_statement(
        &mut self,
        command: TableCommand,
        calls: Vec<TriggerCall>,
    ) -> Result<(), SqlError> {
        let queue = &mut *self.queue.lock();
        let round = queue.round(command);
        *queue.begun.entry(round).or_default() += 1;

        let bytes = size_of_val(&calls[..]);
        queue.push(Event::StatementTriggers(round, calls), bytes)
    }

    /// Notes that an [`Event::StatementTriggers`] is due. Returns whether it is the last one queued for its round.
    pub(super) fn dequeue_statement_triggers(&mut self, round: Round) -> bool {
        let queue = &mut *self.queue.lock();
        let queued = queue.begun.entry(round).or_default();
        *queued -= 1;
        *queued == 0
    }

    /// Takes the exclusion checks and the events queued so far, if there are any. REQUIRES: no reference is left.
    pub(super) fn take(&mut self) -> Option<(Checks, Vec<Event>)> {
        let Queue { exclusions, events, has_exchange, .. } = &mut *self.queue.lock();
        if std::mem::take(has_exchange) {
            gather_update_actions(events);
        }
        (!exclusions.is_empty() || !events.is_empty()).then(|| (std::mem::take(exclusions), std::mem::take(events)))
    }

    /// Notes that a row is changed. Answers whether this is the first time.
    pub(super) fn touch(&mut self, key: &Bytes) -> Result<bool, SqlError> {
        let queue = &mut *self.queue.lock();
        let is_first = queue.touched.insert(key.clone());
        if is_first {
            queue.held.grow(KEY_OVERHEAD_BYTES + key.len())?;
        }
        Ok(is_first)
    }

    /// Notes that a trigger has skipped a row, so that the statement may still change it.
    pub(super) fn untouch(&mut self, key: &Bytes) {
        self.queue.lock().touched.remove(key);
    }

    /// Notes that a locked row was left unchanged by a trigger, or by the condition of ON CONFLICT.
    pub(super) fn skip(&mut self, key: &[u8], strength: LockStrength) -> Result<(), SqlError> {
        let queue = &mut *self.queue.lock();
        queue.held.grow(KEY_OVERHEAD_BYTES + key.len())?;
        queue.skipped.entry(strength).or_default().insert(Bytes::copy_from_slice(key));
        Ok(())
    }

    pub(super) fn take_skipped(&mut self) -> BTreeMap<LockStrength, BTreeSet<Bytes>> {
        std::mem::take(&mut self.queue.lock().skipped)
    }

    pub(super) fn is_touched(&self, key: &Bytes) -> bool {
        self.queue.lock().touched.contains(key)
    }
}

impl Queue {
    fn round(&self, command: TableCommand) -> Round {
        (command, self.rounds.get(&command).map_or(0, |(number, _)| *number))
    }

    fn push(&mut self, event: Event, heap_bytes: usize) -> Result<(), SqlError> {
        self.held.grow(size_of::<Event>() + heap_bytes)?;
        self.events.push(event);
        Ok(())
    }

    /// The batch at the end of the queue, which is added if another event is there.
    fn last_batch(&mut self) -> Result<&mut ConstraintBatch, SqlError> {
        if !matches!(self.events.last(), Some(Event::Batch(_))) {
            self.push(Event::Batch(ConstraintBatch::default()), BATCH_OVERHEAD_BYTES)?;
        }
        let Some(Event::Batch(batch)) = self.events.last_mut() else { unreachable!("a batch was just added") };
        Ok(batch)
    }
}

/// Moves all ON UPDATE actions of each foreign key into the first event that has one.
fn gather_update_actions(events: &mut [Event]) {
    let mut gathered = BTreeMap::<Removal, (usize, KeyedEvents)>::new();
    for (position, event) in events.iter_mut().enumerate() {
        if let Event::Action(removal @ Removal { is_update: true, .. }, key) = event {
            let order = EventOrder { number: position, constraint: removal.constraint };
            let actions = BTreeMap::from([(*removal, vec![(order, std::mem::take(key))])]);
            *event = Event::Batch(ConstraintBatch { actions, checks: Checks::new() });
        }
        if let Event::Batch(batch) = event {
            for (removal, keys) in batch.actions.extract_if(.., |removal, _| removal.is_update) {
                gathered.entry(removal).or_insert((position, Vec::new())).1.extend(keys);
            }
        }
    }

    for (removal, (position, keys)) in gathered {
        if let Event::Batch(batch) = &mut events[position] {
            batch.actions.insert(removal, keys);
        }
    }
}
