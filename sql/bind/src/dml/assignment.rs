//! Target columns and SET clauses.

use sql_catalog::definition::{self as def, NodeId, NodeKind, QueryId, Tree};
use sql_catalog::{ColumnDescriptor, Privileges, Table};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_types::Datum;
use sql_types::PgType;

use super::defaults::{default_of, refuse_generated_update};
use crate::binder::{Binder, Written};
use crate::errors::missing;
use crate::expressions::array::Bracket;
use crate::expressions::assigned_part::Step;
use crate::expressions::columns::Clause;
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
    /// The statement does not name the column, but the table has it set to its default.
    Renewed(usize),
}

impl Assignments {
    /// Also returns the values, cast to their columns' types. `old` are the columns of the existing row.
    pub(super) fn bind(
        tree: &Tree,
        list: &[def::SetClause],
        written: &Written,
        old: &[ColumnId],
        binder: &mut Binder<'_>,
    ) -> Result<(Assignments, Vec<Expr>), SqlError> {
        let mut set = SetClause { tree, written, old, items: Vec::new() };
        binder.in_clause(Clause::Row("UPDATE"), |binder| list.iter().try_for_each(|item| set.add(item, binder)))?;
        let (assigned, mut values): (_, Vec<Expr>) = set.items.into_iter().unzip();
        let mut assignments = Assignments(assigned);
        if !list.is_empty() {
            values.extend(assignments.renew(written.table(), binder.context)?);
        }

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

    /// Adds the table's [renewed column](sql_catalog::TableDescriptor::renewed_position), unless it is assigned already.
    /// Returns its value.
    ///
    /// # Errors
    /// Those of binding its default.
    pub fn renew(&mut self, table: &Table, context: FunctionContext<'_>) -> Result<Option<Expr>, SqlError> {
        let Some(position) = table.renewed_position().filter(|at| !self.touches(&[*at])) else { return Ok(None) };
        self.0.push(Assigned::Renewed(position));
        default_of(&table.columns[position], context.catalog, context.session).map(Some)
    }

    /// The positions of the columns that the statement names, for which it needs a privilege.
    pub(super) fn named_positions(&self) -> Vec<usize> {
        self.positions().filter(|position| !self.0.contains(&Assigned::Renewed(*position))).collect()
    }

    /// The same assignments for a table in which the columns have other positions.
    #[must_use]
    pub fn renumbered(&self, new_position: impl Fn(usize) -> usize) -> Assignments {
        let renumber = |assigned: &Assigned| match assigned {
            Assigned::Column(position) => Assigned::Column(new_position(*position)),
            Assigned::Parts(position) => Assigned::Parts(new_position(*position)),
            Assigned::Renewed(position) => Assigned::Renewed(new_position(*position)),
            Assigned::Columns(all) => Assigned::Columns(all.iter().copied().map(&new_position).collect()),
        };
        Assignments(self.0.iter().map(renumber).collect())
    }

    /// The positions of all assigned columns.
    pub fn positions(&self) -> impl Iterator<Item = usize> {
        let lists = self.0.iter().map(|assigned| match assigned {
            Assigned::Column(position) | Assigned::Parts(position) | Assigned::Renewed(position) => {
                std::slice::from_ref(position)
            }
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
                (Assigned::Column(position) | Assigned::Parts(position) | Assigned::Renewed(position), value) => {
                    row[*position] = value
                }
                (Assigned::Columns(all), Datum::Record(record)) => {
                    all.iter().zip(record.values).for_each(|(at, value)| row[*at] = value)
                }
                (Assigned::Columns(all), _) => all.iter().for_each(|at| row[*at] = Datum::Null),
            }
        }
        row
    }
}

/// A SET clause while it is bound.
struct SetClause<'a> {
    tree: &'a Tree,
    written: &'a Written,
    old: &'a [ColumnId],
    items: Vec<(Assigned, Expr)>,
}

impl SetClause<'_> {
    fn add(&mut self, clause: &def::SetClause, binder: &mut Binder<'_>) -> Result<(), SqlError> {
        let target = |id: &NodeId| resolve_target(self.tree, self.written, *id, Privileges::UPDATE);
        match clause {
            def::SetClause::Column(column, value) => self.add_value(target(column)?, *value, binder),
            def::SetClause::Row(columns, query) => {
                self.add_subquery(&columns.iter().map(target).collect::<Result<Vec<_>, _>>()?, *query, binder)
            }
        }
    }

    fn add_value(
        &mut self,
        (position, part): ResolvedTarget,
        value: Option<NodeId>,
        binder: &mut Binder<'_>,
    ) -> Result<(), SqlError> {
        if part.is_whole() {
            self.items.push((Assigned::Column(position), new_value(self.tree, value, self.written, position, binder)?));
            return Ok(());
        }

        // Assignments to parts of one column are applied on top of each other.
        let earlier = self.items.iter().position(|(assigned, _)| *assigned == Assigned::Parts(position));
        let before = earlier.map_or(binder.column(self.old[position]), |at| self.items.remove(at).1);

        let column = &self.written.table().columns[position];
        let value = part.bind(self.tree, value, binder)?;
        refuse_generated_update(column)?;
        self.items.push((Assigned::Parts(position), part.assign(self.tree, [before, value], column, binder)?));
        Ok(())
    }

    fn add_subquery(
        &mut self,
        targets: &[ResolvedTarget],
        query: QueryId,
        binder: &mut Binder<'_>,
    ) -> Result<(), SqlError> {
        if targets.iter().any(|(_, part)| !part.is_whole()) {
            return Err(SqlError::unsupported("a subscript or a field among the targets of a subquery's row"));
        }

        let positions = Vec::from_iter(targets.iter().map(|(position, _)| *position));
        let columns = Vec::from_iter(positions.iter().map(|position| &self.written.table().columns[*position]));
        columns.iter().try_for_each(|column| refuse_generated_update(column))?;
        self.items.push((Assigned::Columns(positions), binder.assigned_row(self.tree, query, &columns)?));
        Ok(())
    }
}

/// DEFAULT refers to the named relation. A view does not fall back to the defaults of its table.
fn new_value(
    tree: &Tree,
    value: Option<NodeId>,
    written: &Written,
    position: usize,
    binder: &mut Binder<'_>,
) -> Result<Expr, SqlError> {
    let column = &written.table().columns[position];
    if value.is_none() && written.named().is_plain_view() {
        refuse_generated_update(column)?;
        return match written.named_default(position) {
            Some(own) => default_of(own, binder.context.catalog, binder.context.session),
            None => binder.default_of_type(column),
        };
    }
    let Some(value) = value else { return default_of(column, binder.context.catalog, binder.context.session) };
    // A subscription repeats the values that the publisher's identity has generated.
    if column.generated.is_some() || !binder.context.session.users.is_applying {
        refuse_generated_update(column)?;
    }
    let value = binder.expression(tree, value)?;
    binder.exprs.assign(value, column)
}

/// The position of the column that is assigned to, and how much of it is.
pub(super) type ResolvedTarget = (usize, Part);

/// How much of a column is assigned to.
#[derive(Clone, Copy)]
pub(super) enum Part {
    Whole,
    /// An element or a slice of an array: this node of subscripts.
    Subscripts(NodeId),
    /// A field of a composite type: this node, which may select from another.
    Field(NodeId),
}

impl Part {
    pub fn is_whole(self) -> bool {
        matches!(self, Part::Whole)
    }

    /// Lowers the assigned value. `None` stands for DEFAULT.
    pub fn bind(self, tree: &Tree, value: Option<NodeId>, binder: &mut Binder<'_>) -> Result<Expr, SqlError> {
        let what = if let Part::Field(_) = self { "a subfield" } else { "an array element" };
        let refusal = || SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("cannot set {what} to DEFAULT"));
        binder.expression(tree, value.ok_or_else(refusal)?)
    }

    /// The column's value after the assignment, given its value before.
    pub fn assign(
        self,
        tree: &Tree,
        [before, value]: [Expr; 2],
        column: &ColumnDescriptor,
        binder: &mut Binder<'_>,
    ) -> Result<Expr, SqlError> {
        let (Part::Subscripts(mut id) | Part::Field(mut id)) = self else { return binder.exprs.assign(value, column) };

        // The nodes lead from the part to the column.
        let mut path = Vec::new();
        while let Some(&container) = tree[id].args.first() {
            match (&tree[id].kind, path.last_mut()) {
                (NodeKind::Field(field), Some(Step::Fields(fields))) => fields.insert(0, field),
                (NodeKind::Field(field), _) => path.push(Step::Fields(vec![field])),
                (NodeKind::Subscripts(subscripts), _) => {
                    let ty = tree[container].ty.base.is_array().then_some(PgType::Int4);
                    let values = binder.settled(tree, &tree[id].args[1..], ty)?;
                    path.push(Step::Subscripts(Bracket::list(subscripts, values)));
                }
                _ => {}
            }
            id = container;
        }

        path.reverse();
        binder.exprs.assign_part([before, value], path, column)
    }
}

/// Finds a target in the underlying table. Each view on the way must grant `privilege` on the column.
pub(super) fn resolve_target(
    tree: &Tree,
    written: &Written,
    id: NodeId,
    privilege: Privileges,
) -> Result<ResolvedTarget, SqlError> {
    let part = match tree[id].kind {
        NodeKind::Subscripts(_) => Part::Subscripts(id),
        NodeKind::Field(_) => Part::Field(id),
        _ => Part::Whole,
    };
    let column = tree.assigned_column(id).ok_or_else(|| missing("column"))?;
    Ok((written.position(written.named_position(column.column)?, privilege)?, part))
}
