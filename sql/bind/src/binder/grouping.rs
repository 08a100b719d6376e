//! GROUP BY: its keys and sets, and the rule that what stands above it uses nothing else of the rows.

use std::collections::BTreeSet;

use sql_catalog::definition::{self as def, Key, Tree};
use sql_error::stack::level;
use sql_error::{SqlError, code};
use sql_types::PgType;

use super::Binder;
use super::item::Item;
use super::order::Computed;
use super::scope::Scope;
use crate::errors::{Result, fail};
use crate::expressions::coerce::check_comparable;
use crate::expressions::columns::{Clause, Output};
use crate::expressions::literal::integer;
use crate::expressions::sort_keys::{Compared, nondeterministic};
use crate::tree::{Aggregate, ColumnId, Comparison, Expr, Node, Op, Rel};

/// PostgreSQL's limits.
const SETS_MAX: usize = 4096;
const CUBE_MAX: usize = 12;

/// What a query groups by.
pub(super) struct Grouping {
    pub keys: Computed,
    /// A plain GROUP BY has one.
    sets: Vec<Vec<ColumnId>>,
    pub is_written: bool,
    /// The select list as it was bound, and the key column of each output that is grouped by.
    outputs: Vec<(Expr, Option<ColumnId>)>,
}

impl Scope {
    pub fn is_aggregate(&self, id: ColumnId) -> bool {
        self.aggregates.iter().any(|(call, _)| *call == id) || self.groupings.iter().any(|(call, _)| *call == id)
    }
}

impl Binder<'_> {
    /// Binds clauses that have or use the grouping keys. With grouping sets, calls are kept: inlining or folding could
    /// hide a key, or make two keys equal although a set has only one of them.
    pub(super) fn over_groups<T>(&mut self, select: &def::Select, bind: impl FnOnce(&mut Self) -> T) -> T {
        let outer = (self.exprs.inlines, self.exprs.folds_costly_calls);
        if !select.group_by.iter().all(|element| matches!(element, def::Grouping::Keys(_))) {
            (self.exprs.inlines, self.exprs.folds_costly_calls) = (false, false);
        }

        let bound = bind(self);
        (self.exprs.inlines, self.exprs.folds_costly_calls) = outer;
        bound
    }

    pub(super) fn group_by(&mut self, tree: &Tree, select: &def::Select, outputs: &mut [Output]) -> Result<Grouping> {
        let is_written = !select.group_by.is_empty();
        let written = outputs.iter().filter(|_| is_written).map(|output| (output.expr.clone(), None)).collect();
        let mut grouping = Grouping { keys: Computed::default(), sets: vec![Vec::new()], is_written, outputs: written };
        for element in &select.group_by {
            let sets = self
                .in_clause(Clause::Sets("GROUP BY"), |binder| binder.sets_of(tree, element, outputs, &mut grouping))?;
            check_set_count(sets.len() * grouping.sets.len())?;
            grouping.sets =
                grouping.sets.iter().flat_map(|before| sets.iter().map(|set| [&before[..], set].concat())).collect();
        }

        if select.has_distinct_sets {
            let mut seen = BTreeSet::new();
            grouping.sets.retain(|set| seen.insert(BTreeSet::from_iter(set.iter().copied())));
        }
        Ok(grouping)
    }

    fn sets_of(
        &mut self,
        tree: &Tree,
        element: &def::Grouping,
        outputs: &mut [Output],
        grouping: &mut Grouping,
    ) -> Result<Vec<Vec<ColumnId>>> {
        let lists = match element {
            def::Grouping::Keys(keys) => std::slice::from_ref(keys),
            def::Grouping::Rollup(lists) | def::Grouping::Cube(lists) => lists,
            def::Grouping::Sets(members) => {
                let mut sets = Vec::new();
                for member in members {
                    sets.extend(level(|| self.sets_of(tree, member, outputs, grouping))?);
                    check_set_count(sets.len())?;
                }
                return Ok(sets);
            }
        };
        let set = |keys: &Vec<Key>| keys.iter().map(|key| self.group_key(tree, *key, outputs, grouping)).collect();
        let lists: Vec<Vec<ColumnId>> = lists.iter().map(set).collect::<Result<_>>()?;

        let subset = |bits: usize| {
            lists.iter().enumerate().filter(|(at, _)| bits >> at & 1 == 0).flat_map(|(_, list)| list.clone()).collect()
        };
        Ok(match element {
            def::Grouping::Rollup(_) => (0..=lists.len()).rev().map(|count| lists[..count].concat()).collect(),
            def::Grouping::Cube(_) if lists.len() > CUBE_MAX => {
                return fail(code::TOO_MANY_COLUMNS, "CUBE is limited to 12 elements");
            }
            def::Grouping::Cube(_) => (0..1 << lists.len()).map(subset).collect(),
            _ => lists,
        })
    }

    fn group_key(
        &mut self,
        tree: &Tree,
        key: Key,
        outputs: &mut [Output],
        grouping: &mut Grouping,
    ) -> Result<ColumnId> {
        let (key, place) = self.key_expr(tree, key, outputs)?;
        let scope = self.scope();
        if key.uses(|id| scope.is_aggregate(id)) {
            return fail(code::GROUPING_ERROR, "aggregate functions are not allowed in GROUP BY");
        }
        if key.uses(|id| scope.windows.iter().any(|(call, _)| *call == id)) {
            return fail(code::WINDOWING_ERROR, "window functions are not allowed in GROUP BY");
        }
        check_comparable(&key.ty, "equality")?;
        if key.as_const().is_none() {
            let key = self.exprs.collated(key, Compared::Equality)?;
            let place = place.filter(|_| key.ty.base != PgType::Collated);
            return Ok(self.key_column(key, place, outputs, grouping));
        }

        // Of all equal constants only the one that is grouped by is NULL outside of its sets.
        let keys = &mut grouping.keys;
        let first = outputs.iter().position(|output| output.expr == key);
        let own_output = place.or(first.filter(|_| keys.find(&key).is_none()));
        let Some(place) = own_output else { return Ok(self.compute(keys, key)) };
        let id = self.compute_apart(keys, key);
        outputs[place].expr = self.column(id);
        Ok(id)
    }

    /// Outputs with the same expression are separate keys, since a grouping set may have only one of them. An expression
    /// names the first.
    fn key_column(
        &mut self,
        key: Expr,
        place: Option<usize>,
        outputs: &mut [Output],
        grouping: &mut Grouping,
    ) -> ColumnId {
        let id = self.compute(&mut grouping.keys, key.clone());
        let Some(place) = place.or_else(|| grouping.outputs.iter().position(|(output, _)| *output == key)) else {
            return id;
        };
        if let Some(own) = grouping.outputs[place].1 {
            return own;
        }

        let is_taken = grouping.outputs.iter().any(|(_, own)| *own == Some(id));
        let own = if is_taken { self.compute_apart(&mut grouping.keys, key) } else { id };
        if is_taken {
            outputs[place].expr = self.column(own);
        }
        grouping.outputs[place].1 = Some(own);
        own
    }

    /// Makes an expression over rows one over groups. `later` are the columns that operators above the groups add.
    pub(super) fn regroup(&mut self, expr: &mut Expr, grouping: &mut Grouping, later: &[ColumnId]) -> Result<()> {
        if let Some(id) = grouping.keys.find(expr).filter(|_| expr.as_const().is_none()) {
            *expr = Expr::column(id, expr.ty.clone());
            return Ok(());
        }
        if let Some(id) = grouping.keys.find_collated(expr) {
            *expr = self.exprs.uncollated(self.column(id), &expr.ty)?;
            return Ok(());
        }
        let used = match &expr.op {
            Op::Column(id) => std::slice::from_ref(id),
            Op::Subquery(subquery) => &subquery.outer,
            _ => &[],
        };
        for id in used.iter().copied().filter(|id| !later.contains(id)) {
            if self.exprs.columns[id].depth == self.depth()
                && !self.scope().is_aggregate(id)
                && !grouping.keys.ids().contains(&id)
            {
                self.add_dependent(id, grouping)?;
            }
        }
        expr.args.iter_mut().try_for_each(|arg| level(|| self.regroup(arg, grouping, later)))
    }

    /// A column of a table whose primary key is grouped by has one value in each group: it is as good as a key.
    fn add_dependent(&mut self, id: ColumnId, grouping: &mut Grouping) -> Result<()> {
        let items = &self.scopes[self.depth()].items;
        let found = items.iter().find_map(|item| {
            Some((item, item.columns.iter().chain(&item.hidden).find(|column| column.expr.as_column() == Some(id))?))
        });
        let is_grouped = |key: &ColumnId| {
            let column = self.column(*key);
            let own = self.exprs.collated(column, Compared::Equality).ok().and_then(|own| grouping.keys.find(&own));
            grouping.sets.iter().all(|set| set.contains(key) || own.is_some_and(|own| set.contains(&own)))
        };
        let name = match found {
            Some((item, _)) if self.declared_key(item, id).is_some_and(|key| key.iter().all(is_grouped)) => {
                self.grouped_tables.extend(item.relation.filter(|id| *id >= sql_catalog::FIRST_USER_ID));
                None
            }
            Some((item, column)) => Some(format!("{}.{}", item.name.as_deref().unwrap_or("unnamed"), column.name)),
            // It is part of a whole row, whose other columns are looked at too.
            None if items.iter().any(|item| item.is_present == Some(id)) => None,
            None => Some("?column?".to_owned()),
        };
        if name.is_some() && grouping.keys.find_collated(&self.column(id)).is_some() {
            return Err(nondeterministic("a grouping column that a subquery uses"));
        }
        if let Some(name) = name {
            let message =
                format!("column \"{name}\" must appear in the GROUP BY clause or be used in an aggregate function");
            return fail(code::GROUPING_ERROR, message);
        }
        self.compute(&mut grouping.keys, self.column(id));
        grouping.sets.iter_mut().for_each(|set| set.push(id));
        Ok(())
    }

    /// The columns of an item's immediate primary key, without an implicit region. `id` is any column of the item.
    fn declared_key(&self, item: &Item, id: ColumnId) -> Option<Vec<ColumnId>> {
        let table = self.exprs.columns[id].origin.as_ref().map(|(table, _)| table);
        let implicit = table.map_or(0, |table| table.primary.implicit_columns);
        let stored_key = item.key.get(implicit..).filter(|key| !key.is_empty())?;

        let secondary = table.and_then(|table| {
            table.primary_constraint().filter(|index| {
                index.is_secondary_primary
                    && index.deferrability.is_immediate()
                    && self.context.catalog.is_index_valid(table, index)
            })
        });
        let Some(index) = secondary else { return Some(stored_key.to_vec()) };

        let stored_id =
            |id: &ColumnId| self.exprs.columns[*id].origin.as_ref().map(|(table, at)| table.columns[*at].id);
        let columns = item.columns.iter().chain(&item.hidden).filter_map(|column| column.expr.as_column());
        index.declared_column_ids().map(|wanted| columns.clone().find(|id| stored_id(id) == Some(wanted))).collect()
    }

    /// The operators that make the groups.
    pub(super) fn aggregate(&mut self, rel: Rel, Grouping { keys, sets, .. }: Grouping) -> Result<Rel> {
        // Those aggregates read their direct arguments from the input rows, where no key is replaced by NULL.
        let direct = std::mem::take(&mut self.scope().hypothetical_columns);
        for (id, key) in keys.ids().iter().zip(keys.exprs()) {
            if key.uses(|used| direct.contains(&used)) && !sets.iter().all(|set| set.contains(id)) {
                return Err(SqlError::unsupported(
                    "a hypothetical-set aggregate of a column that a grouping set omits",
                ));
            }
        }

        let which = (sets.len() > 1).then(|| self.new_column(PgType::Int4));
        let mut masks = Vec::new();
        for (id, args) in std::mem::take(&mut self.scope().groupings) {
            let Some(asked) =
                args.iter().map(|arg| keys.find(arg).or_else(|| keys.find_collated(arg))).collect::<Option<Vec<_>>>()
            else {
                let message = "arguments to GROUPING must be grouping expressions of the associated query level";
                return fail(code::GROUPING_ERROR, message);
            };
            let arm = |(place, set): (i32, &Vec<ColumnId>)| {
                let is_it = Expr::test(Op::Compare(Comparison::Equal), vec![self.column(which?), integer(place)]);
                Some([is_it, integer(asked.iter().fold(0, |mask, key| mask << 1 | i32::from(!set.contains(key))))])
            };
            let arms = (0..).zip(&sets).filter_map(arm).flatten().chain([integer(0)]);
            masks.push((id, Expr::new(Op::Case, arms.collect(), PgType::Int4)));
        }
        let mut calls = std::mem::take(&mut self.scope().aggregates);
        let rel = calls.iter_mut().fold(rel, |rel, (_, call)| self.share_sorted_arguments(rel, call));
        let aggregate = Aggregate { keys: keys.ids(), sets: which.map(|which| (which, sets)), calls };
        Ok(keys.over(rel).then(Node::Aggregate(Box::new(aggregate))).map(masks))
    }
}

fn check_set_count(count: usize) -> Result<()> {
    if count > SETS_MAX {
        return fail(code::STATEMENT_TOO_COMPLEX, format!("too many grouping sets present (maximum {SETS_MAX})"));
    }
    Ok(())
}
