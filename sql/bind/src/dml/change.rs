//! UPDATE and DELETE.

use super::bound::BoundReturning;
use super::returning::command_name;
use std::sync::Arc;

use sql_catalog::definition::{SetClause, Tree, Write};
use sql_catalog::{Command, Privileges, Table};
use sql_error::SqlError;
use sql_functions::FunctionContext;

use super::assignment::Assignments;
use super::bound::{BoundAction, BoundChange, BoundQuery, BoundWrite, CurrentOf};
use super::rules::BoundRules;
use super::target::{Target, include_descendants, named_relation, select_if, written};
use crate::binder::{Binder, Written};
use crate::expressions::columns::Clause;
use crate::tree::{ColumnId, Columns, Comparison, Expr, JoinKind, Op};

impl BoundChange {
    /// Binds an update, or a deletion if there are no assignments. Checks no privileges.
    pub fn bind(
        table: &Arc<Table>,
        assignments: Option<Assignments>,
        context: FunctionContext<'_>,
    ) -> Result<Self, SqlError> {
        let command = if assignments.is_some() { Command::Update } else { Command::Delete };
        let assigned: Vec<usize> = assignments.iter().flat_map(Assignments::positions).collect();
        Ok(BoundChange { rules: BoundRules::for_command(table, command, &assigned, context)?, assignments })
    }

    /// The columns by which a source identifies a row: a table's primary key, or all columns of a view.
    pub fn identifying_positions(table: &Table) -> &[usize] {
        if table.is_plain_view() { &table.visible_positions } else { &table.primary_positions }
    }

    /// Like [`Self::bind`], after checking the writer's privileges.
    pub(super) fn bind_checked(
        written: &Written,
        assignments: Option<Assignments>,
        binder: &Binder<'_>,
    ) -> Result<Self, SqlError> {
        let (table, roles) = (written.table(), written.writer());
        match &assignments {
            Some(set) => roles.require_on_columns(table, &set.named_positions(), Privileges::UPDATE)?,
            None => roles.require(table.securable(), Privileges::DELETE)?,
        }
        let mut change = Self::bind(table, assignments, binder.context)?;
        change.rules.hierarchy.clone_from(&written.hierarchy);
        Ok(change)
    }
}

/// Binds an UPDATE, or a DELETE if there is no SET clause.
pub(super) fn bind(
    tree: &Tree,
    write: &Write,
    set: Option<&[SetClause]>,
    binder: &mut Binder<'_>,
) -> Result<BoundWrite, SqlError> {
    let command = if set.is_some() { Command::Update } else { Command::Delete };
    let (relation, is_only) = named_relation(tree, write, binder)?;
    let mut named = written(&relation, command, binder)?;
    let is_only = binder.writes_only(&named, is_only)?;
    include_descendants(&mut named, is_only, binder);
    let target = Target::scan(&named, write.target, binder)?;
    let key = target.identifying_columns();
    let is_view = target.written.named().is_plain_view();
    let others = (!write.from.is_empty()).then(|| binder.sources(tree, &write.from)).transpose()?;
    if is_view && write.cursor.is_some() {
        return Err(SqlError::unsupported("WHERE CURRENT OF on a view"));
    }

    let conditions = binder.conditions(tree, write.filter, Clause::Row("WHERE"))?;
    let (assignments, values) =
        Assignments::bind(tree, set.unwrap_or_default(), &target.written, &target.row.columns, binder)?;
    let returning = BoundReturning::bind(tree, write, &target, binder)?;
    let mut change = Box::new(BoundChange::bind_checked(&target.written, set.map(|_| assignments), binder)?);

    let inputs: Columns = conditions.iter().chain(&values).flat_map(Expr::columns).collect();
    let used = inputs
        .union(&binder.discarded_columns)
        .chain(returning.iter().flat_map(|returning| &returning.used))
        .copied()
        .collect();
    let reads = target.require_reading(&used)? || returning.as_ref().is_some_and(|own| own.reads_old_row);
    let seen_by = select_if(reads, tree, write);

    let Target { written, rel, row } = target;
    let table = written.table().clone();
    let commands = [&[command], seen_by].concat();
    let rel = binder.as_writer(&written, |binder| binder.behind_policies(rel, &table, &row.columns, &commands))?;
    if command == Command::Update {
        change.rules.bind_row_checks(&written, command, seen_by, binder)?;
    }

    let has_computed_inputs = !row.computed_for(inputs.clone()).is_empty();
    let mut rel = row.shown(rel, inputs);
    if let Some(others) = others {
        rel = rel.join(JoinKind::Inner, others, Vec::new());
    }
    rel = rel.filter(conditions);
    let current_of = write.cursor.as_ref().map(|name| CurrentOf {
        cursor: name.clone(),
        variable: binder.cursor_variable(name),
        own_params: binder.exprs.params.len(),
    });
    if let Some(current_of) = &current_of {
        rel = rel.filter(key_equals_params(&written, &key, current_of.own_params, binder));
    }

    let key = key.into_iter().map(|id| binder.column(id));
    let name = || command_name(if set.is_some() { "UPDATE" } else { "DELETE" });
    let returned = returning.iter().flat_map(|returning| returning.other_values(&row, &name, binder));
    let outputs = key.chain(values).chain(returned).collect();
    let source = BoundQuery { rel, outputs, columns: binder.exprs.columns.clone() };

    let is_only_table = write.from.is_empty()
        && returning.as_ref().is_none_or(|returning| returning.others.is_empty())
        && !is_view
        && !has_computed_inputs
        && written.hierarchy.is_none()
        && !binder.has_steps
        && !binder.is_subject_to_policies(&table)?;
    let action = BoundAction::Change { change, current_of, only_table: is_only_table.then_some(row.columns) };
    Ok(BoundWrite { table, source, action, returning })
}

fn key_equals_params(written: &Written, key: &[ColumnId], first_param: usize, binder: &Binder<'_>) -> Vec<Expr> {
    let equal = |(index, id): (usize, &ColumnId)| {
        let column = binder.column(*id);
        let value = Expr::new(Op::Param(first_param + index), Vec::new(), column.ty.clone());
        let mut members = written.hierarchy.iter().flat_map(|hierarchy| hierarchy.members.iter());
        if index > 0 && members.any(|member| !member.key_slots.contains(&index)) {
            return Expr::test(Op::Not, vec![Expr::test(Op::Distinct, vec![column, value])]);
        }
        Expr::test(Op::Compare(Comparison::Equal), vec![column, value])
    };
    key.iter().enumerate().map(equal).collect()
}
