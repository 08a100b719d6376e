//! Plans rows that are requested repeatedly, under conditions on outer columns.
//!
//! A [`Probe`] has a plan for a hash table and, if an index serves the conditions, a plan for lookups. The executor chooses
//! between them.
//!
//! A hash table evaluates expressions for rows that nobody asks for, under the settings of one moment. Where that could show,
//! the probe has the second plan even without an index, and the executor falls back to it.

use shortcuts::Shortcut;
use sql_bind::tree::{Columns, Comparison, Expr, Node, Op, SetKind, Traits};
use sql_error::stack::level;
use sql_types::{Datum, PgType};

use super::Search;
use crate::logical::LogicalNode;
use crate::logical::conditions::{is_leakproof, may_fail};
use crate::physical::estimate::system_lookup_rows;
use crate::physical::memo::Group;
use crate::physical::plan::{PhysicalNode, PhysicalPlan, Probe};
use crate::physical::properties::{Planned, Required};

/// A subtree is planned only once if it has more joins, or more levels of nested joins. Each level can double a plan.
const REPLANNED_JOINS_MAX: usize = 32;
const REPLANNED_LEVELS_MAX: usize = 4;

/// A lookup that scans some of its tables must save all but this fraction of the cost of computing all rows.
const PARTIAL_LOOKUP_FRACTION_MAX: f64 = 0.1;

/// A plan that runs anew for each outer row.
pub(super) struct Lookup {
    pub plan: PhysicalPlan,
    /// The outer row narrows its scans.
    pub is_indexed: bool,
    /// The conditions that it does not test. None of them is a hash key.
    untested: Vec<Expr>,
}

/// Plans an operator whose inputs cannot test the required conditions on outer columns.
pub(super) fn plan(search: &Search<'_>, group: &Group, mut required: Required) -> Planned {
    let defined = group.defined();
    put_selection_first(&mut required.conditions, defined);
    let direct = |required: Required| search.plan(group, Required { is_lookup: true, ..required });

    let is_table = matches!(group.node, LogicalNode::Scan(_));
    let has_key = required.conditions.iter().any(|condition| key_side(condition, defined).is_some());
    if !is_table && (!has_key || !group.outer().is_empty() || group.any_expr(Expr::is_volatile)) {
        return direct(required);
    }

    let has_call = is_table && required.conditions.iter().any(|condition| calls_routine(condition, defined));
    if has_call || (!required.order.is_empty() && !required.wanted.is_empty()) {
        let mut required = required.clone();
        guard_keys(&mut required.conditions, defined);
        let planned = direct(required);
        if (has_call || planned.sorted > 0) && starts_with_lookups(&planned.plan, defined) {
            return planned;
        }
    }

    let calls = take_guarded_calls(&mut required.conditions, defined);
    guard_keys(&mut required.conditions, defined);
    let required = Required { order: Vec::new(), is_unordered: false, ..required };
    let (joining, local) = required.conditions.iter().cloned().partition(|condition| group.is_correlated(condition));
    let whole = search.plan(group, Required::matching(local)).plan;

    let mut lookup = lookup(search, group, &whole, required.clone());
    if lookup.as_ref().is_none_or(|lookup| !lookup.is_indexed) && !is_table {
        let reads_settings = |expr: &Expr| expr.reads_settings() || expr.traits.has(Traits::SUBQUERY);
        let is_needed = required.conditions.iter().any(|condition| may_fail(condition) || reads_settings(condition))
            || group.traits.has(Traits::SYSTEM)
            || group.any_expr(reads_settings);

        let plan = direct(required).plan;
        let avoids_errors = !plan.unfiltered().1.outer().is_empty() && group.any_expr(may_fail);
        if avoids_errors && plan.any_expr(|expr| calls_routine(expr, defined)) {
            return search.filter(plan, calls).into();
        }
        lookup = (is_needed || avoids_errors).then_some(Lookup { plan, is_indexed: false, untested: Vec::new() });
    }
    search.filter(assemble(search, defined, whole, lookup, joining), calls).into()
}

/// The alternative to hashing `whole`, if there is a useful one. The request has all conditions, also those of `whole`.
pub(super) fn lookup(
    search: &Search<'_>,
    group: &Group,
    whole: &PhysicalPlan,
    mut required: Required,
) -> Option<Lookup> {
    let defined = group.defined();
    let is_stream = group.scan_below().is_some() || may_be_endless(group);
    if group.traits.has(Traits::VOLATILE) || !(is_stream || may_pass_keys(search, group, &required.conditions)) {
        return None;
    }

    // Within a derived table, a condition may see rows that the table excludes.
    let is_source = is_stream || unfiltered(group).inputs.is_empty();
    let is_key = |condition: &Expr| key_side(condition, defined).is_some();
    let passes = |condition: &Expr| match is_source {
        _ if !group.is_correlated(condition) => true,
        true => !condition.traits.has(Traits::SUBQUERY) || is_key(condition),
        false => !condition.traits.has(Traits::WAITS) && is_leakproof(condition, defined),
    };
    let (keys, untested): (Vec<_>, Vec<_>) =
        required.conditions.extract_if(.., |condition| !passes(condition)).partition(is_key);
    required.may_reject |= !untested.is_empty();
    let plan = search.plan(group, Required { is_lookup: true, ..required }).plan;

    let is_cheap = plan.cost.total - plan.cost.shared < whole.cost.total * PARTIAL_LOOKUP_FRACTION_MAX;
    let is_indexed = starts_with_lookups(&plan, defined) || (!is_source && is_cheap);
    (is_indexed || is_stream).then(|| Lookup { plan: search.filter(plan, keys), is_indexed, untested })
}

/// The rows of `whole` that satisfy conditions on outer columns.
pub(super) fn assemble(
    search: &Search<'_>,
    defined: &Columns,
    whole: PhysicalPlan,
    lookup: Option<Lookup>,
    mut conditions: Vec<Expr>,
) -> PhysicalPlan {
    let mut probe = take_keys(&whole, defined, &mut conditions);
    let mut inputs = vec![whole];
    if let Some(Lookup { plan, is_indexed, mut untested }) = lookup {
        if is_indexed && probe.keys.is_empty() {
            return search.filter(plan, untested);
        }
        probe.is_indexed = is_indexed;

        // The filter above the probe does not repeat the conditions of `whole`.
        untested.retain(|condition| !conditions.contains(condition));
        inputs.push(search.filter(plan, untested));
    }
    search.filter(search.build(PhysicalNode::Probe(Box::new(probe)), inputs), conditions)
}

/// Removes the equalities with outer columns, and returns a probe of `whole` by them.
pub(super) fn take_keys(whole: &PhysicalPlan, defined: &Columns, conditions: &mut Vec<Expr>) -> Probe {
    let mut probe = Probe { keys: Vec::new(), values: Vec::new(), is_indexed: false, outer: whole.outer() };
    conditions.retain_mut(|condition| {
        let Some(side) = key_side(condition, defined) else { return true };
        probe.keys.push(condition.args.remove(side));
        probe.values.push(condition.args.remove(0));
        false
    });
    probe
}

/// Whether a subtree that has a plan may be planned for another request.
pub(super) fn may_replan(search: &Search<'_>, group: &Group) -> bool {
    let is_join = |group: &Group| matches!(unfiltered(group).node, LogicalNode::Join { .. });
    let mut joins = 0;
    let mut pending = vec![(group, 0)];
    while let Some((group, levels)) = pending.pop() {
        if let (LogicalNode::Join { .. }, [left, right]) = (&group.node, &group.inputs[..]) {
            joins += 1;
            if joins > REPLANNED_JOINS_MAX || levels >= REPLANNED_LEVELS_MAX {
                return false;
            }
            pending.extend([(left, levels + usize::from(!is_join(left))), (right, levels + 1)]);
        } else {
            pending.extend(group.inputs.iter().map(|input| (input, levels)));
        }
    }
    joins == 0 || search.may_explore()
}

fn may_pass_keys(search: &Search<'_>, group: &Group, conditions: &[Expr]) -> bool {
    if !conditions.iter().any(|condition| group.is_correlated(condition)) || !may_replan(search, group) {
        return false;
    }

    let mut has_table = false;
    let mut has_lock = false;
    group.walk(&mut |part| {
        has_table |= matches!(part.node, LogicalNode::Scan(_) | LogicalNode::System { .. });
        has_lock |= matches!(part.node, LogicalNode::Lock { .. });
    });
    has_table && !has_lock && (unfiltered(group).inputs.is_empty() || Shortcut::DerivedLookups.is_taken())
}

/// Whether outer columns narrow each scan that drives a plan.
fn starts_with_lookups(plan: &PhysicalPlan, defined: &Columns) -> bool {
    let is_outer = |value: &Expr| value.uses(|id| !defined.contains(&id));
    let below = |input: &PhysicalPlan| level(|| starts_with_lookups(input, defined));
    match &plan.node {
        PhysicalNode::Scan(scan) => {
            let mut is_narrowed = false;
            scan.access.for_each_expr(&mut |value| is_narrowed |= is_outer(value));
            is_narrowed
        }
        PhysicalNode::SetOperation(_) => plan.inputs.iter().all(below),
        _ => system_lookup_rows(plan, is_outer).is_some() || plan.inputs.first().is_some_and(below),
    }
}

fn unfiltered(mut group: &Group) -> &Group {
    while let LogicalNode::Filter { .. } = group.node {
        group = &group.inputs[0];
    }
    group
}

/// Whether these are the rows of a recursive query, which a limit may end before a hash table could be complete.
pub(super) fn may_be_endless(group: &Group) -> bool {
    let LogicalNode::Cte { cte, .. } = &unfiltered(group).node else { return false };
    let Some(query) = cte.query() else { return false };
    let mut is_recursive = false;
    query.walk(&mut |part| {
        is_recursive |= matches!(&part.node, Node::SetOperation(set) if matches!(set.kind, SetKind::Recursive(_)));
    });
    is_recursive && !cte.traits.has(Traits::VOLATILE | Traits::EFFECTS)
}

/// Whether a group streams the rows of a recursive query, shared or inlined.
pub(super) fn is_recursion(mut group: &Group) -> bool {
    while matches!(group.node, LogicalNode::Filter { .. } | LogicalNode::Barrier | LogicalNode::Map { .. }) {
        group = &group.inputs[0];
    }
    match &group.node {
        LogicalNode::SetOperation(set) => matches!(set.kind, SetKind::Recursive(_)),
        _ => may_be_endless(group),
    }
}

/// Moves the plain comparisons with outer columns to the front, so that they guard the other conditions. PostgreSQL gets
/// this order by testing the cheapest conditions first.
pub(super) fn put_selection_first(conditions: &mut [Expr], defined: &Columns) {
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

/// A key is computed before any condition is tested. This keeps it from outer rows that a condition on those alone rules out, for which
/// it may fail: `x <> 0 AND id = 2 / x`.
pub(super) fn guard_keys(conditions: &mut [Expr], defined: &Columns) {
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

/// Which side of an equality is over these columns alone, if the other is over other columns alone.
pub(super) fn key_side(condition: &Expr, defined: &Columns) -> Option<usize> {
    if condition.op != Op::Compare(Comparison::Equal) || condition.is_volatile() {
        return None;
    }
    let uses = |side: usize| [true, false].map(|inner| condition.args[side].uses(|id| defined.contains(&id) == inner));
    (0..2).find(|side| uses(*side) == [true, false] && uses(1 - side) == [false, true])
}
