//! What comes last in a query: DISTINCT, ORDER BY, LIMIT. Outputs that none of these needs are computed for the rows that are left.

use sql_error::{SqlError, code};
use sql_types::{Datum, PgType, Type};
use sqlparser::ast::{self, Expr as Ast};

use super::coerce::check_comparable;
use super::collation::is_same_key;
use super::expression::unnested;
use super::literal::signed_number;
use super::sort_keys::Compared;
use super::{Binder, Clause, Output, Query, Result, fail, normalize};
use crate::tree::{ColumnId, Expr, Node, Rel, SortKey, Traits};

/// Expressions that an operator needs as columns, each once.
#[derive(Default)]
pub(super) struct Computed(Vec<(ColumnId, Expr)>);

/// DISTINCT and ORDER BY.
#[derive(Default)]
pub(super) struct Ordering {
    /// The keys have no columns yet.
    keys: Vec<(Expr, SortKey)>,
    is_distinct: bool,
    distinct_on: Vec<Expr>,
    /// For each of the keys and then of those, the output that it is, if any.
    places: Vec<Option<usize>>,
}

impl Computed {
    pub fn find(&self, expr: &Expr) -> Option<ColumnId> {
        self.0.iter().find(|(id, known)| known == expr || expr.as_column() == Some(*id)).map(|(id, _)| *id)
    }

    /// The column that has a value together with its sort key.
    pub fn find_collated(&self, expr: &Expr) -> Option<ColumnId> {
        let wraps = |known: &Expr| known.ty.base == PgType::Collated && known.args.first() == Some(expr);
        self.0.iter().find(|(_, known)| wraps(known)).map(|(id, _)| *id)
    }

    pub fn ids(&self) -> Vec<ColumnId> {
        self.0.iter().map(|(id, _)| *id).collect()
    }

    pub fn exprs(&self) -> impl Iterator<Item = &Expr> {
        self.0.iter().map(|(_, expr)| expr)
    }

    /// Adds those to the rows that are no columns of them yet.
    pub fn over(mut self, rel: Rel) -> Rel {
        self.0.retain(|(id, expr)| expr.as_column() != Some(*id));
        rel.map(self.0)
    }
}

impl Ordering {
    /// Whether one of these calls has to be made first.
    pub fn depends_on(&mut self, calls: &[(ColumnId, Expr)]) -> bool {
        // As in PostgreSQL, only ORDER BY postpones the calls until after DISTINCT ON.
        self.is_distinct
            || (self.keys.is_empty() && !self.distinct_on.is_empty())
            || self.exprs().any(|key| key.uses(|id| calls.iter().any(|(own, _)| *own == id)))
    }

    /// Has the keys that are outputs be what those are now: GROUP BY may give one a column of its own.
    pub fn follow(&mut self, outputs: &[Output]) {
        let places = std::mem::take(&mut self.places);
        for (key, place) in self.exprs().zip(places).filter_map(|(key, place)| Some((key, place?))) {
            *key = outputs[place].expr.clone();
        }
    }

    pub fn exprs(&mut self) -> impl Iterator<Item = &mut Expr> {
        self.keys.iter_mut().map(|(expr, _)| expr).chain(&mut self.distinct_on)
    }
}

impl Binder<'_> {
    /// The column that has the value of an expression.
    pub(super) fn compute(&mut self, computed: &mut Computed, expr: Expr) -> ColumnId {
        computed.find(&expr).unwrap_or_else(|| self.compute_anew(computed, expr))
    }

    fn compute_anew(&mut self, computed: &mut Computed, expr: Expr) -> ColumnId {
        let own = expr.as_column().filter(|_| self.uses_own_columns(&expr));
        let id = own.unwrap_or_else(|| self.new_column(expr.ty.clone()));
        computed.0.push((id, expr));
        id
    }

    /// A new column for an expression, though another has its value.
    pub(super) fn compute_apart(&mut self, computed: &mut Computed, expr: Expr) -> ColumnId {
        let id = self.new_column(expr.ty.clone());
        computed.0.push((id, expr));
        id
    }

    /// A key: the output at that place, or else an expression over the input.
    pub(super) fn key_expr(&mut self, expr: &Ast, place: Option<usize>, outputs: &mut [Output]) -> Result<Expr> {
        if let Some(mut recording) = self.recorder() {
            recording.keys.insert(expr, place);
        }

        let Some(place) = place else { return self.bind_resolved(expr) };
        outputs[place].expr = self.resolve_unknown(outputs[place].expr.clone())?;
        Ok(outputs[place].expr.clone())
    }

    pub(super) fn ordering(
        &mut self,
        order: Option<&ast::OrderBy>,
        distinct: Option<&ast::Distinct>,
        outputs: &mut [Output],
    ) -> Result<Ordering> {
        let keys = match order {
            None => &[][..],
            Some(ast::OrderBy { kind: ast::OrderByKind::Expressions(keys), interpolate: None }) => keys,
            Some(other) => return Err(SqlError::unsupported(other)),
        };
        let mut places = Vec::new();
        let mut bind = |expr: &Ast, clause: &str| {
            let place = output_named(expr, outputs, clause)?;
            let key = self.key_expr(expr, place, outputs)?;
            places.push(place.or_else(|| outputs.iter().position(|output| is_same_key(&output.expr, &key))));
            check_comparable(&key.ty, "ordering").map(|()| key)
        };
        let mut ordering =
            Ordering { is_distinct: matches!(distinct, Some(ast::Distinct::Distinct)), ..Ordering::default() };
        for key in keys {
            ordering.keys.push((bind(&key.expr, "ORDER BY")?, sort_key(0, key)));
        }
        if let Some(ast::Distinct::On(exprs)) = distinct {
            ordering.distinct_on = exprs.iter().map(|expr| bind(expr, "DISTINCT ON")).collect::<Result<_>>()?;
        }
        Ok(Ordering { places, ..ordering })
    }

    /// The operators for DISTINCT, ORDER BY and the LIMIT of `around`, with those that `before_limit` adds.
    pub(super) fn finish(
        &mut self,
        mut query: Query,
        mut ordering: Ordering,
        before_limit: impl FnOnce(Rel) -> Rel,
        around: Option<&ast::Query>,
    ) -> Result<Query> {
        let wrapped = self.collate_ordering(&mut ordering, &mut query.outputs)?;
        let mut query = self.sort_and_limit(query, ordering, before_limit, around)?;
        for (place, ty) in wrapped {
            query.outputs[place].expr = self.uncollated(query.outputs[place].expr.clone(), &ty)?;
        }
        Ok(query)
    }

    /// Replaces the keys that need it by sort keys. An output that DISTINCT compares, or that must not be computed a second
    /// time for its key, is paired with that key. Returns the positions and former types of those outputs.
    fn collate_ordering(&self, ordering: &mut Ordering, outputs: &mut [Output]) -> Result<Vec<(usize, Type)>> {
        let mut wrapped = Vec::new();
        for (place, Output { expr, .. }) in outputs.iter_mut().enumerate() {
            let is_shared = ordering.is_distinct || expr.traits != Traits::default();
            let is_key = is_shared && ordering.exprs().any(|key| is_same_key(key, expr));
            let compared = if is_key { Compared::Order } else { Compared::Equality };
            if (is_key || ordering.is_distinct) && self.string_order(&expr.ty, compared)?.is_some() {
                let paired = self.collated(expr.clone(), compared)?;
                ordering.exprs().filter(|key| is_same_key(key, expr)).for_each(|key| *key = paired.clone());
                wrapped.push((place, std::mem::replace(expr, paired).ty));
            }
        }

        for key in ordering.exprs() {
            *key = self.keyed(key.clone(), Compared::Order)?;
        }
        Ok(wrapped)
    }

    fn sort_and_limit(
        &mut self,
        Query { rel, mut outputs }: Query,
        ordering: Ordering,
        before_limit: impl FnOnce(Rel) -> Rel,
        around: Option<&ast::Query>,
    ) -> Result<Query> {
        let (mut computed, mut keys) = (Computed::default(), Vec::<SortKey>::new());
        for (expr, key) in ordering.keys {
            if ordering.is_distinct && !outputs.iter().any(|output| output.expr == expr) {
                return fail(
                    code::INVALID_COLUMN_REFERENCE,
                    "for SELECT DISTINCT, ORDER BY expressions must appear in select list",
                );
            }
            let column = self.compute(&mut computed, expr);
            if keys.iter().all(|known| known.column != column) {
                keys.push(SortKey { column, ..key });
            }
        }
        let written: Vec<ColumnId> = keys.iter().map(|key| key.column).collect();
        let unique: Vec<ColumnId> =
            ordering.distinct_on.into_iter().map(|expr| self.compute(&mut computed, expr)).collect();
        keys.extend(computed.ids()[written.len()..].iter().copied().map(SortKey::ascending));
        if !keys.is_sorted_by_key(|key| !unique.contains(&key.column)) {
            return fail(
                code::INVALID_COLUMN_REFERENCE,
                "SELECT DISTINCT ON expressions must match initial ORDER BY expressions",
            );
        }
        for output in &mut outputs {
            if let Some(id) = computed
                .find(&output.expr)
                .filter(|id| !output.expr.is_volatile() || keys.iter().any(|key| key.column == *id))
            {
                output.expr = Expr::column(id, output.expr.ty.clone());
            } else if ordering.is_distinct {
                check_comparable(&output.expr.ty, "equality")?;
                let expr = self.resolve_unknown(output.expr.clone())?;
                let ty = expr.ty.clone();
                output.expr = Expr::column(self.compute_anew(&mut computed, expr), ty);
            }
        }
        let (all, mut rel) = (computed.ids(), computed.over(rel));
        if ordering.is_distinct {
            rel = rel.distinct(all);
        }
        rel = rel.sort(keys);
        if !unique.is_empty() {
            rel = rel.then(Node::Unique(unique));
        }
        rel = before_limit(rel);
        if let Some(query) = around {
            if matches!(query.limit_clause, Some(ast::LimitClause::LimitOffset { offset: Some(_), .. })) {
                rel = self.compute_effects(rel, &mut outputs);
            }
            rel = self.limit(rel, query, written)?;
        }
        Ok(Query { rel, outputs })
    }

    /// Computes a select list that has effects below OFFSET: as in PostgreSQL, they also happen for the skipped rows.
    pub(super) fn compute_effects(&mut self, rel: Rel, outputs: &mut [Output]) -> Rel {
        let mut computed = Computed::default();
        if outputs.iter().any(|output| output.expr.is_volatile() && output.expr.traits.has(Traits::EFFECTS)) {
            for output in outputs.iter_mut().filter(|output| !output.expr.is_leaf()) {
                let id = self.compute_apart(&mut computed, output.expr.clone());
                output.expr = self.column(id);
            }
        }
        computed.over(rel)
    }

    fn limit(&mut self, rel: Rel, query: &ast::Query, order: Vec<ColumnId>) -> Result<Rel> {
        let (mut count, offset) = match &query.limit_clause {
            None if query.fetch.is_none() => return Ok(rel),
            None => (None, None),
            Some(ast::LimitClause::LimitOffset { limit, offset, limit_by }) if limit_by.is_empty() => {
                (limit.as_ref(), offset.as_ref().map(|offset| &offset.value))
            }
            Some(other) => return Err(SqlError::unsupported(other)),
        };
        let (mut absent, mut ties) = (Datum::Null, Vec::new());
        if let Some(fetch) = &query.fetch {
            if count.is_some() {
                return fail(code::SYNTAX_ERROR, "multiple LIMIT clauses not allowed");
            }
            if fetch.with_ties && order.is_empty() {
                return fail(code::SYNTAX_ERROR, "WITH TIES cannot be specified without ORDER BY clause");
            }
            (count, absent, ties) =
                (fetch.quantity.as_ref(), Datum::Int8(1), if fetch.with_ties { order } else { ties });
        }
        let mut bind = |expr: Option<&Ast>, clause, absent| match expr {
            Some(expr) => self.row_count(expr, clause),
            None => Ok(Expr::constant(absent, PgType::Int8)),
        };
        Ok(rel.then(Node::Limit(vec![bind(count, "LIMIT", absent)?, bind(offset, "OFFSET", Datum::Int8(0))?], ties)))
    }

    /// A number of rows, which is the same for all of them.
    pub(super) fn row_count(&mut self, expr: &Ast, clause: &'static str) -> Result<Expr> {
        let count = self.in_clause(Clause::Row(clause), |binder| binder.bind_as(expr, PgType::Int8, clause))?;
        self.without_variables(count, clause)
    }

    pub(super) fn without_variables(&self, expr: Expr, clause: &str) -> Result<Expr> {
        if self.uses_own_columns(&expr) {
            return fail(code::INVALID_COLUMN_REFERENCE, format!("argument of {clause} must not contain variables"));
        }
        Ok(expr)
    }
}

pub(super) fn sort_key(column: ColumnId, key: &ast::OrderByExpr) -> SortKey {
    let descending = key.options.asc == Some(false);
    SortKey { column, descending, nulls_first: key.options.nulls_first.unwrap_or(descending) }
}

/// The place of the output that a key names, by its name or by its number.
pub(super) fn output_named(expr: &Ast, outputs: &[Output], clause: &str) -> Result<Option<usize>> {
    let number = signed_number(expr).transpose()?;
    match (unnested(expr), number.as_ref().and_then(Expr::as_const)) {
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
            let Some((place, first)) = named.next() else { return Ok(None) };
            if named.any(|(_, other)| other.expr != first.expr) {
                return fail(code::AMBIGUOUS_COLUMN, format!("{clause} \"{name}\" is ambiguous"));
            }
            Ok(Some(place))
        }
        _ => Ok(None),
    }
}
