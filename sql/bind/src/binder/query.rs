//! Queries: SELECT, VALUES, and the set operations between them.

use std::borrow::Cow;

use sql_catalog::definition::NodeKind;
use sql_context::Column;
use sql_error::stack::level;
use sql_error::{SqlError, code};
use sql_types::{Collation, Field, PgType, Type};
use sqlparser::ast::{self, SetExpr, SetOperator, SetQuantifier};

use super::coerce::check_comparable;
use super::collation::implicit_mismatch;
use super::scope::Item;
use super::sort_keys::{Compared, nondeterministic};
use super::{Binder, Clause, Result, fail};
use crate::tree::{ColumnId, Columns, Expr, Node, Op, Rel, SetKind, SetOperation};

/// The most columns that the queries of one statement have together.
const COLUMNS_MAX: usize = 200_000;

/// A bound query.
pub struct Query {
    /// What gives its rows.
    pub rel: Rel,
    /// What it gives for each row. A literal among them may still take the type of what it meets.
    pub outputs: Vec<Output>,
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
    pub(super) fn row(outputs: Vec<Output>) -> Expr {
        let field = |Output { name, expr }: Output| {
            (Field { name, ty: Type { base: expr.ty.base.or_text(), ..expr.ty.clone() } }, expr)
        };
        let (fields, args): (Vec<_>, _) = outputs.into_iter().map(field).unzip();
        Expr::new(Op::Row, args, Type::record(fields.into()))
    }
}

impl Query {
    pub(super) fn names(&self) -> Vec<String> {
        self.outputs.iter().map(|output| output.name.clone()).collect()
    }
}

impl Binder<'_> {
    /// Binds a query within the scope at hand.
    pub fn query(&mut self, query: &ast::Query) -> Result<Query> {
        self.with_members(|binder| binder.merged_query(query), |query| &mut query.rel)
    }

    /// The same for a query whose operators become part of the enclosing one.
    pub(super) fn merged_query(&mut self, query: &ast::Query) -> Result<Query> {
        sql_context::interrupt::check()?;
        level(|| self.with(query, |binder| binder.query_behind_with(query)))
    }

    /// Binds a query whose WITH is bound.
    pub fn query_behind_with(&mut self, query: &ast::Query) -> Result<Query> {
        match &*query.body {
            SetExpr::Select(select) => self.nested(|binder| binder.select(select, Some(query))),
            body if is_bare(query) => self.body(body),
            body if query.locks.is_empty() => self.nested(|binder| binder.ordered_body(body, query)),
            SetExpr::Values(_) => fail(code::FEATURE_NOT_SUPPORTED, "FOR UPDATE cannot be applied to VALUES"),
            _ => fail(code::FEATURE_NOT_SUPPORTED, "FOR UPDATE is not allowed with UNION/INTERSECT/EXCEPT"),
        }
    }

    /// The same, where literals that have met nothing are text.
    pub fn resolved_query(&mut self, query: &ast::Query) -> Result<Query> {
        let Query { rel, outputs } = self.query(query)?;
        Ok(Query { rel, outputs: self.resolve_outputs(outputs)? })
    }

    /// Gives the type text to outputs that have met nothing.
    pub fn resolve_outputs(&mut self, outputs: Vec<Output>) -> Result<Vec<Output>> {
        if self.columns.len() > COLUMNS_MAX {
            return fail(code::STATEMENT_TOO_COMPLEX, format!("the statement has more than {COLUMNS_MAX} columns"));
        }
        outputs
            .into_iter()
            .map(|Output { name, expr }| Ok(Output { name, expr: self.resolve_unknown(expr)? }))
            .collect()
    }

    /// What a client is told of outputs.
    pub fn describe(&self, outputs: &[Output]) -> std::sync::Arc<[Column]> {
        let describe = |Output { name, expr }: &Output| {
            let origin = expr.as_column().and_then(|id| self.columns[id].origin.as_ref());
            let (table_oid, number) =
                origin.map_or((0, 0), |(table, position)| (table.id, table.columns[*position].id));
            let column_number = i16::try_from(number).unwrap_or(0);
            Column {
                name: name.clone(),
                ty: expr.ty.on_the_wire(),
                typmod: expr.ty.visible_typmod(),
                collation: expr.ty.collation,
                table_oid,
                column_number,
            }
        };
        outputs.iter().map(describe).collect()
    }

    /// Gives each output of an inner query a column of its own, which belongs to the query at hand from now on.
    pub(super) fn materialize(&mut self, Query { rel, outputs }: Query) -> (Rel, Vec<ColumnId>) {
        let (mut ids, mut computed, mut taken, depth) = (Vec::new(), Vec::new(), Columns::new(), self.depth());
        for Output { expr, .. } in outputs {
            ids.push(match expr.as_column() {
                Some(id) if self.columns[id].depth > depth && taken.insert(id) => {
                    self.columns[id].ty.collation = expr.ty.collation;
                    self.columns[id].ty.has_explicit_collation = false;
                    id
                }
                _ => {
                    let id = self.new_column(expr.ty.clone());
                    computed.push((id, expr));
                    id
                }
            });
        }
        taken.into_iter().for_each(|id| self.columns[id].depth = depth);
        (rel.map(computed), ids)
    }

    pub(super) fn named_columns(&self, names: Vec<String>, ids: &[ColumnId]) -> Vec<Output> {
        names.into_iter().zip(ids).map(|(name, id)| Output { name, expr: self.column(*id) }).collect()
    }

    /// ORDER BY and LIMIT behind something else than a SELECT: they see its outputs only.
    fn ordered_body(&mut self, body: &SetExpr, around: &ast::Query) -> Result<Query> {
        let Query { rel, outputs } = self.body(body)?;
        let query = Query { rel, outputs: self.resolve_outputs(outputs)? };
        let (names, (rel, ids)) = (query.names(), self.materialize(query));
        let mut outputs = self.named_columns(names, &ids);
        for Output { name, expr } in &mut outputs {
            self.record_reference(expr, || Some(NodeKind::OutputColumn(name.clone())));
        }
        self.add_item(Item { columns: outputs.clone(), ..Item::default() }, None)?;
        self.scope().clause = Clause::Row("ORDER BY");
        let mut ordering = self.ordering(around.order_by.as_ref(), None, &mut outputs)?;
        if matches!(body, SetExpr::SetOperation { .. }) && ordering.exprs().any(|key| key.as_column().is_none()) {
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "invalid UNION/INTERSECT/EXCEPT ORDER BY clause")
                .detail("Only result column names can be used, not expressions or functions."));
        }
        self.finish(Query { rel, outputs }, ordering, |rel| rel, Some(around))
    }

    pub(super) fn body(&mut self, body: &SetExpr) -> Result<Query> {
        level(|| match body {
            SetExpr::Select(select) => self.nested(|binder| binder.select(select, None)),
            SetExpr::Query(query) => self.query(query),
            SetExpr::Values(values) => self.nested(|binder| binder.values(values)),
            SetExpr::SetOperation { left, op, set_quantifier, right } => self.nested(|binder| {
                let (left, right) = (binder.body(left)?, binder.body(right)?);
                let kind = match op {
                    SetOperator::Union => SetKind::Union,
                    SetOperator::Intersect => SetKind::Intersect,
                    SetOperator::Except => SetKind::Except,
                    SetOperator::Minus => return Err(SqlError::unsupported(op)),
                };
                binder.set_operation(kind, *set_quantifier, [left, right])
            }),
            _ => Err(SqlError::internal("unexpected query body")),
        })
    }

    /// VALUES with the columns in the place of each `name.*`.
    pub fn without_stars<'v>(&mut self, values: &'v ast::Values) -> Result<Cow<'v, ast::Values>> {
        let mut expanded = Cow::Borrowed(values);
        for (at, row) in values.rows.iter().enumerate() {
            for (place, value) in row.iter().enumerate().rev() {
                let ast::Expr::QualifiedWildcard(name, _) = value else { continue };
                let named = |column: Output| {
                    let parts = name.0.iter().filter_map(|part| part.as_ident().cloned());
                    ast::Expr::CompoundIdentifier(parts.chain([ast::Ident::with_quote('"', column.name)]).collect())
                };
                expanded.to_mut().rows[at].splice(place..=place, self.columns_of(name)?.into_iter().map(named));
            }
        }
        Ok(expanded)
    }

    fn values(&mut self, syntax: &ast::Values) -> Result<Query> {
        let values = self.without_stars(syntax)?;
        self.scope().clause = Clause::Row("VALUES");
        let width = values.rows.first().map_or(0, |row| row.len());
        if values.rows.iter().any(|row| row.len() != width) {
            return fail(code::SYNTAX_ERROR, "VALUES lists must all be the same length");
        }
        let (mut ids, mut rows) =
            (Vec::new(), values.rows.iter().map(|_| Vec::with_capacity(width)).collect::<Vec<_>>());
        for place in 0..width {
            let column = self.bind_all(values.rows.iter().map(|row| &row[place]))?;
            let (column, ty) = self.unify(column, "VALUES")?;
            rows.iter_mut().zip(column).for_each(|(row, value)| row.push(value));
            ids.push(self.new_column(ty));
        }
        self.record_value_list(syntax, values);

        let outputs = self.named_columns((1..=width).map(|number| format!("column{number}")).collect(), &ids);
        Ok(Query { rel: Rel::leaf(Node::Values(ids, rows)), outputs })
    }

    pub(super) fn set_operation(
        &mut self,
        kind: SetKind,
        quantifier: SetQuantifier,
        mut sides: [Query; 2],
    ) -> Result<Query> {
        let all = match quantifier {
            SetQuantifier::All => true,
            SetQuantifier::None | SetQuantifier::Distinct => false,
            other => return Err(SqlError::unsupported(other)),
        };
        let name = match kind {
            SetKind::Union | SetKind::Recursive(_) => "UNION",
            SetKind::Intersect => "INTERSECT",
            SetKind::Except => "EXCEPT",
        };
        let ([left, right], mut columns) = (&mut sides, Vec::new());
        if left.outputs.len() != right.outputs.len() {
            return fail(code::SYNTAX_ERROR, format!("each {name} query must have the same number of columns"));
        }
        let mut outputs = Vec::new();
        for (one, other) in left.outputs.iter_mut().zip(&mut right.outputs) {
            let (mut both, mut ty) = self.unify(vec![one.expr.clone(), other.expr.clone()], name)?;
            ty.has_explicit_collation = false;
            let compares = !all || name != "UNION";
            let held = if compares { self.compared_column(kind, &mut both, &ty)? } else { ty.clone() };
            (one.expr, other.expr) = (both.remove(0), both.remove(0));

            let id = self.new_column(held);
            columns.push(id);
            outputs.push(Output { name: one.name.clone(), expr: self.uncollated(self.column(id), &ty)? });
        }
        let (mut inputs, mut sources) = (Vec::new(), Vec::new());
        for side in sides {
            let (rel, ids) = self.materialize(side);
            match rel.node {
                // A chain of UNION ALL is one operator.
                Node::SetOperation(set)
                    if inputs.is_empty() && [kind, set.kind] == [SetKind::Union; 2] && set.columns == ids =>
                {
                    (inputs, sources) = (rel.inputs, set.sources);
                }
                _ => {
                    inputs.push(rel);
                    sources.push(ids);
                }
            }
        }
        let set = SetOperation { kind, all: all || kind == SetKind::Union, columns: columns.clone(), sources };
        let rel = Rel::new(Node::SetOperation(Box::new(set)), inputs);
        Ok(Query { rel: if kind == SetKind::Union && !all { rel.distinct(columns) } else { rel }, outputs })
    }

    /// Prepares the inputs of a column that a set operation compares. Returns their new type.
    fn compared_column(&self, kind: SetKind, inputs: &mut [Expr], ty: &Type) -> Result<Type> {
        check_comparable(ty, "equality")?;
        self.check_collations(inputs)?;
        if ty.collation == Collation::Indeterminate {
            return Err(implicit_mismatch());
        }
        let order = self.string_order(ty, Compared::Equality)?;
        if order.is_none() {
            return Ok(ty.clone());
        }
        if matches!(kind, SetKind::Recursive(_)) {
            return if self.is_nondeterministic(order) {
                Err(nondeterministic("recursive UNION"))
            } else {
                Ok(ty.clone())
            };
        }

        for input in inputs {
            (input.ty.collation, input.ty.fields) = (ty.collation, ty.fields.clone());
            *input = self.collated(input.clone(), Compared::Equality)?;
        }
        Ok(PgType::Collated.into())
    }

    /// The rows of VALUES whose expressions have the types of their columns already.
    pub fn rows(&mut self, rows: Vec<Vec<Expr>>) -> (Rel, Vec<Expr>) {
        let types: Vec<PgType> = rows.first().into_iter().flatten().map(|value| value.ty.base).collect();
        let ids: Vec<ColumnId> = types.into_iter().map(|ty| self.new_column(ty)).collect();
        let outputs = ids.iter().map(|id| self.column(*id)).collect();
        (Rel::leaf(Node::Values(ids, rows)), outputs)
    }
}

/// Whether nothing stands behind the body of a query.
pub fn is_bare(query: &ast::Query) -> bool {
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
