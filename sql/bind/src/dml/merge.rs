//! MERGE, as a join of source and target that also chooses each row's WHEN clause and computes its values.

use std::ops::Range;

use sql_catalog::definition::{Tree, WhenClause, Write, WriteAction};
use sql_catalog::{Command, Privileges};
use sql_error::SqlError;
use sql_types::{Datum, PgType};

use super::assignment::Assignments;
use super::bound::{BoundAction, BoundChange, BoundNewRows, BoundQuery, BoundWrite, MergeAction};
use super::insert::Input;
use super::rules::BoundRowCheck;
use super::target::{Target, include_descendants, named_relation, select_if, written};
use crate::binder::{Binder, Written};
use crate::errors::Result;
use crate::expressions::columns::Clause;
use crate::tree::{ColumnId, Expr, JoinKind, Op};

pub(super) fn bind(
    tree: &Tree,
    write: &Write,
    when: &[WhenClause],
    binder: &mut Binder<'_>,
) -> Result<BoundWrite, SqlError> {
    refuse_unreachable(when)?;
    let (named, is_only) = named_relation(tree, write, binder)?;
    if named.is_plain_view() {
        return Err(SqlError::unsupported("MERGE into a view"));
    }

    let mut written = written(&named, Command::Insert, binder)?;
    include_descendants(&mut written, is_only, binder);
    let table = written.table().clone();
    let source = binder.sources(tree, &write.from)?;

    // NOT MATCHED clauses cannot see the target, so they are bound before it enters the scope.
    let (matched, unmatched): (Vec<_>, Vec<_>) = when.iter().partition(|clause| clause.is_matched);
    let bind = |clause| When::bind(tree, clause, &written, &[], binder);
    let mut clauses = unmatched.into_iter().map(bind).collect::<Result<Vec<_>, _>>()?;
    let kind = if clauses.is_empty() { JoinKind::Inner } else { JoinKind::Left };

    let target = Target::scan(&written, write.target, binder)?;
    let key = Vec::from_iter(target.identifying_columns().into_iter().map(|id| binder.column(id)));
    let on = binder.conditions(tree, write.filter, Clause::Row("JOIN/ON"))?;
    let bind = |clause| When::bind(tree, clause, &written, &target.row.columns, binder);
    clauses.splice(..0, matched.into_iter().map(bind).collect::<Result<Vec<_>, _>>()?);

    let values = clauses.iter().flat_map(|clause| &clause.action).flat_map(|(_, values)| values);
    let exprs = clauses.iter().flat_map(|clause| &clause.conditions).chain(values).chain(&on);
    let used = exprs.flat_map(Expr::columns).chain(binder.discarded_columns.iter().copied()).collect();
    let seen_by = select_if(target.require_reading(&used)?);
    binder.roles().require_on_columns(
        &table,
        &[],
        Privileges::SELECT | Privileges::INSERT | Privileges::UPDATE | Privileges::DELETE,
    )?;
    if clauses.iter().any(|clause| clause.action.is_none()) {
        binder.strict_roles().require_on_columns(&table, &[], Privileges::SELECT)?;
    }

    let rows = binder.behind_policies(target.rel, &table, &target.row.columns, seen_by)?;
    let joined = source.join(kind, target.row.shown(rows, used), on);
    let (rel, chosen) = binder.add_column(joined, choice(&clauses, &key[0]));

    let (mut outputs, mut actions) = ([vec![chosen.clone()], key].concat(), Vec::new());
    for (mut action, values) in clauses.into_iter().filter_map(|clause| clause.action) {
        bind_policies(&mut action, &written, seen_by, binder)?;
        let (is_chosen, first) = (binder.exprs.operator("=", chosen.clone(), number(actions.len()))?, outputs.len());
        outputs.extend(values.into_iter().map(|value| {
            let (ty, null) = (value.ty.clone(), Expr::constant(Datum::Null, value.ty.clone()));
            Expr::new(Op::Case, vec![is_chosen.clone(), value, null], ty)
        }));
        actions.push((action, first..outputs.len()));
    }
    let rel = rel.filter(vec![Expr::test(Op::Not, vec![Expr::test(Op::IsNull, vec![chosen])])]);
    share_update_triggers(&mut actions, binder)?;

    let source = BoundQuery { rel, outputs, columns: binder.exprs.columns.clone() };
    Ok(BoundWrite { table, source, action: BoundAction::Merge(actions), returning: None })
}

/// A bound WHEN clause.
struct When {
    is_matched: bool,
    conditions: Vec<Expr>,
    /// The action and its values. `None` for DO NOTHING.
    action: Option<(MergeAction, Vec<Expr>)>,
}

impl When {
    /// `old` are the columns of the target, if the clause sees it.
    fn bind(
        tree: &Tree,
        clause: &WhenClause,
        written: &Written,
        old: &[ColumnId],
        binder: &mut Binder<'_>,
    ) -> Result<When, SqlError> {
        let conditions = binder.conditions(tree, clause.condition, Clause::Row("MERGE WHEN conditions"))?;
        let action = match &clause.action {
            None | Some(WriteAction::Merge(_)) => None,
            Some(WriteAction::Update(set)) => {
                let (assignments, values) = Assignments::bind(tree, set, written, old, binder)?;
                Some((MergeAction::Change(BoundChange::bind_checked(written, Some(assignments), binder)?), values))
            }
            Some(WriteAction::Delete) => {
                Some((MergeAction::Change(BoundChange::bind_checked(written, None, binder)?), Vec::new()))
            }
            Some(WriteAction::Insert(insertion)) => {
                let mut input = Input::of_values(tree, insertion, written, Clause::Row("VALUES"), binder)?;
                input.admit(insertion, written)?;
                let new_rows = BoundNewRows::bind(written.table(), &input.positions, binder.context)?;
                Some((MergeAction::Insert(new_rows), input.values))
            }
        };
        Ok(When { is_matched: clause.is_matched, conditions, action })
    }
}

/// Unlike UPDATE and DELETE, MERGE fails on a visible row that the policies of its action exclude.
fn bind_policies(
    action: &mut MergeAction,
    written: &Written,
    seen_by: &[Command],
    binder: &mut Binder<'_>,
) -> Result<(), SqlError> {
    let (rules, command) = match action {
        MergeAction::Insert(new_rows) => return new_rows.rules.bind_row_checks(written, Command::Insert, &[], binder),
        MergeAction::Change(BoundChange { rules, assignments: None }) => (rules, Command::Delete),
        MergeAction::Change(BoundChange { rules, .. }) => {
            rules.bind_row_checks(written, Command::Update, seen_by, binder)?;
            (rules, Command::Update)
        }
    };

    rules.old_row_policies =
        BoundRowCheck::of_policies(written, None, &[command], binder)?.map(|check| BoundRowCheck {
            refusal: check.refusal.reworded(|message| message.replacen("new row", "target row", 1)),
            ..check
        });
    Ok(())
}

/// UPDATE OF goes by the columns that any clause of the statement sets.
fn share_update_triggers(actions: &mut [(MergeAction, Range<usize>)], binder: &Binder<'_>) -> Result<(), SqlError> {
    let updates = Vec::from_iter(actions.iter_mut().filter_map(|(action, _)| match action {
        MergeAction::Change(BoundChange { rules, assignments: Some(_) }) => Some(rules),
        _ => None,
    }));
    let assigned = Vec::from_iter(updates.iter().flat_map(|rules| rules.assigned.iter().copied()));
    updates.into_iter().try_for_each(|rules| rules.bind_triggers(Command::Update, &assigned, binder.context))
}

/// The index of the action of the first clause that applies to a row. NULL for DO NOTHING, or if none applies.
fn choice(clauses: &[When], target_key: &Expr) -> Expr {
    let (nothing, mut args, mut actions) = (Expr::constant(Datum::Null, PgType::Int4), Vec::new(), 0..);
    for When { is_matched, conditions, action } in clauses {
        let is_unmatched = Expr::test(Op::IsNull, vec![target_key.clone()]);
        let is_of_kind = Expr::test(Op::Is(!is_matched), vec![is_unmatched]);
        args.push(Expr::connect(Op::And, [vec![is_of_kind], conditions.clone()].concat()));
        args.push(action.as_ref().and_then(|_| actions.next()).map_or_else(|| nothing.clone(), number));
    }
    args.push(nothing);
    Expr::new(Op::Case, args, PgType::Int4)
}

fn number(place: usize) -> Expr {
    Expr::constant(Datum::Int4(place as i32), PgType::Int4)
}

fn refuse_unreachable(clauses: &[WhenClause]) -> Result<(), SqlError> {
    let is_last_of_kind = |at: usize| clauses[at + 1..].iter().all(|later| later.is_matched != clauses[at].is_matched);
    match (0..clauses.len()).all(|at| clauses[at].condition.is_some() || is_last_of_kind(at)) {
        true => Ok(()),
        false => Err(SqlError::syntax("unreachable WHEN clause specified after unconditional WHEN clause")),
    }
}
