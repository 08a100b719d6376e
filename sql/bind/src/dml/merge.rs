//! MERGE, as a join of source and target that also chooses each row's WHEN clause and computes its values.

use std::ops::Range;

use sql_catalog::definition::{Tree, WhenClause, Write, WriteAction};
use sql_catalog::{Command, Privileges};
use sql_error::{SqlError, code};
use sql_types::{Datum, PgType};

use super::assignment::Assignments;
use super::bound::{BoundAction, BoundChange, BoundNewRows, BoundQuery, BoundReturning, BoundWrite, MergeAction};
use super::insert::Input;
use super::returning::command_name;
use super::rules::BoundRowCheck;
use super::target::{Target, include_descendants, named_relation, select_if, written};
use crate::binder::{Binder, Written, null_unless};
use crate::errors::Result;
use crate::expressions::columns::Clause;
use crate::tree::{ColumnId, Columns, Expr, JoinKind, Op, Rel};

pub(super) fn bind(
    tree: &Tree,
    write: &Write,
    when: &[WhenClause],
    binder: &mut Binder<'_>,
) -> Result<BoundWrite, SqlError> {
    refuse_unreachable(when)?;
    let written = written_by_all(tree, write, when, binder)?;
    let table = written.table().clone();
    let mut source = binder.sources(tree, &write.from)?;

    // NOT MATCHED clauses cannot see the target, so they are bound before it enters the scope.
    let (matched, unmatched): (Vec<_>, Vec<_>) = when.iter().partition(|clause| clause.has_target);
    let bind = |clause| When::bind(tree, clause, &written, &[], binder);
    let mut clauses = unmatched.into_iter().map(bind).collect::<Result<Vec<_>, _>>()?;
    let (keeps_source, keeps_target) = (!clauses.is_empty(), when.iter().any(|clause| clause.lacks_source));

    let target = Target::scan(&written, write.target, binder)?;
    let key = Vec::from_iter(target.identifying_columns().into_iter().map(|id| binder.column(id)));
    let on = binder.conditions(tree, write.filter, Clause::Row("JOIN/ON"))?;
    let bind = |clause| When::bind(tree, clause, &written, &target.row.columns, binder);
    clauses.splice(..0, matched.into_iter().map(bind).collect::<Result<Vec<_>, _>>()?);

    let mut source_mark = Expr::boolean(true);
    if keeps_target {
        (source, source_mark) = binder.mark_source(source, write.target);
    }
    let returning = BoundReturning::bind(tree, write, &target, binder)?;

    let values = clauses.iter().flat_map(|clause| &clause.action).flat_map(|(_, values)| values);
    let exprs = clauses.iter().flat_map(|clause| &clause.conditions).chain(values).chain(&on);
    let inputs: Columns = exprs.flat_map(Expr::columns).collect();
    let returned = returning.iter().flat_map(|returning| &returning.used);
    let used = inputs.union(&binder.discarded_columns).chain(returned).copied().collect();
    let reads = target.require_reading(&used)? || returning.as_ref().is_some_and(|own| own.reads_old_row);
    let seen_by = select_if(reads, tree, write);
    check_target(&target, &clauses, returning.as_ref(), binder)?;

    let Target { rel, row, .. } = target;
    let rel = binder.as_writer(&written, |binder| binder.behind_policies(rel, &table, &row.columns, seen_by))?;
    let (rel, target_mark) = match row.shown(rel, inputs) {
        // Any column of a view may be NULL.
        rel if table.is_plain_view() => binder.add_column(rel, Expr::boolean(true)),
        rel => (rel, key[0].clone()),
    };
    let joined = join([(source, keeps_source), (rel, keeps_target)], on);
    let (rel, chosen) = binder.add_column(joined, choice(&clauses, &target_mark, &source_mark));

    let (mut outputs, mut actions, mut commands) = ([vec![chosen.clone()], key].concat(), Vec::new(), Vec::new());
    for (mut action, values) in clauses.into_iter().filter_map(|clause| clause.action) {
        bind_policies(&mut action, &written, seen_by, returning.is_some(), binder)?;
        let (is_chosen, first) = (binder.exprs.operator("=", chosen.clone(), number(actions.len()))?, outputs.len());
        outputs.extend(values.into_iter().map(|value| null_unless(&is_chosen, value)));
        if let MergeAction::Change(change) = &action {
            commands.extend([is_chosen, command_name(if change.assignments.is_some() { "UPDATE" } else { "DELETE" })]);
        }
        actions.push((action, first..outputs.len()));
    }
    commands.push(Expr::constant(Datum::Null, PgType::Text));
    let command =
        || if commands.len() == 1 { commands[0].clone() } else { Expr::new(Op::Case, commands.clone(), PgType::Text) };
    outputs.extend(returning.iter().flat_map(|returning| returning.other_values(&row, &command, binder)));

    let rel = rel.filter(vec![Expr::test(Op::Not, vec![Expr::test(Op::IsNull, vec![chosen])])]);
    share_update_triggers(&mut actions, binder)?;

    let source = BoundQuery { rel, outputs, columns: binder.exprs.columns.clone() };
    Ok(BoundWrite { table, source, action: BoundAction::Merge(actions), returning })
}

/// Joins the source and the target, each with whether its rows count without a match.
fn join([(source, keeps_source), (target, keeps_target)]: [(Rel, bool); 2], on: Vec<Expr>) -> Rel {
    match (keeps_source, keeps_target) {
        (false, false) => source.join(JoinKind::Inner, target, on),
        (true, false) => source.join(JoinKind::Left, target, on),
        (false, true) => target.join(JoinKind::Left, source, on),
        (true, true) => source.join(JoinKind::Full, target, on),
    }
}

/// Finds the table that all actions write, or the view whose triggers do. Views on the way must allow each of them.
fn written_by_all(tree: &Tree, write: &Write, when: &[WhenClause], binder: &mut Binder<'_>) -> Result<Written> {
    let (named, is_only) = named_relation(tree, write, binder)?;
    if named.is_materialized_view() {
        let message = format!("cannot execute MERGE on relation \"{}\"", named.name);
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message)
            .detail("This operation is not supported for materialized views."));
    }

    let commands = when.iter().flat_map(|clause| &clause.action).map(|action| match action {
        WriteAction::Insert(_) => Command::Insert,
        WriteAction::Delete => Command::Delete,
        WriteAction::Update(_) | WriteAction::Merge(_) => Command::Update,
    });

    let paths = commands.map(|command| written(&named, command, binder)).collect::<Result<Vec<_>>>()?;
    let Some(mut found) = paths.last().cloned() else {
        let mut found = binder.unwritten(&named)?;
        include_descendants(&mut found, is_only, binder);
        return Ok(found);
    };

    let mut views = paths.iter().map(Written::table).filter(|end| end.is_plain_view());
    if let Some(view) = views.next().filter(|_| paths.iter().any(|path| path.table().id != found.table().id)) {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("cannot merge into view \"{}\"", view.name))
            .detail("MERGE is not supported for views with INSTEAD OF triggers for some actions but not all.")
            .hint("Provide a full set of INSTEAD OF triggers, or drop the existing ones."));
    }

    let is_only = binder.writes_only(&found, is_only)?;
    include_descendants(&mut found, is_only, binder);
    Ok(found)
}

/// Checks what the actions have not checked for themselves.
fn check_target(
    target: &Target,
    clauses: &[When],
    returning: Option<&BoundReturning>,
    binder: &Binder<'_>,
) -> Result<()> {
    let (written, table) = (&target.written, target.written.table());
    let any = Privileges::SELECT | Privileges::INSERT | Privileges::UPDATE | Privileges::DELETE;
    written.writer().require_on_columns(table, &[], any)?;
    if clauses.iter().any(|clause| clause.action.is_none()) {
        binder.strict_roles().require_on_columns(written.named(), &[], Privileges::SELECT)?;
    }

    let inserts = clauses.iter().any(|clause| matches!(clause.action, Some((MergeAction::Insert(_), _))));
    let locator = table.columns.len()..target.row.columns.len();
    let returns_locator = returning.is_some_and(|own| {
        let exprs = own.values.outputs.iter().chain(own.values.computed.iter().map(|(_, value)| value));
        exprs.flat_map(Expr::columns).any(|id| target.row.columns[locator.clone()].contains(&id))
    });
    if inserts && returns_locator && !table.is_partitioned() {
        return Err(SqlError::unsupported(
            "a system column in RETURNING of a MERGE that inserts into an inherited table",
        ));
    }
    Ok(())
}

/// A bound WHEN clause.
struct When {
    has_target: bool,
    lacks_source: bool,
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
                let new_rows = BoundNewRows::of_written(written, &input.positions, binder.context)?;
                Some((MergeAction::Insert(new_rows), input.values))
            }
        };
        Ok(When { has_target: clause.has_target, lacks_source: clause.lacks_source, conditions, action })
    }
}

/// Unlike UPDATE and DELETE, MERGE fails on a visible row that the policies of its action exclude.
fn bind_policies(
    action: &mut MergeAction,
    written: &Written,
    seen_by: &[Command],
    is_returned: bool,
    binder: &mut Binder<'_>,
) -> Result<(), SqlError> {
    let (rules, command) = match action {
        MergeAction::Insert(new_rows) => {
            return new_rows.rules.bind_row_checks(
                written,
                Command::Insert,
                if is_returned { seen_by } else { &[] },
                binder,
            );
        }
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
    updates.into_iter().try_for_each(|rules| rules.bind_merge_triggers(assigned.clone(), binder.context))
}

/// The index of the action of the first clause that applies to a row. NULL for DO NOTHING, or if none applies.
fn choice(clauses: &[When], target_mark: &Expr, source_mark: &Expr) -> Expr {
    let (nothing, mut args, mut actions) = (Expr::constant(Datum::Null, PgType::Int4), Vec::new(), 0..);
    let lacks =
        |side: &Expr, is_lacking| Expr::test(Op::Is(is_lacking), vec![Expr::test(Op::IsNull, vec![side.clone()])]);
    for When { has_target, lacks_source, conditions, action } in clauses {
        let is_of_kind = vec![lacks(target_mark, !has_target), lacks(source_mark, *lacks_source)];
        args.push(Expr::connect(Op::And, [is_of_kind, conditions.clone()].concat()));
        args.push(action.as_ref().and_then(|_| actions.next()).map_or_else(|| nothing.clone(), number));
    }
    args.push(nothing);
    Expr::new(Op::Case, args, PgType::Int4)
}

fn number(place: usize) -> Expr {
    Expr::constant(Datum::Int4(place as i32), PgType::Int4)
}

fn refuse_unreachable(clauses: &[WhenClause]) -> Result<(), SqlError> {
    let kind = |clause: &WhenClause| (clause.has_target, clause.lacks_source);
    let is_last_of_kind = |at: usize| clauses[at + 1..].iter().all(|later| kind(later) != kind(&clauses[at]));
    match (0..clauses.len()).all(|at| clauses[at].condition.is_some() || is_last_of_kind(at)) {
        true => Ok(()),
        false => Err(SqlError::syntax("unreachable WHEN clause specified after unconditional WHEN clause")),
    }
}
