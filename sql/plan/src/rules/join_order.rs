//! `order_joins`: turns each group of inner and left joins into a left-deep chain in the cheapest order.
//!
//! The right side of a LEFT JOIN, and a LATERAL item, takes its turn once everything that it refers to is joined. Each condition
//! goes to the first join that has its columns. A correlated subquery costs as much as a join, so it waits for the joins that
//! do not increase the number of rows.

mod equalities;
mod search;

use sql_bind::tree::{ColumnId, Columns, Comparison, Expr, JoinKind, Node, Op, Rel, SetKind, Traits};
use sql_error::stack::level;

use super::Query;
use super::indexes::{filtered, take_passing};
use super::partitions::is_hierarchy;
use crate::estimate::{Analyzed, claimed_rows, estimate, is_one_row_with_effects};
use crate::logical::conditions::{conjuncts, implied, is_leakproof, may_fail, rename, take};
use search::{CANDIDATES_MAX, Graph, Link};

/// Something to be joined.
struct Item {
    rel: Rel,
    /// The conditions of its LEFT JOIN, if it is the right side of one.
    on: Option<Vec<Expr>>,
    defined: Columns,
    outer: Vec<ColumnId>,
    rows: f64,
    /// It is one row with side effects, such as a new setting or a lock. These precede the scans, as they usually do in PostgreSQL.
    /// So do the rows taken from a queue: scanning the queue to join them would conflict with its other workers.
    goes_first: bool,
}

/// A condition that has no place yet.
struct Waiting {
    condition: Expr,
    /// The columns of items that it uses.
    needed: Columns,
    /// Set if it equates two of several equal columns. A join needs only one condition of each class.
    class: Option<ColumnId>,
}

pub(super) fn rewrite(query: &mut Query<'_>) {
    query.rel = order(std::mem::take(&mut query.rel), Vec::new());
}

/// Orders the joins in `rel`, and applies conditions that were assigned to it. None of them is volatile.
fn order(mut rel: Rel, mut conditions: Vec<Expr>) -> Rel {
    let is_hierarchy = is_hierarchy(&rel);
    match &mut rel.node {
        Node::Filter(own) => {
            let (volatile, mut all) = conjuncts(std::mem::take(own));
            all.append(&mut conditions);
            return level(|| order(rel.inputs.remove(0), all)).filter(volatile);
        }
        Node::Join(JoinKind::Inner | JoinKind::Left, _) => return level(|| order_group(rel, conditions)),
        Node::SetOperation(set) if set.kind == SetKind::Union => {
            // An uncorrelated subquery runs once for all partitions, and may select keys of their indexes.
            let passed = take(&mut conditions, |condition| {
                !condition.traits.has(Traits::SUBQUERY) || (is_hierarchy && !is_correlated(condition))
            });
            for (input, sources) in rel.inputs.iter_mut().zip(&set.sources) {
                let mut passed = passed.clone();
                rename(&mut passed, |id| Some(sources[set.columns.iter().position(|own| *own == id)?]));
                *input = level(|| order(std::mem::take(input), passed));
            }
        }
        _ => {
            let mut passed = take_passing(&rel, &mut conditions);
            for input in &mut rel.inputs {
                *input = level(|| order(std::mem::take(input), std::mem::take(&mut passed)));
            }
        }
    }
    rel.filter(conditions)
}

fn order_group(rel: Rel, mut above: Vec<Expr>) -> Rel {
    let (mut items, mut written) = (Vec::new(), Vec::new());
    gather(rel, &mut items, &mut written);
    written.append(&mut above);
    let (volatile, mut conditions) = conjuncts(written);
    conditions.extend(restrictions(&items, &conditions));
    equalities::propagate_constants(&mut items, &mut conditions);

    let all: Columns = items.iter().flat_map(|item| &item.defined).copied().collect();
    let wait = |condition: Expr| Waiting { needed: &condition.columns() & &all, condition, class: None };
    let (mut late, mut waiting): (Vec<_>, Vec<_>) =
        conditions.into_iter().map(wait).partition(|waiting| is_costly(&waiting.condition));
    let analyzed = Analyzed::of(items.iter().map(|item| &item.rel));
    if !analyzed.is_empty() {
        equalities::add_transitive(&items, &mut waiting);
    }
    let links = Graph { items: &items, conditions: &waiting, all: &all, analyzed }.choose();

    let mut items = Vec::from_iter(items.into_iter().map(Some));
    let (mut joined, mut chain) = (Columns::new(), None);
    for Link { place, rows, .. } in links {
        if rows > 1.0 {
            chain = chain.map(|chain| filtered(chain, take_ready(&mut late, &joined)));
        }
        let item = items[place].take().expect("each item has one turn");
        joined.extend(&item.defined);
        let ready = take_ready(&mut waiting, &joined);
        chain = Some(match chain {
            None => order(item.rel, ready),
            Some(left) => join(left, item, ready, &all),
        });
    }
    filtered(chain.unwrap_or_default(), take_ready(&mut late, &joined)).filter(volatile)
}

fn gather(mut rel: Rel, items: &mut Vec<Item>, conditions: &mut Vec<Expr>) {
    let item = |rel: Rel, on: Option<Vec<Expr>>| {
        let outer = rel.outer();
        let goes_first =
            on.is_none() && outer.is_empty() && (is_one_row_with_effects(&rel) || claimed_rows(&rel).is_some());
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

/// The conditions on single items that follow from ORs which may fail. DataFusion has derived those of the other ORs.
fn restrictions(items: &[Item], conditions: &[Expr]) -> Vec<Expr> {
    let mut derived = Vec::new();
    for or in conditions.iter().filter(|or| or.op == Op::Or && !is_leakproof(or, &or.columns())) {
        let inner = items.iter().take(CANDIDATES_MAX).filter(|item| item.on.is_none());
        derived.extend(inner.filter_map(|item| implied(or, &item.defined)));
    }
    conjuncts(derived).1
}

/// Whether a condition is better tested after the joins: a NOT IN, or a correlated subquery that cannot serve as a join key.
fn is_costly(condition: &Expr) -> bool {
    let is_not_in =
        condition.op == Op::Not && matches!(condition.args[0].op, Op::Subquery(_)) && condition.uses(|_| true);
    is_not_in || (is_correlated(condition) && condition.op != Op::Compare(Comparison::Equal))
}

/// Whether a condition has a correlated subquery.
fn is_correlated(condition: &Expr) -> bool {
    let mut found = false;
    condition.walk(&mut |part| found |= matches!(&part.op, Op::Subquery(subquery) if !subquery.outer.is_empty()));
    found
}

fn take_ready(waiting: &mut Vec<Waiting>, joined: &Columns) -> Vec<Expr> {
    let mut classes = Columns::new();
    let ready = waiting.extract_if(.., |waiting| waiting.needed.is_subset(joined));
    ready.filter(|ready| ready.class.is_none_or(|class| classes.insert(class))).map(|ready| ready.condition).collect()
}

/// The join keeps the conditions that relate its sides, unless the right side is lateral.
fn join(left: Rel, item: Item, ready: Vec<Expr>, all: &Columns) -> Rel {
    let (kind, mut on, above) = match item.on {
        Some(on) => (JoinKind::Left, on, ready),
        None => (JoinKind::Inner, ready, Vec::new()),
    };
    let is_lateral = item.outer.iter().any(|id| all.contains(id));

    // A comparison with an enclosing query's column stays with the item's own conditions if it may guard one of them.
    let is_own = |condition: &&Expr| !condition.uses(|id| !item.defined.contains(&id));
    let needs_guards = on.iter().chain(item.rel.unfiltered().0).filter(is_own).any(may_fail);
    let is_foreign = |id: ColumnId| !item.defined.contains(&id) && (all.contains(&id) || !needs_guards);
    let is_local = |condition: &Expr| is_lateral || !condition.uses(is_foreign);
    let local = take(&mut on, |condition| !condition.is_volatile() && is_local(condition));

    Rel::new(Node::Join(kind, on), vec![left, order(item.rel, local)]).filter(above)
}
