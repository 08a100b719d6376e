//! Conditions that may be tested on rows which their query would never have shown them.

use sql_bind::tree::{Columns, Expr, Op, Traits};
use sql_error::stack::level;
use sql_types::PgType;

/// Whether nothing but its value tells of these columns: it has no effect, and does not fail for some of their values.
pub(super) fn is_leakproof(expr: &Expr, columns: &Columns) -> bool {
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

/// What a disjunction over several tables demands of the columns of one: `(a AND x) OR (b AND y)` implies `a OR b`. It is tested before
/// the rest, and so takes only parts that cannot fail for a row.
pub(super) fn implied(condition: &Expr, columns: &Columns) -> Option<Expr> {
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
