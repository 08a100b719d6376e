//! The order of joins: a chain that begins with the fewest rows, and goes on with whatever multiplies them least. Where tables
//! have statistics, each is tried as the first, and the chain that costs least is taken.
//!
//! The right side of a LEFT JOIN, and what is LATERAL, takes its turn once all that it refers to is there. A LEFT JOIN is an inner one
//! if a condition above it rejects the rows that it would make up. A test by a correlated subquery costs as much as a join, and
//! waits until the joins are done that give no more rows than they get.

use sql_bind::tree::{ColumnId, Columns, Comparison, Expr, JoinKind, Node, Op, Rel, SubqueryKind, Traits};
use sql_catalog::IndexColumn;
use sql_error::stack::level;

use super::access;
use super::estimate::{EQUAL_ROWS, INDEXED_ROWS, LOOKUP_COST, estimate, is_one_row_with_effects, rows_read};
use super::leakproof::implied;
use super::pushdown::{filtered, hashed, probe, push, scan_below};
use super::selectivity::{Analyzed, OTHER};
use crate::logical::conditions::conjuncts;

/// For up to so many rows, an index is likely to be faster than reading all of a table whose size is not known.
const LOOKUP_ROWS_MAX: f64 = 1_000.0;

/// A hash table does not spill: where both sides have more rows, an index is taken if there is one.
const HASHED_ROWS_MAX: f64 = 2e6;

/// So many rows are looked up together at first, unless few are likely to be wanted.
const LOOKAHEAD_ROWS: usize = 32;

/// The next item is chosen among so many of those that are written first, so that thousands of joins are planned in time.
const CANDIDATES_MAX: usize = 32;

/// Of up to so many items, each is tried as the first.
const TRIED_FIRST_MAX: usize = 12;

/// What it costs to hand a joined row on, in rows that a scan reads.
const JOINED_ROW_COST: f64 = 3.0;

/// Something to be joined.
struct Item {
    rel: Rel,
    /// The conditions of its LEFT JOIN, if it is the right side of one.
    on: Option<Vec<Expr>>,
    defined: Columns,
    outer: Vec<ColumnId>,
    rows: f64,
    /// It is one row with side effects, such as a new setting or a lock. These precede the scans, as they usually do in PostgreSQL.
    goes_first: bool,
}

/// A condition, with the columns of the items that it uses.
struct Waiting {
    condition: Expr,
    needed: Columns,
}

/// What is to be put in order.
struct Graph<'a> {
    items: &'a [Item],
    conditions: &'a [Waiting],
    /// The columns of all items.
    all: &'a Columns,
    analyzed: Analyzed<'a>,
}

/// An item in its turn.
struct Link {
    place: usize,
    /// How many rows it gives for each of those that are joined already.
    rows: f64,
    /// How many it reads for each, if an index finds them.
    looked_up: Option<f64>,
    /// Nothing relates it to those, and it multiplies them.
    is_product: bool,
}

pub(super) fn plan(rel: Rel, mut above: Vec<Expr>) -> Rel {
    let (mut items, mut written) = (Vec::new(), Vec::new());
    gather(rel, &mut items, &mut written);
    written.append(&mut above);
    let all: Columns = items.iter().flat_map(|item| &item.defined).copied().collect();
    let (volatile, mut conditions) = conjuncts(written);
    let inner = items.iter().take(CANDIDATES_MAX).filter(|item| item.on.is_none());
    let restrictions =
        inner.flat_map(|item| conditions.iter().filter_map(|condition| implied(condition, &item.defined)));
    conditions.extend(conjuncts(restrictions.collect()).1);
    let waiting = conditions.into_iter().map(|condition| Waiting { needed: &condition.columns() & &all, condition });
    let (mut late, mut waiting): (Vec<_>, Vec<_>) = waiting.partition(|waiting| is_costly(&waiting.condition));
    let analyzed = Analyzed::of(items.iter().map(|item| &item.rel));
    let order = Graph { items: &items, conditions: &waiting, all: &all, analyzed }.choose();
    let (mut items, mut joined, mut chain) = (Vec::from_iter(items.into_iter().map(Some)), Columns::new(), None);
    for Link { place, rows, .. } in order {
        if rows > 1.0 {
            chain = chain.map(|chain| filtered(chain, take_ready(&mut late, &joined)));
        }
        let item = items[place].take().expect("each item has one turn");
        joined.extend(&item.defined);
        let ready = take_ready(&mut waiting, &joined);
        chain = Some(match chain {
            None => push(item.rel, ready),
            Some(left) => join(left, item, ready, &all),
        });
    }
    filtered(chain.unwrap_or_default(), take_ready(&mut late, &joined)).filter(volatile)
}

fn take_ready(waiting: &mut Vec<Waiting>, joined: &Columns) -> Vec<Expr> {
    waiting.extract_if(.., |waiting| waiting.needed.is_subset(joined)).map(|waiting| waiting.condition).collect()
}

/// Whether a condition runs a subquery for each row, and is no equality, by which an index or a hash table could find the rows.
fn is_costly(condition: &Expr) -> bool {
    let mut is_correlated = false;
    condition
        .walk(&mut |part| is_correlated |= matches!(&part.op, Op::Subquery(subquery) if !subquery.outer.is_empty()));
    is_correlated && condition.op != Op::Compare(Comparison::Equal)
}

/// Both sides are read whole, the right one into a hash table.
pub(super) fn plan_full(Rel { node, mut inputs, .. }: Rel) -> Rel {
    let Node::Join(kind, on) = node else { unreachable!("it is a join") };
    let (left, right) = (push(inputs.remove(0), Vec::new()), push(inputs.remove(0), Vec::new()));
    let ((volatile, mut on), defined) = (conjuncts(on), right.defined());
    let right = hashed(right, &defined, &mut on);
    left.join(kind, right, [on, volatile].concat())
}

fn gather(mut rel: Rel, items: &mut Vec<Item>, conditions: &mut Vec<Expr>) {
    let item = |rel: Rel, on: Option<Vec<Expr>>| {
        let outer = rel.outer();
        let goes_first = on.is_none() && outer.is_empty() && is_one_row_with_effects(&rel);
        Item { on, defined: rel.defined(), outer, rows: estimate(&rel), goes_first, rel }
    };
    match &mut rel.node {
        Node::Join(JoinKind::Inner, own) | Node::Filter(own)
            if !own.iter().any(Expr::is_volatile) || (items.is_empty() && rel.inputs.len() == 2) =>
        {
            rel.inputs.into_iter().for_each(|input| level(|| gather(input, items, conditions)));
            conditions.append(own);
        }
        Node::Join(JoinKind::Left, on) => {
            level(|| gather(rel.inputs.remove(0), items, conditions));
            let (volatile, on) = conjuncts(std::mem::take(on));
            items.push(item(rel.inputs.remove(0), Some([on, volatile].concat())));
        }
        _ => items.push(item(rel, None)),
    }
}

impl Graph<'_> {
    /// The order of the items.
    fn choose(&self) -> Vec<Link> {
        let is_costed = !self.analyzed.is_empty() && self.items.len() <= TRIED_FIRST_MAX;
        let firsts = std::iter::once(None).chain((0..self.items.len()).filter(|_| is_costed).map(Some));
        let chains = firsts.filter_map(|first| self.chain(first));
        let cheapest = chains.min_by(|one, other| self.cost(one).total_cmp(&self.cost(other)));
        cheapest.expect("the order in which joins are written is always possible")
    }

    /// The greedy order; `None` if it cannot begin with the item that is asked for.
    fn chain(&self, mut first: Option<usize>) -> Option<Vec<Link>> {
        let (mut left, mut chain) = (Vec::from_iter(0..self.items.len()), Vec::new());
        let mut waiting =
            Vec::from_iter(self.conditions.iter().map(|waiting| (&waiting.condition, waiting.needed.clone())));
        let mut missing = self.all.clone();
        while !left.is_empty() {
            let candidates = left.iter().take(CANDIDATES_MAX);
            let forced =
                candidates.clone().copied().find(|place| self.items[*place].goes_first).or_else(|| first.take());
            let candidates = candidates.filter(|place| forced.is_none_or(|forced| forced == **place));
            // The right side of a LEFT JOIN needs a left side, even one that has no columns.
            let candidates = candidates.filter(|place| !chain.is_empty() || self.items[**place].on.is_none());
            let links = candidates.filter_map(|place| self.link(*place, &waiting, &missing));
            let link = links
                .min_by(|one, other| one.is_product.cmp(&other.is_product).then(one.rows.total_cmp(&other.rows)))?;
            let defined = &self.items[link.place].defined;
            missing.retain(|id| !defined.contains(id));
            waiting.retain_mut(|(_, needed)| {
                needed.retain(|id| !defined.contains(id));
                !needed.is_empty()
            });
            left.retain(|place| *place != link.place);
            chain.push(link);
        }
        Some(chain)
    }

    /// In rows that a scan reads. Each item is looked up, or read whole, whichever is cheaper.
    fn cost(&self, chain: &[Link]) -> f64 {
        let (mut rows, mut cost) = (1.0, 0.0);
        for link in chain {
            let whole = self.items[link.place].rows + rows;
            cost += link.looked_up.map_or(whole, |read| whole.min(rows * read.max(1.0) * LOOKUP_COST));
            rows = (rows * link.rows).max(1.0);
            cost += rows * JOINED_ROW_COST;
        }
        cost
    }

    /// An item as the next one, if it can be that while those that define `missing` are not joined.
    fn link(&self, place: usize, waiting: &[(&Expr, Columns)], missing: &Columns) -> Option<Link> {
        let item = &self.items[place];
        let is_missing = |id: ColumnId| missing.contains(&id) && !item.defined.contains(&id);
        let on = item.on.iter().flatten();
        if item.outer.iter().any(|id| is_missing(*id)) || on.clone().any(|on| on.uses(is_missing)) {
            return None;
        }
        let ready = waiting.iter().filter(|(_, needed)| item.on.is_none() && needed.is_subset(&item.defined));
        let conditions = Vec::from_iter(on.chain(ready.map(|(condition, _)| *condition)));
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
    if let Some(scan) = scan_below(&item.rel) {
        for index in scan.table.all_indexes().filter(|index| index.predicate.is_none() && !index.is_inverted()) {
            let is_fixed = |part: &&IndexColumn| equal.clone().any(|expr| scan.is_column(part.column_id, expr));
            let fixed = index.columns.iter().take_while(is_fixed).count();
            let by_index = if fixed == index.columns.len() && index.unique { 1.0 } else { INDEXED_ROWS };
            if fixed > 0 && by_index < rows {
                (rows, used, looked_up) = (by_index, fixed, Some(by_index));
            }
        }
    }
    (conditions.iter().skip(used).fold(rows, |rows, _| rows * OTHER), looked_up)
}

/// Whether the right side of a join can be a hash table that is built once, and is better read whole than looked up; `None` where
/// it would take statistics to tell.
pub(super) fn is_hashed(left: &Rel, right: &Rel) -> Option<bool> {
    let Rel { node: Node::Probe(probe), inputs, .. } = right.unfiltered().1 else { return Some(false) };
    let can_be = !probe.keys.is_empty() && probe.outer.is_empty();
    if !can_be || !probe.is_indexed {
        return Some(can_be);
    }
    let (whole, lookup) = (scan_below(&inputs[0]).filter(|scan| scan.statistics.is_some())?, scan_below(&inputs[1])?);
    // Each row that a secondary index leads to is a look-up of its own.
    let fetched = if lookup.access.paths.iter().any(|path| path.index.is_some()) { rows_read(lookup) } else { 0.0 };
    let rows = estimate(left);
    Some(rows * (1.0 + fetched) * LOOKUP_COST > rows_read(whole) && rows.min(estimate(&inputs[0])) <= HASHED_ROWS_MAX)
}

fn join(left: Rel, item: Item, ready: Vec<Expr>, all: &Columns) -> Rel {
    let (kind, on, above) = match item.on {
        Some(on) => (JoinKind::Left, on, ready),
        None => (JoinKind::Inner, ready, Vec::new()),
    };
    let (volatile, on): (Vec<_>, _) = on.into_iter().partition(Expr::is_volatile);
    let is_lateral = item.outer.iter().any(|id| all.contains(id));
    let right = if is_lateral { push(item.rel, on) } else { probe(item.rel, on) }.filter(volatile);
    // A vectorized join reads its right side first.
    let is_vectorized = !is_one_row_with_effects(&left)
        && is_hashed(&left, &right).unwrap_or_else(|| estimate(&left) > LOOKUP_ROWS_MAX);
    filtered(Rel { is_vectorized, ..Rel::new(Node::Join(kind, Vec::new()), vec![left, right]) }, above)
}

/// Has the joins that look their right rows up do that for many left rows at once. Answers the traits of all that the operator computes,
/// and whether only its first rows are likely to be wanted.
pub(super) fn batch_lookups(rel: &mut Rel) -> (Traits, bool) {
    let inputs: Vec<_> = rel.inputs.iter_mut().map(|input| level(|| batch_lookups(input))).collect();
    let mut traits = inputs.iter().fold(Traits::default(), |all, (traits, _)| all | *traits);
    rel.node.for_each_expr(|expr| traits = traits | expr.traits);
    match (&rel.node, &inputs[..]) {
        (Node::Scan(scan), _) => return (traits, !scan.access.wanted.is_empty()),
        (Node::Cte(cte, _), _) => traits = traits | cte.traits,
        // What has effects is not computed before it is asked for.
        (
            Node::Join(JoinKind::Inner | JoinKind::Left | JoinKind::Semi | JoinKind::Anti, _),
            [(left, are_few_wanted), _],
        ) if !left.has(Traits::VOLATILE | Traits::EFFECTS) && is_lookup(&rel.inputs[1]) => {
            rel.lookahead_rows = if *are_few_wanted { 1 } else { LOOKAHEAD_ROWS };
        }
        _ => {}
    }
    (traits, inputs.first().is_some_and(|(_, are_few_wanted)| *are_few_wanted))
}

/// Whether rows come from a part of an index that outer columns lead to, and nothing else.
pub(super) fn is_lookup(right: &Rel) -> bool {
    let Some(Node::Scan(scan)) = right.lookup_path().last().map(|rel| &rel.node) else { return false };
    let (mut is_correlated, mut waits) = (false, false);
    scan.access.for_each_expr(&mut |value| {
        is_correlated |= value.uses(|_| true);
        waits |= value.traits.has(Traits::WAITS);
    });
    is_correlated && !waits
}
