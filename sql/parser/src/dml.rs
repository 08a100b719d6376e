//! Syntax of INSERT, UPDATE, DELETE and MERGE, and of queries whose WITH clause contains one of them.

#![allow(missing_docs, reason = "each node shows the syntax that its fields stand for")]

use std::ops::ControlFlow;

use sqlparser::ast::{
    AccessExpr, Cte, Expr, Ident, ObjectName, Query, SelectItem, TableAlias, TableFactor, TableWithJoins, Visit,
    Visitor,
};

use crate::visit::visit_fields;

/// A statement that reads or modifies rows, as part of PREPARE, EXPLAIN, COPY or CREATE TABLE AS.
#[derive(Clone, Debug)]
pub enum Preparable {
    Query(Box<Query>),
    Dml(Dml),
}

/// `[WITH …] body`, where the body or a WITH item modifies rows.
#[derive(Clone, Debug)]
pub struct Dml {
    pub with: With,
    pub body: Body,
}

/// `WITH [RECURSIVE] item, …`. Empty if the statement has no such clause.
#[derive(Clone, Debug, Default)]
pub struct With {
    pub is_recursive: bool,
    pub items: Vec<WithItem>,
}

/// `name [(column, …)] AS (statement)`.
#[derive(Clone, Debug)]
pub enum WithItem {
    Query(Box<Cte>),
    /// Only allowed at the top level of a statement, so its own WITH clause contains only queries.
    Write {
        alias: Box<TableAlias>,
        with: Option<Box<sqlparser::ast::With>>,
        write: Box<Write>,
    },
}

/// The statement after the WITH clause.
#[derive(Clone, Debug)]
pub enum Body {
    Query(Box<Query>),
    Write(Box<Write>),
}

/// A statement that modifies the rows of `table [[AS] alias]`.
#[derive(Clone, Debug)]
pub struct Write {
    pub table: ObjectName,
    /// The table was named with ONLY.
    pub is_only: bool,
    pub alias: Option<Ident>,
    pub command: Command,
    pub returning: Option<Returning>,
}

/// `RETURNING [WITH ({OLD | NEW} AS alias, …)] item, …`.
#[derive(Clone, Debug, Default)]
pub struct Returning {
    pub old: Option<Ident>,
    pub new: Option<Ident>,
    pub items: Vec<SelectItem>,
}

/// The clauses between a statement's table and its RETURNING.
#[derive(Clone, Debug)]
pub enum Command {
    Insert(Insert),
    Update(Vec<Assignment>, RowSelection),
    Delete(RowSelection),
    Merge(Box<Merge>),
}

/// `columns {source | DEFAULT VALUES} [ON CONFLICT …]`.
#[derive(Clone, Debug)]
pub struct Insert {
    pub columns: InsertColumns,
    pub source: Option<Box<Query>>,
    pub on_conflict: Option<Box<OnConflict>>,
}

/// `[(target, …)] [OVERRIDING {SYSTEM | USER} VALUE]`.
#[derive(Clone, Debug)]
pub struct InsertColumns {
    pub targets: Vec<TargetColumn>,
    pub overrides_system_value: bool,
    pub overrides_user_value: bool,
}

/// `name[.field | [subscript]]…`: a column that receives a value, or a part of one.
#[derive(Clone, Debug)]
pub struct TargetColumn {
    pub name: Ident,
    pub path: Vec<AccessExpr>,
}

/// `target = value`, or `(target, …) = value` if `is_row`.
#[derive(Clone, Debug)]
pub struct Assignment {
    pub targets: Vec<TargetColumn>,
    pub is_row: bool,
    pub value: Expr,
}

/// `ON CONFLICT [target] DO {NOTHING | update}`.
#[derive(Clone, Debug)]
pub struct OnConflict {
    pub target: Option<ConflictTarget>,
    pub update: Option<ConflictUpdate>,
}

/// Selects the arbiter indexes of ON CONFLICT.
#[derive(Clone, Debug)]
pub enum ConflictTarget {
    /// `ON CONSTRAINT name`.
    Constraint(Ident),
    /// `(element, …) [WHERE predicate]`.
    Index { elements: Vec<Expr>, predicate: Option<Box<Expr>> },
}

/// `UPDATE SET assignment, … [WHERE condition]`.
#[derive(Clone, Debug)]
pub struct ConflictUpdate {
    pub assignments: Vec<Assignment>,
    pub condition: Option<Expr>,
}

/// `[{FROM | USING} from, …] [WHERE {condition | CURRENT OF cursor}]`.
#[derive(Clone, Debug)]
pub struct RowSelection {
    pub from: Vec<TableWithJoins>,
    pub condition: Option<Box<Expr>>,
    pub cursor: Option<Ident>,
}

/// `USING source ON on clause …`.
#[derive(Clone, Debug)]
pub struct Merge {
    pub source: TableFactor,
    pub on: Expr,
    pub clauses: Vec<MergeClause>,
}

/// `WHEN [NOT] MATCHED [BY {SOURCE | TARGET}] [AND condition] THEN action`.
#[derive(Clone, Debug)]
pub struct MergeClause {
    /// The clause is for rows that the target has: MATCHED, or NOT MATCHED BY SOURCE.
    pub has_target: bool,
    pub has_source: bool,
    pub condition: Option<Expr>,
    pub action: MergeAction,
}

/// The action of a WHEN clause.
#[derive(Clone, Debug)]
pub enum MergeAction {
    DoNothing,
    Update(Vec<Assignment>),
    Delete,
    /// Without values for DEFAULT VALUES.
    Insert(InsertColumns, Vec<Expr>),
}

impl With {
    /// Whether an item modifies rows.
    pub fn has_writes(&self) -> bool {
        self.items.iter().any(|item| matches!(item, WithItem::Write { .. }))
    }
}

impl WithItem {
    /// The item's name and column names.
    pub fn alias(&self) -> &TableAlias {
        match self {
            WithItem::Query(cte) => &cte.alias,
            WithItem::Write { alias, .. } => alias,
        }
    }
}

visit_fields!(Dml: with, body);
visit_fields!(With: items);
visit_fields!(Write: command, returning);
visit_fields!(Returning: items);
visit_fields!(Insert: columns, source, on_conflict);
visit_fields!(InsertColumns: targets);
visit_fields!(TargetColumn: path);
visit_fields!(Assignment: targets, value);
visit_fields!(OnConflict: target, update);
visit_fields!(ConflictUpdate: assignments, condition);
visit_fields!(RowSelection: from, condition);
visit_fields!(Merge: source, on, clauses);
visit_fields!(MergeClause: condition, action);

impl Visit for WithItem {
    fn visit<V: Visitor>(&self, visitor: &mut V) -> ControlFlow<V::Break> {
        match self {
            WithItem::Query(cte) => cte.visit(visitor),
            WithItem::Write { with, write, .. } => {
                with.visit(visitor)?;
                write.visit(visitor)
            }
        }
    }
}

impl Visit for Body {
    fn visit<V: Visitor>(&self, visitor: &mut V) -> ControlFlow<V::Break> {
        match self {
            Body::Query(query) => query.visit(visitor),
            Body::Write(write) => write.visit(visitor),
        }
    }
}

impl Visit for Command {
    fn visit<V: Visitor>(&self, visitor: &mut V) -> ControlFlow<V::Break> {
        match self {
            Command::Insert(insert) => insert.visit(visitor),
            Command::Update(assignments, rows) => {
                assignments.visit(visitor)?;
                rows.visit(visitor)
            }
            Command::Delete(rows) => rows.visit(visitor),
            Command::Merge(merge) => merge.visit(visitor),
        }
    }
}

impl Visit for ConflictTarget {
    fn visit<V: Visitor>(&self, visitor: &mut V) -> ControlFlow<V::Break> {
        match self {
            ConflictTarget::Constraint(_) => ControlFlow::Continue(()),
            ConflictTarget::Index { elements, predicate } => {
                elements.visit(visitor)?;
                predicate.visit(visitor)
            }
        }
    }
}

impl Visit for MergeAction {
    fn visit<V: Visitor>(&self, visitor: &mut V) -> ControlFlow<V::Break> {
        match self {
            MergeAction::DoNothing | MergeAction::Delete => ControlFlow::Continue(()),
            MergeAction::Update(assignments) => assignments.visit(visitor),
            MergeAction::Insert(columns, values) => {
                columns.visit(visitor)?;
                values.visit(visitor)
            }
        }
    }
}
