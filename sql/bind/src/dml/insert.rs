//! INSERT, and the new rows of MERGE and COPY.

use super::bound::BoundReturning;
use super::returning::command_name;
use std::cmp::Ordering;
use std::sync::Arc;

use sql_catalog::definition::{Insertion, NodeId, Tree, Write};
use sql_catalog::{ColumnDescriptor, Command, Privileges, Table};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_types::Datum;
use sqlparser::ast;

use super::assignment::{ResolvedTarget, resolve_target};
use super::bound::{BoundAction, BoundConflict, BoundNewRows, BoundQuery, BoundWrite};
use super::conflict;
use super::defaults::{default_of, refuse_generated};
use super::row_exprs::RowExprs;
use super::rules::BoundRules;
use super::target::{Target, loaded, named_relation, select_if, written};
use crate::binder::{Binder, Query, Source, Written};
use crate::errors::Result;
use crate::expressions::columns::Clause;
use crate::tree::{Expr, Node, Rel};

impl BoundNewRows {
    /// For input rows with values for the columns at `given`.
    pub fn bind(table: &Arc<Table>, given: &[usize], context: FunctionContext<'_>) -> Result<Self, SqlError> {
        Self::through_views(table, given, &[], context)
    }

    /// The same for a statement, which may name a view.
    pub(super) fn of_written(
        written: &Written,
        given: &[usize],
        context: FunctionContext<'_>,
    ) -> Result<Self, SqlError> {
        let view_defaults = written.view_defaults(context.catalog, |position| !given.contains(&position))?;
        Self::through_views(written.table(), given, &view_defaults, context)
    }

    /// Columns of views supply the defaults for some positions.
    fn through_views(
        table: &Arc<Table>,
        given: &[usize],
        view_defaults: &[(usize, &ColumnDescriptor)],
        context: FunctionContext<'_>,
    ) -> Result<Self, SqlError> {
        let mut rules = BoundRules::for_command(table, Command::Insert, given, context)?;
        if given.iter().copied().eq(0..table.columns.len()) {
            return Ok(BoundNewRows { defaults: None, rules });
        }

        let mut binder = Binder::new(context, "", &[]);
        binder.add_table(table)?;
        let value = |(position, column)| {
            if given.contains(&position) {
                Ok(binder.column(position))
            } else if let Some((_, of_view)) = view_defaults.iter().find(|(target, _)| *target == position) {
                refuse_generated(column, false).and_then(|()| default_of(of_view, context.catalog, context.session))
            } else {
                default_of(column, context.catalog, context.session)
            }
        };
        let values = table.columns.iter().enumerate().map(value).collect::<Result<Vec<_>, _>>()?;
        values.iter().enumerate().for_each(|(position, value)| rules.note_inserted(position, [value]));
        Ok(BoundNewRows { defaults: Some(RowExprs::new(given.to_vec(), values, &binder)), rules })
    }
}

/// Binds the WHERE clause of COPY FROM over a complete row of the table, with a binder that has no columns yet.
///
/// # Errors
/// 42P10 for a generated column; 0A000 for a parameter or a subquery.
pub fn copy_condition(
    table: &Arc<Table>,
    condition: &ast::Expr,
    binder: &mut Binder<'_>,
) -> Result<RowExprs, SqlError> {
    binder.add_table(table)?;
    let conditions = binder.with_expression(condition, |binder, tree, root| {
        binder.conditions(tree, Some(root), Clause::Plain("COPY FROM WHERE conditions"))
    })?;

    if conditions[0].uses(|id| table.columns.get(id).is_none_or(|column| column.generated.is_some())) {
        let message = "generated columns are not supported in COPY FROM WHERE conditions";
        return Err(SqlError::new(code::INVALID_COLUMN_REFERENCE, message));
    }
    if !binder.exprs.params.is_empty() {
        return Err(SqlError::unsupported("a parameter in COPY … WHERE"));
    }
    Ok(RowExprs::new((0..table.columns.len()).collect(), conditions, binder))
}

pub(super) fn bind(
    tree: &Tree,
    write: &Write,
    insertion: &Insertion,
    binder: &mut Binder<'_>,
) -> Result<BoundWrite, SqlError> {
    let (named, _) = named_relation(tree, write, binder)?;
    let names_constraint = insertion.conflict.as_ref().is_some_and(|clause| clause.constraint.is_some());
    let written = if write.returning.is_some() || names_constraint {
        written(&named, Command::Insert, binder)?
    } else {
        let defaults = insertion.rows.iter().map(|row| row.iter().filter(|value| value.is_none()).count()).max();
        loaded(named, insertion.columns.len().saturating_sub(defaults.unwrap_or(0)), binder)?
    };
    let table = written.table().clone();

    let mut input = Input::of_insertion(tree, insertion, &written, binder)?;
    input.admit(insertion, &written)?;

    let (mut returning, mut conflict, mut reads_table) = (None, None::<BoundConflict>, false);
    if write.returning.is_some() || insertion.conflict.is_some() {
        let target = Target::add(&written, write.target, binder)?;
        returning = BoundReturning::bind(tree, write, &target, binder)?;
        if let Some(returning) = &returning {
            reads_table = target.require_reading(&returning.used)? || returning.reads_old_row;
        }
        if let Some(clause) = &insertion.conflict {
            conflict = conflict::bind(tree, clause, &target, write.target, binder)?;
        }
        if let Some(clause) = &mut conflict {
            reads_table |= clause.reads_table;
            if let Some((update, returning)) = clause.update.as_mut().zip(returning.as_ref()) {
                update.values.outputs.extend(returning.other_values(&target.row, &|| command_name("UPDATE"), binder));
            }
        }
    }

    let mut new_rows = Box::new(BoundNewRows::of_written(&written, &input.positions, binder.context)?);
    new_rows.rules.bind_row_checks(&written, Command::Insert, select_if(reads_table, tree, write), binder)?;
    new_rows.rules.assigned = input.targets();
    input.note_values(&mut new_rows.rules);
    if let Some(hierarchy) = &new_rows.rules.hierarchy {
        super::destinations::use_for_insert(hierarchy, &input.rel, &input.positions, &input.values, binder)?;
    }

    let source = BoundQuery { rel: input.rel, outputs: input.values, columns: binder.exprs.columns.clone() };
    Ok(BoundWrite { table, source, action: BoundAction::Insert { new_rows, conflict }, returning })
}

/// The rows that a statement supplies: `values` for the columns at `positions`.
#[derive(Default)]
pub(super) struct Input {
    rel: Rel,
    pub values: Vec<Expr>,
    pub positions: Vec<usize>,
    /// The positions of the other target columns, which are DEFAULT in all rows.
    defaulted: Vec<usize>,
}

impl Input {
    fn of_insertion(
        tree: &Tree,
        insertion: &Insertion,
        written: &Written,
        binder: &mut Binder<'_>,
    ) -> Result<Self, SqlError> {
        let Query { rel, outputs } = match (insertion.query, binder.source) {
            _ if !insertion.rows.is_empty() => {
                let clause = if insertion.rows.len() == 1 { Clause::Sets("VALUES") } else { Clause::Row("VALUES") };
                return binder.nested(|binder| Self::of_values(tree, insertion, written, clause, binder));
            }
            (Some(query), _) => binder.lower_query(tree, query)?,
            (None, Source::Separate(supplied)) => binder.supplied_query(supplied)?,
            (None, _) => return Ok(Input::default()),
        };

        let mut input = Input { rel, ..Input::default() };
        for (target, output) in
            resolve_targets(tree, &insertion.columns, written, outputs.len())?.into_iter().zip(outputs)
        {
            input.push(tree, target, output.expr, written.table(), binder)?;
        }
        Ok(input)
    }

    /// Unlike in a query, each value is cast to its column's type separately, and may be DEFAULT.
    pub fn of_values(
        tree: &Tree,
        insertion: &Insertion,
        written: &Written,
        clause: Clause,
        binder: &mut Binder<'_>,
    ) -> Result<Self, SqlError> {
        let (table, rows) = (written.table(), &insertion.rows);
        let width = rows.first().map_or(0, Vec::len);

        let is_given = |(index, (_, part)): &(usize, ResolvedTarget)| {
            !part.is_whole() || !rows.iter().all(|row| row[*index].is_none())
        };
        let (targets, defaulted): (Vec<_>, Vec<_>) =
            resolve_targets(tree, &insertion.columns, written, width)?.into_iter().enumerate().partition(is_given);
        let defaulted = defaulted.into_iter().map(|(_, (position, _))| position).collect();

        let mut input = Input { defaulted, ..Input::default() };
        let mut bound = Vec::with_capacity(rows.len());
        for row in rows {
            input.positions.clear();
            binder.in_clause(clause, |binder| {
                targets.iter().try_for_each(|&(index, target @ (position, part))| {
                    let value = match row[index].is_none() && part.is_whole() {
                        // The value is discarded, so it must not advance the sequence.
                        true if insertion.overrides_user_value && table.columns[position].identity.is_some() => {
                            Expr::constant(Datum::Null, table.columns[position].full_type())
                        }
                        true => {
                            let of_view =
                                written.view_defaults(binder.context.catalog, |target| target == position)?.pop();
                            let column = of_view.map_or(&table.columns[position], |(_, column)| column);
                            default_of(column, binder.context.catalog, binder.context.session)?
                        }
                        false => part.bind(tree, row[index], binder)?,
                    };
                    input.push(tree, target, value, table, binder)
                })
            })?;
            bound.push(std::mem::take(&mut input.values));
        }

        (input.rel, input.values) = if bound.len() <= 1 {
            (binder.take_set_functions(), bound.pop().unwrap_or_default())
        } else {
            binder.rows(bound)
        };
        Ok(input)
    }

    /// Applies OVERRIDING, rejects values for generated columns, and checks the INSERT privilege on all target columns.
    pub fn admit(&mut self, insertion: &Insertion, written: &Written) -> Result<(), SqlError> {
        let table = written.table();
        while insertion.overrides_user_value
            && let Some(at) = self.positions.iter().position(|position| table.columns[*position].identity.is_some())
        {
            self.defaulted.push(self.positions.remove(at));
            self.values.remove(at);
        }

        for position in &self.positions {
            refuse_generated(&table.columns[*position], insertion.overrides_system_value)?;
        }
        written.writer().require_on_columns(table, &self.targets(), Privileges::INSERT)
    }

    fn note_values(&self, rules: &mut BoundRules) {
        for (position, value) in self.positions.iter().zip(&self.values) {
            match &self.rel.node {
                Node::Values(ids, rows) if let Some(at) = ids.iter().position(|id| value.as_column() == Some(*id)) => {
                    rules.note_inserted(*position, rows.iter().map(|row| &row[at]));
                }
                _ => rules.note_inserted(*position, [value]),
            }
        }
    }

    fn targets(&self) -> Vec<usize> {
        [&self.positions[..], &self.defaulted].concat()
    }

    /// Adds the value of a target. Values for parts of one column are combined, starting from NULL.
    fn push(
        &mut self,
        tree: &Tree,
        (position, part): ResolvedTarget,
        value: Expr,
        table: &Table,
        binder: &mut Binder<'_>,
    ) -> Result<(), SqlError> {
        let column = &table.columns[position];
        let value = if part.is_whole() {
            binder.exprs.assign(value, column)?
        } else {
            let earlier = self.positions.iter().position(|earlier| *earlier == position);
            let before = earlier.map(|at| (self.positions.remove(at), self.values.remove(at)).1);
            let before = before.unwrap_or(Expr::constant(Datum::Null, column.full_type()));
            part.assign(tree, [before, value], column, binder)?
        };
        self.values.push(value);
        self.positions.push(position);
        Ok(())
    }
}

/// The targets for rows of `width` values. A column may be named repeatedly only if each target is a part of it.
fn resolve_targets(
    tree: &Tree,
    columns: &[NodeId],
    written: &Written,
    width: usize,
) -> Result<Vec<ResolvedTarget>, SqlError> {
    let (table, mut targets) = (written.table(), Vec::<ResolvedTarget>::new());
    for column in columns {
        let (position, part) = resolve_target(tree, written, *column, Privileges::INSERT)?;
        let earlier = targets.iter().position(|(earlier, _)| *earlier == position);
        if let Some(at) = earlier.filter(|at| targets[*at].1.is_whole() || part.is_whole()) {
            // Two columns of a view may stand for one of its table.
            let name = &table.columns[position].name;
            return Err(if tree.assigned_column(columns[at]) == tree.assigned_column(*column) {
                SqlError::new(code::DUPLICATE_COLUMN, format!("column \"{name}\" specified more than once"))
            } else {
                SqlError::syntax(format!("multiple assignments to same column \"{name}\""))
            });
        }
        targets.push((position, part));
    }

    match width.cmp(&targets.len()) {
        Ordering::Greater => Err(SqlError::syntax("INSERT has more expressions than target columns")),
        Ordering::Less => Err(SqlError::syntax("INSERT has more target columns than expressions")),
        Ordering::Equal => Ok(targets),
    }
}
