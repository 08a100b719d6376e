//! The entry points for syntax. Each resolves it, and lowers the resolved tree.

use std::sync::Arc;

use sql_catalog::ColumnDescriptor;
use sql_catalog::definition::{NodeId, QueryId, Tree};
use sql_context::Column;
use sql_error::SqlError;
use sql_parser::{Statement, StatementKind};
use sqlparser::ast;
use sqlparser::tokenizer::Location;

use super::call::ProcedureCall;
use super::query::Query;
use super::source::Source;
use super::standard_body::is_expression;
use super::{Binder, TreeState};
use crate::errors::{Result, missing};
use crate::resolver::{Input, Resolved, Resolver};
use crate::tree::{Expr, Node, Op, Traits};

impl Binder<'_> {
    /// Binds a query.
    pub fn query(&mut self, syntax: &ast::Query) -> Result<Query> {
        let (resolved, rows) = self.resolve(|resolver| resolver.query(syntax))?;
        self.in_resolved(resolved, |binder, tree| binder.lower_query(tree, rows.id))
    }

    /// Binds the query in a routine's standard body.
    pub fn stored_query(&mut self, statement: &StatementKind) -> Result<Query> {
        self.with_statement(statement, Self::lower_query)
    }

    /// Binds an expression. Its type may be left `unknown`.
    pub fn bind(&mut self, syntax: &ast::Expr) -> Result<Expr> {
        self.with_expression(syntax, Self::expression)
    }

    /// Binds an expression in which an untyped literal is text.
    pub fn bind_resolved(&mut self, syntax: &ast::Expr) -> Result<Expr> {
        self.with_expression(syntax, Self::typed_expression)
    }

    /// Binds a value to be stored in a column.
    pub fn bind_assigned(&mut self, syntax: &ast::Expr, column: &ColumnDescriptor) -> Result<Expr> {
        let value = self.bind(syntax)?;
        self.exprs.assign(value, column)
    }

    /// Binds CALL.
    pub fn procedure_call(&mut self, syntax: &ast::Function) -> Result<ProcedureCall> {
        let (resolved, call) = self.resolve(|resolver| resolver.procedure_call(syntax))?;
        self.in_resolved(resolved, |binder, tree| binder.lower_procedure_call(tree, call))
    }

    /// Binds `SELECT expression`, and describes its column. `None` if the statement is anything else, or needs the executor
    /// for more than calls of routines.
    pub fn simple_expression(&mut self, statement: &Statement) -> Result<Option<(Expr, Arc<[Column]>)>> {
        let definition = self.exprs.variables.variables().and_then(|variables| variables.definition.as_ref());
        if !is_expression(statement, definition) || statement.as_of.is_some() {
            return Ok(None);
        }

        let Query { rel, mut outputs } = self.with_statement(&statement.kind, Self::typed_query)?;
        let columns = self.describe(&outputs);
        let Some(output) = outputs.pop().filter(|_| outputs.is_empty()) else { return Ok(None) };

        let mut is_simple = matches!(rel.node, Node::Unit) && self.tables.is_empty();
        output.expr.walk(&mut |part| {
            is_simple &= matches!(part.op, Op::Routine(_)) || !part.op.traits().has(Traits::WAITS);
            is_simple &= part.op != Op::Any || !part.args[2].traits.has(Traits::WAITS);
        });
        Ok(is_simple.then_some((output.expr, columns)))
    }

    /// Calls `lower` with the tree of a query or of DML, which may be that of a standard body.
    pub(crate) fn with_statement<T>(
        &mut self,
        statement: &StatementKind,
        lower: impl FnOnce(&mut Self, &Tree, QueryId) -> Result<T>,
    ) -> Result<T> {
        if let StatementKind::Stored { .. } = statement {
            let definition = self.exprs.variables.variables().and_then(|variables| variables.definition.as_ref());
            return self.with_stored_query(definition.ok_or_else(|| missing("statement"))?, lower);
        }

        let (resolved, root) = self.resolve_statement(statement)?;
        self.in_resolved(resolved, |binder, tree| lower(binder, tree, root))
    }

    pub(super) fn resolve_statement(&self, statement: &StatementKind) -> Result<(Resolved, QueryId)> {
        self.resolve(|resolver| match statement {
            StatementKind::Sql(ast::Statement::Query(query)) => Ok(resolver.typed_query(query)?.id),
            StatementKind::Dml(dml) => Ok(resolver.statement(dml)?.id),
            _ => Err(SqlError::internal("expected a query or DML, found a utility statement")),
        })
    }

    pub(crate) fn with_expression<T>(
        &mut self,
        syntax: &ast::Expr,
        lower: impl FnOnce(&mut Self, &Tree, NodeId) -> Result<T>,
    ) -> Result<T> {
        let (resolved, value) = self.resolve(|resolver| resolver.expression(syntax))?;
        self.in_resolved(resolved, |binder, tree| lower(binder, tree, value.node))
    }

    pub(crate) fn resolve<'s, T>(&'s self, resolve: impl Fn(&mut Resolver<'s>) -> Result<T>) -> Result<(Resolved, T)> {
        let source_width = match self.source {
            Source::Inline => None,
            Source::Pending => Some(0),
            Source::Separate(outputs) => Some(outputs.len()),
        };
        let input = Input { text: self.text, annotations: self.annotations, owners: &self.owners, source_width };
        Resolver::run(&self.exprs, input, resolve)
    }

    pub(crate) fn in_resolved<T>(&mut self, resolved: Resolved, lower: impl FnOnce(&mut Self, &Tree) -> T) -> T {
        self.in_tree(false, resolved.positions, |binder| lower(binder, &resolved.tree))
    }

    /// Lowers another tree than the current one.
    pub(super) fn in_tree<T>(
        &mut self,
        is_stored: bool,
        positions: Vec<(NodeId, Location)>,
        lower: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let state = TreeState { owner_depth: self.depth(), positions, ..TreeState::default() };
        let outer = (std::mem::replace(&mut self.tree, state), std::mem::replace(&mut self.exprs.is_stored, is_stored));
        let lowered = lower(self);

        (self.tree, self.exprs.is_stored) = outer;
        lowered
    }
}
