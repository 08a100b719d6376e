//! Queries within expressions.
//!
//! Identical subqueries of one SELECT share their [`QueryId`], by which GROUP BY and DISTINCT recognize them.

use std::sync::Arc;

use sql_catalog::RoutineDescriptor;
use sql_catalog::definition::{Call, CallSyntax, Callee, NodeKind, QueryId, SubqueryKind};
use sql_parser::{FrameExclusion, Traversal};
use sql_types::{PgType, Type};
use sqlparser::ast::{self, Expr as Ast};

use super::{Resolver, Rows, Value, opaque};
use crate::errors::{Result, refuse_any};
use crate::expressions::columns::Output;
use crate::expressions::operation::compared_values;
use crate::expressions::operator::check_width;

/// A subquery of the current SELECT.
pub(super) struct KnownSubquery<'a> {
    syntax: &'a ast::Query,
    annotated: Vec<Annotated<'a>>,
    id: QueryId,
}

/// A clause that the parser keeps beside the syntax tree, so that comparing trees misses it.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Annotated<'a> {
    Exclusion(FrameExclusion),
    KeyLock(bool),
    DistinctSets(bool),
    UsingAlias(Option<&'a ast::Ident>),
    Traversal(Option<&'a Traversal>),
}

impl<'a> Resolver<'a> {
    /// `EXISTS (…)`, `ARRAY(…)`, or a query that stands for its one value.
    pub(super) fn subquery(&mut self, kind: SubqueryKind, syntax: &'a ast::Query) -> Result<Value> {
        let Rows { id, outputs } = self.inner_query(syntax)?;

        let ty = match (&kind, &outputs[..]) {
            (SubqueryKind::Exists, _) => PgType::Bool.into(),
            (SubqueryKind::Array, [only]) if self.infers_types && !only.expr.ty.is_nested_in_arrays() => {
                only.expr.ty.array()?
            }
            (_, [only]) => Type { has_explicit_collation: false, ..only.expr.ty.clone() },
            // A function that is inlined may turn out to be a row to compare with. The lowering refuses other uses.
            _ => Output::row(outputs).ty,
        };
        Ok(self.add_built(NodeKind::Subquery(kind, id), Vec::new(), opaque(id.0, Vec::new(), ty)))
    }

    /// `op ANY (SELECT …)` or `op ALL (SELECT …)`. IN is `= ANY`.
    pub(super) fn quantified_rows(
        &mut self,
        left: &'a Ast,
        qualifier: &[String],
        symbol: &str,
        syntax: &'a ast::Query,
        all: bool,
    ) -> Result<Value> {
        let value = self.expression(left)?;
        let Rows { id, mut outputs } = self.inner_query(syntax)?;

        // `ROW(x)` compares its field.
        let single = match (&self.tree[value.node].kind, &self.tree[value.node].args[..]) {
            (NodeKind::Row, &[node]) => {
                Some(Value { node, expr: value.expr.args.first().unwrap_or(&value.expr).clone() })
            }
            (NodeKind::Row, _) => None,
            _ => Some(value.clone()),
        };
        if let (Some(value), [only]) = (single, &outputs[..])
            && let Some(operator) = self.quantified_operator(qualifier, symbol, &[&value.expr.ty, &only.expr.ty])?
        {
            return self.quantified_by(&operator, value, id, &only.expr.ty, all);
        }

        let kind = if all { SubqueryKind::All(symbol.to_owned()) } else { SubqueryKind::Any(symbol.to_owned()) };
        let test = self.add(NodeKind::Subquery(kind, id), vec![value], PgType::Bool, |exprs, tree, node, mut args| {
            let values = compared_values(tree, node.args[0], args.remove(0));
            let (_, args) = exprs.quantified_rows(symbol, values, &mut outputs, all)?;
            exprs.not_if(all, opaque(id.0, args, PgType::Bool))
        });
        self.refuse_user_comparisons(qualifier).and(test)
    }

    /// The same with a user-defined operator. It is a call whose second argument is `ARRAY(query)`, of type `anyarray`.
    fn quantified_by(
        &mut self,
        operator: &Arc<RoutineDescriptor>,
        value: Value,
        query: QueryId,
        element: &Type,
        all: bool,
    ) -> Result<Value> {
        // That form would flatten arrays when it is printed.
        let flattens = self.exprs.is_defining && element.base.is_array();
        refuse_any(&[(flattens, "a user-defined operator before a subquery of arrays in a stored definition")])?;
        self.require_open_schema(operator.id)?;

        let rows = opaque(query.0, Vec::new(), PgType::AnyArray);
        let rows = self.add_built(NodeKind::Subquery(SubqueryKind::Array, query), Vec::new(), rows);
        let call = Call::new(Callee::Routine(operator.id), if all { CallSyntax::All } else { CallSyntax::Any });
        self.add(NodeKind::Call(Box::new(call)), vec![value, rows], PgType::Bool, |exprs, _, _, mut args| {
            let test = exprs.user_test(operator, args.remove(0), element, all)?;
            exprs.not_if(all, opaque(query.0, test.into(), PgType::Bool))
        })
    }

    /// `(a, b) op (SELECT …)`.
    pub(super) fn compare_with_row_of(&mut self, left: Value, symbol: &str, syntax: &'a ast::Query) -> Result<Value> {
        let Rows { id, outputs } = self.inner_query(syntax)?;
        check_width(&outputs, self.tree[left.node].args.len())?;

        let right = self.add_built(NodeKind::Subquery(SubqueryKind::Scalar, id), Vec::new(), Output::row(outputs));
        let kind = NodeKind::Operator { symbol: symbol.to_owned(), extension: None };
        let test = self.add(kind, vec![left, right], PgType::Unknown, |exprs, _, _, mut args| {
            exprs.operator(symbol, args.remove(0), args.remove(0))
        });
        self.refuse_user_comparisons(&[]).and(test)
    }

    /// The outputs have their types, and stand for no node.
    fn inner_query(&mut self, syntax: &'a ast::Query) -> Result<Rows> {
        let before = self.tree_size();
        let first_annotated = self.annotated.len();

        let Rows { id, mut outputs } = self.typed_query(syntax)?;
        for (index, output) in outputs.iter_mut().enumerate() {
            output.expr = opaque(index, Vec::new(), output.expr.ty.clone());
        }

        let annotated = self.annotated[first_annotated..].to_vec();
        let Some(known) = &mut self.scope().subqueries else { return Ok(Rows { id, outputs }) };
        let Some(same) = known.iter().find(|other| other.syntax == syntax && other.annotated == annotated) else {
            known.push(KnownSubquery { syntax, annotated, id });
            return Ok(Rows { id, outputs });
        };

        let id = same.id;
        self.truncate_tree(before);
        Ok(Rows { id, outputs })
    }
}
