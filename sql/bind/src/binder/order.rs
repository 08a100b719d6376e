//! What comes last in a query: DISTINCT, ORDER BY, LIMIT. Outputs that none of these needs are computed for the rows that are left.

use sql_catalog::definition::{self as def, Body, Key, NodeId, SortFamily, Tree};
use sql_error::code;
use sql_types::{Datum, PgType, Type};

use super::Binder;
use super::query::Query;
use crate::errors::{Result, fail};
use crate::expressions::aggregate::sort_key;
use crate::expressions::coerce::check_comparable;
use crate::expressions::collation::is_same_key;
use crate::expressions::columns::{Clause, Output};
use crate::expressions::sort_keys::Compared;
use crate::tree::{ColumnId, Expr, Node, Rel, SortKey, Traits};

/// Expressions that an operator needs as columns, each once.
#[derive(Default)]
pub(super) struct Computed(Vec<(ColumnId, Expr)>);

/// DISTINCT and ORDER BY.
#[derive(Default)]
pub(super) struct Ordering {
    /// The keys have no columns yet.
    keys: Vec<(Expr, SortKey)>,
    /// The keys that do not have their type's default order, by position.
    families: Vec<(usize, SortFamily)>,
    /// The positions of the keys that their family computes from an output, which DISTINCT allows.
    derived: Vec<usize>,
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
        let own = expr.as_column().filter(|_| self.exprs.uses_own_columns(&expr));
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

    /// The value of a key, and its position if it is a result column.
    pub(super) fn key_expr(&mut self, tree: &Tree, key: Key, outputs: &mut [Output]) -> Result<(Expr, Option<usize>)> {
        match key {
            Key::Expression(id) => Ok((self.typed_expression(tree, id)?, None)),
            Key::Output(place) => {
                outputs[place].expr = self.exprs.resolve_unknown(outputs[place].expr.clone())?;
                Ok((outputs[place].expr.clone(), Some(place)))
            }
        }
    }

    pub(super) fn ordering(&mut self, tree: &Tree, query: &def::Query, outputs: &mut [Output]) -> Result<Ordering> {
        let mut places = Vec::new();
        let mut lower = |key: Key, family: Option<SortFamily>| {
            let (key, place) = self.key_expr(tree, key, outputs)?;
            places.push(place.or_else(|| outputs.iter().position(|output| is_same_key(&output.expr, &key))));
            if family.is_none() {
                check_comparable(&key.ty, "ordering")?;
            }
            // DISTINCT ON alone needs only equality. With ORDER BY, its keys must stay equal to the sort keys.
            Ok(if query.order_by.is_empty() { key } else { self.guard_xmin_order(key) })
        };

        let mut ordering = Ordering::default();
        for key in &query.order_by {
            ordering.families.extend(key.family.map(|family| (ordering.keys.len(), family)));
            ordering.keys.push((lower(key.key, key.family)?, sort_key(0, key)));
        }
        if let Body::Select(select) = &query.body {
            ordering.is_distinct = select.is_distinct;
            ordering.distinct_on = select.distinct_on.iter().map(|key| lower(*key, None)).collect::<Result<_>>()?;
        }
        Ok(Ordering { places, ..ordering })
    }

    /// The operators for DISTINCT, ORDER BY and the LIMIT of `around`, with those that `before_limit` adds.
    pub(super) fn finish(
        &mut self,
        tree: &Tree,
        mut query: Query,
        mut ordering: Ordering,
        before_limit: impl FnOnce(Rel) -> Rel,
        around: &def::Query,
    ) -> Result<Query> {
        query.rel = self.apply_families(&mut ordering, query.rel, &mut query.outputs)?;
        let wrapped = self.collate_ordering(&mut ordering, &mut query.outputs)?;
        let mut query = self.sort_and_limit(tree, query, ordering, before_limit, around)?;
        for (place, ty) in wrapped {
            query.outputs[place].expr = self.exprs.uncollated(query.outputs[place].expr.clone(), &ty)?;
        }
        Ok(query)
    }

    /// Replaces the keys that have an operator family by values whose default order is the family's.
    fn apply_families(&mut self, ordering: &mut Ordering, rel: Rel, outputs: &mut [Output]) -> Result<Rel> {
        let mut computed = Computed::default();
        for (place, family) in std::mem::take(&mut ordering.families) {
            let mut written = ordering.keys[place].0.clone();
            let is_output = outputs.iter().any(|output| is_same_key(&output.expr, &written));

            // The key must come from the value that is returned, not from a second evaluation.
            if is_output && written.is_volatile() {
                let column = Expr::column(self.compute_apart(&mut computed, written.clone()), written.ty.clone());
                let uses = outputs.iter_mut().map(|output| &mut output.expr).chain(ordering.exprs());
                uses.filter(|own| is_same_key(own, &written)).for_each(|own| own.clone_from(&column));
                written = column;
            }

            let key = self.exprs.in_family(written.clone(), Some(family))?;
            ordering.derived.extend((is_output && key != written).then_some(place));
            let unique = ordering.distinct_on.iter_mut().filter(|own| is_same_key(own, &written));
            unique.for_each(|own| own.clone_from(&key));
            ordering.keys[place].0 = key;
        }
        Ok(computed.over(rel))
    }

    /// Replaces the keys that need it by sort keys. An output that DISTINCT compares, or that must not be computed a second
    /// time for its key, is paired with that key. Returns the positions and former types of those outputs.
    fn collate_ordering(&mut self, ordering: &mut Ordering, outputs: &mut [Output]) -> Result<Vec<(usize, Type)>> {
        let mut wrapped = Vec::new();
        for (place, Output { expr, .. }) in outputs.iter_mut().enumerate() {
            let is_shared = ordering.is_distinct || expr.traits != Traits::default();
            let is_key = is_shared && ordering.exprs().any(|key| is_same_key(key, expr));
            let compared = if is_key { Compared::Order } else { Compared::Equality };
            if (is_key || ordering.is_distinct) && self.exprs.string_order(&expr.ty, compared)?.is_some() {
                let paired = self.exprs.collated(expr.clone(), compared)?;
                ordering.exprs().filter(|key| is_same_key(key, expr)).for_each(|key| *key = paired.clone());
                wrapped.push((place, std::mem::replace(expr, paired).ty));
            }
        }

        for key in ordering.exprs() {
            *key = self.exprs.keyed(key.clone(), Compared::Order)?;
        }
        Ok(wrapped)
    }

    fn sort_and_limit(
        &mut self,
        tree: &Tree,
        Query { rel, mut outputs }: Query,
        ordering: Ordering,
        before_limit: impl FnOnce(Rel) -> Rel,
        around: &def::Query,
    ) -> Result<Query> {
        let (mut computed, mut keys) = (Computed::default(), Vec::<SortKey>::new());
        for (place, (expr, key)) in ordering.keys.into_iter().enumerate() {
            let is_output = ordering.derived.contains(&place) || outputs.iter().any(|output| output.expr == expr);
            if ordering.is_distinct && !is_output {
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
                let expr = self.exprs.resolve_unknown(output.expr.clone())?;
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
        if around.offset.is_some() {
            rel = self.compute_effects(rel, &mut outputs);
        }
        Ok(Query { rel: self.limit(tree, rel, around, written)?, outputs })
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

    fn limit(&mut self, tree: &Tree, rel: Rel, query: &def::Query, order: Vec<ColumnId>) -> Result<Rel> {
        if query.limit.is_none() && query.offset.is_none() {
            return Ok(rel);
        }

        let mut count = |id: Option<NodeId>, clause, absent| match id {
            Some(id) => self.in_clause(Clause::Row(clause), |binder| {
                let value = binder.expression(tree, id)?;
                binder.exprs.row_count(value, clause)
            }),
            None => Ok(Expr::constant(absent, PgType::Int8)),
        };
        let counts = vec![count(query.limit, "LIMIT", Datum::Null)?, count(query.offset, "OFFSET", Datum::Int8(0))?];
        Ok(rel.then(Node::Limit(counts, if query.with_ties { order } else { Vec::new() })))
    }
}
