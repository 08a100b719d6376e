//! MERGE.
//!
//! ```text
//!   source LEFT JOIN target ─▶ for each row: which WHEN it is of, the target's key, that clause's values ─▶ read to the end ─▶ written
//! ```

use std::ops::Range;
use std::sync::Arc;

use sql_bind::tree::{Expr, JoinKind, Op};
use sql_bind::{Binder, Clause, Written};
use sql_catalog::{Privileges, Table};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_plan::QueryPlan;
use sql_types::{Datum, PgType};
use sqlparser::ast::{self, MergeAction, MergeClauseKind, MergeInsertKind};

use super::clauses::{Assignments, Changed, Target, target_name, written_table};
use super::insert::{NewRows, from_values};
use super::pending::Pending;
use super::row_change::{BATCH_ROWS, RowChange};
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
        // Rows are changed before others are added, which may take the keys that went.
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
        Ok(MergePlan { table, source: QueryPlan::for_change(rel, outputs, binder.columns.clone()), actions })
    }

    pub(super) async fn execute(&self, running: &Running, pending: &mut Pending) -> Result<Changed, SqlError> {
        for (action, _) in self.actions.iter().rev() {
            let (Action::Insert(NewRows { rules, .. }) | Action::Change(RowChange { rules, .. })) = action;
            rules.begin(running, pending).await?;
        }
        let (mut rows, _held) = execute(&self.source, running).await?.keep(&running.memory).await?.into_parts();
        let mut changed = Changed::nothing(running);
        rows.sort_by_key(|row| row[0].as_i64());
        for rows in rows
            .chunk_by_mut(|one, next| one[0] == next[0])
            .flat_map(|rows| rows.chunks_mut(BATCH_ROWS))
            .collect::<Vec<_>>()
        {
            let (action, places) = &self.actions[rows[0][0].as_i64().unwrap_or_default() as usize];
            let mut values: Vec<Row> = rows.iter_mut().map(|row| row.drain(places.clone()).collect()).collect();
            match action {
                Action::Insert(new_rows) => {
                    for values in values.chunks_mut(new_rows.batch_rows()) {
                        let rows = new_rows.admitted(running, values.iter_mut().map(std::mem::take).collect()).await?;
                        Writer::new(running, &new_rows.rules, pending).insert(&rows).await?;
                        changed.rows += rows.len() as u64;
                    }
                }
                Action::Change(change) => {
                    let keys = rows.iter_mut().map(|row| self.key_of(row, pending)).collect::<Result<Vec<_>, _>>()?;
                    let found = change.lock_found(running, keys.into_iter().zip(values).collect()).await?;
                    changed.rows += change.apply(running, found, false, pending).await?.0;
                }
            }
        }
        Ok(changed)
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
                binder.roles().require_on_columns(table, &given.positions, Privileges::INSERT)?;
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
