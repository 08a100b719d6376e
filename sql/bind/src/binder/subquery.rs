//! Queries within expressions.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use sql_catalog::ColumnDescriptor;
use sql_error::code;
use sql_types::{PgType, Type};
use sqlparser::ast;

use super::expression::{fields_of, row};
use super::literal::null;
use super::operator::{is_constructor, operand, symbol_of};
use super::user_operator::qualifier_of;
use super::variable::Known;
use super::{Binder, Clause, Output, Query, Result, fail};
use crate::tree::{Expr, Op, Subquery, SubqueryKind};

impl Binder<'_> {
    /// `EXISTS (…)`, `ARRAY(…)`, or a query that stands for its one value.
    pub(super) fn subquery(&mut self, mut kind: SubqueryKind, source: &ast::Query) -> Result<Expr> {
        let mut query = self.where_reached(kind != SubqueryKind::Exists, |binder| binder.inner_query(source))?;
        let ty = match (kind, &query.outputs[..]) {
            (SubqueryKind::Exists, _) => {
                if self.context.session.settings.has_strict_privileges() {
                    self.discarded_columns.extend(query.outputs.iter().flat_map(|output| output.expr.columns()));
                }
                query.outputs.clear();
                PgType::Bool.into()
            }
            (SubqueryKind::Array, [only]) if only.expr.ty.is_nested_in_arrays() => {
                kind = SubqueryKind::NestedArray;
                only.expr.ty.clone()
            }
            (SubqueryKind::Array, [only]) => only.expr.ty.array()?,
            (_, [only]) => only.expr.ty.clone(),
            _ => return fail(code::SYNTAX_ERROR, "subquery must return only one column"),
        };
        Ok(self.enclose(kind, source, query, Vec::new(), sql_types::Type { has_explicit_collation: false, ..ty }))
    }

    /// `op ANY (SELECT …)`, `op ALL (SELECT …)`, and without an operator IN, which is `= ANY`.
    pub(super) fn quantified_rows(
        &mut self,
        left: &ast::Expr,
        op: Option<&ast::BinaryOperator>,
        source: &ast::Query,
        all: bool,
    ) -> Result<Expr> {
        let value = self.bind(left)?;
        let values = if value.op == Op::Row && is_constructor(left) { value.args } else { vec![value] };
        let mut query = self.query_of_width(source, values.len())?;
        let symbol = &*op.map_or_else(|| "=".to_owned(), symbol_of);
        let qualifier = op.map(qualifier_of).unwrap_or_default();

        if let (Some(op), [value], [output]) = (op, &values[..], &query.outputs[..])
            && (self.recording.is_some() || !qualifier.is_empty())
            && !output.expr.ty.base.is_array()
            && let Some(operator) = self.quantified_operator(op, &[&value.ty, &output.expr.ty])?
        {
            let ty = output.expr.ty.array()?;
            let array = self.enclose(SubqueryKind::Array, source, query, Vec::new(), ty);
            return self.quantified_by(operator, value.clone(), array, all);
        }
        if !qualifier.is_empty() {
            for (value, output) in values.iter().zip(&query.outputs) {
                self.refuse_user_operator(&qualifier, symbol, &[&value.ty, &output.expr.ty])?;
            }
        }

        let kind = if symbol == if all { "<>" } else { "=" } { SubqueryKind::In } else { SubqueryKind::Any };
        let mut args = Vec::new();
        for (mut value, output) in values.into_iter().zip(&mut query.outputs) {
            if kind == SubqueryKind::In {
                [value, output.expr] = self.comparable(symbol, value, output.expr.clone())?;
            } else if value.ty.base == PgType::Unknown {
                value = self.coerce(value, output.expr.ty.base)?;
            }
            args.push(value);
        }
        if kind == SubqueryKind::Any {
            let both = args.iter().chain(query.outputs.iter().map(|output| &output.expr));
            let mut left: Vec<Expr> = both.enumerate().map(|(place, expr)| operand(place, &expr.ty)).collect();
            let right = left.split_off(args.len());
            let [left, right] = [left, right].map(|mut side| if side.len() == 1 { side.remove(0) } else { row(side) });
            args.push(self.quantified_test(symbol, left, right, all)?);
        }
        let found = self.enclose(kind, source, query, args, PgType::Bool.into());
        self.not_if(all, found)
    }

    /// `(a, b) op (SELECT …)`.
    pub(super) fn compare_with_row_of(&mut self, left: Expr, symbol: &str, source: &ast::Query) -> Result<Expr> {
        let query = self.query_of_width(source, left.args.len())?;
        let right = self.only_row(source, query);
        self.sharing(right, |binder, right| binder.operator(symbol, left, Output::row(fields_of(binder, right)?)))
    }

    /// The row that `SET (a, b) = (SELECT …)` assigns.
    pub fn assigned_row(&mut self, source: &ast::Query, columns: &[&ColumnDescriptor]) -> Result<Expr> {
        let mut query = self.inner_query(source)?;
        if query.outputs.len() != columns.len() {
            return fail(code::SYNTAX_ERROR, "number of columns does not match number of values");
        }
        for (output, column) in query.outputs.iter_mut().zip(columns) {
            output.expr = self.assign(output.expr.clone(), column)?;
        }
        let found = self.only_row(source, query);
        if columns.iter().all(|column| column.domain.is_none()) {
            return Ok(found);
        }
        // Without a row all are NULL, which a domain may refuse.
        let nulls = columns.iter().map(|column| self.assign(null(), column)).collect::<Result<_>>()?;
        let ty = found.ty.clone();
        Ok(Expr::new(Op::Coalesce, vec![found, row(nulls)], ty))
    }

    fn only_row(&mut self, source: &ast::Query, Query { rel, outputs }: Query) -> Expr {
        let expr = Output::row(outputs);
        let (ty, outputs) = (expr.ty.clone(), vec![Output { name: String::new(), expr }]);
        self.enclose(SubqueryKind::Scalar, source, Query { rel, outputs }, Vec::new(), ty)
    }

    fn query_of_width(&mut self, source: &ast::Query, width: usize) -> Result<Query> {
        let query = self.inner_query(source)?;
        match query.outputs.len().cmp(&width) {
            std::cmp::Ordering::Less => fail(code::SYNTAX_ERROR, "subquery has too few columns"),
            std::cmp::Ordering::Greater => fail(code::SYNTAX_ERROR, "subquery has too many columns"),
            std::cmp::Ordering::Equal => Ok(query),
        }
    }

    fn inner_query(&mut self, source: &ast::Query) -> Result<Query> {
        match self.scope().clause {
            Clause::Plain(place) => fail(code::FEATURE_NOT_SUPPORTED, format!("cannot use subquery in {place}")),
            _ => self.resolved_query(source),
        }
    }

    pub(super) fn enclose(
        &mut self,
        kind: SubqueryKind,
        source: &ast::Query,
        query: Query,
        args: Vec<Expr>,
        ty: Type,
    ) -> Expr {
        let (rel, columns) = self.materialize(query);
        let mut hasher = DefaultHasher::new();
        source.hash(&mut hasher);
        self.pinned.as_ref().map(|pinned| pinned.identity()).hash(&mut hasher);
        if let Known::Arguments(variables, args, _) = self.variables {
            // The same text has another meaning in each call of an inlined function.
            format!("{:?}", (&variables.names, args, &ty)).hash(&mut hasher);
        }
        let (id, fingerprint, outer, traits) = (self.next_subplan(), hasher.finish(), rel.outer(), rel.traits());
        let subquery =
            Subquery { id, enclosing_cte: self.newest_cte(), fingerprint, kind, rel, columns, outer, traits };
        Expr::new(Op::Subquery(Arc::new(subquery)), args, ty)
    }
}
