//! Conditions that may be tested on rows which their query would never have shown them.

use sql_bind::tree::{Columns, Expr, Op, Traits};

use crate::logical::conditions::is_leakproof;

/// What a disjunction over several tables demands of the columns of one: `(a AND x) OR (b AND y)` implies `a OR b`. It is tested before
/// the rest, and so takes only parts that cannot fail for a row.
pub(super) fn implied(condition: &Expr, columns: &Columns) -> Option<Expr> {
    let is_foreign = |expr: &Expr| expr.uses(|id| !columns.contains(&id));
    if condition.op != Op::Or
        || condition.traits.has(Traits::SUBQUERY)
        || !is_foreign(condition)
        || is_leakproof(condition, &condition.columns())
    {
        return None;
    }
    let of_arm = |arm: &Expr| {
        let mut parts = arm.clone().split(&Op::And);
        parts.retain(|part| part.uses(|_| true) && !is_foreign(part) && is_leakproof(part, columns));
        (!parts.is_empty()).then(|| Expr::connect(Op::And, parts))
    };
    Some(Expr::connect(Op::Or, condition.args.iter().map(of_arm).collect::<Option<_>>()?))
}
