//! The order of joins: a chain that begins with the fewest rows, and goes on with whatever multiplies them least.
//!
//! The right side of a LEFT JOIN, and what is LATERAL, takes its turn once all that it refers to is there. A LEFT JOIN is an inner one
//! if a condition above it rejects the rows that it would make up. A test by a correlated subquery costs as much as a join, and
//! waits until the joins are done that give no more rows than they get.

use sql_bind::tree::{ColumnId, Columns, Comparison, Expr, JoinKind, Node, Op, Rel, SubqueryKind, Traits};
use sql_catalog::IndexColumn;
use sql_error::stack::level;

use super::estimate::{EQUAL_ROWS, INDEXED_ROWS, SELECTIVITY, estimate};
use super::pushdown::{conjuncts, filtered, hashed, probe, push, scan_below};

/// For up to so many rows, an index is likely to be faster than reading all of a table.
const LOOKUP_ROWS_MAX: f64 = 1_000.0;

/// So many rows are looked up together at first, unless few are likely to be wanted.
const LOOKAHEAD_ROWS: usize = 32;

/// The next item is chosen among so many of those that are written first, so that thousands of joins are planned in time.
const CANDIDATES_MAX: usize = 32;

/// Something to be joined.
struct Item {
    rel: Rel,
    /// The conditions of its LEFT JOIN, if it is the right side of one.
    on: Option<Vec<Expr>>,
    defined: Columns,
    outer: Vec<ColumnId>,
    rows: f64,
}

/// A condition, with those of its columns that are not joined yet.
struct Waiting {
    condition: Expr,
    missing: Columns,
}

pub(super) fn plan(rel: Rel, mut above: Vec<Expr>) -> Rel {
    let (mut items, mut written) = (Vec::new(), Vec::new());
    gather(rel, &mut items, &mut written);
    written.append(&mut above);
    for item in items.iter_mut().rev() {
        let on = item.on.take_if(|_| written.iter().any(|condition| rejects_nulls(condition, &item.defined)));
        written.extend(on.into_iter().flatten());
    }
    let all: Columns = items.iter().flat_map(|item| &item.defined).copied().collect();
    let (volatile, conditions) = conjuncts(written);
    let waiting = conditions.into_iter().map(|condition| Waiting { missing: &condition.columns() & &all, condition });
    let (mut late, mut waiting): (Vec<_>, Vec<_>) = waiting.partition(|waiting| is_costly(&waiting.condition));
    let (mut missing, mut chain) = (all.clone(), None);
    while let Some((next, rows)) = choose(&items, &waiting, &missing, &all) {
        if rows > 1.0 {
            chain = chain.map(|chain| filtered(chain, take_ready(&mut late)));
        }
        let item = items.remove(next);
        missing.retain(|id| !item.defined.contains(id));
        for waiting in waiting.iter_mut().chain(&mut late) {
            waiting.missing.retain(|id| !item.defined.contains(id));
        }
        let ready = take_ready(&mut waiting);
        chain = Some(match chain {
            None => push(item.rel, ready),
            Some(left) => join(left, item, ready, &all),
        });
    }
    assert!(items.is_empty(), "the order in which joins are written is always possible");
    filtered(chain.unwrap_or_default(), take_ready(&mut late)).filter(volatile)
}

fn take_ready(waiting: &mut Vec<Waiting>) -> Vec<Expr> {
    waiting.extract_if(.., |waiting| waiting.missing.is_empty()).map(|waiting| waiting.condition).collect()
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
    let item = |rel: Rel, on| Item { on, defined: rel.defined(), outer: rel.outer(), rows: estimate(&rel), rel };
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

/// The item to be joined next, while those that define `missing` are not, and how many rows it gives for each.
fn choose(items: &[Item], waiting: &[Waiting], missing: &Columns, all: &Columns) -> Option<(usize, f64)> {
    let is_first = missing.len() == all.len();
    let cost = |(place, item): (usize, &Item)| {
        let is_missing = |id: ColumnId| missing.contains(&id) && !item.defined.contains(&id);
        let on = item.on.iter().flatten();
        if item.outer.iter().any(|id| is_missing(*id))
            || on.clone().any(|on| on.uses(is_missing))
            || (item.on.is_some() && is_first && place > 0)
        {
            return None;
        }
        let ready = waiting.iter().filter(|waiting| item.on.is_none() && waiting.missing.is_subset(&item.defined));
        let conditions = on.chain(ready.map(|waiting| &waiting.condition));
        let is_joined = |id: ColumnId| all.contains(&id) && !missing.contains(&id);
        let is_connected =
            item.outer.iter().any(|id| is_joined(*id)) || conditions.clone().any(|condition| condition.uses(is_joined));
        let rows = rows_for_each(item, conditions);
        Some((!is_connected && rows > 1.0, rows, place))
    };
    let costs = items.iter().take(CANDIDATES_MAX).enumerate().filter_map(cost);
    costs.min_by(|one, other| one.0.cmp(&other.0).then(one.1.total_cmp(&other.1))).map(|(_, rows, place)| (place, rows))
}

/// How many rows of an item satisfy conditions, for one row of what is joined already.
fn rows_for_each<'e>(item: &Item, conditions: impl Iterator<Item = &'e Expr> + Clone) -> f64 {
    let is_own = |expr: &Expr| expr.uses(|id| item.defined.contains(&id));
    let equated = |condition: &'e Expr| match (&condition.op, &condition.args[..]) {
        (Op::Compare(Comparison::Equal) | Op::In { .. }, [one, other]) if is_own(one) != is_own(other) => {
            Some(if is_own(one) { one } else { other })
        }
        (Op::Subquery(subquery), [one]) if subquery.kind == SubqueryKind::In && subquery.outer.is_empty() => Some(one),
        _ => None,
    };
    let equal = conditions.clone().filter_map(equated);
    let (mut rows, mut used) =
        if equal.clone().next().is_some() { (item.rows.min(EQUAL_ROWS), 1) } else { (item.rows, 0) };
    if let Some(scan) = scan_below(&item.rel) {
        for index in scan.table.all_indexes().filter(|index| index.predicate.is_none() && !index.is_inverted()) {
            let is_fixed = |part: &&IndexColumn| equal.clone().any(|expr| scan.is_column(part.column_id, expr));
            let fixed = index.columns.iter().take_while(is_fixed).count();
            let by_index = if fixed == index.columns.len() && index.unique { 1.0 } else { INDEXED_ROWS };
            if fixed > 0 && by_index < rows {
                (rows, used) = (by_index, fixed);
            }
        }
    }
    conditions.skip(used).fold(rows, |rows, _| rows * SELECTIVITY)
}

fn join(left: Rel, item: Item, ready: Vec<Expr>, all: &Columns) -> Rel {
    let (kind, on, above) = match item.on {
        Some(on) => (JoinKind::Left, on, ready),
        None => (JoinKind::Inner, ready, Vec::new()),
    };
    let (volatile, on): (Vec<_>, _) = on.into_iter().partition(Expr::is_volatile);
    let is_lateral = item.outer.iter().any(|id| all.contains(id));
    let right = if is_lateral { push(item.rel, on) } else { probe(item.rel, on) }.filter(volatile);
    let is_vectorized = matches!(&right.unfiltered().1.node, Node::Probe(probe)
        if !probe.keys.is_empty() && probe.outer.is_empty() && (!probe.is_indexed || estimate(&left) > LOOKUP_ROWS_MAX));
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

/// Whether a condition cannot hold where these columns are NULL.
fn rejects_nulls(condition: &Expr, columns: &Columns) -> bool {
    let rejects = |part| level(|| rejects_nulls(part, columns));
    let is_null_with =
        |expr: &Expr| expr.is_null_with(&|part| part.as_column().is_some_and(|id| columns.contains(&id)));
    match (&condition.op, &condition.args[..]) {
        (Op::And, parts) => parts.iter().any(rejects),
        (Op::Or, parts) => parts.iter().all(rejects),
        (Op::In { .. }, [value, _]) => is_null_with(value),
        (Op::Not, [test]) if test.op == Op::IsNull => is_null_with(&test.args[0]),
        _ => is_null_with(condition),
    }
}
