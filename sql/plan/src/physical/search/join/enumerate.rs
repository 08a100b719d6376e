//! Searches for the cheapest join tree.
//!
//! A greedy order continues from each start with the item that multiplies the rows least. If the best of those is expensive,
//! dynamic programming looks for a better tree, which may be bushy. Under a limit, only a fraction of the start's rows is
//! read and joined, but hash tables are built whole.
//!
//! Source: Selinger and others, "Access Path Selection in a Relational Database Management System" (1979).

use std::collections::BTreeSet;
use std::rc::Rc;

use shortcuts::Shortcut;
use sql_bind::tree::{Comparison, Op, Traits};
use sql_error::checkpoint;

use super::graph::ItemSet;
use super::inputs::{Inputs, SideEstimate};
use crate::physical::estimate::cost::{self, JOINED_ROW};
use crate::physical::estimate::{ROWS_MAX, TABLE_ROWS};

/// Larger joins get a greedy order, from one of their cheapest starts.
const SEARCHED_ITEMS_MAX: usize = 14;
const LARGE_JOIN_STARTS: usize = 2;

/// A cheaper tree takes less time to run than to improve.
const SEARCHED_COST_MIN: f64 = 1_000.0;

/// The number of trees of each size that the search extends.
const SEARCHED_TREES_MAX: usize = 64;

/// For up to this many rows, an index is likely to be faster than reading a table of unknown size.
const UNANALYZED_LOOKUPS_MAX: f64 = 1_000.0;

/// A hash join that keeps an order cannot run in batches, and is this much slower.
const ORDERED_HASH_FACTOR: f64 = 8.0;

/// Matching rows are rarely spread evenly, so a limit is assumed to need this many times their share of the input.
const LIMIT_MARGIN: f64 = 2.0;

/// Below a limit, this many times as many lookups count as cheap, because their number is estimated pessimistically.
const LIMITED_LOOKUPS_FACTOR: f64 = 4.0;

/// The chance to skip a cheaper side does not affect the order.
const SKIPPED_COST_MIN: f64 = 100.0;

/// The number of runs that are assumed to share the hash tables of a correlated join.
const CORRELATED_RUNS: f64 = 10.0;

/// The result of the search.
pub(super) struct Choice {
    pub tree: Rc<Tree>,
    /// The fraction of its rows that is likely to be fetched.
    pub fraction: f64,
}

/// A way to join some of the items.
pub(super) struct Tree {
    pub shape: Shape,
    pub items: ItemSet,
    pub rows: f64,
    /// The cost of the fetched rows, of all rows, and of its hash tables.
    pub cost: f64,
    pub total: f64,
    pub shared: f64,
}

pub(super) enum Shape {
    /// A position in [`Inputs::starts`].
    Start(usize),
    Join {
        left: Rc<Tree>,
        right: Right,
        is_hashed: bool,
    },
}

pub(super) enum Right {
    /// A position in [`Inputs::sides`].
    Side(usize),
    Tree(Rc<Tree>),
}

pub(super) fn cheapest(inputs: &mut Inputs<'_>) -> Choice {
    let wanted = inputs.required.wanted_rows() * LIMIT_MARGIN;
    let graph = inputs.graph;
    let passing = inputs.search.estimator.selectivity(graph.costly.iter().map(|condition| &condition.expr));
    let may_search = (3..=SEARCHED_ITEMS_MAX).contains(&graph.items.len()) && inputs.search.may_explore();

    let mut enumerator = Enumerator { inputs, fraction: 1.0 };
    let mut tree = enumerator.best_greedy();
    if wanted < tree.rows * passing {
        enumerator.fraction = wanted / (tree.rows * passing);
        tree = enumerator.best_greedy();
    }

    if may_search && Shortcut::JoinOrderSearch.is_taken_if(tree.cost >= SEARCHED_COST_MIN) {
        tree = enumerator.search(enumerator.weight(&tree)).unwrap_or(tree);
    }
    Choice { tree, fraction: enumerator.fraction }
}

struct Enumerator<'a, 'b> {
    inputs: &'a mut Inputs<'b>,
    fraction: f64,
}

impl Enumerator<'_, '_> {
    /// The measure by which trees are compared.
    fn weight(&self, tree: &Tree) -> f64 {
        let runs = if self.inputs.graph.is_correlated { CORRELATED_RUNS } else { 1.0 };
        tree.cost - tree.shared.min(tree.cost) * (1.0 - runs.recip())
    }

    /// The trees of one item, cheapest first.
    fn starts(&self) -> Vec<Rc<Tree>> {
        let mut trees = Vec::from_iter(self.inputs.starts.iter().enumerate().map(|(position, start)| {
            let rows = start.rows.max(1.0);
            let total = start.cost.total + rows * JOINED_ROW;
            let cost = start.cost.startup + (total - start.cost.startup) * self.fraction.max(rows.recip());
            Rc::new(Tree {
                shape: Shape::Start(position),
                items: 1 << start.item,
                rows,
                cost,
                total,
                shared: start.cost.shared,
            })
        }));
        trees.sort_by(|one, other| self.weight(one).total_cmp(&self.weight(other)));
        trees
    }

    fn best_greedy(&mut self) -> Rc<Tree> {
        let is_large = self.inputs.graph.items.len() > SEARCHED_ITEMS_MAX;
        let mut best: Option<Rc<Tree>> = None;
        for (tried, start) in self.starts().into_iter().enumerate() {
            if is_large && tried >= LARGE_JOIN_STARTS && best.is_some() {
                break;
            }
            best = self.greedy(start, best.as_ref().map(|best| self.weight(best))).or(best);
        }
        best.expect("any inner item without dependencies can start a join")
    }

    /// Completes a tree, unless it reaches the weight `bound`.
    fn greedy(&mut self, mut tree: Rc<Tree>, bound: Option<f64>) -> Option<Rc<Tree>> {
        while bound.is_none_or(|bound| self.weight(&tree) < bound) {
            if tree.items == self.inputs.graph.all() {
                return Some(tree);
            }

            let sides = self.next_sides(&tree).into_iter();
            let (side, estimate) = sides.min_by(|(_, one), (_, other)| {
                is_product(one).cmp(&is_product(other)).then(one.fanout.total_cmp(&other.fanout))
            })?;
            tree = Rc::new(self.join(&tree, Right::Side(side), &estimate));
        }
        None
    }

    /// Extends the cheapest tree for each set of items. Returns a tree that weighs less than `bound`, if it finds one.
    fn search(&mut self, bound: f64) -> Option<Rc<Tree>> {
        let graph = self.inputs.graph;
        let has_effects =
            graph.items.iter().any(|item| item.group.traits.has(Traits::VOLATILE) || !item.volatile.is_empty());
        let may_be_bushy = !graph.is_correlated && !graph.may_be_endless && !has_effects;

        let mut by_size = vec![self.starts()];
        by_size[0].retain(|start| self.weight(start) < bound);
        for _ in 1..graph.items.len() {
            let mut trees = Vec::new();
            for left in by_size.last()? {
                let sides = self.next_sides(left).into_iter();
                trees.extend(sides.map(|(side, estimate)| self.join(left, Right::Side(side), &estimate)));
            }
            for (lefts, rights) in by_size.iter().zip(by_size.iter().rev()).filter(|_| may_be_bushy) {
                let pairs = lefts.iter().flat_map(|left| rights.iter().map(move |right| (left, right)));
                let pairs =
                    pairs.filter(|(left, right)| left.items & right.items == 0 && left.cost + right.total < bound);
                trees.extend(pairs.filter_map(|(left, right)| self.join_trees(left, right)));
            }

            let mut sets = BTreeSet::new();
            trees.retain(|tree| self.weight(tree) < bound);
            trees.sort_by(|one, other| self.weight(one).total_cmp(&self.weight(other)));
            trees.retain(|tree| sets.insert(tree.items));
            by_size.push(trees.into_iter().take(SEARCHED_TREES_MAX).map(Rc::new).collect());
        }
        by_size.pop()?.pop()
    }

    /// The items that can be joined to a tree, as positions in [`Inputs::sides`].
    fn next_sides(&mut self, left: &Tree) -> Vec<(usize, SideEstimate)> {
        checkpoint::step();
        let leading = self.inputs.leading & !left.items;
        let allowed: ItemSet = if leading == 0 { !left.items } else { 1 << leading.trailing_zeros() };

        let mut sides = Vec::new();
        for (position, item) in self.inputs.graph.items.iter().enumerate() {
            if allowed & 1 << position != 0 && item.needs & !left.items == 0 {
                let side = self.inputs.side(position, left.items);
                sides.push((side, self.inputs.sides[side].estimate));
            }
        }

        // Reversing a semi join pays only if its keys lead into an index.
        sides.retain(|(_, estimate)| !self.is_reversed(left) || (estimate.lookup.is_some() && estimate.is_connected));
        sides
    }

    /// Whether a tree is just the right side of a semi join.
    fn is_reversed(&self, tree: &Tree) -> bool {
        matches!(tree.shape, Shape::Start(start) if self.inputs.graph.items[self.inputs.starts[start].item].is_test())
    }

    /// A hash join of two trees, if an equality relates them.
    fn join_trees(&self, left: &Rc<Tree>, right: &Rc<Tree>) -> Option<Tree> {
        if matches!(right.shape, Shape::Start(_)) || self.is_reversed(left) {
            return None;
        }

        let Inputs { graph, search, .. } = &*self.inputs;
        let ready = graph.ready(left.items | right.items, &[left.items, right.items]);
        let conditions = ready.iter().map(|position| &graph.conditions[*position].expr);
        let keys = conditions.clone().filter(|condition| condition.op == Op::Compare(Comparison::Equal));
        // Unlike a table, a tree has no lookups to fall back on if a guess is wrong.
        keys.clone().find(|key| search.estimator.has_statistics(key))?;

        let joined = right.rows * search.estimator.selectivity(conditions);
        let estimate = SideEstimate {
            joined,
            fanout: joined,
            lookup: None,
            hash_table: Some(cost::of_hash_table(right.total, right.rows)),
            compared: right.rows * search.estimator.selectivity(keys),
            is_analyzed: true,
            is_connected: true,
        };
        Some(self.join(left, Right::Tree(right.clone()), &estimate))
    }

    fn join(&self, left: &Rc<Tree>, right: Right, side: &SideEstimate) -> Tree {
        let rows = (left.rows * side.fanout).clamp(1.0, ROWS_MAX);
        let (cost, is_hashed) = self.method(side, (left.rows * self.fraction).max(1.0));
        let (total, _) = self.method(side, left.rows);
        // A side is not read if no row reaches it, so the cheaper of two unrelated sides should come first.
        let may_be_skipped = side.is_analyzed && !side.is_connected && cost > SKIPPED_COST_MIN;
        let cost = if may_be_skipped { cost * -(-left.rows).exp_m1() } else { cost };
        let items = match &right {
            Right::Side(side) => 1 << self.inputs.sides[*side].item,
            Right::Tree(tree) => tree.items,
        };

        Tree {
            items: left.items | items,
            rows,
            cost: left.cost + cost + rows * self.fraction * JOINED_ROW,
            total: left.total + total + rows * JOINED_ROW,
            shared: left.shared + side.lookup.map(|lookup| lookup.shared).or(side.hash_table).unwrap_or(0.0),
            shape: Shape::Join { left: left.clone(), right, is_hashed },
        }
    }

    /// The cost of finding the matches of so many rows, and whether a hash table is the way.
    fn method(&self, side: &SideEstimate, rows: f64) -> (f64, bool) {
        let factor = if self.inputs.required.order.is_empty() { 1.0 } else { ORDERED_HASH_FACTOR };
        let hashed = side.hash_table.map_or(f64::INFINITY, |table| factor * (table + rows * side.compared.max(1.0)));
        let Some(lookup) = side.lookup else { return (hashed, true) };

        let parts = if self.fraction < 1.0 { LIMITED_LOOKUPS_FACTOR } else { 1.0 };
        let looked_up = cost::of_lookups(lookup, rows / parts) * parts - lookup.shared * (parts - 1.0);
        match side.is_analyzed {
            true => (looked_up.min(hashed), hashed < looked_up),
            false => (looked_up.min(hashed.max(TABLE_ROWS)), hashed.is_finite() && rows > UNANALYZED_LOOKUPS_MAX),
        }
    }
}

/// Whether a side multiplies the rows without any relation to them.
fn is_product(side: &SideEstimate) -> bool {
    !side.is_connected && side.fanout > 1.0
}
