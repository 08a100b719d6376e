//! The columns of a statement, and the query levels and clauses that expressions belong to.

use std::sync::Arc;

use sql_catalog::Table;
use sql_types::{Field, Type};

use super::ExprBuilder;
use super::relation_read::RelationRead;
use crate::tree::{ColumnId, Expr, Op};

/// What is known of a column of the statement.
#[derive(Clone, Debug)]
pub struct ColumnInfo {
    /// Its type.
    pub ty: Type,
    /// The table that it is read from, and its position there.
    pub origin: Option<(Arc<Table>, usize)>,
    /// The place among the scopes of the query that it belongs to.
    pub(crate) depth: usize,
    /// The error for naming it, if the statement's user may not read it.
    pub(crate) refusal: Option<Arc<sql_error::SqlError>>,
    /// Where its use is recorded.
    pub(crate) past_read: Option<Arc<RelationRead>>,
    /// Whether it holds a row's `xmin`, which is a hash.
    pub(crate) is_xmin: bool,
    /// Whether it holds the results of a volatile call in FROM that uses no column. As in PostgreSQL, a rescan does not
    /// repeat the call.
    pub is_called_once: bool,
}

impl From<Type> for ColumnInfo {
    /// Of a plan that is made without a binder.
    fn from(ty: Type) -> Self {
        ColumnInfo { ty, origin: None, depth: 0, refusal: None, past_read: None, is_xmin: false, is_called_once: false }
    }
}

/// A value with a name.
#[derive(Clone, Debug)]
pub struct Output {
    /// What its column is called.
    pub name: String,
    /// The value.
    pub expr: Expr,
}

impl Output {
    /// The row that has these as its fields.
    pub(crate) fn row(outputs: Vec<Output>) -> Expr {
        let field = |Output { name, expr }: Output| {
            (Field { name, ty: Type { base: expr.ty.base.or_text(), ..expr.ty.clone() } }, expr)
        };
        let (fields, args): (Vec<_>, _) = outputs.into_iter().map(field).unzip();
        Expr::new(Op::Row, args, Type::record(fields.into()))
    }
}

/// Where an expression stands, with the words that errors have for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clause {
    /// The select list, ORDER BY, DISTINCT ON: anything may stand here.
    Output,
    /// Aggregates may, but no window functions and no set-returning ones.
    Grouped(&'static str),
    /// Set-returning functions may.
    Sets(&'static str),
    /// Subqueries may.
    Row(&'static str),
    /// Nothing of all that may.
    Plain(&'static str),
}

impl Default for Clause {
    fn default() -> Self {
        Clause::Plain("this place")
    }
}

impl Clause {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Clause::Output => "SELECT",
            Clause::Grouped(name) | Clause::Sets(name) | Clause::Row(name) | Clause::Plain(name) => name,
        }
    }
}

impl ExprBuilder<'_> {
    /// The nesting level of the current query, from 0.
    pub(crate) fn depth(&self) -> usize {
        self.clauses.len() - 1
    }

    pub(crate) fn clause(&self) -> Clause {
        self.clauses[self.depth()]
    }

    /// Returns the previous clause.
    pub(crate) fn set_clause(&mut self, clause: Clause) -> Clause {
        let depth = self.depth();
        std::mem::replace(&mut self.clauses[depth], clause)
    }

    /// A new column of the query at hand.
    pub(crate) fn new_column(&mut self, ty: impl Into<Type>) -> ColumnId {
        // Outside the query that has the COLLATE clause, a collation is implicit.
        let ty = Type { has_explicit_collation: false, ..ty.into() };
        self.columns.push(ColumnInfo { depth: self.depth(), ..ColumnInfo::from(ty) });
        self.columns.len() - 1
    }

    /// A reference to a column.
    pub fn column(&self, id: ColumnId) -> Expr {
        Expr::column(id, self.columns[id].ty.clone())
    }

    /// Whether an expression depends on the rows of the query at hand.
    pub(crate) fn uses_own_columns(&self, expr: &Expr) -> bool {
        expr.uses(|id| self.columns[id].depth == self.depth())
    }
}
