//! Queries: VALUES, set operations, and ORDER BY and LIMIT.

use sql_catalog::definition::{Body, Key, Query, QueryId, SetOperator, SortKey};
use sql_error::stack::level;
use sql_error::{SqlError, code};
use sql_types::{Datum, PgType};
use sqlparser::ast::{self, Expr as Ast, SetExpr};

use super::literal::signed_number;
use super::scope::{Item, Origin};
use super::{Resolver, Rows};
use crate::errors::{Result, fail};
use crate::expressions::columns::Output;
use crate::expressions::literal::{integer, null};
use crate::names::{normalize, unnested};
use crate::tree::Expr;

impl<'a> Resolver<'a> {
    /// Resolves a query within the current scope. Its outputs may still take the type of what they meet.
    pub fn query(&mut self, syntax: &'a ast::Query) -> Result<Rows> {
        sql_context::interrupt::check()?;
        level(|| {
            self.with(syntax.with.as_ref(), |resolver| resolver.nested(|resolver| resolver.query_behind_with(syntax)))
        })
    }

    /// The same, where untyped literals are text.
    pub fn typed_query(&mut self, syntax: &'a ast::Query) -> Result<Rows> {
        let rows = self.query(syntax)?;
        self.with_typed_outputs(rows)
    }

    pub(super) fn with_typed_outputs(&mut self, Rows { id, outputs }: Rows) -> Result<Rows> {
        Ok(Rows { id, outputs: if self.infers_types { self.exprs.resolve_outputs(outputs)? } else { outputs } })
    }

    pub(super) fn add_query(&mut self, query: Query, outputs: Vec<Output>) -> Rows {
        self.tree.queries.push(query);
        Rows { id: QueryId(self.tree.queries.len() - 1), outputs }
    }

    fn query_behind_with(&mut self, syntax: &'a ast::Query) -> Result<Rows> {
        let (mut query, outputs) = match &*syntax.body {
            SetExpr::Select(select) => self.select(select, Some(syntax))?,
            body if syntax.locks.is_empty() => self.ordered_body(body, syntax)?,
            SetExpr::Values(_) => return fail(code::FEATURE_NOT_SUPPORTED, "FOR UPDATE cannot be applied to VALUES"),
            _ => return fail(code::FEATURE_NOT_SUPPORTED, "FOR UPDATE is not allowed with UNION/INTERSECT/EXCEPT"),
        };

        self.limit(syntax, &mut query)?;
        Ok(self.add_query(query, outputs))
    }

    /// ORDER BY and LIMIT after something other than a SELECT see only its outputs.
    fn ordered_body(&mut self, body: &'a SetExpr, around: &'a ast::Query) -> Result<(Query, Vec<Output>)> {
        let (mut query, mut outputs) = self.body(body)?;
        if is_bare(around) {
            return Ok((query, outputs));
        }
        if self.infers_types {
            outputs = self.exprs.resolve_outputs(outputs)?;
        }

        let column = |output: &Output| self.new_column(output.name.clone(), Origin::Output, || output.expr.ty.clone());
        let columns = outputs.iter().map(column).collect();
        self.add_item(Item { columns, ..Item::default() })?;

        self.scope().subqueries = Some(Vec::new());
        query.order_by = self.order_by(around, &mut outputs)?;
        Ok((query, outputs))
    }

    fn body(&mut self, syntax: &'a SetExpr) -> Result<(Query, Vec<Output>)> {
        level(|| match syntax {
            SetExpr::Select(select) => self.select(select, None),
            SetExpr::Query(query) => self.query(query).map(|rows| (Body::Nested(rows.id).into(), rows.outputs)),
            SetExpr::Values(values) => self.values(values),
            SetExpr::SetOperation { left, op, set_quantifier, right } => {
                let sides = [self.set_operand(left)?, self.set_operand(right)?];
                self.set_operation(*op, *set_quantifier, sides)
            }
            _ => Err(SqlError::internal("unexpected query body")),
        })
    }

    pub(super) fn set_operand(&mut self, syntax: &'a SetExpr) -> Result<Rows> {
        if let SetExpr::Query(query) = syntax {
            return self.query(query);
        }
        let (query, outputs) = self.nested(|resolver| resolver.body(syntax))?;
        Ok(self.add_query(query, outputs))
    }

    pub(super) fn set_operation(
        &mut self,
        op: ast::SetOperator,
        quantifier: ast::SetQuantifier,
        [left, right]: [Rows; 2],
    ) -> Result<(Query, Vec<Output>)> {
        let (operator, name) = match op {
            ast::SetOperator::Union => (SetOperator::Union, "UNION"),
            ast::SetOperator::Intersect => (SetOperator::Intersect, "INTERSECT"),
            ast::SetOperator::Except => (SetOperator::Except, "EXCEPT"),
            ast::SetOperator::Minus => return Err(SqlError::unsupported(op)),
        };
        let is_all = match quantifier {
            ast::SetQuantifier::All => true,
            ast::SetQuantifier::None | ast::SetQuantifier::Distinct => false,
            other => return Err(SqlError::unsupported(other)),
        };
        if left.outputs.len() != right.outputs.len() {
            return fail(code::SYNTAX_ERROR, format!("each {name} query must have the same number of columns"));
        }

        let pairs = left.outputs.into_iter().zip(right.outputs);
        let outputs = pairs.map(|(one, other)| self.common_output(one.name, [one.expr, other.expr], name));
        let outputs = outputs.collect::<Result<_>>()?;
        Ok((Body::SetOperation { operator, is_all, left: left.id, right: right.id }.into(), outputs))
    }

    /// A column that has all these values.
    fn common_output(
        &mut self,
        name: String,
        values: impl IntoIterator<Item = Expr>,
        construct: &str,
    ) -> Result<Output> {
        if !self.infers_types {
            return Ok(Output { name, expr: null() });
        }
        let (_, ty) = self.exprs.unify(values.into_iter().collect(), construct)?;
        let id = self.exprs.new_column(ty);
        Ok(Output { name, expr: self.exprs.column(id) })
    }

    fn values(&mut self, syntax: &'a ast::Values) -> Result<(Query, Vec<Output>)> {
        let rows = syntax.rows.iter().map(|row| self.value_list(row.iter())).collect::<Result<Vec<_>>>()?;

        let width = rows.first().map_or(0, Vec::len);
        if rows.iter().any(|row| row.len() != width) {
            return fail(code::SYNTAX_ERROR, "VALUES lists must all be the same length");
        }

        let column = |at: usize| {
            self.common_output(format!("column{}", at + 1), rows.iter().map(|row| row[at].expr.clone()), "VALUES")
        };
        let outputs = (0..width).map(column).collect::<Result<_>>()?;
        let rows = rows.iter().map(|row| row.iter().map(|value| value.node).collect()).collect();
        Ok((Body::Values(rows).into(), outputs))
    }

    pub(super) fn order_by(&mut self, query: &'a ast::Query, outputs: &mut [Output]) -> Result<Vec<SortKey<Key>>> {
        let keys = match &query.order_by {
            None => &[][..],
            Some(ast::OrderBy { kind: ast::OrderByKind::Expressions(keys), interpolate: None }) => keys,
            Some(other) => return Err(SqlError::unsupported(other)),
        };

        let resolve = |syntax: &'a ast::OrderByExpr| {
            let key = self.key(sql_parser::sort_key_parts(syntax).0, outputs, "ORDER BY")?;
            let ty = match key {
                Key::Output(index) => outputs[index].expr.ty.clone(),
                Key::Expression(node) => self.tree[node].ty.clone(),
            };
            self.ordered(key, &ty, syntax)
        };
        keys.iter().map(resolve).collect()
    }

    /// A key of ORDER BY, GROUP BY or DISTINCT ON: a result column by its name or number, or else an expression.
    pub(super) fn key(&mut self, syntax: &'a Ast, outputs: &mut [Output], clause: &str) -> Result<Key> {
        let Some(index) = self.output_named(syntax, outputs, clause)? else {
            return self.typed_expression(syntax).map(|value| Key::Expression(value.node));
        };

        if self.infers_types {
            outputs[index].expr = self.exprs.resolve_unknown(outputs[index].expr.clone())?;
        }
        Ok(Key::Output(index))
    }

    fn output_named(&self, syntax: &Ast, outputs: &[Output], clause: &str) -> Result<Option<usize>> {
        let number = signed_number(syntax).transpose()?;
        match (unnested(syntax), number.as_ref().and_then(Expr::as_const)) {
            (_, Some(Datum::Int4(number))) => match usize::try_from(*number) {
                Ok(number) if (1..=outputs.len()).contains(&number) => Ok(Some(number - 1)),
                _ => fail(code::INVALID_COLUMN_REFERENCE, format!("{clause} position {number} is not in select list")),
            },
            (Ast::Value(value), _) if !matches!(value.value, ast::Value::Placeholder(_)) => {
                fail(code::SYNTAX_ERROR, format!("non-integer constant in {clause}"))
            }
            (Ast::Identifier(name), _) => {
                let name = normalize(name);
                let mut named = outputs.iter().enumerate().filter(|(_, output)| output.name == name);
                let Some((index, first)) = named.next() else { return Ok(None) };

                for (_, other) in named {
                    self.require_types()?;
                    if other.expr != first.expr {
                        return fail(code::AMBIGUOUS_COLUMN, format!("{clause} \"{name}\" is ambiguous"));
                    }
                }
                Ok(Some(index))
            }
            _ => Ok(None),
        }
    }

    fn limit(&mut self, syntax: &'a ast::Query, query: &mut Query) -> Result<()> {
        let (mut count, offset) = match &syntax.limit_clause {
            None => (None, None),
            Some(ast::LimitClause::LimitOffset { limit, offset, limit_by }) if limit_by.is_empty() => {
                (limit.as_ref(), offset.as_ref().map(|offset| &offset.value))
            }
            Some(other) => return Err(SqlError::unsupported(other)),
        };

        if let Some(fetch) = &syntax.fetch {
            if count.is_some() {
                return fail(code::SYNTAX_ERROR, "multiple LIMIT clauses not allowed");
            }
            if fetch.with_ties && query.order_by.is_empty() {
                return fail(code::SYNTAX_ERROR, "WITH TIES cannot be specified without ORDER BY clause");
            }
            (count, query.with_ties) = (fetch.quantity.as_ref(), fetch.with_ties);
        }

        query.limit = match count {
            Some(count) => Some(self.expression_as(count, PgType::Int8)?),
            None if syntax.fetch.is_some() => Some(self.constant(integer(1))?.node),
            None => None,
        };
        query.offset = offset.map(|offset| self.expression_as(offset, PgType::Int8)).transpose()?;
        Ok(())
    }
}

/// Whether nothing stands behind the body of a query.
pub(super) fn is_bare(query: &ast::Query) -> bool {
    query.order_by.is_none() && query.limit_clause.is_none() && query.fetch.is_none() && query.locks.is_empty()
}

/// The expression of a statement that is `SELECT expression` and nothing else.
pub fn only_expression(statement: &sql_parser::Statement) -> Option<&ast::Expr> {
    let Some(ast::Statement::Query(query)) = statement.ast() else { return None };
    let ast::SetExpr::Select(select) = &*query.body else { return None };
    let has_clauses = !select.from.is_empty()
        || select.selection.is_some()
        || select.having.is_some()
        || select.distinct.is_some()
        || !matches!(&select.group_by, ast::GroupByExpr::Expressions(keys, _) if keys.is_empty());
    match &select.projection[..] {
        _ if has_clauses || query.with.is_some() || !is_bare(query) => None,
        [ast::SelectItem::UnnamedExpr(expr) | ast::SelectItem::ExprWithAlias { expr, .. }] => Some(expr),
        _ => None,
    }
}
