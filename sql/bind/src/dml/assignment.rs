//! Target columns and SET clauses.

use sql_catalog::{ColumnDescriptor, Privileges, Table};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_parser::dml::{Assignment, TargetColumn};
use sql_types::Datum;
use sqlparser::ast;

use super::defaults::{default_of, refuse_generated_update};
use crate::binder::{Binder, Clause, Written, is_default, normalize, row_fields};
use crate::tree::{ColumnId, Columns, Expr};

/// The column positions that receive the values of a SET clause.
#[derive(Clone, Debug)]
pub struct Assignments(Vec<Assigned>);

#[derive(Clone, Debug, PartialEq)]
enum Assigned {
    Column(usize),
    /// The value is the whole array or row, with its new parts.
    Parts(usize),
    /// The value is a row, or NULL for all of these.
    Columns(Vec<usize>),
}

impl Assignments {
    /// Also returns the values, cast to their columns' types. `old` are the columns of the existing row.
    pub(super) fn bind(
        list: &[Assignment],
        written: &Written,
        old: &[ColumnId],
        binder: &mut Binder<'_>,
    ) -> Result<(Assignments, Vec<Expr>), SqlError> {
        let mut set = SetClause { written, old, items: Vec::new() };
        binder.in_clause(Clause::Row("UPDATE"), |binder| list.iter().try_for_each(|item| set.add(item, binder)))?;
        let (assigned, values) = set.items.into_iter().unzip();
        let assignments = Assignments(assigned);

        let mut seen = Columns::new();
        if let Some(twice) = assignments.positions().find(|position| !seen.insert(*position)) {
            let name = &written.table().columns[twice].name;
            return Err(SqlError::syntax(format!("multiple assignments to same column \"{name}\"")));
        }
        Ok((assignments, values))
    }

    /// A value for each of the columns in these positions.
    pub fn of_columns(positions: &[usize]) -> Assignments {
        Assignments(positions.iter().copied().map(Assigned::Column).collect())
    }

    /// The same assignments for a table in which the columns have other positions.
    #[must_use]
    pub fn renumbered(&self, new_position: impl Fn(usize) -> usize) -> Assignments {
        let renumber = |assigned: &Assigned| match assigned {
            Assigned::Column(position) => Assigned::Column(new_position(*position)),
            Assigned::Parts(position) => Assigned::Parts(new_position(*position)),
            Assigned::Columns(all) => Assigned::Columns(all.iter().copied().map(&new_position).collect()),
        };
        Assignments(self.0.iter().map(renumber).collect())
    }

    /// The positions of all assigned columns.
    pub fn positions(&self) -> impl Iterator<Item = usize> {
        let lists = self.0.iter().map(|assigned| match assigned {
            Assigned::Column(position) | Assigned::Parts(position) => std::slice::from_ref(position),
            Assigned::Columns(positions) => positions,
        });
        lists.flatten().copied()
    }

    /// Whether any of these columns is assigned.
    pub fn touches(&self, positions: &[usize]) -> bool {
        self.positions().any(|position| positions.contains(&position))
    }

    /// Updates a row, consuming one value per assignment.
    pub fn apply(&self, mut row: Row, values: &mut impl Iterator<Item = Datum>) -> Row {
        for (assigned, value) in self.0.iter().zip(values) {
            match (assigned, value) {
                (Assigned::Column(position) | Assigned::Parts(position), value) => row[*position] = value,
                (Assigned::Columns(all), Datum::Record(record)) => {
                    all.iter().zip(record.values).for_each(|(at, value)| row[*at] = value)
                }
                (Assigned::Columns(all), _) => all.iter().for_each(|at| row[*at] = Datum::Null),
            }
        }
        row
    }
}

/// The position of a column that a statement names as a target.
pub fn find_column(table: &Table, name: &str) -> Result<usize, SqlError> {
    let missing = || {
        SqlError::new(
            code::UNDEFINED_COLUMN,
            format!("column \"{name}\" of relation \"{}\" does not exist", table.name),
        )
    };
    table.position(name).ok_or_else(missing)
}

/// A SET clause while it is bound.
struct SetClause<'a> {
    written: &'a Written,
    old: &'a [ColumnId],
    items: Vec<(Assigned, Expr)>,
}

impl SetClause<'_> {
    fn add(
        &mut self,
        Assignment { targets, is_row, value }: &Assignment,
        binder: &mut Binder<'_>,
    ) -> Result<(), SqlError> {
        let targets = targets.iter().map(|target| resolve_target(self.written, target, Privileges::UPDATE));
        let targets = targets.collect::<Result<Vec<_>, _>>()?;

        match (if *is_row { row_fields(value) } else { Some(vec![value]) }, value) {
            (Some(values), _) if values.len() == targets.len() => {
                targets.into_iter().zip(values).try_for_each(|(target, value)| self.add_value(target, value, binder))
            }
            (Some(_), _) => Err(SqlError::syntax("number of columns does not match number of values")),
            (None, ast::Expr::Subquery(query)) => self.add_subquery(&targets, query, binder),
            _ => Err(SqlError::unsupported("a source for several columns that is no subquery and no ROW()")),
        }
    }

    fn add_value(
        &mut self,
        (position, part): ResolvedTarget<'_>,
        value: &ast::Expr,
        binder: &mut Binder<'_>,
    ) -> Result<(), SqlError> {
        if part.is_whole() {
            self.items.push((Assigned::Column(position), new_value(value, self.written, position, binder)?));
            return Ok(());
        }

        // Assignments to parts of one column are applied on top of each other.
        let earlier = self.items.iter().position(|(assigned, _)| *assigned == Assigned::Parts(position));
        let before = earlier.map_or(binder.column(self.old[position]), |at| self.items.remove(at).1);

        let column = &self.written.table().columns[position];
        let value = part.bind(value, binder)?;
        refuse_generated_update(column)?;
        self.items.push((Assigned::Parts(position), part.assign(before, value, column, binder)?));
        Ok(())
    }

    fn add_subquery(
        &mut self,
        targets: &[ResolvedTarget<'_>],
        query: &ast::Query,
        binder: &mut Binder<'_>,
    ) -> Result<(), SqlError> {
        if targets.iter().any(|(_, part)| !part.is_whole()) {
            return Err(SqlError::unsupported("a subscript or a field among the targets of a subquery's row"));
        }

        let positions = Vec::from_iter(targets.iter().map(|(position, _)| *position));
        let columns = Vec::from_iter(positions.iter().map(|position| &self.written.table().columns[*position]));
        columns.iter().try_for_each(|column| refuse_generated_update(column))?;
        self.items.push((Assigned::Columns(positions), binder.assigned_row(query, &columns)?));
        Ok(())
    }
}

/// DEFAULT refers to the named relation. A view does not fall back to the defaults of its table.
fn new_value(value: &ast::Expr, written: &Written, position: usize, binder: &mut Binder<'_>) -> Result<Expr, SqlError> {
    let column = &written.table().columns[position];
    if is_default(value) && written.named().is_plain_view() {
        refuse_generated_update(column)?;
        return match written.named_default(position) {
            Some(own) => default_of(own, binder.context.catalog, binder.context.session),
            None => binder.default_of_type(column),
        };
    }
    if is_default(value) {
        return default_of(column, binder.context.catalog, binder.context.session);
    }
    refuse_generated_update(column)?;
    binder.bind_assigned(value, column)
}

/// The position of the column that is assigned to, and how much of it is.
pub(super) type ResolvedTarget<'s> = (usize, Part<'s>);

/// How much of a column is assigned to.
#[derive(Clone, Copy)]
pub(super) enum Part<'s> {
    Whole,
    /// An element or a slice of an array.
    Subscripts(&'s [ast::AccessExpr]),
    /// A field of a composite type, by its path within the column.
    Field(&'s [ast::Ident]),
}

impl Part<'_> {
    pub fn is_whole(self) -> bool {
        matches!(self, Part::Whole)
    }

    /// Binds the assigned value.
    pub fn bind(self, value: &ast::Expr, binder: &mut Binder<'_>) -> Result<Expr, SqlError> {
        let what = match self {
            Part::Subscripts(_) if is_default(value) => "an array element",
            Part::Field(_) if is_default(value) => "a subfield",
            _ => return binder.bind(value),
        };
        Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("cannot set {what} to DEFAULT")))
    }

    /// The column's value after the assignment, given its value before.
    pub fn assign(
        self,
        before: Expr,
        value: Expr,
        column: &ColumnDescriptor,
        binder: &mut Binder<'_>,
    ) -> Result<Expr, SqlError> {
        match self {
            Part::Whole => binder.assign(value, column),
            Part::Subscripts(subscripts) => binder.assign_subscripted(before, subscripts, value, column),
            Part::Field(path) => {
                binder.assign_field(before, &Vec::from_iter(path.iter().map(normalize)), value, column)
            }
        }
    }
}

/// Finds a target in the underlying table. Each view on the way must grant `privilege` on the column.
pub(super) fn resolve_target<'s>(
    written: &Written,
    target: &'s TargetColumn,
    privilege: Privileges,
) -> Result<ResolvedTarget<'s>, SqlError> {
    let position = written.position(find_column(written.named(), &written.column_name(&target.name))?, privilege)?;
    let part = match (&target.fields[..], &target.subscripts[..]) {
        ([], []) => Part::Whole,
        ([], subscripts) => Part::Subscripts(subscripts),
        (fields, []) => Part::Field(fields),
        _ => return Err(SqlError::unsupported("assignment to a subscript of a field")),
    };
    Ok((position, part))
}
