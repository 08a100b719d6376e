//! Splits conditions into conjuncts, and decides which may move below an extension node.

use sql_bind::tree::{ColumnId, Columns, Expr, Op, Rel, Traits};
use sql_error::stack::level;
use sql_types::{Datum, PgType};

use super::node::LogicalNode;

/// Removes the conditions that may be applied to the only input of `node` instead. `defined` gives the columns of that input.
///
/// REQUIRES: no condition is volatile, and `node` is not a lock directly above a limit.
pub(crate) fn take_passing(node: &LogicalNode, defined: impl Fn() -> Columns, conditions: &mut Vec<Expr>) -> Vec<Expr> {
    let mut only_on = |keys: &[ColumnId]| take(conditions, |condition| !condition.uses(|id| !keys.contains(&id)));
    match node {
        LogicalNode::Aggregate(aggregate) if aggregate.sets.is_none() && !aggregate.keys.is_empty() => {
            only_on(&aggregate.keys)
        }
        LogicalNode::Window(window) => only_on(&window.partition),
        LogicalNode::Unique { keys } => only_on(keys),
        LogicalNode::Sort { .. } | LogicalNode::Filter { .. } => std::mem::take(conditions),
        LogicalNode::Barrier => {
            let defined = defined();
            take(conditions, |condition| is_leakproof(condition, &defined))
        }
        // Conditions on outer columns stay above, so that the rows are read and locked once.
        LogicalNode::Lock { .. } => only_on(&Vec::from_iter(defined())),
        LogicalNode::Map { values: list } => {
            let computed = |id| list.iter().find(|(own, _)| *own == id);
            rename(conditions, |id| computed(id)?.1.as_column());
            take(conditions, |condition| !condition.uses(|id| computed(id).is_some()))
        }
        _ => Vec::new(),
    }
}

/// Whether only its result reveals anything about these columns: no side effect or error depends on their values.
pub(crate) fn is_leakproof(expr: &Expr, columns: &Columns) -> bool {
    let is_harmless = match &expr.op {
        Op::Column(_)
        | Op::Compare(_)
        | Op::Distinct
        | Op::And
        | Op::Or
        | Op::Not
        | Op::IsNull
        | Op::Is(_)
        | Op::In { .. } => true,
        Op::Call(_) => expr.as_sort_key().is_some(),
        Op::Cast(_) => {
            let (from, to) = (expr.args[0].ty.base, expr.ty.base);
            expr.ty.typmod < 0
                && ((from.is_integer() && to == PgType::Int8) || (from == PgType::Varchar && to == PgType::Text))
        }
        _ => false,
    };
    !expr.uses(|id| columns.contains(&id))
        || (is_harmless && expr.args.iter().all(|arg| level(|| is_leakproof(arg, columns))))
}

/// Whether an expression may fail for some rows and not for others.
pub(crate) fn may_fail(expr: &Expr) -> bool {
    !is_leakproof(expr, &expr.columns())
}

/// Whether an operator or one of its inputs has such an expression.
pub(crate) fn any_expr(rel: &Rel, is_such: impl Fn(&Expr) -> bool) -> bool {
    let mut found = false;
    rel.walk(&mut |part| part.node.for_each_expr(|expr| found |= is_such(expr)));
    found
}

/// What a disjunction over several tables demands of the columns of one: `(a AND x) OR (b AND y)` implies `a OR b`. It is tested before
/// the rest, and so takes only parts that cannot fail for a row.
pub(crate) fn implied(condition: &Expr, columns: &Columns) -> Option<Expr> {
    let is_foreign = |expr: &Expr| expr.uses(|id| !columns.contains(&id));
    if condition.op != Op::Or || condition.traits.has(Traits::SUBQUERY) || !is_foreign(condition) {
        return None;
    }
    let of_arm = |arm: &Expr| {
        let mut parts = arm.clone().split(&Op::And);
        parts.retain(|part| part.uses(|_| true) && !is_foreign(part) && is_leakproof(part, columns));
        (!parts.is_empty()).then(|| Expr::connect(Op::And, parts))
    };
    Some(Expr::connect(Op::Or, condition.args.iter().map(of_arm).collect::<Option<_>>()?))
}

/// Splits conditions into conjuncts. Returns the volatile ones, and the others.
pub(crate) fn conjuncts(conditions: Vec<Expr>) -> (Vec<Expr>, Vec<Expr>) {
    let parts = conditions.into_iter().flat_map(|condition| condition.split(&Op::And)).flat_map(factored);
    parts.filter(|part| part.as_const() != Some(&Datum::Bool(true))).partition(Expr::is_volatile)
}

/// `(a AND b) OR (a AND c)` is `a AND (b OR c)`.
fn factored(condition: Expr) -> Vec<Expr> {
    if condition.op != Op::Or || condition.is_volatile() {
        return vec![condition];
    }
    let mut arms: Vec<Vec<Expr>> = condition.split(&Op::Or).into_iter().map(|arm| arm.split(&Op::And)).collect();
    let mut common: Vec<Expr> =
        arms[0].iter().filter(|part| arms[1..].iter().all(|arm| arm.contains(part))).cloned().collect();
    arms.iter_mut().for_each(|arm| arm.retain(|part| !common.contains(part)));
    common.push(Expr::connect(Op::Or, arms.into_iter().map(|arm| Expr::connect(Op::And, arm)).collect()));
    common
}

/// Removes the matching conditions.
pub(crate) fn take(conditions: &mut Vec<Expr>, is_wanted: impl Fn(&Expr) -> bool) -> Vec<Expr> {
    conditions.extract_if(.., |condition| is_wanted(condition)).collect()
}

/// Replaces columns by others of the same value, outside subqueries.
pub(crate) fn rename(conditions: &mut [Expr], other: impl Fn(ColumnId) -> Option<ColumnId>) {
    for condition in conditions {
        condition.walk_mut(&mut |part| {
            if let Op::Column(id) = &mut part.op {
                *id = other(*id).unwrap_or(*id);
            }
        });
    }
}

/// The column that an operand of a comparison reads, perhaps through a cast that cannot fail.
pub(crate) fn compared_column(operand: &Expr) -> Option<ColumnId> {
    let is_safe_cast = matches!(operand.op, Op::Cast(_)) && is_leakproof(operand, &operand.columns());
    if is_safe_cast { operand.args[0].as_column() } else { operand.as_column() }
}
