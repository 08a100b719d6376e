//! When the constraints between rows are acted on and checked: at the end of a statement, at SET CONSTRAINTS, at the commit.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use shortcuts::Shortcut;
use sql_catalog::{Catalog, ForeignKeyDescriptor, ReferentialAction};
use sql_context::Row;
use sql_error::SqlError;
use sql_types::Datum;
use txn::{KeyValue, LockStrength, WaitPolicy};

use super::exclusion::ExclusionCheck;
use super::foreign_key::ForeignKey;
use super::pending::{ConstraintBatch, Event, Pending, Removal};
use super::references::{existing, look_up, look_up_last};
pub use super::referential_action::Actions;
use super::referential_action::act;
use super::row_change::BATCH_ROWS;
use super::rules::Rules;
use super::triggers::fire;
use crate::Running;
use crate::deferred::{Check, Checks, EventOrder, Subject, restricted_deferral};
use crate::large_values::ValueLoader;
use crate::referrers::Referrers;

/// How many events share their reads, unless they concern more than so many rows.
const WINDOW_EVENTS: usize = 512;
const WINDOW_ROWS_MAX: usize = 16_384;

/// Does what a statement has left to be done, or puts it off where its constraint is deferred.
pub async fn end_statement(running: &Running, actions: &Actions, mut pending: Pending) -> Result<(), SqlError> {
    if let Some(references) = pending.take_references(1) {
        look_up_last(running, references, &mut pending).boxed().await?;
    }
    while let Some((exclusions, events)) = pending.take() {
        let exclusions = ConstraintBatch { checks: exclusions, ..ConstraintBatch::default() };
        process_batch(running, actions, exclusions, &mut pending).boxed().await?;
        process_all(running, actions, events, &mut pending).boxed().await?;
        if let Some(references) = pending.take_references(1) {
            look_up(running, references, &mut pending).boxed().await?;
        }
    }
    assert!(pending.take_failed().is_empty(), "the last action repeats the failed checks");

    // The loss of an unreplicated lock is noticed only by a write of its key. Later statements may rely on these.
    for (strength, keys) in pending.take_skipped() {
        for keys in Vec::from_iter(keys).chunks(BATCH_ROWS) {
            Box::pin(running.transaction.lock(keys, strength, WaitPolicy::Wait)).await?;
        }
    }
    Ok(())
}

/// Processes events in their order. Those that will search the same foreign key share a [temporary index](crate::referrers).
async fn process_all(
    running: &Running,
    actions: &Actions,
    events: Vec<Event>,
    pending: &mut Pending,
) -> Result<(), SqlError> {
    let events = defer_triggers(running, events)?;

    let mut scanned = Vec::new();
    for (key, removed) in repeated_searches(running, &events) {
        if !key.is_indexed(running)? {
            scanned.push(key.index_referrers(running, &removed, usize::MAX).await?);
        }
    }

    let mut events = events.into_iter();
    while !events.as_slice().is_empty() {
        let window = Vec::from_iter(events.by_ref().take(Shortcut::ReferrerIndex.threshold(WINDOW_EVENTS)));
        let _looked_up = read_ahead(running, &window).await?;
        for event in window {
            process(running, actions, event, pending).boxed().await?;
        }
    }
    drop(scanned);
    Ok(())
}

/// Queues the events of deferred triggers, ahead of any that the immediate triggers will cause. Returns the other events.
fn defer_triggers(running: &Running, events: Vec<Event>) -> Result<Vec<Event>, SqlError> {
    let mut immediate = Vec::new();
    for event in events {
        match event {
            Event::RowTrigger(call) if running.deferred.defers(&call) => {
                if running.view.users.is_restricted {
                    return Err(restricted_deferral());
                }
                running.deferred.add_trigger(call, &running.memory)?;
            }
            other => immediate.push(other),
        }
    }
    Ok(immediate)
}

/// Finds the rows that these events will look up in indexes, and locks those that they will change.
async fn read_ahead(running: &Running, events: &[Event]) -> Result<Vec<Arc<Referrers>>, SqlError> {
    let mut indexes = Vec::new();
    for (key, removed) in repeated_searches(running, events) {
        let Some(referrers) = key.index_referrers(running, &removed, WINDOW_ROWS_MAX).await? else { continue };

        if let Some(lock) = lock_of_actions(events, &key) {
            running.transaction.prefetch(&referrers.rows(), lock).await?;
        }
        indexes.push(referrers);
    }
    Ok(indexes)
}

/// The lock that the first action of a foreign key among these events takes at least.
fn lock_of_actions(events: &[Event], key: &ForeignKey<'_>) -> Option<LockStrength> {
    let is_own = |removal: &&Removal| removal.constraint == key.descriptor.id;
    let removal = events.iter().find_map(|event| match event {
        Event::Action(removal, _) => Some(removal).filter(is_own),
        Event::Batch(batch) => batch.actions.keys().find(is_own),
        Event::RowTrigger(_) | Event::StatementTriggers(..) => None,
    })?;

    Some(LockStrength::of_write(!removal.is_update && key.descriptor.on_delete == ReferentialAction::Cascade))
}

/// The foreign keys that several of these events will search, each with the removed keys.
fn repeated_searches<'a>(running: &'a Running, events: &'a [Event]) -> Vec<(ForeignKey<'a>, Vec<&'a Row>)> {
    let mut searches = BTreeMap::<(u32, u32), Vec<Vec<&Row>>>::new();
    for event in events {
        match event {
            Event::Action(removal, key) => {
                searches.entry((removal.table, removal.constraint)).or_default().push(vec![key]);
            }
            Event::Batch(batch) => {
                for (removal, keys) in &batch.actions {
                    searches.entry((removal.table, removal.constraint)).or_default().push(keys_of(keys));
                }
                for (subject, keys) in &batch.checks {
                    if !matches!(subject.check, Check::Reference | Check::PartialKey) && !is_deferred(running, *subject)
                    {
                        searches.entry((subject.table, subject.constraint)).or_default().push(keys_of(keys));
                    }
                }
            }
            Event::RowTrigger(_) | Event::StatementTriggers(..) => {}
        }
    }
    searches.retain(|_, searches| searches.len() > 1);

    let mut repeated = Vec::new();
    for ((table, constraint), searches) in searches {
        // A temporary index finds only equal keys.
        let key = ForeignKey::of(&running.catalog, table, constraint).filter(|key| !key.descriptor.has_period);
        let Some(key) = key else { continue };
        repeated.extend(key.leaves(&running.catalog).into_iter().flatten().map(|leaf| (leaf, searches.concat())));
    }
    repeated
}

async fn process(running: &Running, actions: &Actions, event: Event, pending: &mut Pending) -> Result<(), SqlError> {
    match event {
        Event::Batch(batch) => process_batch(running, actions, batch, pending).await,
        Event::Action(removal, key) => {
            Box::pin(act(running, actions, removal, &[&key], pending)).await?;
            if pending.finish_actions(1) { Ok(()) } else { recheck(running, pending.take_failed(), None).await }
        }
        Event::RowTrigger(call) => {
            pending.close_round(&call);
            fire(running, call).await.map(drop)
        }
        Event::StatementTriggers(round, calls) => {
            if pending.dequeue_statement_triggers(round) {
                for call in calls {
                    pending.close_round(&call);
                    fire(running, call).await?;
                }
            }
            Ok(())
        }
    }
}

/// Processes a batch one constraint at a time, and reports the violation of its earliest event.
async fn process_batch(
    running: &Running,
    actions: &Actions,
    mut batch: ConstraintBatch,
    pending: &mut Pending,
) -> Result<(), SqlError> {
    let deferred = Checks::from_iter(batch.checks.extract_if(.., |subject, _| is_deferred(running, *subject)));

    let mut first: Option<(EventOrder, SqlError)> = None;
    for (step, events) in steps_of(&running.catalog, &batch) {
        let events = before(events, first.as_ref());
        match step {
            _ if events.is_empty() => {}
            Step::Act(removal) => Box::pin(act(running, actions, removal, &keys_of(events), pending)).await?,
            Step::Check(subject) => {
                let found = Box::pin(first_violation(running, subject, &keys_of(events))).await?;
                let are_arbitrated = pending.take_arbitrated(subject.constraint) >= events.len();
                let Some((at, error)) = found else { continue };
                match subject.check {
                    // The other row has been committed since ON CONFLICT looked. The next attempt will find it.
                    Check::Exclusion if are_arbitrated => {
                        let retry = error.retry_after_change();
                        return Err(retry.unwrap_or_else(|| error.retrying(sql_error::RetryScope::Statement)));
                    }
                    Check::Reference | Check::Removal => pending.keep_failed(subject, &events[at..]),
                    Check::PartialKey | Check::Restriction | Check::Exclusion => first = Some((events[at].0, error)),
                }
            }
        }
    }

    let has_actions_left = pending.finish_actions(batch.actions.values().map(Vec::len).sum());
    if first.is_some() || !has_actions_left {
        recheck(running, pending.take_failed(), first).await?;
    }
    if deferred.is_empty() { Ok(()) } else { defer(running, deferred).await }
}

/// Repeats checks that failed before a cascade had ended. Fails with the earliest violation, which may be `first`.
async fn recheck(running: &Running, checks: Checks, mut first: Option<(EventOrder, SqlError)>) -> Result<(), SqlError> {
    for (subject, events) in checks {
        let keys = keys_of(before(&events, first.as_ref()));
        let found = Box::pin(first_violation(running, subject, &keys)).await?;
        first = found.map(|(at, error)| (events[at].0, error)).or(first);
    }
    first.map_or(Ok(()), |(_, error)| Err(error))
}

/// The work of one constraint in a batch.
#[derive(Clone, Copy)]
enum Step {
    Act(Removal),
    Check(Subject),
}

impl Step {
    /// Whether it waits for all actions, and the OIDs of its table and constraint.
    fn rank(self) -> (bool, u32, u32) {
        match self {
            Step::Act(removal) => (false, removal.table, removal.constraint),
            Step::Check(subject) => (subject.check != Check::Restriction, subject.table, subject.constraint),
        }
    }
}

/// A step, with its events.
type Work<'b> = (Step, &'b [(EventOrder, Row)]);

/// Actions and RESTRICT come before the other checks. Unlike in PostgreSQL, a cascade can therefore satisfy an older NO ACTION
/// constraint, which programs written for earlier releases may rely on.
fn steps_of<'b>(catalog: &Catalog, batch: &'b ConstraintBatch) -> Vec<Work<'b>> {
    let actions = batch.actions.iter().map(|(removal, events)| (Step::Act(*removal), &events[..]));
    let checks = batch.checks.iter().map(|(subject, events)| (Step::Check(*subject), &events[..]));

    let mut steps = Vec::from_iter(actions.chain(checks));
    steps.sort_by_key(|(step, _)| step.rank());
    let early = steps.partition_point(|(step, _)| !step.rank().0);
    if early > 1 {
        order_by_events(catalog, &mut steps[..early]);
    }
    steps
}

/// Lets tables take turns in the order of their first events, as in PostgreSQL.
///
/// The steps within one table or partition tree keep their order. They may reach the same row, and a statement that earlier
/// releases accept must not meet a RESTRICT before the cascade that removes this row.
fn order_by_events(catalog: &Catalog, steps: &mut [Work<'_>]) {
    let mut turns = Vec::new();
    let mut by_root = BTreeMap::<u32, VecDeque<Work<'_>>>::new();
    for &(step, events) in &*steps {
        let (_, table, _) = step.rank();
        let root = catalog.table(table).and_then(|table| catalog.partition_ancestors(table).pop());
        let root = root.map_or(table, |root| root.id);

        turns.push((events.first().map(|(order, _)| *order), root));
        by_root.entry(root).or_default().push_back((step, events));
    }

    turns.sort_unstable();
    for (place, (_, root)) in steps.iter_mut().zip(turns) {
        *place = by_root.get_mut(&root).and_then(VecDeque::pop_front).expect("each turn has a step");
    }
}

/// Those of these sorted events that precede a violation.
fn before<'e, O: Ord, K>(events: &'e [(O, K)], violation: Option<&(O, SqlError)>) -> &'e [(O, K)] {
    violation.map_or(events, |(limit, _)| &events[..events.partition_point(|(order, _)| order < limit)])
}

fn keys_of(events: &[(EventOrder, Row)]) -> Vec<&Row> {
    events.iter().map(|(_, key)| key).collect()
}

async fn defer(running: &Running, checks: Checks) -> Result<(), SqlError> {
    // A subscription's commit has no caller to surprise, and checks no foreign keys.
    if !running.view.users.is_restricted || running.view.users.is_applying {
        return running.deferred.add(checks, &running.memory);
    }

    // A security-restricted operation must leave no violation for the commit to find.
    for (subject, events) in checks {
        if Box::pin(first_violation(running, subject, &keys_of(&events))).await?.is_some() {
            return Err(restricted_deferral());
        }
    }
    Ok(())
}

/// Fires deferred triggers in the order of their events, including those that they queue themselves: all of them before
/// the commit, otherwise those that are no longer deferred.
///
/// # Errors
/// Those of their functions.
pub async fn fire_deferred(running: &Running, is_commit: bool) -> Result<(), SqlError> {
    let mut position = 0;
    while let Some(call) = running.deferred.next_trigger(&mut position, is_commit) {
        // The event of a dropped trigger is discarded. A table that is not known yet was created by an earlier trigger.
        let id = call.table.triggers[call.place].id;
        if running.catalog.table(call.table.id).is_none_or(|table| table.triggers.iter().any(|own| own.id == id)) {
            fire(running, call).await?;
        }
    }
    Ok(())
}

/// Checks what was put off: all of it before the commit, else that of the constraints which are not deferred any more.
///
/// # Errors
/// 23503, 23505, 23P01; what reading meets.
pub async fn check_deferred(running: &Running, is_commit: bool) -> Result<(), SqlError> {
    let all = running.deferred.unchecked(is_commit);
    let mut complete = if is_commit { 0 } else { all.len() };
    let mut due = BTreeMap::<Subject, Vec<_>>::new();
    for (batch, deferred) in all.iter().enumerate() {
        for (subject, events) in &deferred.checks {
            if is_commit || !is_deferred(running, *subject) {
                due.entry(*subject).or_default().extend(events.iter().map(|(order, key)| ((batch, *order), key)));
            } else {
                complete = complete.min(batch);
            }
        }
    }

    Box::pin(drop_found_references(running, &mut due)).await?;

    let mut first = None;
    for (subject, events) in due {
        let keys = Vec::from_iter(before(&events, first.as_ref()).iter().map(|(_, key)| *key));
        let found = first_violation(running, subject, &keys).await?;
        first = found.map(|(at, error)| (events[at].0, error)).or(first);
    }
    first.map_or(Ok(()), |(_, error)| Err(error))?;
    running.deferred.note_passed(complete);
    Ok(())
}

/// Looks up the parents of all foreign keys together, and keeps only the references that are in doubt.
async fn drop_found_references<O>(
    running: &Running,
    due: &mut BTreeMap<Subject, Vec<(O, &Row)>>,
) -> Result<(), SqlError> {
    let mut references = Vec::new();
    for (subject, events) in due {
        if subject.check == Check::Reference
            && let Some(key) = ForeignKey::of(&running.catalog, subject.table, subject.constraint)
        {
            let parents: Result<Vec<_>, _> = events.iter().map(|(_, values)| key.stored_key(running, values)).collect();
            references.push((events, parents?));
        }
    }

    let wanted = references.iter().flat_map(|(_, parents)| parents).cloned().collect();
    let found = existing(running, wanted).await?;
    for (events, parents) in references {
        let mut parents = parents.iter();
        events.retain(|_| parents.next().is_none_or(|parent| !found.contains(parent)));
    }
    Ok(())
}

fn is_deferred(running: &Running, subject: Subject) -> bool {
    if subject.check == Check::Restriction {
        return false;
    }
    let Some(table) = running.catalog.table(subject.table) else { return false };
    let mut constraints = table.constraints().chain(table.shadow().into_iter().flat_map(|one| one.table.constraints()));
    constraints.any(|(id, _, declared)| id == subject.constraint && running.deferred.is_deferred(id, declared))
}

/// The position of the first of these keys that violates a constraint, with its error. A constraint that was dropped since
/// holds.
async fn first_violation(
    running: &Running,
    subject: Subject,
    values: &[&Row],
) -> Result<Option<(usize, SqlError)>, SqlError> {
    let Some(table) = running.catalog.table(subject.table) else { return Ok(None) };
    if subject.check != Check::Exclusion {
        let is_subject = |key: &&ForeignKeyDescriptor| key.id == subject.constraint && !key.not_enforced;
        let Some(key) = table.foreign_keys.iter().find(is_subject) else { return Ok(None) };
        let key = ForeignKey::new(&running.catalog, table, key)?;
        if subject.check == Check::PartialKey {
            let remaining = Box::pin(key.first_remaining(running, table, values)).await?;
            return Ok(remaining.map(|at| (at, key.partial_key_error())));
        }
        let violated = key.first_violated(running, subject.check, values).await?;
        return Ok(violated.map(|at| (at, key.violation(running.functions(), subject.check, values[at]))));
    }
    first_conflict(running, subject, values, true).await
}

/// The same for an index, and the keys of rows. It waits for conflicting writers if it `takes_turns`.
pub(super) async fn first_conflict(
    running: &Running,
    subject: Subject,
    values: &[&Row],
    takes_turns: bool,
) -> Result<Option<(usize, SqlError)>, SqlError> {
    let Some(table) = running.catalog.table(subject.table) else { return Ok(None) };
    let mut rules = Rules::bind(table, running.functions())?;
    let is_unfinished = table.all_indexes().all(|index| index.id != subject.constraint);
    if is_unfinished && let Some(shadow) = rules.shadow.take() {
        rules = *shadow;
    }

    let table = &rules.table;
    let Some(index) = table.all_indexes().find(|index| index.id == subject.constraint) else { return Ok(None) };
    let prefix = table.keys(&table.primary).prefix();
    let exclusion = ExclusionCheck::bind(&rules, index, running.functions())?;
    for (chunk, values) in values.chunks(BATCH_ROWS).enumerate() {
        // Where the table was emptied or rewritten since, its rows were checked then.
        let current = |at: usize| match &values[at][..] {
            [Datum::Bytea(key)] if key.starts_with(&prefix) => Some((at, Bytes::copy_from_slice(key))),
            _ => None,
        };
        let keys = Vec::from_iter((0..values.len()).filter_map(current));
        let wanted = Vec::from_iter(keys.iter().map(|(_, key)| key.clone()));
        let stored = running.transaction.get_many(wanted, LockStrength::None).await?;

        let (mut positions, mut rows) = (Vec::new(), Vec::new());
        for ((at, key), value) in keys.into_iter().zip(stored) {
            let Some(value) = value else { continue };
            positions.push(chunk * BATCH_ROWS + at);
            let stored = KeyValue { key: key.clone(), value };
            rows.push((key, ValueLoader::new(&running.transaction).decode_indexed(table, stored).await?));
        }
        let violation = match takes_turns {
            true => exclusion.enforce(running, rows).await?,
            false => exclusion.first_violation(running, rows).await?,
        };
        if let Some((at, error)) = violation {
            let error = if is_unfinished { error.of_unfinished_change(table.id) } else { error };
            return Ok(Some((positions[at], error)));
        }
    }
    Ok(None)
}
