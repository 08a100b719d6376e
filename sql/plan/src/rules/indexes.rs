//! `choose_indexes`: gives each scan its access path, and each join its method.
//!
//! Rows that are requested repeatedly by equalities with outer columns become a [`Probe`]. It has a plan for a hash table and,
//! if an index serves the conditions, a plan for lookups. The executor chooses between them.
//!
//! A hash table evaluates expressions for rows that nobody asks for, under the settings of one moment. Where that could show,
//! the probe has the second plan even without an index, and the executor falls back to it.

mod derived;

use sql_bind::tree::{Columns, Comparison, Expr, JoinKind, Node, Op, Probe, Rel, Scan, SetKind, Traits};
use sql_error::stack::level;
use sql_types::{Datum, PgType};

use super::{Query, access, partitions};
use crate::estimate::{LOOKUP_COST, claimed_rows, estimate, is_one_row_with_effects, rows_read};
use crate::logical::conditions::{any_expr, conjuncts, is_leakproof, may_fail, take};

/// For up to this many rows, an index is likely to be faster than reading a table of unknown size.
const LOOKUP_ROWS_MAX: f64 = 1_000.0;

/// This many lookups take about as long as starting a vectorized join, and conflict with fewer writers. Each counts as fewer
/// scanned rows than [`LOOKUP_COST`].
const FEW_LOOKUPS: f64 = 500.0;
const FEW_LOOKUPS_COST: f64 = 8.0;

pub(super) fn rewrite(query: &mut Query<'_>) {
    query.rel = choose(std::mem::take(&mut query.rel));
    remove_barriers(&mut query.rel);
}

fn choose(mut rel: Rel) -> Rel {
    level(|| match &mut rel.node {
        Node::Scan(_) => direct(rel, Vec::new()),
        Node::Filter(conditions) if !conditions.iter().any(Expr::is_volatile) => {
            choose_filtered(rel.inputs.remove(0), std::mem::take(conditions))
        }
        Node::Join(kind @ (JoinKind::Inner | JoinKind::Left | JoinKind::Full), on) => {
            choose_join(*kind, choose(rel.inputs.remove(0)), rel.inputs.remove(0), std::mem::take(on))
        }
        _ => {
            rel.inputs.iter_mut().for_each(|input| *input = choose(std::mem::take(input)));
            rel
        }
    })
}

fn choose_filtered(rel: Rel, conditions: Vec<Expr>) -> Rel {
    match &rel.node {
        Node::Scan(scan) if conditions.iter().any(|condition| condition.uses(|id| scan.position(id).is_none())) => {
            return probe_table(rel, conditions);
        }
        Node::Scan(_) => return direct(rel, conditions),
        Node::System(..) if is_system_lookup(&rel, &conditions) => return probe(rel, conditions),
        Node::Filter(_) | Node::Join(JoinKind::Inner | JoinKind::Left | JoinKind::Full, _) => {
            return filtered(choose(rel), conditions);
        }
        Node::Aggregate(_) | Node::Window(_) | Node::Unique(_)
            if derived::lookup(&rel, &conditions, &rel.defined(), true).is_some() =>
        {
            return probe(rel, conditions);
        }
        Node::SetOperation(set) if set.kind == SetKind::Union => return filtered(choose(rel), conditions),
        _ => {}
    }

    probe_derived(rel, conditions)
}

/// Plans a table under correlated conditions.
fn probe_table(rel: Rel, mut conditions: Vec<Expr>) -> Rel {
    let defined = rel.defined();
    put_selection_first(&mut conditions, &defined);

    if conditions.iter().any(|condition| calls_routine(condition, &defined)) {
        let lookup = direct(rel.clone(), conditions.clone());
        if scan_below(&lookup).is_some_and(|scan| scan.access.is_lookup()) {
            return lookup;
        }
    }

    let calls = take_guarded_calls(&mut conditions, &defined);
    filtered(probe(rel, conditions), calls)
}

/// Plans computed rows under conditions. They are hashed if a condition equates them with outer columns.
fn probe_derived(rel: Rel, mut conditions: Vec<Expr>) -> Rel {
    let defined = rel.defined();
    put_selection_first(&mut conditions, &defined);
    let has_key = conditions.iter().any(|condition| key_side(condition, &defined).is_some());
    if !has_key || !rel.outer().is_empty() || any_expr(&rel, Expr::is_volatile) {
        return filtered(choose(rel), conditions);
    }

    let calls = take_guarded_calls(&mut conditions, &defined);
    let narrowed = any_expr(&rel, may_fail).then(|| derived::lookup(&rel, &conditions, &defined, false)).flatten();
    if let Some(rows) = narrowed.as_ref().filter(|rows| any_expr(rows, |expr| calls_routine(expr, &defined))) {
        return filtered(rows.clone(), [conditions, calls].concat());
    }

    let rel = choose(rel);
    let needs_plain = narrowed.is_some() || conditions.iter().any(may_fail);
    let plain = filtered(narrowed.unwrap_or_else(|| rel.clone()), conditions.clone());

    let local = take(&mut conditions, |condition| !condition.uses(|id| !defined.contains(&id)));
    let mut probed = hashed(filtered(rel, local), &defined, &mut conditions);
    if needs_plain || plain.reads_settings() {
        probed.inputs.push(plain);
    }
    filtered(probed, [conditions, calls].concat())
}

/// Moves the plain comparisons with outer columns to the front, so that they guard the other conditions. PostgreSQL gets
/// this order by testing the cheapest conditions first.
fn put_selection_first(conditions: &mut [Expr], defined: &Columns) {
    conditions.sort_by_cached_key(|condition| !condition.uses(|id| !defined.contains(&id)) || may_fail(condition));
}

fn calls_routine(condition: &Expr, defined: &Columns) -> bool {
    condition.traits.has(Traits::EFFECTS) && !is_leakproof(condition, defined)
}

/// Removes the first routine call that follows a correlated condition, and the fallible conditions after it. They stay out of
/// a hash table, because the executor cannot recover from a routine's error.
fn take_guarded_calls(conditions: &mut Vec<Expr>, defined: &Columns) -> Vec<Expr> {
    let guard = conditions.iter().position(|condition| condition.uses(|id| !defined.contains(&id)));
    let mut guarded = guard.map_or(0..0, |guard| guard + 1..conditions.len());
    let Some(first) = guarded.find(|at| calls_routine(&conditions[*at], defined)) else { return Vec::new() };
    conditions.extract_if(first.., |condition| may_fail(condition)).collect()
}

/// REQUIRES: `left` is planned, and `right` is not.
fn choose_join(kind: JoinKind, left: Rel, right: Rel, on: Vec<Expr>) -> Rel {
    let (volatile, mut on) = conjuncts(on);
    if kind == JoinKind::Full {
        let defined = right.defined();
        let right = hashed(choose(right), &defined, &mut on);
        return left.join(kind, right, [on, volatile].concat());
    }

    let outer = Columns::from_iter(right.outer());
    let is_lateral = !outer.is_empty() && !outer.is_disjoint(&left.defined());
    let streams_right = may_be_endless(&right) && estimate(&left) <= LOOKUP_ROWS_MAX;
    let right = if is_lateral { filtered(choose(right), on) } else { probe(right, on) }.filter(volatile);

    // A vectorized join reads its right side first.
    let is_vectorized = !is_one_row_with_effects(&left)
        && !streams_right
        && claimed_rows(&left).is_none()
        && is_hashed(&left, &right).unwrap_or_else(|| estimate(&left) > LOOKUP_ROWS_MAX);
    Rel { is_vectorized, ..Rel::new(Node::Join(kind, Vec::new()), vec![left, right]) }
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
    let lookups = estimate(left) * (1.0 + fetched);
    Some(lookups * if lookups <= FEW_LOOKUPS { FEW_LOOKUPS_COST } else { LOOKUP_COST } > rows_read(whole))
}

/// Takes the conditions that may as well be applied to the first input of an operator.
pub(super) fn take_passing(rel: &Rel, conditions: &mut Vec<Expr>) -> Vec<Expr> {
    match rel.node {
        _ if conditions.is_empty() => Vec::new(),
        Node::Lock(..) if matches!(rel.inputs[0].node, Node::Limit(..)) => Vec::new(),
        Node::Join(JoinKind::Expand, _) => {
            let added = rel.inputs[1].defined();
            take(conditions, |condition| !condition.uses(|id| added.contains(&id)))
        }
        _ if rel.inputs.len() != 1 => Vec::new(),
        _ => crate::logical::conditions::take_passing(&rel.node.clone().into(), || rel.defined(), conditions),
    }
}

/// Once all conditions are in their places.
fn remove_barriers(rel: &mut Rel) {
    while matches!(rel.node, Node::Barrier) {
        *rel = rel.inputs.remove(0);
    }
    rel.inputs.iter_mut().for_each(|input| level(|| remove_barriers(input)));
}

/// Plans rows that are asked for again and again, under conditions on outer columns.
fn probe(mut rel: Rel, mut conditions: Vec<Expr>) -> Rel {
    let defined = rel.defined();
    let is_correlated = |expr: &Expr| expr.uses(|id| !defined.contains(&id));
    if let Node::Filter(own) = &mut rel.node {
        put_selection_first(own, &defined);
    }
    guard_keys(&mut conditions, &defined);
    let all = conditions.clone();
    let local = take(&mut conditions, |condition| !is_correlated(condition));

    let mut is_indexed = is_system_lookup(&rel, &conditions);
    let has_lookup = is_indexed || scan_below(&rel).is_some() || may_be_endless(&rel);
    let mut lookup = (has_lookup && !rel.traits().has(Traits::VOLATILE)).then(|| {
        let helps = |condition: &&Expr| {
            !condition.traits.has(Traits::SUBQUERY)
                || !is_correlated(condition)
                || key_side(condition, &defined).is_some()
        };
        direct(rel.clone(), all.iter().filter(helps).cloned().collect())
    });
    if let Some(scan) = lookup.as_ref().and_then(scan_below) {
        scan.access.for_each_expr(&mut |value| is_indexed |= is_correlated(value));
    }
    if lookup.is_none() {
        lookup = derived::lookup(&rel, &conditions, &defined, true).map(|rows| filtered(rows, local.clone()));
        is_indexed = lookup.is_some();
    }
    if is_indexed && conditions.iter().all(|condition| key_side(condition, &defined).is_none()) {
        return direct(rel, all);
    }

    let mut probed = hashed(choose(rel.filter(local)), &defined, &mut conditions);
    if let Node::Probe(probe) = &mut probed.node {
        probe.is_indexed = is_indexed;
        probed.inputs.extend(lookup);
    }
    filtered(probed, conditions)
}

/// Whether these are the rows of a recursive query, which a limit may end before a hash table could be complete.
fn may_be_endless(rel: &Rel) -> bool {
    let Node::Cte(cte, _) = &rel.unfiltered().1.node else { return false };
    let mut is_recursive = false;
    cte.rel.walk(&mut |part| {
        is_recursive |= matches!(&part.node, Node::SetOperation(set) if matches!(set.kind, SetKind::Recursive(_)));
    });
    is_recursive && !cte.traits.has(Traits::VOLATILE | Traits::EFFECTS)
}

/// A key is computed before any condition is tested. This keeps it from outer rows that a condition on those alone rules out, for which
/// it may fail: `x <> 0 AND id = 2 / x`.
fn guard_keys(conditions: &mut [Expr], defined: &Columns) {
    let is_outer = |expr: &Expr| !expr.uses(|id| defined.contains(&id));
    let is_correlated = |expr: &Expr| expr.uses(|id| !defined.contains(&id));
    let is_guard = |condition: &&Expr| {
        is_outer(condition)
            && is_correlated(condition)
            && !condition.traits.has(Traits::SUBQUERY)
            && !condition.is_volatile()
    };
    let guards: Vec<Expr> = conditions.iter().filter(is_guard).cloned().collect();
    for condition in
        conditions.iter_mut().filter(|condition| !guards.is_empty() && !is_outer(condition) && is_correlated(condition))
    {
        if let (Op::Compare(_), 2) = (&condition.op, condition.args.len()) {
            let is_computed = |side: &&mut Expr| is_outer(side) && !side.is_leaf() && side.ty.base != PgType::Record;
            for key in condition.args.iter_mut().filter(is_computed) {
                let (guard, null) =
                    (Expr::connect(Op::And, guards.clone()), Expr::constant(Datum::Null, key.ty.clone()));
                *key = Expr::new(Op::Case, vec![guard, key.clone(), null], key.ty.clone());
            }
            *condition = Expr::test(condition.op.clone(), std::mem::take(&mut condition.args));
        }
    }
}

/// A probe of planned rows, by those conditions that are equalities with outer columns. It takes them.
fn hashed(whole: Rel, defined: &Columns, conditions: &mut Vec<Expr>) -> Rel {
    let mut probe = Probe { keys: Vec::new(), values: Vec::new(), is_indexed: false, outer: whole.outer() };
    conditions.retain_mut(|condition| {
        let Some(side) = key_side(condition, defined) else { return true };
        probe.keys.push(condition.args.remove(side));
        probe.values.push(condition.args.remove(0));
        false
    });
    whole.then(Node::Probe(Box::new(probe)))
}

/// Which side of an equality is over these columns alone, if the other is over other columns alone.
fn key_side(condition: &Expr, defined: &Columns) -> Option<usize> {
    if condition.op != Op::Compare(Comparison::Equal) || condition.is_volatile() {
        return None;
    }
    let uses = |side: usize| [true, false].map(|inner| condition.args[side].uses(|id| defined.contains(&id) == inner));
    (0..2).find(|side| uses(*side) == [true, false] && uses(1 - side) == [false, true])
}

/// Whether `rel` is a system table that can build just the rows with one value of `key`.
pub(super) fn is_system_key(rel: &Rel, key: &Expr) -> bool {
    let Node::System(table, first) = rel.unfiltered().1.node else { return false };
    let column = if matches!(key.op, Op::Cast(_)) && key.ty.base.is_oid() { &key.args[0] } else { key };
    let position = column.as_column().and_then(|id| id.checked_sub(first));
    position.is_some_and(|position| position < table.columns.len() && table.is_lookup_column(position))
}

/// Whether a condition equates such a key with outer columns.
fn is_system_lookup(rel: &Rel, conditions: &[Expr]) -> bool {
    matches!(rel.unfiltered().1.node, Node::System(..))
        && conditions.iter().any(|condition| {
            key_side(condition, &rel.defined()).is_some_and(|side| is_system_key(rel, &condition.args[side]))
        })
}

/// The scan that is all there is below filters and computed columns.
pub(super) fn scan_below(mut rel: &Rel) -> Option<&Scan> {
    while matches!(rel.node, Node::Filter(_) | Node::Barrier | Node::Map(_)) {
        rel = &rel.inputs[0];
    }
    if let Node::Scan(scan) = &rel.node { Some(scan) } else { None }
}

/// Plans such rows to be read from their table each time.
fn direct(mut rel: Rel, mut conditions: Vec<Expr>) -> Rel {
    match &mut rel.node {
        Node::Scan(scan) => {
            let on_partition = if scan.membership.is_some() { conditions.clone() } else { Vec::new() };
            scan.access = access::choose(scan, &mut conditions);
            access::guard(&mut scan.access, &conditions);
            partitions::add_tests(scan, &on_partition);
        }
        Node::System(..) | Node::Cte(..) => {}
        Node::Filter(own) => {
            let all = [conjuncts(std::mem::take(own)).1, conditions].concat();
            return level(|| direct(rel.inputs.remove(0), all));
        }
        _ => {
            let passed = take_passing(&rel, &mut conditions);
            rel.inputs[0] = level(|| direct(std::mem::take(&mut rel.inputs[0]), passed));
        }
    }
    filtered(rel, conditions)
}

/// Conditions are tested as they are written, except that those without columns come first, and subqueries last.
pub(super) fn filtered(rel: Rel, mut conditions: Vec<Expr>) -> Rel {
    conditions.sort_by_key(|condition| (condition.traits.has(Traits::SUBQUERY), condition.uses(|_| true)));
    rel.filter(conditions)
}
