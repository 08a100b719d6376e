//! The operations that DataFusion evaluates exactly as PostgreSQL does. None of them can fail.
//!
//! Arithmetic and casts are not among them: see [`crate::arrow_type`].

use datafusion::logical_expr::{Case, Expr as LogicalExpr, Operator, binary_expr, lit};
use sql_bind::tree::{Comparison, Expr, Op};
use sql_types::{Datum, Type};

use crate::arrow_type::{compares_exactly, data_type, to_scalar};

/// Longer lists stay in one UDF call. DataFusion nests AND and OR pairwise, and its rules copy IN lists item by item.
const LIST_ITEMS_MAX: usize = 32;

/// In the order of [`Comparison`].
pub(super) const COMPARISONS: [(Comparison, Operator); 6] = [
    (Comparison::Equal, Operator::Eq),
    (Comparison::NotEqual, Operator::NotEq),
    (Comparison::Less, Operator::Lt),
    (Comparison::LessOrEqual, Operator::LtEq),
    (Comparison::Greater, Operator::Gt),
    (Comparison::GreaterOrEqual, Operator::GtEq),
];

/// Whether DataFusion has the topmost operation of `expr`. Its arguments may still fail, and DataFusion's AND and OR do not
/// guarantee to skip them.
pub(super) fn is_native(expr: &Expr) -> bool {
    match (&expr.op, &expr.args[..]) {
        (Op::Compare(_) | Op::Distinct, [left, right]) => compares_exactly(&left.ty, &right.ty),
        (Op::And | Op::Or, args) => (2..=LIST_ITEMS_MAX).contains(&args.len()),
        (Op::Not | Op::IsNull | Op::Is(_), [_]) => true,
        (Op::In { is_sorted: true }, _) => list_items(expr).is_some(),
        (Op::Case, [_, _, _, ..]) => case_results(expr).all(|result| data_type(&result.ty) == data_type(&expr.ty)),
        _ => false,
    }
}

/// DataFusion's form of the topmost operation of `expr`, over lowered arguments. IN takes only the tested value.
///
/// # Panics
/// Unless [`is_native`] holds for `expr`.
pub(super) fn native(expr: &Expr, args: Vec<LogicalExpr>) -> LogicalExpr {
    let mut args = args.into_iter();
    let mut next = || args.next().expect("every argument is lowered");
    match &expr.op {
        Op::Compare(by) => binary_expr(next(), COMPARISONS[*by as usize].1, next()),
        Op::Distinct => binary_expr(next(), Operator::IsDistinctFrom, next()),
        Op::And => (1..expr.args.len()).fold(next(), |all, _| all.and(next())),
        Op::Or => (1..expr.args.len()).fold(next(), |any, _| any.or(next())),
        Op::Not => match next() {
            LogicalExpr::IsNull(value) => LogicalExpr::IsNotNull(value),
            value => LogicalExpr::Not(Box::new(value)),
        },
        Op::IsNull => next().is_null(),
        Op::Is(true) => next().is_true(),
        Op::Is(false) => next().is_false(),
        Op::In { .. } => next().in_list(list_items(expr).expect("the list is native"), false),
        Op::Case => {
            let arms = (0..expr.args.len() / 2).map(|_| (Box::new(next()), Box::new(next()))).collect();
            LogicalExpr::Case(Case::new(None, arms, Some(Box::new(next()))))
        }
        op => unreachable!("{op:?} is not native"),
    }
}

/// The THEN and ELSE values of a CASE.
pub(super) fn case_results(case: &Expr) -> impl Iterator<Item = &Expr> {
    case.args.iter().skip(1).step_by(2).chain(case.args.last())
}

fn list_items(test: &Expr) -> Option<Vec<LogicalExpr>> {
    let [value, list] = &test.args[..] else { return None };
    let Datum::Array(array) = list.as_const()? else { return None };
    let element = Type::from(list.ty.base.element()?);

    if !compares_exactly(&value.ty, &element) || !(1..=LIST_ITEMS_MAX).contains(&array.values.len()) {
        return None;
    }
    array.values.iter().map(|item| to_scalar(item, &element).map(lit)).collect()
}
