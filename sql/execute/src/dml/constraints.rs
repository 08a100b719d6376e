//! When the constraints between rows are acted on and checked: at the end of a statement, at SET CONSTRAINTS, at the commit.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use sql_catalog::ReferentialAction;
use sql_context::Row;
use sql_error::SqlError;
use sql_types::Datum;
use txn::{LockStrength, WaitPolicy};

use super::exclusion::ExclusionCheck;
use super::foreign_key::{ForeignKey, action_of};
use super::pending::{Checks, Event, Pending, Removal};
use super::references::{look_up, look_up_last};
use super::referential_action::act;
use super::row_change::BATCH_ROWS;
use super::rules::Rules;
use super::triggers::fire;
use crate::Running;
use crate::codec::decode_row;
use crate::deferred::{Check, Subject, restricted_deferral};
use crate::referrers::Referrers;

/// How many events share their reads, unless they concern more than so many rows.
const WINDOW_EVENTS: usize = 512;
const WINDOW_ROWS_MAX: usize = 16_384;

/// Does what a statement has left to be done, or puts it off where its constraint is deferred.
pub async fn end_statement(running: &Running, mut pending: Pending) -> Result<(), SqlError> {
    if let Some(references) = pending.take_references(1) {
        look_up_last(running, references, &mut pending).boxed().await?;
    }
    while let Some((exclusions, events)) = pending.take() {
        check_or_defer(running, exclusions).boxed().await?;
        process_all(running, events, &mut pending).boxed().await?;
        if let Some(references) = pending.take_references(1) {
            look_up(running, references, &mut pending).boxed().await?;
        }
    }

    // The loss of an unreplicated lock is noticed only by a write of its key. Later statements may rely on these.
    for (strength, keys) in pending.take_skipped() {
        for keys in Vec::from_iter(keys).chunks(BATCH_ROWS) {
            Box::pin(running.transaction.lock(keys, strength, WaitPolicy::Wait)).await?;
        }
    }
    Ok(())
}

/// Processes events in their order. Those that will search the same foreign key share a [temporary index](crate::referrers).
async fn process_all(running: &Running, events: Vec<Event>, pending: &mut Pending) -> Result<(), SqlError> {
    let mut scanned = Vec::new();
    for (key, removed) in repeated_searches(running, &events) {
        if !key.is_indexed() {
            scanned.push(key.index_referrers(running, &removed, usize::MAX).await?);
        }
    }

    let mut events = events.into_iter();
    while !events.as_slice().is_empty() {
        let window = Vec::from_iter(events.by_ref().take(WINDOW_EVENTS));
        let _looked_up = read_ahead(running, &window).await?;
        for event in window {
            process(running, event, pending).boxed().await?;
        }
    }
    drop(scanned);
    Ok(())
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

/// The lock that the first action of a foreign key among these events takes at least, if it changes rows.
fn lock_of_actions(events: &[Event], key: &ForeignKey<'_>) -> Option<LockStrength> {
    let is_own = |removal: &&Removal| removal.constraint == key.descriptor.id;
    let removal = events.iter().find_map(|event| match event {
        Event::Action(removal, _) => Some(removal).filter(is_own),
        Event::Batch(batch) => batch.actions.keys().find(is_own),
        Event::RowTrigger(_) | Event::StatementTriggers(..) => None,
    })?;

    let action = action_of(key.descriptor, removal.is_update);
    action.writes().then(|| LockStrength::of_write(action == ReferentialAction::Cascade && !removal.is_update))
}

/// The foreign keys that several of these events will search, each with the removed keys.
fn repeated_searches<'a>(running: &'a Running, events: &'a [Event]) -> Vec<(ForeignKey<'a>, Vec<&'a Row>)> {
    let mut searches = BTreeMap::<(u32, u32), Vec<&[Row]>>::new();
    for event in events {
        match event {
            Event::Action(removal, key) => {
                searches.entry((removal.table, removal.constraint)).or_default().push(std::slice::from_ref(key));
            }
            Event::Batch(batch) => {
                for (removal, keys) in &batch.actions {
                    searches.entry((removal.table, removal.constraint)).or_default().push(keys);
                }
                for (subject, keys) in &batch.checks {
                    if subject.check == Check::Removal && !is_deferred(running, *subject) {
                        searches.entry((subject.table, subject.constraint)).or_default().push(keys);
                    }
                }
            }
            Event::RowTrigger(_) | Event::StatementTriggers(..) => {}
        }
    }
    searches.retain(|_, searches| searches.len() > 1);

    Vec::from_iter(searches.into_iter().filter_map(|((table, constraint), searches)| {
        Some((ForeignKey::of(&running.catalog, table, constraint)?, searches.into_iter().flatten().collect()))
    }))
}

async fn process(running: &Running, event: Event, pending: &mut Pending) -> Result<(), SqlError> {
    match event {
        Event::Batch(batch) => {
            for (removal, keys) in batch.actions {
                Box::pin(act(running, removal, keys, pending)).await?;
            }
            check_or_defer(running, batch.checks).await
        }
        Event::Action(removal, key) => Box::pin(act(running, removal, vec![key], pending)).await,
        Event::RowTrigger(call) => fire(running, call).await.map(drop),
        Event::StatementTriggers(command, calls) => {
            if pending.dequeue_statement_triggers(command) {
                for call in calls {
                    fire(running, call).await?;
                }
            }
            Ok(())
        }
    }
}

async fn check_or_defer(running: &Running, checks: Checks) -> Result<(), SqlError> {
    for (subject, values) in checks {
        let is_deferred = is_deferred(running, subject);
        if is_deferred && !running.view.users.is_restricted {
            running.deferred.add(subject, values, &running.memory)?;
            continue;
        }

        // A security-restricted operation must leave no violation for the commit to find.
        match Box::pin(check(running, subject, &values.iter().collect::<Vec<_>>())).await {
            Err(error) if is_deferred && error.constraint.is_some() => return Err(restricted_deferral()),
            checked => checked?,
        }
    }
    Ok(())
}

/// Checks what was put off: all of it before the commit, else that of the constraints which are not deferred any more.
///
/// # Errors
/// 23503, 23505, 23P01; what reading meets.
pub async fn check_deferred(running: &Running, is_commit: bool) -> Result<(), SqlError> {
    let (all, mut due) = (running.deferred.all(), BTreeMap::<Subject, Vec<&Row>>::new());
    for deferred in all.iter().filter(|deferred| is_commit || !is_deferred(running, deferred.subject)) {
        due.entry(deferred.subject).or_default().extend(&deferred.values);
    }
    for (subject, values) in due {
        check(running, subject, &values).await?;
    }
    Ok(())
}

fn is_deferred(running: &Running, subject: Subject) -> bool {
    let Some(table) = running.catalog.table(subject.table) else { return false };
    let mut constraints = table.constraints().chain(table.shadow().into_iter().flat_map(|one| one.table.constraints()));
    constraints.any(|(id, _, declared)| id == subject.constraint && running.deferred.is_deferred(id, declared))
}

/// A constraint that was dropped since holds.
async fn check(running: &Running, subject: Subject, values: &[&Row]) -> Result<(), SqlError> {
    let Some(table) = running.catalog.table(subject.table) else { return Ok(()) };
    if subject.check != Check::Exclusion {
        let Some(key) = table.foreign_keys.iter().find(|key| key.id == subject.constraint) else { return Ok(()) };
        return ForeignKey::new(&running.catalog, table, key)?.check(running, subject.check, values).await;
    }

    let mut rules = Rules::bind(table, running.functions())?;
    if table.indexes.iter().all(|index| index.id != subject.constraint)
        && let Some(shadow) = rules.shadow.take()
    {
        rules = *shadow;
    }

    let table = &rules.table;
    let Some(index) = table.indexes.iter().find(|index| index.id == subject.constraint) else { return Ok(()) };
    let prefix = table.keys(&table.primary).prefix();
    let exclusion = ExclusionCheck::bind(&rules, index, running.functions())?;
    for values in values.chunks(BATCH_ROWS) {
        let key =
            |row: &&Row| if let [Datum::Bytea(key)] = &row[..] { Some(Bytes::copy_from_slice(key)) } else { None };
        // Where the table was emptied or rewritten since, its rows were checked then.
        let keys: Vec<Bytes> = values.iter().filter_map(key).filter(|key| key.starts_with(&prefix)).collect();
        let stored = running.transaction.get_many(keys.clone(), LockStrength::None).await?;
        let rows = keys
            .into_iter()
            .zip(stored)
            .filter_map(|(key, value)| Some(decode_row(table, &value?).map(|row| (key, row))));
        if let Some((_, error)) = exclusion.first_violation(running, rows.collect::<Result<_, _>>()?).await? {
            return Err(error);
        }
    }
    Ok(())
}
