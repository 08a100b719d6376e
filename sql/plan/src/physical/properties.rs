//! The properties that an operator requires of its input, and those that a plan provides.

use sql_bind::tree::{Columns, Expr};
use sql_types::{Datum, PgType};

use super::plan::PhysicalPlan;

/// The rows that a LIMIT is assumed to return if it is not a constant.
pub(crate) const UNKNOWN_LIMIT_ROWS: f64 = 100.0;

/// A request for the rows of a logical operator.
#[derive(Clone, Debug, Default)]
pub(crate) struct Required {
    /// The plan returns only rows that satisfy these, and tests them as early as it may. None is volatile.
    pub conditions: Vec<Expr>,
    /// The plan runs anew for each outer row. Conditions on outer columns become index keys or filters, never hash keys.
    pub is_lookup: bool,
    /// The plan provides as long a prefix of this order as it can without sorting all its rows, even at a higher cost.
    /// The requester compares that with a sort.
    pub order: Vec<OrderKey>,
    /// Terms whose sum is the number of rows after which the reader is likely to stop. Empty for all rows.
    pub wanted: Vec<Expr>,
    /// A join or subquery above may reject some of the wanted rows.
    pub may_reject: bool,
    /// The reader consumes all rows, and their order cannot show in the result.
    pub is_unordered: bool,
}

/// One key of a required order.
#[derive(Clone, Debug)]
pub(crate) struct OrderKey {
    /// Expressions that are equal in all rows which reach the requester, so any of them will do. A collation shows as a
    /// call of its sort key function.
    pub values: Vec<Expr>,
    pub descending: bool,
    /// `None` if the requester discards NULLs.
    pub nulls_first: Option<bool>,
    /// Rows may be slightly out of order, as those of a vector index are. Only an order's only key can be approximate.
    pub is_approximate: bool,
}

/// A plan for a request.
#[derive(Clone, Debug)]
pub(crate) struct Planned {
    pub plan: PhysicalPlan,
    /// The number of leading keys of the required order that its rows follow.
    pub sorted: usize,
}

impl Required {
    /// A request for all rows that satisfy the conditions.
    pub fn matching(conditions: Vec<Expr>) -> Required {
        Required { conditions, ..Required::default() }
    }

    /// A request for all rows in an order.
    pub fn with_order(order: Vec<OrderKey>) -> Required {
        Required { order, ..Required::default() }
    }

    /// The estimated number of wanted rows. Infinite for all rows.
    pub fn wanted_rows(&self) -> f64 {
        let rows = |term: &Expr| term.as_const().map_or(UNKNOWN_LIMIT_ROWS, |rows| rows.as_i64().unwrap_or(0) as f64);
        if self.wanted.is_empty() { f64::INFINITY } else { self.wanted.iter().map(rows).sum::<f64>().max(1.0) }
    }
}

impl OrderKey {
    /// One of its values that is computed from these columns alone.
    pub fn value_over(&self, columns: &Columns) -> Option<&Expr> {
        self.values.iter().find(|value| !value.uses(|id| !columns.contains(&id)))
    }
}

impl From<PhysicalPlan> for Planned {
    /// A plan that provides no order.
    fn from(plan: PhysicalPlan) -> Planned {
        Planned { plan, sorted: 0 }
    }
}

/// A term of [`Required::wanted`], or a count of a limit.
pub(crate) fn row_count(rows: i64) -> Expr {
    Expr::constant(Datum::Int8(rows), PgType::Int8)
}
