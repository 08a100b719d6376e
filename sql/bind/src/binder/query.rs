//! Queries: SELECT, VALUES, and the set operations between them.

use sql_catalog::definition::{self as def, Body, NodeId, QueryId, SetOperator, Tree};
use sql_context::Column;
use sql_error::stack::level;
use sql_error::{SqlError, code};
use sql_types::{Collation, PgType, Type};

use super::Binder;
use super::item::Item;
use crate::errors::{Result, fail};
use crate::expressions::coerce::check_comparable;
use crate::expressions::collation::implicit_mismatch;
use crate::expressions::columns::{Clause, Output};
use crate::expressions::sort_keys::{Compared, nondeterministic};
use crate::tree::{ColumnId, Columns, Expr, Node, Rel, SetKind, SetOperation};

/// A bound query.
pub struct Query {
    /// What gives its rows.
    pub rel: Rel,
    /// What it gives for each row. A literal among them may still take the type of what it meets.
    pub outputs: Vec<Output>,
}

impl Query {
    pub(super) fn names(&self) -> Vec<String> {
        self.outputs.iter().map(|output| output.name.clone()).collect()
    }
}

impl Binder<'_> {
    /// Lowers a query within the current scope.
    pub(crate) fn lower_query(&mut self, tree: &Tree, id: QueryId) -> Result<Query> {
        self.with_members(|binder| binder.merged_query(tree, id), |query| &mut query.rel)
    }

    /// The same for a query whose operators become part of the enclosing one.
    pub(super) fn merged_query(&mut self, tree: &Tree, id: QueryId) -> Result<Query> {
        sql_context::interrupt::check()?;
        level(|| self.with(tree, id, |binder| binder.query_behind_with(tree, id)))
    }

    /// Lowers a query whose WITH items are visible.
    pub(crate) fn query_behind_with(&mut self, tree: &Tree, id: QueryId) -> Result<Query> {
        let query = &tree[id];
        match &query.body {
            Body::Select(select) => self.nested(|binder| binder.select(tree, select, query)),
            body if query.is_bare() => self.body(tree, body),
            _ => self.nested(|binder| binder.ordered_body(tree, query)),
        }
    }

    /// Like [`Binder::lower_query`], where untyped literals are text.
    pub(super) fn typed_query(&mut self, tree: &Tree, id: QueryId) -> Result<Query> {
        let Query { rel, outputs } = self.lower_query(tree, id)?;
        Ok(Query { rel, outputs: self.exprs.resolve_outputs(outputs)? })
    }

    /// An operand of a set operation. Without clauses of its own, it is part of the enclosing query.
    pub(super) fn set_operand(&mut self, tree: &Tree, id: QueryId) -> Result<Query> {
        let is_part = tree[id].with.is_empty() && tree[id].is_bare();
        level(|| if is_part { self.query_behind_with(tree, id) } else { self.lower_query(tree, id) })
    }

    /// What a client is told of outputs.
    pub fn describe(&self, outputs: &[Output]) -> std::sync::Arc<[Column]> {
        let describe = |Output { name, expr }: &Output| {
            let origin = expr.as_column().and_then(|id| self.exprs.columns[id].origin.as_ref());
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
                Some(id) if self.exprs.columns[id].depth > depth && taken.insert(id) => {
                    self.exprs.columns[id].ty.collation = expr.ty.collation;
                    self.exprs.columns[id].ty.has_explicit_collation = false;
                    id
                }
                _ => {
                    let id = self.new_column(expr.ty.clone());
                    computed.push((id, expr));
                    id
                }
            });
        }
        taken.into_iter().for_each(|id| self.exprs.columns[id].depth = depth);
        (rel.map(computed), ids)
    }

    pub(super) fn named_columns(&self, names: Vec<String>, ids: &[ColumnId]) -> Vec<Output> {
        names.into_iter().zip(ids).map(|(name, id)| Output { name, expr: self.column(*id) }).collect()
    }

    /// ORDER BY and LIMIT behind something else than a SELECT: they see its outputs only.
    fn ordered_body(&mut self, tree: &Tree, around: &def::Query) -> Result<Query> {
        let Query { rel, outputs } = self.body(tree, &around.body)?;
        let query = Query { rel, outputs: self.exprs.resolve_outputs(outputs)? };
        let (names, (rel, ids)) = (query.names(), self.materialize(query));
        let mut outputs = self.named_columns(names, &ids);
        self.scope().items.push(Item { columns: outputs.clone(), ..Item::default() });
        self.exprs.set_clause(Clause::Row("ORDER BY"));
        let mut ordering = self.ordering(tree, around, &mut outputs)?;
        if matches!(around.body, Body::SetOperation { .. }) && ordering.exprs().any(|key| key.as_column().is_none()) {
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "invalid UNION/INTERSECT/EXCEPT ORDER BY clause")
                .detail("Only result column names can be used, not expressions or functions."));
        }
        self.finish(tree, Query { rel, outputs }, ordering, |rel| rel, around)
    }

    fn body(&mut self, tree: &Tree, body: &Body) -> Result<Query> {
        match body {
            Body::Nested(query) => self.lower_query(tree, *query),
            Body::Values(rows) => self.nested(|binder| binder.values(tree, rows)),
            Body::SetOperation { operator, is_all, left, right } => self.nested(|binder| {
                let sides = [binder.set_operand(tree, *left)?, binder.set_operand(tree, *right)?];
                let kind = match operator {
                    SetOperator::Union => SetKind::Union,
                    SetOperator::Intersect => SetKind::Intersect,
                    SetOperator::Except => SetKind::Except,
                };
                binder.set_operation(kind, *is_all, sides)
            }),
            Body::Select(_) | Body::Write(_) => Err(SqlError::internal("unexpected query body")),
        }
    }

    fn values(&mut self, tree: &Tree, values: &[Vec<NodeId>]) -> Result<Query> {
        self.exprs.set_clause(Clause::Row("VALUES"));
        let width = values.first().map_or(0, Vec::len);

        let (mut ids, mut rows) = (Vec::new(), values.iter().map(|_| Vec::with_capacity(width)).collect::<Vec<_>>());
        for place in 0..width {
            let column = values.iter().map(|row| self.expression(tree, row[place])).collect::<Result<_>>()?;
            let (column, ty) = self.exprs.unify(column, "VALUES")?;
            rows.iter_mut().zip(column).for_each(|(row, value)| row.push(value));
            ids.push(self.new_column(ty));
        }

        let outputs = self.named_columns((1..=width).map(|number| format!("column{number}")).collect(), &ids);
        Ok(Query { rel: Rel::leaf(Node::Values(ids, rows)), outputs })
    }

    pub(super) fn set_operation(&mut self, kind: SetKind, all: bool, mut sides: [Query; 2]) -> Result<Query> {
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
            let (mut both, mut ty) = self.exprs.unify(vec![one.expr.clone(), other.expr.clone()], name)?;
            ty.has_explicit_collation = false;
            let compares = !all || name != "UNION";
            let held = if compares { self.compared_column(kind, &mut both, &ty)? } else { ty.clone() };
            (one.expr, other.expr) = (both.remove(0), both.remove(0));

            let id = self.new_column(held);
            columns.push(id);
            outputs.push(Output { name: one.name.clone(), expr: self.exprs.uncollated(self.column(id), &ty)? });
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
        self.exprs.check_collations(inputs)?;
        if ty.collation == Collation::Indeterminate {
            return Err(implicit_mismatch());
        }
        let order = self.exprs.string_order(ty, Compared::Equality)?;
        if order.is_none() {
            return Ok(ty.clone());
        }
        if matches!(kind, SetKind::Recursive(_)) {
            return if self.exprs.is_nondeterministic(order) {
                Err(nondeterministic("recursive UNION"))
            } else {
                Ok(ty.clone())
            };
        }

        for input in inputs {
            (input.ty.collation, input.ty.fields) = (ty.collation, ty.fields.clone());
            *input = self.exprs.collated(input.clone(), Compared::Equality)?;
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
