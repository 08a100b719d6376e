//! MERGE.
//!
//! ```text
//!   source JOIN target ─▶ for each row: which WHEN it is of, the target's key, that clause's values ─▶ written
//! ```
//!
//! Unless a trigger or an expression could tell, the join is read to its end and its rows are grouped into batches.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::tree::Traits;
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_plan::QueryPlan;
use sql_plan::physical::{MergeClause, Mutation};
use sql_types::Datum;

use super::held_rows::HeldRows;
use super::insert::{Admitted, NewRows};
use super::pending::Pending;
use super::returning::Returning;
use super::row_change::{BATCH_ROWS, Found, RowChange};
use super::rules::Rules;
use super::writer::Entries;
use crate::Running;
use crate::executor::execute;

/// Executes a MERGE.
pub(super) struct Merge {
    pub plan: Arc<Mutation>,
    pub actions: Vec<(Action, Range<usize>)>,
}

pub(super) enum Action {
    Change(Box<RowChange>),
    Insert(Box<NewRows>),
}

impl Merge {
    pub(super) fn has_triggers(&self) -> bool {
        self.actions.iter().any(|(action, _)| action.rules().has_triggers())
    }

    pub(super) async fn execute(
        &self,
        running: &Running,
        output: &mut Returning<'_>,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let mut actions = Vec::from_iter(self.actions.iter().map(|(action, _)| action));
        actions.sort_by_key(|action| action.trigger_order());
        for action in &actions {
            action.rules().begin(running, pending).await?;
        }

        let mut held = HeldRows::new(true);
        let outcome = self.write_source(running, &mut held, output, pending).await;
        held.finish(running, outcome, pending).await?;

        for action in actions.iter().rev() {
            action.rules().end(running, pending).await?;
        }
        Ok(())
    }

    async fn write_source(
        &self,
        running: &Running,
        held: &mut HeldRows,
        output: &mut Returning<'_>,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let mut stream = execute(&self.plan.input, running).await?;
        if self.plan.input.traits.has(Traits::SEES_WRITES) || running.interleaves_steps() {
            while let Some(mut rows) = stream.next().await? {
                self.write(running, &mut rows, held, output, pending).await?;
            }
            return Ok(());
        }

        let (mut rows, _memory) = stream.keep(&running.memory).await?.into_parts();
        if !self.plan.is_row_by_row && !self.has_triggers() {
            self.group(&mut rows);
        }
        self.write(running, &mut rows, held, output, pending).await
    }

    /// Puts deletions first and insertions last, so that no unique key is taken before it is given up. The rows of
    /// one command are grouped by clause, unless unique keys or sequences depend on their order.
    fn group(&self, rows: &mut [Row]) {
        let keeps_order = self.actions.iter().map(|(action, _)| match action {
            Action::Insert(new_rows) => new_rows.has_order_sensitive_defaults(),
            Action::Change(change) => change.assignments.is_some() && change.may_change_unique_entries(),
        });
        let keeps_order = Vec::from_iter(keeps_order);

        rows.sort_by_key(|row| {
            let clause = row[0].as_i64().filter(|place| !keeps_order[*place as usize]);
            (std::cmp::Reverse(self.action_of(row).0.trigger_order()), clause)
        });
    }

    fn action_of(&self, row: &[Datum]) -> &(Action, Range<usize>) {
        &self.actions[row[0].as_i64().unwrap_or_default() as usize]
    }

    /// Applies each row's action, in the order of the rows.
    async fn write(
        &self,
        running: &Running,
        rows: &mut [Row],
        held: &mut HeldRows,
        output: &mut Returning<'_>,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        for rows in rows.chunks_mut(Shortcut::WriteBatches.batch_rows(BATCH_ROWS)) {
            if (self.plan.is_row_by_row || self.has_triggers()) && !self.plan.table.is_plain_view() {
                self.lock_targets(running, rows).await?;
            }
            self.write_window(running, rows, held, output, pending).await?;
        }
        Ok(())
    }

    /// Locks together the rows that will be changed a few at a time.
    async fn lock_targets(&self, running: &Running, rows: &[Row]) -> Result<(), SqlError> {
        let mut targets = BTreeMap::new();
        for row in rows {
            if let (Action::Change(change), places) = self.action_of(row) {
                let (_, wanted) = targets.entry(row[0].as_i64()).or_insert((change, Vec::new()));
                wanted.push((change.key_of(row[1..].iter().cloned())?, row[places.clone()].to_vec()));
            }
        }

        for (change, wanted) in targets.into_values() {
            let keys = Vec::from_iter(wanted.iter().map(|(key, _)| key.clone()));
            running.transaction.prefetch(&keys, change.strength()).await?;
            if change.assignments.is_some() && change.may_change_unique_entries() {
                change.read_ahead(running, &change.lock_found(running, wanted).await?).await?;
            }
        }
        Ok(())
    }

    async fn write_window(
        &self,
        running: &Running,
        rows: &mut [Row],
        held: &mut HeldRows,
        output: &mut Returning<'_>,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let others_start = self.actions.last().map_or(0, |(_, places)| places.end);
        let has_others = rows.first().is_some_and(|row| row.len() > others_start) && self.plan.returns_rows;
        let batches = rows.chunk_by_mut(|one, next| one[0] == next[0]).flat_map(|rows| {
            // A trigger may skip an inserted row, which would part the others from their inputs of RETURNING.
            let may_skip = matches!(&self.action_of(&rows[0]).0, Action::Insert(new) if new.router.is_some() || new.rules.has_triggers());
            rows.chunks_mut(if self.plan.is_row_by_row || (has_others && may_skip) { 1 } else { BATCH_ROWS })
        });

        for rows in Vec::from_iter(batches) {
            let (action, places) = self.action_of(&rows[0]);
            let others: Vec<Row> = rows.iter_mut().map(|row| row.split_off(others_start)).collect();
            let values: Vec<Row> = rows.iter_mut().map(|row| row.drain(places.clone()).collect()).collect();
            match action {
                Action::Insert(new_rows) => {
                    let (mut rows, rejection) = insert(new_rows, running, values, held, pending).await?;
                    output.written += rows.len() as u64;
                    for (row, others) in rows.iter_mut().zip(others).filter(|_| has_others) {
                        row.resize(output.width - others.len(), Datum::Null);
                        row.extend(others);
                    }
                    output.push(running, rows).await?;
                    rejection.map_or(Ok(()), Err)?;
                }
                Action::Change(change) => {
                    let inputs = values.into_iter().zip(others).map(|(mut values, others)| {
                        values.extend(others);
                        values
                    });
                    let found = find_targets(change, running, rows, inputs.collect(), pending).await?;
                    let (count, rows) = change.apply(running, found, self.plan.returns_rows, held, pending).await?;
                    output.written += count;
                    output.push(running, rows).await?;
                }
            }
        }
        Ok(())
    }
}

/// Locks the targets of these rows of the join, each of which is to get its `values`.
async fn find_targets(
    change: &RowChange,
    running: &Running,
    rows: &mut [Row],
    values: Vec<Row>,
    pending: &mut Pending,
) -> Result<Vec<Found>, SqlError> {
    let mut matches = Vec::with_capacity(rows.len());
    for (row, values) in rows.iter_mut().zip(values) {
        matches.push(Found { values, ..change.identify(row.split_off(1))? });
    }
    if change.rules.table.is_plain_view() {
        // A view's rows have no identity, so its triggers get every match.
        return Ok(matches);
    }

    let mut wanted = Vec::with_capacity(matches.len());
    for Found { key, values, .. } in matches {
        if pending.touch(&key)? {
            wanted.push((key, values));
        }
    }

    // The locks come first: a row that another transaction is changing may no longer match twice.
    let has_repeated_target = wanted.len() < rows.len();
    let found = change.lock_found(running, wanted).await?;
    if has_repeated_target { Err(affected_twice()) } else { Ok(found) }
}

/// Inserts rows up to the first that is refused. Returns them as they were written, and the error of that one.
async fn insert(
    new_rows: &NewRows,
    running: &Running,
    values: Vec<Row>,
    held: &mut HeldRows,
    pending: &mut Pending,
) -> Result<(Vec<Row>, Option<SqlError>), SqlError> {
    let (mut rows, rejection) = new_rows.admit(running, values, &mut pending.init_plans).await?;

    // A held row may be about to give up a key that these rows need.
    let may_be_blocked = match &rows {
        _ if held.is_empty() => false,
        Admitted::Own(rows) => {
            Entries::of_insert(running, &new_rows.rules, rows)?.is_blocked(&running.transaction).await?
        }
        Admitted::Routed(_) => true,
    };
    if may_be_blocked {
        held.write(running, pending).await?;
    }

    new_rows.write(running, &mut rows, None, pending).await?;
    Ok((rows.into_rows(), rejection))
}

fn affected_twice() -> SqlError {
    SqlError::new(code::CARDINALITY_VIOLATION, "MERGE command cannot affect row a second time")
        .hint("Ensure that not more than one source row matches any one target row.")
}

impl Action {
    /// `statement` has the RETURNING list.
    pub fn new(clause: &MergeClause, statement: &QueryPlan) -> Self {
        match clause {
            MergeClause::Insert(new_rows) => Action::Insert(Box::new(NewRows::new(new_rows))),
            MergeClause::Change(change) => {
                Action::Change(Box::new(RowChange::new(change, |position| statement.reads_input(position))))
            }
        }
    }

    fn rules(&self) -> &Rules {
        match self {
            Action::Insert(new_rows) => &new_rows.rules,
            Action::Change(change) => &change.rules,
        }
    }

    /// BEFORE STATEMENT triggers fire for INSERT, UPDATE and DELETE in that order, AFTER triggers in reverse.
    fn trigger_order(&self) -> u8 {
        match self {
            Action::Insert(_) => 0,
            Action::Change(change) if change.assignments.is_some() => 1,
            Action::Change(_) => 2,
        }
    }
}
