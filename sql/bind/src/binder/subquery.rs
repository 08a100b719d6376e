//! Queries within expressions.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use sql_catalog::ColumnDescriptor;
use sql_catalog::definition::{self as def, NodeId, QueryId, Tree};
use sql_error::code;
use sql_types::{PgType, Type};

use super::Binder;
use super::query::Query;
use crate::errors::{Result, fail};
use crate::expressions::columns::{Clause, Output};
use crate::expressions::composite::row;
use crate::expressions::literal::null;
use crate::expressions::operation::compared_values;
use crate::expressions::operator::check_width;
use crate::tree::{Expr, Op, Subquery, SubqueryKind};

impl Binder<'_> {
    /// `operands` has the left side of ANY or ALL.
    pub(super) fn subquery(
        &mut self,
        tree: &Tree,
        kind: &def::SubqueryKind,
        id: QueryId,
        operands: &[NodeId],
    ) -> Result<Expr> {
        match kind {
            def::SubqueryKind::Exists => {
                let mut query = self.where_reached(false, |binder| binder.inner_query(tree, id))?;
                if self.context.session.settings.has_strict_privileges() {
                    self.discarded_columns.extend(query.outputs.iter().flat_map(|output| output.expr.columns()));
                }
                query.outputs.clear();
                Ok(self.enclose(SubqueryKind::Exists, id, query, Vec::new(), PgType::Bool.into()))
            }
            def::SubqueryKind::Scalar | def::SubqueryKind::Array => {
                let query = self.inner_query(tree, id)?;
                self.value_of(id, query, *kind == def::SubqueryKind::Array)
            }
            def::SubqueryKind::Any(symbol) | def::SubqueryKind::All(symbol) => {
                let all = matches!(kind, def::SubqueryKind::All(_));
                let values = compared_values(tree, operands[0], self.expression(tree, operands[0])?);
                let mut query = self.inner_query(tree, id)?;

                let (kind, args) = self.exprs.quantified_rows(symbol, values, &mut query.outputs, all)?;
                let found = self.enclose(kind, id, query, args, PgType::Bool.into());
                self.exprs.not_if(all, found)
            }
        }
    }

    /// The one value of a query's only column, or the array of all.
    pub(super) fn value_of(&mut self, id: QueryId, query: Query, is_array: bool) -> Result<Expr> {
        let [only] = &query.outputs[..] else {
            return fail(code::SYNTAX_ERROR, "subquery must return only one column");
        };
        let (kind, ty) = match &only.expr.ty {
            ty if !is_array => (SubqueryKind::Scalar, ty.clone()),
            ty if ty.is_nested_in_arrays() => (SubqueryKind::NestedArray, ty.clone()),
            ty => (SubqueryKind::Array, ty.array()?),
        };
        Ok(self.enclose(kind, id, query, Vec::new(), Type { has_explicit_collation: false, ..ty }))
    }

    /// ANY or ALL of a query, with the user-defined operator of this OID.
    pub(super) fn quantified_by(
        &mut self,
        tree: &Tree,
        operator: u32,
        left: NodeId,
        id: QueryId,
        all: bool,
    ) -> Result<Expr> {
        let value = self.expression(tree, left)?;
        let query = self.inner_query(tree, id)?;
        check_width(&query.outputs, 1)?;

        let args = self.exprs.user_test(self.exprs.routine(operator)?, value, &query.outputs[0].expr.ty, all)?;
        let found = self.enclose(SubqueryKind::Any, id, query, args.into(), PgType::Bool.into());
        self.exprs.not_if(all, found)
    }

    /// `(a, b) op (SELECT …)`.
    pub(super) fn compare_with_row_of(&mut self, tree: &Tree, left: Expr, symbol: &str, id: QueryId) -> Result<Expr> {
        let query = self.inner_query(tree, id)?;
        check_width(&query.outputs, left.args.len())?;
        let right = self.only_row(id, query);
        self.exprs.sharing(right, |exprs, right| exprs.operator(symbol, left, Output::row(exprs.fields_of(right)?)))
    }

    /// The row that `SET (a, b) = (SELECT …)` assigns.
    pub(crate) fn assigned_row(&mut self, tree: &Tree, id: QueryId, columns: &[&ColumnDescriptor]) -> Result<Expr> {
        let mut query = self.inner_query(tree, id)?;
        if query.outputs.len() != columns.len() {
            return fail(code::SYNTAX_ERROR, "number of columns does not match number of values");
        }
        for (output, column) in query.outputs.iter_mut().zip(columns) {
            output.expr = self.exprs.assign(output.expr.clone(), column)?;
        }
        let found = self.only_row(id, query);
        if columns.iter().all(|column| column.domain.is_none()) {
            return Ok(found);
        }
        // Without a row all are NULL, which a domain may refuse.
        let nulls = columns.iter().map(|column| self.exprs.assign(null(), column)).collect::<Result<_>>()?;
        let ty = found.ty.clone();
        Ok(Expr::new(Op::Coalesce, vec![found, row(nulls)], ty))
    }

    fn only_row(&mut self, id: QueryId, Query { rel, outputs }: Query) -> Expr {
        let expr = Output::row(outputs);
        let (ty, outputs) = (expr.ty.clone(), vec![Output { name: String::new(), expr }]);
        self.enclose(SubqueryKind::Scalar, id, Query { rel, outputs }, Vec::new(), ty)
    }

    fn inner_query(&mut self, tree: &Tree, id: QueryId) -> Result<Query> {
        match self.exprs.clause() {
            Clause::Plain(place) => fail(code::FEATURE_NOT_SUPPORTED, format!("cannot use subquery in {place}")),
            _ => self.typed_query(tree, id),
        }
    }

    pub(super) fn enclose(&mut self, kind: SubqueryKind, id: QueryId, query: Query, args: Vec<Expr>, ty: Type) -> Expr {
        let (rel, columns) = self.materialize(query);
        let fingerprint = BuildHasherDefault::<DefaultHasher>::default().hash_one((self.identity, id.0));
        let (id, outer, traits) = (self.next_subplan(), rel.outer(), rel.traits());
        let subquery =
            Subquery { id, enclosing_cte: self.newest_cte(), fingerprint, kind, rel, columns, outer, traits };
        Expr::new(Op::Subquery(Arc::new(subquery)), args, ty)
    }
}
