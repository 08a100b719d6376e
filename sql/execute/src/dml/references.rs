//! Looks up the keys that written rows refer to, many at a time however the rows were written.
//!
//! A key that is found needs nothing more. One that is missing is checked again in its row's turn at the end of the
//! statement. A deferred constraint looks its keys up, and locks their rows, only at the commit.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_error::SqlError;
use sql_functions::FunctionContext;
use txn::ReadKind;

use super::foreign_key::ForeignKey;
use super::parent_key::{ParentKey, are_there};
use super::pending::{Pending, Reference};
use crate::Running;
use crate::codec::is_possible;
use crate::deferred::{Check, Subject};
use crate::profile::Stopwatch;

/// Beyond so many deferred keys, a transaction looks parents up at once, so that it keeps only the missing ones.
const DEFERRED_KEYS_MAX: usize = 16_384;

/// Looks up references that were taken from `pending`.
pub(super) async fn look_up(
    running: &Running,
    mut references: Vec<(usize, Reference)>,
    pending: &mut Pending,
) -> Result<(), SqlError> {
    let is_due = |reference: &&Reference| !waits_for_commit(running, reference);
    let keys = references.iter().map(|(_, reference)| reference).filter(is_due).map(|due| due.stored.clone()).collect();
    let watch = Stopwatch::start(&running.profile);
    let found = existing(running, keys).await?;
    if running.profile.is_some() {
        count(running, references.iter().map(|(_, reference)| reference).filter(is_due), &found, watch.elapsed())?;
    }

    let mut seen = BTreeSet::new();
    references.retain(|(_, one)| !found.contains(&one.stored) && seen.insert((one.subject, one.stored.clone())));
    pending.check_in_turn(references)
}

/// Counts lookups for EXPLAIN ANALYZE. They have shared their requests, so each constraint gets the whole time.
fn count<'r>(
    running: &Running,
    references: impl Iterator<Item = &'r Reference>,
    found: &BTreeSet<ParentKey>,
    took: Duration,
) -> Result<(), SqlError> {
    let mut keys = BTreeMap::<Subject, BTreeSet<ParentKey>>::new();
    for reference in references {
        keys.entry(reference.subject).or_default().insert(reference.stored.clone());
    }

    for (subject, keys) in keys {
        if let Some(key) = ForeignKey::of(&running.catalog, subject.table, subject.constraint) {
            key.count_parents(running, keys.len(), keys.intersection(found).count(), took)?;
        }
    }
    Ok(())
}

/// Locks and returns those of these parents that exist.
pub(super) async fn existing(running: &Running, keys: BTreeSet<ParentKey>) -> Result<BTreeSet<ParentKey>, SqlError> {
    let keys = Vec::from_iter(keys);
    let found = are_there(running, &keys, ReadKind::Existence).await?;
    Ok(keys.into_iter().zip(found).filter_map(|(key, is_there)| is_there.then_some(key)).collect())
}

fn waits_for_commit(running: &Running, reference: &Reference) -> bool {
    !is_immediate(running, reference)
        && !Shortcut::EarlyDeferredChecks
            .is_taken_at(running.deferred.key_count() + reference.order.number, DEFERRED_KEYS_MAX + 1)
}

fn is_immediate(running: &Running, Reference { subject, .. }: &Reference) -> bool {
    let mut keys = running.catalog.table(subject.table).into_iter().flat_map(|table| &table.foreign_keys);
    keys.any(|key| key.id == subject.constraint && !running.deferred.is_deferred(key.id, key.deferrability))
}

/// [`look_up`] at the end of a statement. A routine's statement [postpones](crate::postponed) it if a missing key can only
/// mean a violation.
pub(super) async fn look_up_last(
    running: &Running,
    references: Vec<(usize, Reference)>,
    pending: &mut Pending,
) -> Result<(), SqlError> {
    let is_one_key = |parent: &ParentKey| parent.others.is_empty() && is_possible(&parent.first);
    let may_postpone = !running.is_outermost
        && running.routines.as_ref().is_none_or(|routines| !routines.has_written())
        && running.steps.is_empty()
        && !pending.has_events()
        && references.iter().all(|(_, reference)| is_one_key(&reference.stored) && is_immediate(running, reference))
        && running.deferred.postponed.admits_next();

    let keys = || references.iter().map(|(_, reference)| reference.stored.first.clone()).collect();
    let Some(assumption) = may_postpone.then(|| running.transaction.assume_present(keys())).flatten() else {
        return look_up(running, references, pending).await;
    };

    let table = references[0].1.subject.table;
    let (catalog, session) = (running.catalog.clone(), running.view.clone());
    running.deferred.postponed.add(&running.transaction, assumption, move |key| {
        violation(&references, key, FunctionContext { catalog: &catalog, session: &session })
            .unwrap_or_else(|| SqlError::internal("a missing key belongs to no foreign key"))
    });
    running.deferred.postponed.note_write(table);
    Ok(running.transaction.limit_assumptions().await?)
}

fn violation(references: &[(usize, Reference)], key: &Bytes, context: FunctionContext<'_>) -> Option<SqlError> {
    let (_, Reference { subject, values, .. }) =
        references.iter().find(|(_, reference)| reference.stored.first == key)?;
    let foreign_key = ForeignKey::of(context.catalog, subject.table, subject.constraint)?;
    Some(foreign_key.violation(context, Check::Reference, values))
}
