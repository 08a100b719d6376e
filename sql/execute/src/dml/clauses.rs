//! What the statements that change rows have in common: their table, SET, RETURNING.

use std::sync::Arc;

use sql_bind::tree::{ColumnId, Columns, Expr, Rel};
use sql_bind::{Binder, Clause, Written, WrittenRow, find_relation, name_parts, normalize};
use sql_catalog::{ColumnDescriptor, Command, Privileges, Table};
use sql_context::{Column, Row};
use sql_error::{SqlError, code};
use sql_types::{Datum, Field};
use sqlparser::ast::{self, AssignmentTarget, FunctionArg, FunctionArgExpr};

use super::foreign_key::related_tables;
use super::pending::Pending;
use super::rules::{default_of, refuse_generated_update};
use crate::executor::{Projection, has_effects};
use crate::{KeptRows, Running};

/// The relation that a statement changes, made known to its binder.
pub(super) struct Target {
    pub written: Written,
    /// All rows of the table.
    pub rel: Rel,
    pub row: WrittenRow,
}

impl Target {
    pub fn named(written: &Written, alias: Option<&str>, binder: &mut Binder<'_>) -> Result<Target, SqlError> {
        let (rel, row) = binder.add_written(written, alias)?;
        Ok(Target { written: written.clone(), rel, row })
    }

    /// Refuses unless the statement's user may read those of these columns that are the relation's. Answers whether any is.
    pub fn require_reading(&self, used: &Columns) -> Result<bool, SqlError> {
        let columns = self.row.named_columns();
        let read: Vec<usize> = (0..columns.len()).filter(|at| used.contains(&columns[*at])).collect();
        if !read.is_empty() {
            self.written.require_reading(&read)?;
        }
        Ok(!read.is_empty())
    }
}

/// The name and the alias of what a statement changes or deletes from.
pub(super) fn target_name(target: &ast::TableFactor) -> Result<(&ast::ObjectName, Option<String>), SqlError> {
    match target {
        ast::TableFactor::Table { name, alias, .. } => Ok((name, alias.as_ref().map(|alias| normalize(&alias.name)))),
        _ => Err(SqlError::syntax("only a table can be changed")),
    }
}

/// What a statement writes; `removes_keys` unless it only adds rows. The statement uses the tables that foreign keys lead to.
///
/// # Errors
/// As [`find_relation`] and [`Binder::written`].
pub(super) fn written(
    name: &ast::ObjectName,
    command: Command,
    removes_keys: bool,
    binder: &mut Binder<'_>,
) -> Result<Written, SqlError> {
    let named = find_relation(binder.context.catalog, binder.context.session, &name_parts(name)?)?;
    let written = binder.written(&named, command)?;
    binder.tables.append(&mut related_tables(binder.context.catalog, written.table(), removes_keys));
    Ok(written)
}

/// The same for a statement that takes no view, and says so by `refusal` of its name.
///
/// # Errors
/// That; as [`find_relation`]; 42809 for a materialized view.
pub fn written_table(
    name: &ast::ObjectName,
    removes_keys: bool,
    binder: &mut Binder<'_>,
    refusal: impl FnOnce(&str) -> SqlError,
) -> Result<Written, SqlError> {
    match find_relation(binder.context.catalog, binder.context.session, &name_parts(name)?)? {
        view if view.is_plain_view() => Err(refusal(&view.name)),
        _ => written(name, Command::Insert, removes_keys, binder),
    }
}

/// Where the values of SET go.
pub(super) struct Assignments(Vec<Assigned>);

#[derive(PartialEq)]
enum Assigned {
    Column(usize),
    /// The value is the whole array or row, with its new parts.
    Parts(usize),
    /// The value is a row, or NULL for all of these.
    Columns(Vec<usize>),
}

impl Assignments {
    /// Returns the values too, cast to their columns' types. `old` are the columns of the row as it was.
    pub fn bind(
        list: &[ast::Assignment],
        written: &Written,
        old: &[ColumnId],
        binder: &mut Binder<'_>,
    ) -> Result<(Assignments, Vec<Expr>), SqlError> {
        let (table, mut assigned, mut values) = (written.table(), Vec::new(), Vec::new());
        binder.in_clause(Clause::Row("UPDATE"), |binder| {
            for ast::Assignment { target, value } in list {
                let (names, given) = match target {
                    AssignmentTarget::ColumnName(name) => (std::slice::from_ref(name), Some(vec![value])),
                    AssignmentTarget::Tuple(names) => (&names[..], fields(value)),
                };
                let targets = names.iter().map(|name| target_column(written, name, Privileges::UPDATE));
                let targets = targets.collect::<Result<Vec<_>, _>>()?;
                match (given, value) {
                    (Some(given), _) if given.len() == targets.len() => {
                        for ((position, part), value) in targets.into_iter().zip(given) {
                            if part.is_whole() {
                                values.push(new_value(value, written, position, binder)?);
                                assigned.push(Assigned::Column(position));
                                continue;
                            }
                            let earlier = assigned.iter().position(|one| *one == Assigned::Parts(position));
                            let before = earlier.map(|at| (assigned.remove(at), values.remove(at)).1);
                            let (before, column) =
                                (before.unwrap_or(binder.column(old[position])), &table.columns[position]);
                            let value = part.bind(value, binder)?;
                            refuse_generated_update(column)?;
                            values.push(part.assign(before, value, column, binder)?);
                            assigned.push(Assigned::Parts(position));
                        }
                    }
                    (Some(_), _) => return Err(SqlError::syntax("number of columns does not match number of values")),
                    (None, ast::Expr::Subquery(query)) => {
                        if targets.iter().any(|(_, part)| !part.is_whole()) {
                            return Err(SqlError::unsupported(
                                "a subscript or a field among the targets of a subquery's row",
                            ));
                        }
                        let positions: Vec<usize> = targets.iter().map(|(position, _)| *position).collect();
                        let columns: Vec<_> = positions.iter().map(|position| &table.columns[*position]).collect();
                        columns.iter().try_for_each(|column| refuse_generated_update(column))?;
                        values.push(binder.assigned_row(query, &columns)?);
                        assigned.push(Assigned::Columns(positions));
                    }
                    _ => {
                        return Err(SqlError::unsupported(
                            "a source for several columns that is no subquery and no ROW()",
                        ));
                    }
                }
            }
            Ok(())
        })?;
        let (assignments, mut seen) = (Assignments(assigned), Columns::new());
        if let Some(twice) = assignments.positions().find(|position| !seen.insert(*position)) {
            return Err(SqlError::syntax(format!(
                "multiple assignments to same column \"{}\"",
                table.columns[twice].name
            )));
        }
        Ok((assignments, values))
    }

    /// A value for each of the columns in these positions.
    pub fn of_columns(positions: &[usize]) -> Assignments {
        Assignments(positions.iter().copied().map(Assigned::Column).collect())
    }

    pub fn positions(&self) -> impl Iterator<Item = usize> {
        let lists = self.0.iter().map(|assigned| match assigned {
            Assigned::Column(position) | Assigned::Parts(position) => std::slice::from_ref(position),
            Assigned::Columns(positions) => positions,
        });
        lists.flatten().copied()
    }

    pub fn touches(&self, positions: &[usize]) -> bool {
        self.positions().any(|position| positions.contains(&position))
    }

    /// A row with its new values, of which it takes as many as there are assignments.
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

/// DEFAULT is that of the named relation; a view has only those of its columns' domains.
fn new_value(value: &ast::Expr, written: &Written, position: usize, binder: &mut Binder<'_>) -> Result<Expr, SqlError> {
    let column = &written.table().columns[position];
    if is_default(value) && written.named().is_plain_view() {
        return refuse_generated_update(column).and_then(|()| binder.default_of_type(column));
    }
    if is_default(value) {
        return default_of(column, binder.context.catalog, binder.context.session);
    }
    refuse_generated_update(column)?;
    binder.bind_assigned(value, column)
}

/// The fields of `(a, b)` or of `ROW(a, b)`.
fn fields(row: &ast::Expr) -> Option<Vec<&ast::Expr>> {
    match row {
        ast::Expr::Tuple(fields) => Some(fields.iter().collect()),
        ast::Expr::Function(ast::Function { name, args: ast::FunctionArguments::List(list), .. })
            if name_parts(name).ok()? == ["row"] =>
        {
            list.args
                .iter()
                .map(
                    |arg| if let FunctionArg::Unnamed(FunctionArgExpr::Expr(field)) = arg { Some(field) } else { None },
                )
                .collect()
        }
        _ => None,
    }
}

/// Whether an expression is the word DEFAULT.
pub(super) fn is_default(expr: &ast::Expr) -> bool {
    matches!(expr, ast::Expr::Identifier(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("default"))
}

/// The position of the column that is assigned to, and how much of it is.
pub(super) type TargetColumn<'s> = (usize, Part<'s>);

/// How much of a column is assigned to.
#[derive(Clone, Copy)]
pub(super) enum Part<'s> {
    Whole,
    /// An element or a slice of an array.
    Subscripts(&'s [ast::AccessExpr]),
    /// A field of a composite type, by the column's name and the names behind that.
    Field(&'s ast::ObjectName),
}

impl Part<'_> {
    pub fn is_whole(self) -> bool {
        matches!(self, Part::Whole)
    }

    /// Binds what is assigned to it.
    pub fn bind(self, value: &ast::Expr, binder: &mut Binder<'_>) -> Result<Expr, SqlError> {
        let what = match self {
            Part::Subscripts(_) if is_default(value) => "an array element",
            Part::Field(_) if is_default(value) => "a subfield",
            _ => return binder.bind(value),
        };
        Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("cannot set {what} to DEFAULT")))
    }

    /// What the column holds after the assignment, given what it held before.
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
            Part::Field(name) => binder.assign_field(before, &name_parts(name)?[1..], value, column),
        }
    }
}

/// A view on the way to the table must grant the privilege for it.
pub(super) fn target_column<'s>(
    written: &Written,
    name: &'s ast::ObjectName,
    privilege: Privileges,
) -> Result<TargetColumn<'s>, SqlError> {
    let position = |name: &str| written.position(find_column(written.named(), name)?, privilege);
    if let Some((column, subscripts)) = sql_parser::subscripted_target(name) {
        return Ok((position(&normalize(column))?, Part::Subscripts(subscripts)));
    }
    let parts = name_parts(name)?;
    Ok((position(&parts[0])?, if parts.len() == 1 { Part::Whole } else { Part::Field(name) }))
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

/// RETURNING: over the table's row as it is or was, and behind that the columns of other tables.
pub struct Returning {
    /// What a client is told of them.
    pub columns: Arc<[Column]>,
    /// What a query is told that reads them.
    pub(super) fields: Vec<Field>,
    pub(super) others: Vec<ColumnId>,
    /// All the columns that it reads.
    pub(super) used: Columns,
    projection: Projection,
}

impl Returning {
    pub(super) fn is_order_sensitive(&self) -> bool {
        has_effects(self.projection.plan())
    }

    pub(super) fn bind(
        items: Option<&[ast::SelectItem]>,
        row: &WrittenRow,
        binder: &mut Binder<'_>,
    ) -> Result<Option<Self>, SqlError> {
        let Some(items) = items else { return Ok(None) };
        let outputs = binder.in_clause(Clause::Row("RETURNING"), |binder| binder.outputs(items))?;
        let outputs = binder.resolve_outputs(outputs)?;
        let fields =
            outputs.iter().map(|output| Field { name: output.name.clone(), ty: output.expr.ty.clone() }).collect();
        let (columns, exprs) =
            (binder.describe(&outputs), outputs.into_iter().map(|output| output.expr).collect::<Vec<_>>());
        let used: Columns = exprs.iter().flat_map(Expr::columns).collect();
        let (own, computed) = (&row.columns[..], row.computed_for(used.clone()));
        let is_other = |id: &ColumnId| !own.contains(id) && computed.iter().all(|(of_view, _)| of_view != id);
        let others = Vec::from_iter(used.iter().copied().filter(is_other));
        Ok(Some(Returning {
            columns,
            fields,
            projection: Projection::behind([own, &others].concat(), computed, exprs, &binder.columns),
            others,
            used,
        }))
    }
}

/// What a statement that writes came to.
#[derive(Debug)]
pub struct Changed {
    /// Rows written.
    pub rows: u64,
    /// What RETURNING gives.
    pub returned: KeptRows,
}

impl Changed {
    pub(super) fn nothing(running: &Running) -> Self {
        Changed { rows: 0, returned: KeptRows::new(&running.memory) }
    }

    /// Adds what RETURNING makes of rows.
    pub(super) async fn give(
        &mut self,
        running: &Running,
        returning: Option<&Returning>,
        rows: Vec<Row>,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let Some(returning) = returning else { return Ok(()) };
        for row in Box::pin(returning.projection.apply(running, rows)).await? {
            match &mut pending.output {
                Some(output) => Box::pin(output.push(row)).await?,
                None => self.returned.push(row)?,
            }
        }
        Ok(())
    }
}
