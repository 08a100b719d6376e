//! Conditions move down to where their columns come from. A volatile one stays where it is written.

use sql_bind::tree::{Columns, Comparison, Expr, JoinKind, Node, Op, Probe, Rel, Scan, SetKind, Traits};
use sql_error::stack::level;
use sql_types::{Datum, PgType};

use super::{access, joins};
use crate::logical::conditions::{conjuncts, rename, take};

/// Plans the rows of `rel` that satisfy the conditions, none of which is volatile.
pub(super) fn push(rel: Rel, conditions: Vec<Expr>) -> Rel {
    level(|| push_into(rel, conditions))
}

fn push_into(mut rel: Rel, mut conditions: Vec<Expr>) -> Rel {
    match &mut rel.node {
        Node::Filter(own) => {
            let (volatile, mut all) = conjuncts(std::mem::take(own));
            all.append(&mut conditions);
            return push(rel.inputs.remove(0), all).filter(volatile);
        }
        Node::Scan(scan) if conditions.iter().any(|condition| condition.uses(|id| scan.position(id).is_none())) => {
            return probe(rel, conditions);
        }
        Node::Scan(_) => return direct(rel, conditions),
        Node::Join(JoinKind::Inner | JoinKind::Left, _) => return joins::plan(rel, conditions),
        Node::Join(JoinKind::Full, _) => return filtered(joins::plan_full(rel), conditions),
        Node::SetOperation(set) if set.kind == SetKind::Union => {
            let passed = take(&mut conditions, |condition| !condition.traits.has(Traits::SUBQUERY));
            for (input, sources) in rel.inputs.iter_mut().zip(&set.sources) {
                let mut passed = passed.clone();
                rename(&mut passed, |id| Some(sources[set.columns.iter().position(|own| *own == id)?]));
                *input = push(std::mem::take(input), passed);
            }
            return filtered(rel, conditions);
        }
        _ => {}
    }
    let mut passed = take_passing(&rel, &mut conditions);
    for input in &mut rel.inputs {
        *input = push(std::mem::take(input), std::mem::take(&mut passed));
    }
    if conditions.is_empty() {
        return rel;
    }
    let defined = rel.defined();
    if !conditions.iter().any(|condition| key_side(condition, &defined).is_some()) || !rel.outer().is_empty() {
        return filtered(rel, conditions);
    }
    let local = take(&mut conditions, |condition| !condition.uses(|id| !defined.contains(&id)));
    filtered(hashed(filtered(rel, local), &defined, &mut conditions), conditions)
}

/// Takes the conditions that may as well be applied to the first input of an operator.
fn take_passing(rel: &Rel, conditions: &mut Vec<Expr>) -> Vec<Expr> {
    match rel.node {
        Node::Lock(..) if matches!(rel.inputs[0].node, Node::Limit(..)) => Vec::new(),
        Node::Join(JoinKind::Expand, _) => {
            let added = rel.inputs[1].defined();
            take(conditions, |condition| !condition.uses(|id| added.contains(&id)))
        }
        _ => crate::logical::conditions::take_passing(&rel.node, || rel.defined(), conditions),
    }
}

/// Once all conditions are in their places.
pub(super) fn remove_barriers(rel: &mut Rel) {
    while matches!(rel.node, Node::Barrier) {
        *rel = rel.inputs.remove(0);
    }
    rel.inputs.iter_mut().for_each(|input| level(|| remove_barriers(input)));
}

/// Plans rows that are asked for again and again, under conditions on outer columns.
pub(super) fn probe(rel: Rel, mut conditions: Vec<Expr>) -> Rel {
    let defined = rel.defined();
    let is_correlated = |expr: &Expr| expr.uses(|id| !defined.contains(&id));
    let local = take(&mut conditions, |condition| !is_correlated(condition));
    guard_keys(&mut conditions, &defined);
    let lookup = (scan_below(&rel).is_some() && !rel.traits().has(Traits::VOLATILE)).then(|| {
        let helps =
            |condition: &&Expr| !condition.traits.has(Traits::SUBQUERY) || key_side(condition, &defined).is_some();
        direct(rel.clone(), local.iter().chain(conditions.iter().filter(helps)).cloned().collect())
    });
    let mut is_indexed = false;
    if let Some(scan) = lookup.as_ref().and_then(scan_below) {
        scan.access.for_each_expr(&mut |value| is_indexed |= is_correlated(value));
    }
    if is_indexed && conditions.iter().all(|condition| key_side(condition, &defined).is_none()) {
        return direct(rel, [local, conditions].concat());
    }
    let mut probed = hashed(push(rel, local), &defined, &mut conditions);
    if let Node::Probe(probe) = &mut probed.node {
        probe.is_indexed = is_indexed;
        probed.inputs.extend(lookup);
    }
    filtered(probed, conditions)
}

/// A key is computed before any condition is tested. This keeps it from outer rows that a condition on those alone rules out, for which
/// it may fail: `x <> 0 AND id = 2 / x`.
fn guard_keys(conditions: &mut [Expr], defined: &Columns) {
    let is_outer = |expr: &Expr| !expr.uses(|id| defined.contains(&id));
    let is_guard =
        |condition: &&Expr| is_outer(condition) && !condition.traits.has(Traits::SUBQUERY) && !condition.is_volatile();
    let guards: Vec<Expr> = conditions.iter().filter(is_guard).cloned().collect();
    for condition in conditions.iter_mut().filter(|condition| !guards.is_empty() && !is_outer(condition)) {
        if let (Op::Compare(_), 2) = (&condition.op, condition.args.len()) {
            let may_fail = |side: &&mut Expr| is_outer(side) && !side.is_leaf() && side.ty.base != PgType::Record;
            for key in condition.args.iter_mut().filter(may_fail) {
                let (guard, null) =
                    (Expr::connect(Op::And, guards.clone()), Expr::constant(Datum::Null, key.ty.clone()));
                *key = Expr::new(Op::Case, vec![guard, key.clone(), null], key.ty.clone());
            }
            *condition = Expr::test(condition.op.clone(), std::mem::take(&mut condition.args));
        }
    }
}

/// A probe of planned rows, by those conditions that are equalities with outer columns. It takes them.
pub(super) fn hashed(whole: Rel, defined: &Columns, conditions: &mut Vec<Expr>) -> Rel {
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
        Node::Scan(scan) => scan.access = access::choose(scan, &mut conditions),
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
