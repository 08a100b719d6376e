//! Splits conditions into conjuncts, and decides which may move below an extension node.

use sql_bind::tree::{ColumnId, Columns, Expr, Op, Scan, Subquery, SubqueryKind, Traits};
use sql_error::stack::level;
use sql_types::{Datum, PgType};

use super::fallible::without_time_cast;
pub(crate) use super::fallible::{has_fallible_constant, is_indexed, may_fail};
use super::node::LogicalNode;
use super::simplify::{derive_traits, size};

/// Larger conditions and computed columns are not combined: nested views could double their size at each level.
const SUBSTITUTED_NODES_MAX: usize = 64;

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
        LogicalNode::Filter { conditions: own } if own.iter().any(Expr::is_volatile) => {
            take(conditions, |condition| !stays_above_effects(condition))
        }
        LogicalNode::Sort { .. } | LogicalNode::Filter { .. } => std::mem::take(conditions),
        LogicalNode::Barrier => {
            let defined = defined();
            take(conditions, |condition| is_leakproof(condition, &defined))
        }
        // Conditions on outer columns stay above, so that the rows are read and locked once.
        LogicalNode::Lock { .. } => {
            let defined = defined();
            take(conditions, |condition| {
                !condition.uses(|id| !defined.contains(&id)) && !stays_above_effects(condition)
            })
        }
        LogicalNode::Map { values: list } => {
            let computed = |id| list.iter().find(|(own, _)| *own == id);
            rename(conditions, |id| computed(id)?.1.as_column());
            conditions.iter_mut().for_each(|condition| substitute(condition, list));

            let is_volatile = list.iter().any(|(_, value)| value.is_volatile());
            let stays = |condition: &Expr| is_volatile && stays_above_effects(condition);
            take(conditions, |condition| !condition.uses(|id| computed(id).is_some()) && !stays(condition))
        }
        _ => Vec::new(),
    }
}

/// Whether a condition has a subquery that is tested for each row. As a join it would follow the volatile expressions and the row locks
/// of its input, so it does as an expression too, as in PostgreSQL.
pub(crate) fn stays_above_effects(condition: &Expr) -> bool {
    let mut found = false;
    condition.walk(&mut |part| {
        found |= matches!(&part.op, Op::Subquery(subquery)
            if !subquery.outer.is_empty() || matches!(subquery.kind, SubqueryKind::In | SubqueryKind::Any));
    });
    found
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

/// Whether a computed column in a condition may be replaced by its value, although the result may be tested for rows that the
/// column's own query excludes. An indexed value cannot fail, because each row has an entry.
pub(crate) fn may_substitute(condition: &Expr, value: &Expr, is_indexed: impl Fn() -> bool) -> bool {
    let is_safe = |expr: &Expr| !expr.traits.has(Traits::VOLATILE | Traits::SUBQUERY) && !may_fail(expr);
    let is_plain = || !value.traits.has(Traits::WAITS) && ![value, condition].into_iter().any(has_fallible_constant);
    size(condition) + size(value) <= SUBSTITUTED_NODES_MAX
        && is_safe(condition)
        && ((is_safe(value) && is_plain()) || is_indexed())
}

/// Replaces the computed columns in a condition, if all of them may be.
fn substitute(condition: &mut Expr, values: &[(ColumnId, Expr)]) {
    let value_of = |id| values.iter().find(|(own, _)| *own == id).map(|(_, value)| value);
    let only_compares = as_hint(condition).is_some() || is_leakproof(condition, &condition.columns());
    let is_kept = |value: &Expr| {
        let is_widened = matches!(value.op, Op::Cast(_)) && value.args[0].is_leaf() && !may_fail(value);
        !value.uses(|_| true)
            || value.uses(|id| value_of(id).is_some())
            || !((only_compares && is_widened) || may_substitute(condition, value, || false))
    };
    if values.iter().any(|(_, value)| value.is_volatile()) || condition.uses(|id| value_of(id).is_some_and(is_kept)) {
        return;
    }

    condition.walk_mut(&mut |part| match part.as_column().and_then(value_of) {
        Some(value) if value.ty == part.ty => *part = value.clone(),
        _ => derive_traits(part),
    });
}

/// What a disjunction over several tables demands of the columns of one: `(a AND x) OR (b AND y)` implies `a OR b`. It is tested before
/// the rest, and so takes only parts that cannot fail for a row.
pub(crate) fn implied(condition: &Expr, columns: &Columns) -> Option<Expr> {
    let is_foreign = |expr: &Expr| expr.uses(|id| !columns.contains(&id));
    if condition.op != Op::Or || !is_foreign(condition) {
        return None;
    }
    let is_safe = |part: &Expr| {
        let compares_times = matches!(part.op, Op::Compare(_))
            && !part.args.iter().all(may_fail)
            && !part.args.iter().map(without_time_cast).any(may_fail);
        let is_total = (compares_times || !may_fail(part)) && !has_fallible_constant(part);
        !part.traits.has(Traits::SUBQUERY)
            && (is_total || (is_leakproof(part, columns) && !condition.traits.has(Traits::SUBQUERY)))
    };
    let of_part = |part: Expr| match is_foreign(&part) {
        true => level(|| implied(&part, columns)),
        false => (part.uses(|_| true) && is_safe(&part)).then_some(part),
    };
    let of_arm = |arm: &Expr| {
        let parts = Vec::from_iter(arm.clone().split(&Op::And).into_iter().filter_map(of_part));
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
    if !arms.iter().any(Vec::is_empty) {
        common.push(Expr::connect(Op::Or, arms.into_iter().map(|arm| Expr::connect(Op::And, arm)).collect()));
    }
    common
}

/// Whether equalities on the `fixed` columns select at most one row of a table.
pub(crate) fn has_unique_index(Scan { table, first, .. }: &Scan, fixed: &Columns) -> bool {
    let is_fixed =
        |column_id| table.columns.iter().zip(*first..).any(|(own, id)| own.id == column_id && fixed.contains(&id));
    table.all_indexes().any(|index| {
        index.has_unique_keys()
            && index.predicate.is_none()
            && !index.has_outdated_keys()
            && index.declared_columns().iter().all(|part| is_fixed(part.column_id))
    })
}

/// The subquery of a condition that only suggests keys to a scan.
pub(crate) fn as_hint(condition: &Expr) -> Option<&Subquery> {
    match &condition.op {
        Op::Subquery(subquery) if subquery.kind == SubqueryKind::Keys => Some(subquery),
        _ => None,
    }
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
