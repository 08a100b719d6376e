//! When the constraints between rows are acted on and checked: at the end of a statement, at SET CONSTRAINTS, at the commit.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use sql_context::Row;
use sql_error::SqlError;
use sql_types::Datum;
use txn::{LockStrength, WaitPolicy};

use super::exclusion::ExclusionCheck;
use super::foreign_key::ForeignKey;
use super::pending::{Checks, Event, Pending};
use super::referential_action::act;
use super::row_change::BATCH_ROWS;
use super::rules::Rules;
use super::triggers::fire;
use crate::Running;
use crate::codec::decode_row;
use crate::deferred::{Check, Subject, restricted_deferral};
use crate::referrers::Referrers;

/// Does what a statement has left to be done, or puts it off where its constraint is deferred.
pub async fn end_statement(running: &Running, mut pending: Pending) -> Result<(), SqlError> {
    while let Some((exclusions, events)) = pending.take() {
        check_or_defer(running, exclusions).boxed().await?;
        let _indexes = index_referrers(running, &events).boxed().await?;
        for event in events {
            process(running, event, &mut pending).boxed().await?;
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

/// Builds a [temporary index](crate::referrers) for each foreign key that several of these events will search.
async fn index_referrers(running: &Running, events: &[Event]) -> Result<Vec<Arc<Referrers>>, SqlError> {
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

    let mut indexes = Vec::new();
    for ((table, constraint), searches) in searches {
        let Some(table) = running.catalog.table(table) else { continue };
        let Some(key) = table.foreign_keys.iter().find(|key| key.id == constraint) else { continue };
        let keys = Vec::from_iter(searches.into_iter().flatten());
        indexes.extend(ForeignKey::new(&running.catalog, table, key)?.index_referrers(running, &keys).await?);
    }
    Ok(indexes)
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
