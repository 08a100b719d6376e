//! Flattens nested joins into items and the conditions between them.
//!
//! The right side of a left, semi or anti join is one item, which acts on each row of the others by itself. Like a LATERAL
//! item, it can therefore be joined at any time after the items that it refers to.

use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Columns, Comparison, Expr, JoinKind, Op, Traits};
use sql_error::stack::level;

use super::equalities::{Constants, Owners, add_known_values, add_transitive};
use crate::logical::LogicalNode;
use crate::logical::conditions::{as_hint, conjuncts, has_fallible_constant, implied, is_leakproof, may_fail, take};
use crate::physical::access::inclusive;
use crate::physical::facts::Facts;
use crate::physical::memo::Group;
use crate::physical::order::plain_column;
use crate::physical::search::Search;
use crate::physical::search::probe::{key_side, may_be_endless, put_selection_first};

/// A set of items, one bit for each. Joins that do not fit remain nested in an item.
pub(super) type ItemSet = u64;

/// One input of the joins.
pub(super) struct Item<'a> {
    pub group: &'a Group,
    /// The join whose right side it is.
    pub kind: JoinKind,
    /// The conditions that all its plans test.
    pub local: Vec<Expr>,
    /// The other conditions of a left, semi or anti join.
    pub on: Vec<Expr>,
    pub volatile: Vec<Expr>,
    /// The items that must be joined before it.
    pub needs: ItemSet,
    /// It is planned as a correlated subquery: it is lateral, or its conditions may fail for rows without a partner.
    pub is_dependent: bool,
    /// Set if a semi join may instead be an inner join with the distinct values of these keys.
    pub distinct_keys: Option<Vec<(ColumnId, Expr)>>,
}

/// A condition that all rows of the result satisfy.
pub(super) struct Condition {
    pub expr: Expr,
    pub needs: ItemSet,
    /// Set if it equates two of several equal columns.
    class: Option<ColumnId>,
    /// It may fail, so it also needs the semi and anti joins that filter its items.
    pub is_guarded: bool,
}

#[derive(Default)]
pub(super) struct Graph<'a> {
    pub items: Vec<Item<'a>>,
    pub conditions: Vec<Condition>,
    /// Conditions that cost as much as a join. They wait for the joins that do not add rows.
    pub costly: Vec<Condition>,
    /// Conditions that are tested after all joins.
    pub volatile: Vec<Expr>,
    /// It uses outer columns, so it probably runs many times.
    pub is_correlated: bool,
    /// An item is a recursive query.
    pub may_be_endless: bool,
    /// Its semi and anti joins must read their left rows one by one, and keep their order.
    pub keeps_filtered_order: bool,
    owners: Owners,
}

impl<'a> Graph<'a> {
    /// The joins at the top of `group`, with additional conditions on their result.
    pub fn new(search: &Search<'_>, group: &'a Group, facts: &Facts, mut above: Vec<Expr>, is_unordered: bool) -> Self {
        let mut graph = Graph::default();
        let mut conditions = Vec::new();
        graph.gather(group, &mut conditions, &mut (ItemSet::BITS - 1));
        graph.is_correlated = !group.outer().is_empty() || above.iter().any(|condition| group.is_correlated(condition));
        graph.may_be_endless = graph.items.iter().any(|item| may_be_endless(item.group));

        conditions.append(&mut above);
        (graph.volatile, conditions) = conjuncts(conditions);
        if Shortcut::Simplification.is_enabled() {
            conditions.extend(graph.restrictions(&conditions));
        }
        conditions.retain(|test| as_hint(test).is_none() || graph.owners_of(&test.columns()).is_power_of_two());
        let is_open = |id: ColumnId| {
            let item = graph.owners.get(&id).map(|owner| &graph.items[*owner]);
            item.is_some_and(|item| item.kind == JoinKind::Inner && item.group.facts().value_of(id).is_none())
        };
        let semi_joins = graph.items.iter().filter(|item| item.kind == JoinKind::Semi);
        add_known_values(&mut conditions, &Vec::from_iter(semi_joins.flat_map(|item| &item.on)), facts, is_open);
        let constants = Constants::propagate(&mut conditions, &graph.owners);
        conditions = conjuncts(conditions).1;

        graph.costly = take(&mut conditions, is_costly).into_iter().map(|expr| graph.condition(expr, None)).collect();
        graph.add_conditions(conditions);
        (0..graph.items.len()).for_each(|position| graph.place_conditions(position, &constants));
        (0..graph.items.len()).for_each(|position| graph.guard_with(position));

        // A filter by EXISTS keeps the order of a sorted subquery, and evaluates no more of its input than is fetched.
        let only_filters = graph.items.iter().skip(1).all(|item| item.is_test() || item.kind == JoinKind::Left);
        let is_fixed = |item: &Item<'_>| {
            let group = item.group;
            group.traits.has(Traits::VOLATILE)
                || (!item.is_test()
                    && ((only_filters && item.kind == JoinKind::Inner && !is_unordered && has_visible_order(group))
                        || may_be_endless(group)))
        };
        graph.keeps_filtered_order = graph.items.iter().any(is_fixed);
        let has_semi_join = graph.items.iter().any(|item| item.kind == JoinKind::Semi);
        if has_semi_join && !graph.keeps_filtered_order && Shortcut::ReversedSemiJoins.is_taken() {
            (0..graph.items.len()).for_each(|position| graph.allow_driving(search, position));
        }
        graph
    }

    /// The set of all items.
    pub fn all(&self) -> ItemSet {
        ItemSet::MAX >> (ItemSet::BITS as usize - self.items.len())
    }

    /// The positions of the conditions that a join tests, if each of `tested` has tested its own.
    pub fn ready(&self, joined: ItemSet, tested: &[ItemSet]) -> Vec<usize> {
        let mut classes = Columns::new();
        let is_ready = |position: &usize| {
            let Condition { needs, class, .. } = &self.conditions[*position];
            needs & !joined == 0
                && tested.iter().all(|side| needs & !side != 0)
                && class.is_none_or(|class| classes.insert(class))
        };
        (0..self.conditions.len()).filter(is_ready).collect()
    }

    pub fn exprs(&self, positions: &[usize]) -> Vec<Expr> {
        positions.iter().map(|position| self.conditions[*position].expr.clone()).collect()
    }

    fn gather(&mut self, group: &'a Group, all: &mut Vec<Expr>, joins_left: &mut u32) {
        let is_stable = |conditions: &[Expr]| !conditions.iter().any(Expr::is_volatile);
        match &group.node {
            LogicalNode::Filter { conditions } if is_stable(conditions) => {
                level(|| self.gather(&group.inputs[0], all, joins_left));
                all.extend_from_slice(conditions);
            }
            LogicalNode::Join { kind: JoinKind::Inner, on }
                if *joins_left > 0 && (is_stable(on) || self.items.is_empty()) =>
            {
                *joins_left -= 1;
                group.inputs.iter().for_each(|input| level(|| self.gather(input, all, joins_left)));
                all.extend_from_slice(on);
            }
            LogicalNode::Join { kind: kind @ (JoinKind::Left | JoinKind::Semi | JoinKind::Anti), on }
                if *joins_left > 0 =>
            {
                *joins_left -= 1;
                level(|| self.gather(&group.inputs[0], all, joins_left));
                self.add_item(&group.inputs[1], *kind, on.clone());
            }
            _ => self.add_item(group, JoinKind::Inner, Vec::new()),
        }
    }

    fn add_item(&mut self, group: &'a Group, kind: JoinKind, on: Vec<Expr>) {
        let (volatile, on) = conjuncts(on);
        let needs = self.owners_of(group.outer());
        let mut item =
            Item { group, kind, local: Vec::new(), on, volatile, needs, is_dependent: needs != 0, distinct_keys: None };
        item.is_dependent |=
            item.is_test() && item.on.iter().any(|on| may_fail(on) && !is_leakproof(on, group.defined()));

        // An earlier EXISTS may guard a later one.
        if item.is_test() && (item.is_dependent || item.on.iter().any(may_fail)) {
            let tests = self.items.iter().enumerate().filter(|(_, earlier)| earlier.is_test());
            tests.for_each(|(position, _)| item.needs |= 1 << position);
        }

        // The ON clause may guard the conditions that were pushed out of it.
        while let LogicalNode::Filter { conditions } = &item.group.node
            && !conditions.iter().any(Expr::is_volatile)
        {
            item.on.splice(..0, conjuncts(conditions.clone()).1);
            item.group = &item.group.inputs[0];
        }
        self.owners.extend(group.defined().iter().map(|id| (*id, self.items.len())));
        self.items.push(item);
    }

    fn owners_of(&self, columns: &Columns) -> ItemSet {
        columns.iter().filter_map(|id| self.owners.get(id)).fold(0, |set, position| set | 1 << position)
    }

    fn condition(&self, expr: Expr, class: Option<ColumnId>) -> Condition {
        Condition { needs: self.owners_of(&expr.columns()), expr, class, is_guarded: false }
    }

    /// The conditions on single items that follow from ORs and row comparisons. DataFusion has derived those of plain ORs over
    /// plain joins.
    fn restrictions(&self, conditions: &[Expr]) -> Vec<Expr> {
        let mut derived = Vec::new();
        let has_lateral = self.items.iter().any(|item| item.is_dependent && !item.is_test());
        let was_withheld = |or: &Expr| {
            (has_lateral && !has_fallible_constant(or))
                || or.traits.has(Traits::SUBQUERY)
                || !is_leakproof(or, &or.columns())
        };
        for or in conditions.iter().filter(|or| or.op == Op::Or && was_withheld(or)) {
            let is_open = |item: &&Item<'_>| item.kind == JoinKind::Inner && !item.group.traits.has(Traits::VOLATILE);
            let inner = self.items.iter().filter(is_open);
            derived.extend(inner.filter_map(|item| implied(or, item.group.defined())));
        }
        derived.extend(conditions.iter().filter_map(|condition| self.leading_bound(condition)));
        conjuncts(derived).1.into_iter().filter(|condition| !conditions.contains(condition)).collect()
    }

    /// The bound `a.x >= $1`, which follows from `(a.x, b.y) > ($1, $2)`.
    fn leading_bound(&self, condition: &Expr) -> Option<Expr> {
        let (Op::CompareRows(by), [key, value, ..]) = (&condition.op, &condition.args[..]) else { return None };
        let spans_items = self.owners_of(&condition.columns()).count_ones() > 1;
        let item = &self.items[*self.owners.get(&plain_column(key)?)?];
        let applies =
            spans_items && !item.group.traits.has(Traits::VOLATILE) && matches!(value.op, Op::Const(_) | Op::Param(_));
        applies.then(|| Expr::test(Op::Compare(inclusive(*by)), vec![key.clone(), value.clone()]))
    }

    fn add_conditions(&mut self, mut exprs: Vec<Expr>) {
        let inner_owner = |id| self.owners.get(&id).copied().filter(|owner| self.items[*owner].kind == JoinKind::Inner);
        let classes = add_transitive(&mut exprs, inner_owner);
        let conditions =
            exprs.into_iter().enumerate().map(|(at, expr)| self.condition(expr, classes.get(&at).copied()));
        self.conditions = conditions.collect();

        // A join takes the first equality of each class. Those of a composite key go first, to be estimated together.
        let pairs = Vec::from_iter(self.conditions.iter().map(|condition| condition.needs));
        self.conditions.sort_by_cached_key(|Condition { needs, class, .. }| {
            std::cmp::Reverse(class.map(|_| pairs.iter().filter(|pair| *pair == needs).count()))
        });
    }

    /// Finds an item's local conditions, and the items that its ON clause needs.
    fn place_conditions(&mut self, position: usize, constants: &Constants) {
        let Item { group, kind, is_dependent, .. } = self.items[position];
        let own: ItemSet = 1 << position;
        let mut on = std::mem::take(&mut self.items[position].on);
        let used = on.iter().chain(&self.items[position].volatile).flat_map(Expr::columns).collect();
        self.items[position].needs |= self.owners_of(&used) & !own;

        if kind == JoinKind::Inner {
            on.extend(
                self.conditions.extract_if(.., |condition| condition.needs == own).map(|condition| condition.expr),
            );
        } else if !is_dependent && constants.substitute(&mut on, &self.owners, Some(position)) {
            on = conjuncts(on).1;
        }

        // A comparison with an enclosing query's column stays with the item's own conditions if it may guard one of them.
        let needs_guards = on.iter().any(|condition| !group.is_correlated(condition) && may_fail(condition));
        let is_foreign = |id: ColumnId| self.owners.get(&id).map_or(!needs_guards, |owner| *owner != position);
        let mut local = take(&mut on, |condition| is_dependent || !condition.uses(is_foreign));
        put_selection_first(&mut local, group.defined());
        self.items[position].local = local;

        match kind {
            JoinKind::Inner => self.conditions.extend(on.into_iter().map(|expr| Condition {
                expr,
                needs: own,
                class: None,
                is_guarded: false,
            })),
            _ => self.items[position].on = on,
        }
    }

    /// A semi or anti join on one item is a filter of that item. Joins that may fail for its rows wait for the filter.
    fn guard_with(&mut self, position: usize) {
        let guard = &self.items[position];
        let filtered = guard.needs;
        if !guard.is_test() || !filtered.is_power_of_two() || guard.is_dependent || guard.on.iter().any(may_fail) {
            return;
        }

        let columns = self.items[filtered.trailing_zeros() as usize].group.defined();
        let is_unsafe = |expr: &Expr| may_fail(expr) && !is_leakproof(expr, columns);
        for condition in &mut self.conditions {
            if condition.needs & filtered != 0 && condition.needs != filtered && is_unsafe(&condition.expr) {
                condition.needs |= 1 << position;
                condition.is_guarded = true;
            }
        }
        for item in self.items.iter_mut().filter(|item| item.needs & filtered != 0) {
            let is_unsafe_within =
                item.is_dependent && (item.local.iter().any(is_unsafe) || item.group.any_expr(is_unsafe));
            if is_unsafe_within || item.on.iter().any(is_unsafe) {
                item.needs |= 1 << position;
            }
        }
    }

    /// Lets the right side of a semi join come first, if only equalities relate it to the other items.
    fn allow_driving(&mut self, search: &Search<'_>, position: usize) {
        let item = &self.items[position];
        if item.kind != JoinKind::Semi || item.is_dependent || !item.volatile.is_empty() {
            return;
        }

        let defined = item.group.defined();
        let mut keys = Vec::new();
        let mut on = item.on.clone();
        for condition in on.iter_mut().filter(|condition| condition.uses(|id| defined.contains(&id))) {
            let Some(side) = key_side(condition, defined) else { return };
            let key = &mut condition.args[side];
            keys.push(match plain_column(key) {
                Some(id) => (id, Expr::column(id, search.context.ty(id))),
                None => {
                    let id = search.context.new_column(key.ty.clone());
                    (id, std::mem::replace(key, Expr::column(id, key.ty.clone())))
                }
            });
        }

        if !keys.is_empty() {
            for expr in on {
                let needs = self.owners_of(&expr.columns()) | 1 << position;
                self.conditions.push(Condition { expr, needs, class: None, is_guarded: false });
            }
            self.items[position].distinct_keys = Some(keys);
        }
    }
}

impl Item<'_> {
    /// Whether only the existence of a match matters.
    pub fn is_test(&self) -> bool {
        matches!(self.kind, JoinKind::Semi | JoinKind::Anti)
    }
}

/// Whether a reader may rely on the order of a subquery. The order of a window's partitions is an accident.
fn has_visible_order(group: &Group) -> bool {
    let spine = std::iter::successors(Some(group), |group| group.inputs.first());
    let mut above_sort = spine.take_while(|group| !matches!(group.node, LogicalNode::Sort { .. }));
    group.is_sorted()
        && !above_sort.any(|group| matches!(&group.node, LogicalNode::Window(window) if !window.partition.is_empty()))
}

/// Whether a condition is a NOT IN, or has a correlated subquery that cannot serve as a join key.
fn is_costly(condition: &Expr) -> bool {
    let mut is_correlated = false;
    condition.walk(&mut |part| is_correlated |= matches!(&part.op, Op::Subquery(query) if !query.outer.is_empty()));

    let is_not_in =
        condition.op == Op::Not && matches!(condition.args[0].op, Op::Subquery(_)) && condition.uses(|_| true);
    is_not_in || (is_correlated && condition.op != Op::Compare(Comparison::Equal))
}
