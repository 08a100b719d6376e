//! `limit_windows`: a bound on `row_number()` or `rank()` limits the input of a window that has one partition.
//!
//! ```text
//!   Filter n <= 10                      Filter n <= 10
//!     Window n = row_number()     ─▶      Window n = row_number()
//!       Sort                                Limit 10 ─ Sort
//! ```
//!
//! PostgreSQL calls this a run condition. With PARTITION BY, it reads all rows too.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Limit, LogicalPlan, lit};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use shortcuts::Shortcut;
use sql_bind::tree::{Comparison, Expr, FrameBound, FrameUnits, Op, Window, WindowCall, WindowFunction};
use sql_types::{CastContext, Datum, PgType};

use crate::logical::{Context, LogicalNode};

#[derive(Debug)]
pub(super) struct LimitWindows(pub Arc<Context>);

impl OptimizerRule for LimitWindows {
    fn name(&self) -> &str {
        "limit_windows"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(&self, mut plan: LogicalPlan, _: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        if let LogicalPlan::Filter(filter) = &mut plan
            && let LogicalPlan::Window(_) = *filter.input
            && let (LogicalNode::Window(window), mut inputs) = self.0.open((*filter.input).clone())?
            && window.partition.is_empty()
            && let Some((count, is_rank)) = bound(&self.0.lift_conditions([&filter.predicate])?, &window)
            && let Some(needs_peers) =
                window.calls.iter().try_fold(is_rank, |any, (_, call)| Some(any | reads_peers(call)?))
            && !(needs_peers && window.order.is_empty())
            && Shortcut::WindowRunCondition.is_taken()
            && let LogicalPlan::Window(limited) = Arc::make_mut(&mut filter.input)
        {
            let ties = Vec::from_iter(window.order.iter().filter(|_| needs_peers).map(|key| key.column));
            limited.input = Arc::new(match count.as_const().and_then(Datum::as_i64) {
                Some(rows) if ties.is_empty() => {
                    let [skip, fetch] = [0, rows].map(|count| Some(Box::new(lit(count))));
                    LogicalPlan::Limit(Limit { skip, fetch, input: Arc::new(inputs.remove(0)) })
                }
                _ => self.0.operator(LogicalNode::Limit { counts: vec![count, bigint(0)], ties }, inputs)?,
            });
            return Ok(Transformed::yes(plan));
        }
        Ok(Transformed::no(plan))
    }
}

/// The highest row number or rank that the conditions accept, and whether it is a rank.
fn bound(conditions: &[Expr], window: &Window) -> Option<(Expr, bool)> {
    conditions.iter().find_map(|condition| {
        let (Op::Compare(by), [left, right]) = (&condition.op, &condition.args[..]) else { return None };
        let (number, by, value) =
            if left.as_column().is_some() { (left, *by, right) } else { (right, by.swapped(), left) };
        let (_, call) = window.calls.iter().find(|(id, _)| number.as_column() == Some(*id))?;

        let is_bound = matches!(by, Comparison::Less | Comparison::LessOrEqual | Comparison::Equal)
            && matches!(call.function, WindowFunction::RowNumber | WindowFunction::Rank)
            && value.ty.base.is_integer();
        Some((row_count(value).filter(|_| is_bound)?, call.function == WindowFunction::Rank))
    })
}

/// A constant or parameter as a LIMIT, which must not be negative.
fn row_count(value: &Expr) -> Option<Expr> {
    match &value.op {
        Op::Const(rows) => u32::try_from(rows.as_i64()?.max(1)).ok().map(|rows| bigint(rows.into())),
        Op::Param(_) => {
            let rows = Expr::new(Op::Cast(CastContext::Explicit), vec![value.clone()], PgType::Int8);
            let is_positive = Expr::test(Op::Compare(Comparison::Greater), vec![rows.clone(), bigint(0)]);
            Some(Expr::new(Op::Case, vec![is_positive, rows, bigint(0)], PgType::Int8))
        }
        _ => None,
    }
}

/// Whether a call reads the later peers of a row. `None` if it may read rows after those.
fn reads_peers(call: &WindowCall) -> Option<bool> {
    use WindowFunction::{Aggregate, DenseRank, FirstValue, Lag, LastValue, NthValue, Rank, RowNumber};
    match call.function {
        RowNumber | Rank | DenseRank => Some(false),
        Lag if call.args.len() == 1 => Some(false),
        Aggregate(_) | FirstValue | LastValue | NthValue if call.frame.bounds[1].0 <= FrameBound::Current => {
            Some(call.frame.units != FrameUnits::Rows)
        }
        _ => None,
    }
}

fn bigint(value: i64) -> Expr {
    Expr::constant(Datum::Int8(value), PgType::Int8)
}
