//! Searches for the cheapest join order.
//!
//! A greedy chain starts with the fewest rows, and continues with the item that multiplies them least. With statistics, each
//! item is tried as the first. If the best of those chains is expensive, dynamic programming looks for a better one.
//!
//! Source: Selinger and others, "Access Path Selection in a Relational Database Management System" (1979).

use std::collections::BTreeSet;

use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Columns, Comparison, Expr, Op, SubqueryKind};
use sql_catalog::IndexColumn;

use super::{Item, Waiting};
use crate::estimate::{Analyzed, EQUAL_ROWS, INDEXED_ROWS, LOOKUP_COST, OTHER};
use crate::rules::access;
use crate::rules::indexes::{is_system_key, scan_below};

/// The next item is chosen among this many of those written first, so that thousands of joins are planned in time.
pub(super) const CANDIDATES_MAX: usize = 32;

/// Larger joins get the greedy order.
const COSTED_ITEMS_MAX: usize = 12;

/// A cheaper chain takes less time to run than to improve.
const SEARCHED_COST_MIN: f64 = 100_000.0;

/// The number of chains of each length that the search extends.
const SEARCHED_CHAINS_MAX: usize = 64;

/// The cost of returning a joined row. All costs are in rows that a scan reads.
const JOINED_ROW_COST: f64 = 3.0;

/// The items to order, and the conditions between them.
pub(super) struct Graph<'a> {
    pub items: &'a [Item],
    pub conditions: &'a [Waiting],
    /// The columns of all items.
    pub all: &'a Columns,
    pub analyzed: Analyzed<'a>,
}

/// An item in its turn.
#[derive(Clone, Copy)]
pub(super) struct Link {
    pub place: usize,
    /// How many rows it returns for each row of the items before it.
    pub rows: f64,
    /// How many it reads for each, if an index finds them.
    looked_up: Option<f64>,
    /// No condition relates it to the items before it, and it multiplies their rows.
    is_product: bool,
}

/// The start of a join order.
#[derive(Clone)]
struct Chain<'a> {
    links: Vec<Link>,
    /// The items that are not joined yet, and their columns.
    left: Vec<usize>,
    missing: Columns,
    /// The conditions that are not applied yet, with their missing columns.
    waiting: Vec<(&'a Waiting, Columns)>,
    rows: f64,
    cost: f64,
}

impl<'a> Graph<'a> {
    /// The order of the items.
    pub fn choose(&self) -> Vec<Link> {
        let is_costed = !self.analyzed.is_empty() && self.items.len() <= COSTED_ITEMS_MAX;
        let firsts = std::iter::once(None).chain((0..self.items.len()).filter(|_| is_costed).map(Some));
        let greedy = firsts.filter_map(|first| self.greedy(first)).min_by(|one, other| one.cost.total_cmp(&other.cost));
        let greedy = greedy.expect("the order in which joins are written is always possible");

        let is_searched = is_costed
            && self.items.len() > 2
            && Shortcut::JoinOrderSearch.is_taken_if(greedy.cost >= SEARCHED_COST_MIN);
        is_searched.then(|| self.search(greedy.cost)).flatten().unwrap_or(greedy).links
    }

    fn empty_chain(&self) -> Chain<'a> {
        Chain {
            links: Vec::new(),
            left: (0..self.items.len()).collect(),
            missing: self.all.clone(),
            waiting: self.conditions.iter().map(|waiting| (waiting, waiting.needed.clone())).collect(),
            rows: 1.0,
            cost: 0.0,
        }
    }

    /// `None` if no order starts with `first`.
    fn greedy(&self, mut first: Option<usize>) -> Option<Chain<'a>> {
        let mut chain = self.empty_chain();
        while !chain.left.is_empty() {
            let links = self.next_links(&chain, &mut first).into_iter();
            self.append(
                &mut chain,
                links
                    .min_by(|one, other| one.is_product.cmp(&other.is_product).then(one.rows.total_cmp(&other.rows)))?,
            );
        }
        Some(chain)
    }

    /// Extends the cheapest chain for each set of items. Returns an order that costs less than `cost_max`, if it finds one.
    fn search(&self, cost_max: f64) -> Option<Chain<'a>> {
        let mut chains = vec![self.empty_chain()];
        for _ in self.items {
            let mut steps = Vec::new();
            for chain in &chains {
                let mut links = self.next_links(chain, &mut None);
                if !chain.links.is_empty() && links.iter().any(|link| !link.is_product) {
                    links.retain(|link| !link.is_product);
                }
                steps.extend(links.into_iter().map(|link| (self.cost_with(chain, link), chain, link)));
            }

            steps.sort_by(|one, other| one.0.total_cmp(&other.0));
            let mut sets = BTreeSet::new();
            steps.retain(|(cost, chain, link)| {
                *cost < cost_max
                    && sets.insert(chain.links.iter().fold(1_u32 << link.place, |set, link| set | 1 << link.place))
            });

            let extend = |(_, chain, link): (f64, &Chain<'a>, Link)| {
                let mut longer = chain.clone();
                self.append(&mut longer, link);
                longer
            };
            chains = steps.into_iter().take(SEARCHED_CHAINS_MAX).map(extend).collect();
        }
        chains.pop()
    }

    /// The items that can follow a chain. `preferred` is taken as soon as no item has to precede it.
    fn next_links(&self, chain: &Chain<'a>, preferred: &mut Option<usize>) -> Vec<Link> {
        let candidates = chain.left.iter().copied().take(CANDIDATES_MAX);
        let forced = candidates.clone().find(|place| self.items[*place].goes_first).or_else(|| preferred.take());
        candidates
            .filter(|place| forced.is_none_or(|forced| forced == *place))
            // The right side of a LEFT JOIN needs a left side, even one that has no columns.
            .filter(|place| !chain.links.is_empty() || self.items[*place].on.is_none())
            .filter_map(|place| self.link(place, chain))
            .collect()
    }

    /// The cost of a chain with one more item, which is looked up or read whole, whichever is cheaper.
    fn cost_with(&self, Chain { rows, cost, .. }: &Chain<'a>, link: Link) -> f64 {
        let whole = self.items[link.place].rows + rows;
        let read = link.looked_up.map_or(whole, |read| whole.min(rows * read.max(1.0) * LOOKUP_COST));
        cost + read + (rows * link.rows).max(1.0) * JOINED_ROW_COST
    }

    fn append(&self, chain: &mut Chain<'a>, link: Link) {
        chain.cost = self.cost_with(chain, link);
        chain.rows = (chain.rows * link.rows).max(1.0);

        let defined = &self.items[link.place].defined;
        chain.missing.retain(|id| !defined.contains(id));
        chain.waiting.retain_mut(|(_, needed)| {
            needed.retain(|id| !defined.contains(id));
            !needed.is_empty()
        });
        chain.left.retain(|place| *place != link.place);
        chain.links.push(link);
    }

    /// An item as the next one, if the chain has all columns that it refers to.
    fn link(&self, place: usize, Chain { waiting, missing, .. }: &Chain<'a>) -> Option<Link> {
        let item = &self.items[place];
        let is_missing = |id: ColumnId| missing.contains(&id) && !item.defined.contains(&id);
        let on = item.on.iter().flatten();
        if item.outer.iter().any(|id| is_missing(*id)) || on.clone().any(|on| on.uses(is_missing)) {
            return None;
        }
        let ready = waiting.iter().filter(|(_, needed)| item.on.is_none() && needed.is_subset(&item.defined));
        let mut classes = Columns::new();
        let ready = ready.filter(|(ready, _)| ready.class.is_none_or(|class| classes.insert(class)));
        let conditions = Vec::from_iter(on.chain(ready.map(|(ready, _)| &ready.condition)));

        let is_joined = |id: ColumnId| self.all.contains(&id) && !missing.contains(&id);
        let is_connected =
            item.outer.iter().any(|id| is_joined(*id)) || conditions.iter().any(|condition| condition.uses(is_joined));
        let (rows, looked_up) = match scan_below(&item.rel).filter(|scan| scan.statistics.is_some()) {
            Some(scan) => {
                let rows = item.rows * self.analyzed.all(conditions.iter().copied());
                (if item.on.is_some() { rows.max(1.0) } else { rows }, access::rows_by_index(scan, &conditions))
            }
            None => guess_rows(item, &conditions),
        };
        Some(Link { place, rows, looked_up, is_product: !is_connected && rows > 1.0 })
    }
}

/// As [`Link::rows`] and [`Link::looked_up`], of an item without statistics.
fn guess_rows<'e>(item: &Item, conditions: &[&'e Expr]) -> (f64, Option<f64>) {
    let is_own = |expr: &Expr| expr.uses(|id| item.defined.contains(&id));
    let equated = |condition: &'e Expr| match (&condition.op, &condition.args[..]) {
        (Op::Compare(Comparison::Equal) | Op::In { .. }, [one, other]) if is_own(one) != is_own(other) => {
            Some(if is_own(one) { one } else { other })
        }
        (Op::Subquery(subquery), [one]) if subquery.kind == SubqueryKind::In && subquery.outer.is_empty() => Some(one),
        _ => None,
    };
    let (equal, mut looked_up) = (conditions.iter().copied().filter_map(equated), None);
    let (mut rows, mut used) =
        if equal.clone().next().is_some() { (item.rows.min(EQUAL_ROWS), 1) } else { (item.rows, 0) };
    if equal.clone().any(|key| is_system_key(&item.rel, key)) {
        rows = INDEXED_ROWS;
    }
    if let Some(scan) = scan_below(&item.rel) {
        for index in scan
            .table
            .all_indexes()
            .filter(|index| index.predicate.is_none() && !index.is_inverted() && !index.is_invalid)
        {
            let is_fixed = |part: &&IndexColumn| equal.clone().any(|expr| scan.is_column(part.column_id, expr));
            let fixed = index.declared_columns().iter().take_while(is_fixed).count();
            let by_index = if fixed == index.declared_columns().len() && index.unique { 1.0 } else { INDEXED_ROWS };
            if fixed > 0 && by_index < rows {
                (rows, used, looked_up) = (by_index, fixed, Some(by_index));
            }
        }
    }
    (conditions.iter().skip(used).fold(rows, |rows, _| rows * OTHER), looked_up)
}
