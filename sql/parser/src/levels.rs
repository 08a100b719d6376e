//! How deep a statement nests, measured before anything is made of it.
//!
//! ```text
//!   a + (b * (c))                  the levels of its expressions
//!   x JOIN y JOIN z, WITH, UNION   flat in the text, a level each in the plan
//! ```

use std::ops::ControlFlow;

use sql_error::SqlError;
use sql_error::stack::{KEPT_LEVELS_MAX, LEVELS_MAX, too_deep};
use sqlparser::ast::{BinaryOperator, DataType, Expr, SetExpr, Visit};

use crate::copy_statement::{CopySource, CopyStatement};
use crate::cursor_statement::CursorStatement;
use crate::dml::{Dml, Preparable};
use crate::object_statement::{ObjectStatement, StatisticsStatement};
use crate::publication_statement::PublicationStatement;
use crate::session_statement::{Explain, Explained};
use crate::statement::StatementKind;
use crate::table_statement::{ExclusionConstraint, TableChange, TableElement, TableStatement};
use crate::visit::{Step, walk};

/// Whether a table can keep an expression.
///
/// # Errors
/// 54001 when it nests too deeply.
pub fn check_kept(expr: &Expr) -> Result<(), SqlError> {
    if measured(expr)? > KEPT_LEVELS_MAX { Err(too_deep()) } else { Ok(()) }
}

/// How deep a statement nests.
pub(crate) fn of_statement(kind: &StatementKind) -> Result<usize, SqlError> {
    match kind {
        StatementKind::Sql(statement) => measured(statement),
        StatementKind::Dml(dml) => of_dml(dml),
        StatementKind::Batch(batch) => of_dml(&batch.dml),
        StatementKind::Prepare { statement, .. }
        | StatementKind::Explain(Explain { statement: Explained::Statement(statement), .. })
        | StatementKind::Copy(CopyStatement { source: CopySource::Query(statement), .. }) => of_preparable(statement),
        StatementKind::Execute(execute)
        | StatementKind::Explain(Explain { statement: Explained::Execute(execute), .. }) => {
            measured(&execute.arguments)
        }
        StatementKind::Copy(copy) => measured(&copy.condition),
        StatementKind::Type(statement) => {
            statement.expressions().into_iter().try_fold(0, |most, expr| Ok(most.max(measured(expr)?)))
        }
        StatementKind::Object(statement)
            if let ObjectStatement::Statistics(StatisticsStatement::Create { keys, .. }) = &**statement =>
        {
            measured(keys)
        }
        StatementKind::Object(statement)
            if let ObjectStatement::Publication(
                PublicationStatement::Create { members, .. } | PublicationStatement::ChangeMembers { members, .. },
            ) = &**statement =>
        {
            members.tables.iter().try_fold(0, |most, table| Ok(most.max(measured(&table.filter)?)))
        }
        StatementKind::Backup(statement) => measured(&statement.as_of),
        StatementKind::Table(statement) => of_table_statement(statement),
        StatementKind::CreateSchema { elements, .. } => {
            elements.iter().try_fold(0, |most, element| Ok(most.max(of_statement(element)?)))
        }
        StatementKind::Cursor(CursorStatement::Declare { query, .. }) => measured(query),
        StatementKind::Jobs(statement) => measured(&statement.ids),
        StatementKind::SplitAt { rows, .. } => measured(rows),
        StatementKind::PartitionBy { by, .. } => measured(&by.values),
        _ => Ok(0),
    }
}

fn of_preparable(statement: &Preparable) -> Result<usize, SqlError> {
    match statement {
        Preparable::Query(query) => measured(query),
        Preparable::Dml(dml) => of_dml(dml),
    }
}

/// Each WITH item, and the scan and filter of the target table, add a level that the visitor does not see.
fn of_dml(dml: &Dml) -> Result<usize, SqlError> {
    let levels = measured(dml)? + dml.with.items.len() + 2;
    if levels > LEVELS_MAX { Err(too_deep()) } else { Ok(levels) }
}

fn of_table_statement(statement: &TableStatement) -> Result<usize, SqlError> {
    let of_exclusion =
        |exclusion: &ExclusionConstraint| Ok(measured(&exclusion.elements)?.max(measured(&exclusion.predicate)?));
    let mut parts: Vec<Result<usize, SqlError>> = match statement {
        TableStatement::Create { elements, .. } => elements
            .iter()
            .map(|element| match element {
                TableElement::Column(column) => measured(column),
                TableElement::Constraint(constraint) => measured(constraint),
                TableElement::Exclusion(exclusion) => of_exclusion(exclusion),
                TableElement::Like(..) => Ok(0),
            })
            .collect(),
        TableStatement::Alter { changes, .. } => changes
            .iter()
            .map(|change| match change {
                TableChange::Sql(operation) => measured(operation),
                TableChange::AddColumn { column_def, .. } => measured(column_def),
                TableChange::AddConstraint { constraint, .. } => measured(constraint),
                TableChange::ColumnType { using: Some(expr), .. } | TableChange::SetExpression(_, expr) => {
                    measured(expr)
                }
                TableChange::AddExclusion(exclusion) => of_exclusion(exclusion),
                _ => Ok(0),
            })
            .collect(),
        TableStatement::CreateAs { query, .. } => return of_preparable(query),
        TableStatement::CreateView { query, .. } | TableStatement::CreateMaterialized { query, .. } => {
            return measured(&query.tree);
        }
        TableStatement::CreateIndex(index) => return measured(index),
        TableStatement::CreateSequence(_) | TableStatement::Drop(_) => return Ok(0),
        TableStatement::Refresh { .. } | TableStatement::Reindex { .. } => return Ok(KEPT_LEVELS_MAX),
    };
    parts.extend(statement.partition_expressions().into_iter().map(measured));
    parts.into_iter().try_fold(0, |most, levels| Ok(most.max(levels?)))
}

/// The levels of a part of a statement.
///
/// # Errors
/// 54001 when there are more than are followed.
fn measured(tree: &impl Visit) -> Result<usize, SqlError> {
    let mut measure = Measure { depth: 0, deepest: 0, beside: 0 };
    let levels = walk(tree, &mut |step| measure.step(step)).is_continue().then_some(measure.deepest + measure.beside);
    levels.filter(|levels| *levels <= LEVELS_MAX).ok_or_else(too_deep)
}

struct Measure {
    depth: usize,
    deepest: usize,
    /// What stands side by side in the text and one above the other in a plan.
    beside: usize,
}

impl Measure {
    fn enter(&mut self, beside: usize) -> ControlFlow<()> {
        self.depth += 1;
        self.deepest = self.deepest.max(self.depth);
        self.beside += beside;
        if self.depth + self.beside > LEVELS_MAX { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn leave(&mut self) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn step(&mut self, step: Step<'_>) -> ControlFlow<()> {
        match step {
            Step::Query(query) => self.enter(1 + set_operations(&query.body)),
            Step::TableFactor(_) => self.enter(1),
            Step::Expr(expr) => self.enter_expression(expr),
            Step::Leave => self.leave(),
            Step::Relation(_) => ControlFlow::Continue(()),
        }
    }

    fn enter_expression(&mut self, expr: &Expr) -> ControlFlow<()> {
        self.enter(match expr {
            // The planner takes conditions apart, and puts what is left of them together in a chain.
            Expr::BinaryOp { op: BinaryOperator::And, .. } => 1,
            // Rows are compared column by column, each comparison within the one before it.
            Expr::Tuple(columns) => columns.len(),
            Expr::CompoundFieldAccess { access_chain, .. } => access_chain.len(),
            Expr::Cast { data_type, .. } => dimensions(data_type),
            Expr::Function(function) => usize::from(function.over.is_some()),
            _ => 0,
        })
    }
}

/// UNION and its kin in a query's body, but for those in parentheses, which are queries of their own.
fn set_operations(body: &SetExpr) -> usize {
    let mut todo = vec![body];
    let mut found = 0;
    while let Some(body) = todo.pop() {
        if let SetExpr::SetOperation { left, right, .. } = body {
            found += 1;
            todo.extend([&**left, &**right]);
        }
    }
    found
}

/// The brackets behind an array's type.
fn dimensions(data_type: &DataType) -> usize {
    use sqlparser::ast::ArrayElemTypeDef;
    let (mut data_type, mut found) = (data_type, 0);
    while let DataType::Array(ArrayElemTypeDef::SquareBracket(element, _) | ArrayElemTypeDef::AngleBracket(element)) =
        data_type
    {
        (data_type, found) = (element, found + 1);
    }
    found
}
