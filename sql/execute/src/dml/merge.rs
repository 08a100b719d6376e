//! MERGE.
//!
//! ```text
//!   source LEFT JOIN target ─▶ for each row: which WHEN it is of, the target's key, that clause's values ─▶ written
//! ```
//!
//! Unless a trigger or an expression could tell, the join is read to its end and its rows are grouped into batches.

use std::ops::Range;
use std::sync::Arc;

use sql_bind::tree::{Expr, JoinKind, Op, Traits};
use sql_bind::{Binder, Clause, Written};
use sql_catalog::{Command, Privileges, Table};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_plan::QueryPlan;
use sql_types::{Datum, PgType};
use sqlparser::ast::{self, MergeAction, MergeClauseKind, MergeInsertKind};

use super::batching::fetch_row_by_row;
use super::clauses::{Assignments, Changed, Target, target_name, written_table};
use super::insert::{NewRows, from_values};
use super::pending::Pending;
use super::row_change::{BATCH_ROWS, RowChange};
use super::rules::Rules;
use super::writer::Writer;
use crate::Running;
use crate::codec::row_key_of;
use crate::executor::execute;

/// A planned MERGE.
pub struct MergePlan {
    /// The table that is changed.
    pub table: Arc<Table>,
    /// Gives the place of a row's action, the key of its target, and the values of all actions, of which the others' are NULL.
    pub source: Arc<QueryPlan>,
    /// Each with where its values are.
    actions: Vec<(Action, Range<usize>)>,
    /// See [`super::batching`].
    pub(super) is_row_by_row: bool,
}

enum Action {
    Change(RowChange),
    Insert(NewRows),
}

/// One WHEN, bound.
struct When {
    is_matched: bool,
    conditions: Vec<Expr>,
    /// None for DO NOTHING.
    action: Option<(Action, Vec<Expr>)>,
}

impl MergePlan {
    /// Binds and plans a MERGE.
    pub fn bind(merge: &ast::Merge, binder: &mut Binder<'_>) -> Result<MergePlan, SqlError> {
        refuse_unreachable(&merge.clauses)?;
        let (name, alias) = target_name(&merge.table)?;
        let written = written_table(name, true, binder, |_| SqlError::unsupported("MERGE into a view"))?;
        let (table, source) = (written.table().clone(), binder.source(&merge.source)?);
        refuse_same_name(alias.as_deref().unwrap_or(&table.name), &merge.source)?;
        if binder.is_subject_to_policies(&table)? {
            return Err(SqlError::unsupported("MERGE into a table with row-level security"));
        }
        // What is done with a row that has no partner does not see the target.
        let (matched, unmatched): (Vec<_>, Vec<_>) =
            merge.clauses.iter().partition(|clause| clause.clause_kind == MergeClauseKind::Matched);
        let bind = |clause| When::bind(clause, &written, &[], binder);
        let mut clauses = unmatched.into_iter().map(bind).collect::<Result<Vec<_>, _>>()?;
        let kind = if clauses.is_empty() { JoinKind::Inner } else { JoinKind::Left };
        let (target, on) = (
            Target::named(&written, alias.as_deref(), binder)?,
            binder.conditions(Some(&merge.on), Clause::Row("JOIN/ON"))?,
        );
        let bind = |clause| When::bind(clause, &written, &target.row.columns, binder);
        clauses.splice(..0, matched.into_iter().map(bind).collect::<Result<Vec<_>, _>>()?);
        let values = clauses.iter().flat_map(|clause| &clause.action).flat_map(|(_, values)| values);
        let exprs = clauses.iter().flat_map(|clause| &clause.conditions).chain(values).chain(&on);
        target.require_reading(&exprs.flat_map(Expr::columns).collect())?;
        binder.roles().require_on_columns(
            &table,
            &[],
            Privileges::SELECT | Privileges::INSERT | Privileges::UPDATE | Privileges::DELETE,
        )?;
        let (joined, columns) = (source.join(kind, target.rel, on), target.row.columns);
        let key: Vec<Expr> = table.primary_positions.iter().map(|position| binder.column(columns[*position])).collect();
        let (rel, chosen) = binder.add_column(joined, choice(&clauses, &key[0]));
        let (mut outputs, mut actions) = ([vec![chosen.clone()], key].concat(), Vec::new());
        for (action, values) in clauses.into_iter().filter_map(|clause| clause.action) {
            let (is_chosen, first) = (binder.operator("=", chosen.clone(), number(actions.len()))?, outputs.len());
            outputs.extend(values.into_iter().map(|value| {
                let (ty, null) = (value.ty.clone(), Expr::constant(Datum::Null, value.ty.clone()));
                Expr::new(Op::Case, vec![is_chosen.clone(), value, null], ty)
            }));
            actions.push((action, first..outputs.len()));
        }
        let rel = rel.filter(vec![Expr::test(Op::Not, vec![Expr::test(Op::IsNull, vec![chosen])])]);
        share_update_triggers(&mut actions, binder)?;

        let mut source = QueryPlan::for_change(rel, outputs, binder.columns.clone());
        let is_row_by_row = actions.iter().any(|(action, _)| match action {
            Action::Insert(new_rows) => new_rows.go_row_by_row(&source),
            Action::Change(change) => change.rules.go_row_by_row(),
        });
        if is_row_by_row {
            fetch_row_by_row(&mut source);
        }
        Ok(MergePlan { table, source, actions, is_row_by_row })
    }

    pub(super) fn has_triggers(&self) -> bool {
        self.actions.iter().any(|(action, _)| action.rules().triggers.is_some())
    }

    pub(super) async fn execute(&self, running: &Running, pending: &mut Pending) -> Result<Changed, SqlError> {
        let mut actions = Vec::from_iter(self.actions.iter().map(|(action, _)| action));
        actions.sort_by_key(|action| action.trigger_order());
        for action in &actions {
            action.rules().begin(running, pending).await?;
        }

        let (mut stream, mut changed) = (execute(&self.source, running).await?, Changed::nothing(running));
        if self.source.traits.has(Traits::SEES_WRITES) || running.interleaves_steps() {
            while let Some(mut rows) = stream.next().await? {
                changed.rows += self.write(running, &mut rows, pending).await?;
            }
        } else {
            let (mut rows, _held) = stream.keep(&running.memory).await?.into_parts();
            if !self.is_row_by_row && !self.has_triggers() {
                self.group(&mut rows);
            }
            changed.rows = self.write(running, &mut rows, pending).await?;
        }

        for action in actions.iter().rev() {
            action.rules().end(running, pending).await?;
        }
        Ok(changed)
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

    /// Applies each row's action, in the order of the rows. Returns how many rows were changed.
    async fn write(&self, running: &Running, rows: &mut [Row], pending: &mut Pending) -> Result<u64, SqlError> {
        let batch_rows = if self.is_row_by_row { 1 } else { BATCH_ROWS };
        let batches: Vec<_> =
            rows.chunk_by_mut(|one, next| one[0] == next[0]).flat_map(|rows| rows.chunks_mut(batch_rows)).collect();

        let mut count = 0;
        for rows in batches {
            let (action, places) = self.action_of(&rows[0]);
            let values: Vec<Row> = rows.iter_mut().map(|row| row.drain(places.clone()).collect()).collect();
            match action {
                Action::Insert(new_rows) => {
                    let (rows, rejection) = new_rows.admitted(running, values).await?;
                    Writer::new(running, &new_rows.rules, pending).insert(&rows).await?;
                    rejection.map_or(Ok(()), Err)?;
                    count += rows.len() as u64;
                }
                Action::Change(change) => {
                    let keys = rows.iter_mut().map(|row| self.key_of(row, pending)).collect::<Result<Vec<_>, _>>()?;
                    let found = change.lock_found(running, keys.into_iter().zip(values).collect()).await?;
                    count += change.apply(running, found, false, pending).await?.0;
                }
            }
        }
        Ok(count)
    }

    /// The key of a row's target, which no row before it has had.
    fn key_of(&self, row: &mut Row, pending: &mut Pending) -> Result<bytes::Bytes, SqlError> {
        let key = row_key_of(&self.table, row.drain(1..))?;
        if pending.touch(&key)? {
            return Ok(key);
        }
        Err(SqlError::new(code::CARDINALITY_VIOLATION, "MERGE command cannot affect row a second time")
            .hint("Ensure that not more than one source row matches any one target row."))
    }
}

impl Action {
    fn rules(&self) -> &Rules {
        let (Action::Insert(NewRows { rules, .. }) | Action::Change(RowChange { rules, .. })) = self;
        rules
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

/// UPDATE OF goes by the columns that any clause of the statement sets.
fn share_update_triggers(actions: &mut [(Action, Range<usize>)], binder: &Binder<'_>) -> Result<(), SqlError> {
    let updates = Vec::from_iter(actions.iter_mut().filter_map(|(action, _)| match action {
        Action::Change(RowChange { rules, assignments: Some(_) }) => Some(rules),
        _ => None,
    }));
    let assigned = Vec::from_iter(updates.iter().flat_map(|rules| rules.assigned.iter().copied()));
    updates.into_iter().try_for_each(|rules| rules.bind_triggers(Command::Update, &assigned, binder.context))
}

impl When {
    /// `old` are the columns of the target, if the clause sees it.
    fn bind(
        clause: &ast::MergeClause,
        written: &Written,
        old: &[usize],
        binder: &mut Binder<'_>,
    ) -> Result<When, SqlError> {
        let table = written.table();
        let conditions = binder.conditions(clause.predicate.as_ref(), Clause::Row("MERGE WHEN conditions"))?;
        let action = match &clause.action {
            MergeAction::Update(update) if update.assignments.is_empty() => None,
            MergeAction::Update(update) => {
                let (assignments, values) = Assignments::bind(&update.assignments, written, old, binder)?;
                Some((Action::Change(RowChange::bind_checked(written, Some(assignments), binder)?), values))
            }
            MergeAction::Delete { .. } => {
                Some((Action::Change(RowChange::bind_checked(written, None, binder)?), Vec::new()))
            }
            MergeAction::Insert(insert) => {
                let MergeInsertKind::Values(values) = &insert.kind else { return Err(SqlError::unsupported(insert)) };
                let given = from_values(&insert.columns, written, values, Clause::Row("VALUES"), binder)?;
                given.refuse_generated(table, binder.annotations.overrides_system_value(&insert.insert_token))?;
                binder.roles().require_on_columns(table, &given.targets(), Privileges::INSERT)?;
                Some((Action::Insert(NewRows::bind(table, &given.positions, binder.context)?), given.values))
            }
        };
        Ok(When { is_matched: clause.clause_kind == MergeClauseKind::Matched, conditions, action })
    }
}

/// The place, among those that do something, of the first clause that applies to a row; NULL if that one does nothing, or none applies.
fn choice(clauses: &[When], target_key: &Expr) -> Expr {
    let (nothing, mut args, mut actions) = (Expr::constant(Datum::Null, PgType::Int4), Vec::new(), 0..);
    for When { is_matched, conditions, action } in clauses {
        let is_alone = Expr::test(Op::IsNull, vec![target_key.clone()]);
        let is_of_kind = Expr::test(Op::Is(!is_matched), vec![is_alone]);
        args.push(Expr::connect(Op::And, [vec![is_of_kind], conditions.clone()].concat()));
        args.push(action.as_ref().and_then(|_| actions.next()).map_or_else(|| nothing.clone(), number));
    }
    args.push(nothing);
    Expr::new(Op::Case, args, PgType::Int4)
}

fn number(place: usize) -> Expr {
    Expr::constant(Datum::Int4(place as i32), PgType::Int4)
}

fn refuse_unreachable(clauses: &[ast::MergeClause]) -> Result<(), SqlError> {
    let is_last_of_kind =
        |at: usize| clauses[at + 1..].iter().all(|later| later.clause_kind != clauses[at].clause_kind);
    match (0..clauses.len()).all(|at| clauses[at].predicate.is_some() || is_last_of_kind(at)) {
        true => Ok(()),
        false => Err(SqlError::syntax("unreachable WHEN clause specified after unconditional WHEN clause")),
    }
}

/// Unlike a FROM list, MERGE needs different names for its target and its source even if their schemas differ.
fn refuse_same_name(target: &str, source: &ast::TableFactor) -> Result<(), SqlError> {
    use ast::TableFactor::{Derived, Function, NestedJoin, Table};

    let name = match source {
        Table { alias: Some(alias), .. }
        | Function { alias: Some(alias), .. }
        | Derived { alias: Some(alias), .. }
        | NestedJoin { alias: Some(alias), .. } => Some(&alias.name),
        Table { name, .. } | Function { name, .. } => name.0.last().and_then(|part| part.as_ident()),
        _ => None,
    };

    if name.is_some_and(|name| sql_bind::normalize(name) == target) {
        return Err(SqlError::new(code::DUPLICATE_ALIAS, format!("name \"{target}\" specified more than once"))
            .detail("The name is used both as MERGE target table and data source."));
    }
    Ok(())
}
