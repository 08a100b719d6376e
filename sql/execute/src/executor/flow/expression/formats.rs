//! Golden JSON of shipped expressions.

use golden::variants;
use sql_types::Datum;

use super::*;

impl WireExpr {
    pub(in crate::executor) fn sample() -> WireExpr {
        WireExpr(WireOp::Column(1), Vec::new(), PgType::Bool.into())
    }
}

#[test]
fn expressions() {
    let mut golden = golden::open!("expressions");

    golden.json("WireExpr", WireExpr(WireOp::Not, vec![WireExpr::sample()], PgType::Bool.into()));
    golden.json_variants(variants! { WireOp:
        Const(packed([&Datum::Int4(7)])), Column(1), Let, Operand(2), Arithmetic(BinaryOperator::Add), Negate,
        Compare("<=".to_owned()), Distinct, And, Or, Not, IsNull, Is(true), Case, Coalesce, Cast(CastContext::Implicit),
        Call("lower".to_owned()), In(true), Padded(Box::new(WireOp::Case)),
    });
    golden.json_variants(variants!(BinaryOperator: Add, Subtract, Multiply, Divide, Modulo, Power));
    golden.json_variants(variants!(CastContext: Implicit, Assignment, Explicit));

    for (label, comparison) in variants!(Comparison: Equal, NotEqual, Less, LessOrEqual, Greater, GreaterOrEqual) {
        golden.text(label, comparison.symbol());
        assert_eq!(Comparison::by_symbol(comparison.symbol()), Some(comparison));
    }

    // The receiver resolves these by name, so a function that the previous release lacks needs a feature gate.
    golden.text("shipped functions", FUNCTIONS);
    golden.text("shipped date functions", DATE_FUNCTIONS);
}
