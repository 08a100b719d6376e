//! The aggregate calls that can be vectorized.

use sql_bind::tree::AggregateCall;
use sql_types::PgType;

/// An aggregate function over batches. Each skips NULLs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reducer {
    /// The number of values.
    Count,
    /// A sum that fits in 64 bits.
    IntegerSum,
    /// A sum as a numeric.
    ExactSum,
    /// A sum whose rounding or overflow depends on the order of the values.
    OrderedSum,
    /// The least value.
    Min,
    /// The greatest value.
    Max,
    /// The first value.
    First,
}

impl Reducer {
    /// The reducer that computes a call, or the sum for its average.
    pub fn of(call: &AggregateCall) -> Option<Self> {
        use PgType::{Float4, Float8, Int2, Int4, Int8, Interval, Numeric};
        Some(match (call.function.name, call.args.first().map(|arg| arg.ty.base)) {
            _ if !call.order.is_empty() => return None,
            ("count", _) => Reducer::Count,
            ("sum", Some(Int2 | Int4)) => Reducer::IntegerSum,
            ("sum" | "avg", Some(Int2 | Int4 | Int8 | Numeric)) => Reducer::ExactSum,
            // PostgreSQL adds distinct values in sorted order, which affects rounding.
            ("sum" | "avg", Some(Float4 | Float8 | Interval)) if !call.is_distinct => Reducer::OrderedSum,
            ("min" | "bool_and" | "every", _) => Reducer::Min,
            ("max" | "bool_or", _) => Reducer::Max,
            _ => return None,
        })
    }

    /// Whether several workers or nodes can each compute a part of a call.
    pub fn is_parallel(call: &AggregateCall) -> bool {
        !call.is_distinct && Reducer::of(call).is_some_and(|reducer| reducer != Reducer::OrderedSum)
    }
}
