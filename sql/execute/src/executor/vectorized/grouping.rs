//! GROUP BY and aggregates as DataFusion plans.
//!
//! Every aggregate here skips NULLs, so FILTER becomes a NULL argument, and `avg` a sum and a count. DISTINCT takes two levels,
//! because DataFusion spills groups but not the sets of its DISTINCT accumulators:
//!
//! ```text
//!   count(DISTINCT a), count(DISTINCT b), sum(c) GROUP BY k
//!     inner   sum(c) AS s GROUP BY GROUPING SETS ((k, a), (k, b))
//!     outer   count(a), count(b), sum(s in the first set) GROUP BY k
//! ```

use arrow::datatypes::DataType;
use datafusion::common::internal_datafusion_err;
use datafusion::error::Result;
use datafusion::functions_aggregate::expr_fn::{count, max, min, sum};
use datafusion::logical_expr::{self as logical, LogicalPlanBuilder, cast, grouping_set, ident, lit, when};
use sql_bind::tree::{Aggregate, AggregateCall, ColumnId, Expr, Op};
use sql_types::{BinaryOperator, CastContext, Datum, PgType};

use super::expressions::{Expressions, column, is_groupable, ordered_type, with_columns};
use crate::executor::fold::Fold;
use crate::executor::function::column_name;
use crate::executor::sum::exact_sum;

/// DataFusion numbers grouping sets with a bit for each column.
const GROUPING_COLUMNS_MAX: usize = 32;

/// An aggregate function of DataFusion's plan.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reducer {
    Count,
    IntegerSum,
    ExactSum,
    Min,
    Max,
    Fold(Fold),
}

impl Reducer {
    /// The reducer that computes a call, or the sum for its average.
    fn of(call: &AggregateCall) -> Option<Self> {
        use PgType::{Float4, Float8, Int2, Int4, Int8, Interval, Numeric};
        Some(match (call.function.name, call.args.first().map(|arg| arg.ty.base)) {
            _ if !call.order.is_empty() => return None,
            ("count", _) => Reducer::Count,
            ("sum", Some(Int2 | Int4)) => Reducer::IntegerSum,
            ("sum" | "avg", Some(Int2 | Int4 | Int8 | Numeric)) => Reducer::ExactSum,
            // PostgreSQL adds distinct values in sorted order, which affects rounding.
            ("sum" | "avg", Some(Float4 | Float8 | Interval)) if !call.is_distinct => Reducer::Fold(Fold::Sum),
            ("min" | "bool_and" | "every", _) => Reducer::Min,
            ("max" | "bool_or", _) => Reducer::Max,
            _ => return None,
        })
    }

    fn call(self, values: logical::Expr) -> logical::Expr {
        match self {
            Reducer::Count => count(values),
            Reducer::IntegerSum => sum(values),
            Reducer::ExactSum => exact_sum(values),
            Reducer::Min => min(values),
            Reducer::Max => max(values),
            Reducer::Fold(fold) => fold.call(values),
        }
    }
}

/// Whether [`Grouping`] can compute an aggregate.
pub(super) fn supports(Aggregate { keys, sets, calls }: &Aggregate) -> bool {
    let distinct = calls.iter().filter(|(_, call)| call.is_distinct).count();
    sets.is_none()
        && calls.iter().all(|(_, call)| Reducer::of(call).is_some())
        && (distinct <= 1 || keys.len() + distinct <= GROUPING_COLUMNS_MAX)
        && (distinct == 0 || !calls.iter().any(|(_, call)| depends_on_order(call)))
}

/// Whether adding partial results could round differently from adding the rows in order.
pub(super) fn depends_on_order(call: &AggregateCall) -> bool {
    Reducer::of(call) == Some(Reducer::Fold(Fold::Sum))
}

/// The argument of a call, which is NULL for the rows that its FILTER rejects.
pub(super) fn argument(call: &AggregateCall) -> Expr {
    let value = call.args.first().cloned().unwrap_or_else(|| Expr::boolean(true));
    let Some(filter) = &call.filter else { return value };
    let ty = value.ty.clone();
    Expr::new(Op::Case, vec![filter.clone(), value, Expr::constant(Datum::Null, ty.clone())], ty)
}

struct Reduction {
    output: ColumnId,
    reducer: Reducer,
    input: ColumnId,
    /// With DISTINCT, the column that tells the input's values apart.
    distinct_key: Option<ColumnId>,
}

/// Builds the plan of one aggregate.
pub(super) struct Grouping<'e, 'a, 'p> {
    expressions: &'e mut Expressions<'a, 'p>,
    input: LogicalPlanBuilder,
    /// Columns to add to the input.
    computed: Vec<(ColumnId, logical::Expr)>,
    /// The arguments so far and their columns.
    arguments: Vec<(Expr, ColumnId)>,
    keys: Vec<ColumnId>,
    /// The key column of each DISTINCT argument's column.
    distinct_keys: Vec<(ColumnId, ColumnId)>,
    reductions: Vec<Reduction>,
    results: Vec<(ColumnId, Expr)>,
}

impl<'e, 'a, 'p> Grouping<'e, 'a, 'p> {
    pub fn new(expressions: &'e mut Expressions<'a, 'p>, input: LogicalPlanBuilder, ids: &[ColumnId]) -> Result<Self> {
        let (computed, arguments, keys, distinct_keys, reductions, results) = Default::default();
        let mut grouping =
            Grouping { expressions, input, computed, arguments, keys, distinct_keys, reductions, results };
        for (index, &id) in ids.iter().enumerate() {
            let value = grouping.expressions.reference(id);
            if ids[..index].contains(&id) {
                continue;
            }
            if is_groupable(&value, grouping.input.schema()) {
                grouping.keys.push(id);
            } else {
                // A group shows the first of its equal values, such as 1.0 and 1.00.
                let key = grouping.add_key(&value)?;
                grouping.keys.push(key);
                let first = grouping.reduce(Reducer::Fold(Fold::First), &value, false, value.ty.base)?;
                grouping.results.push((id, first));
            }
        }
        Ok(grouping)
    }

    /// Adds a call whose [`argument`] is `value`.
    pub fn add_call(&mut self, id: ColumnId, call: &AggregateCall, value: &Expr) -> Result<()> {
        let reducer = Reducer::of(call).ok_or_else(|| internal_datafusion_err!("unsupported aggregate"))?;
        let is_distinct = call.is_distinct && !matches!(reducer, Reducer::Min | Reducer::Max);
        let is_native = ordered_type(value, self.input.schema()).is_some_and(|ty| ty != DataType::Boolean);
        let reducer = match reducer {
            Reducer::Min if !is_native => Reducer::Fold(Fold::Min),
            Reducer::Max if !is_native => Reducer::Fold(Fold::Max),
            other => other,
        };

        let ty = call.function.result.base;
        let mut result = self.reduce(reducer, value, is_distinct, ty)?;
        if call.function.name == "avg" {
            if ty == PgType::Float8 {
                // Unlike a sum, an average starts from positive zero.
                let zero = Expr::constant(Datum::Float8(0.0), ty);
                result = Expr::new(Op::Arithmetic(BinaryOperator::Add), vec![result, zero], ty);
            }
            let count = self.reduce(Reducer::Count, value, is_distinct, PgType::Int8)?;
            let divisor = if ty == PgType::Numeric { ty } else { PgType::Float8 };
            let divisor = Expr::new(Op::Cast(CastContext::Explicit), vec![count], divisor);
            result = Expr::new(Op::Arithmetic(BinaryOperator::Divide), vec![result, divisor], ty);
        }
        self.results.push((id, result));
        Ok(())
    }

    /// A reference to the result of a reducer, which has type `ty`. Equal reductions are computed once.
    pub fn reduce(&mut self, reducer: Reducer, value: &Expr, is_distinct: bool, ty: PgType) -> Result<Expr> {
        let input = self.add_argument(value)?;
        let distinct_key = match self.distinct_keys.iter().find(|(own, _)| *own == input) {
            _ if !is_distinct => None,
            Some((_, key)) => Some(*key),
            None => Some(self.add_key(value).inspect(|key| self.distinct_keys.push((input, *key)))?),
        };
        let key_suffices = reducer == Reducer::Count || is_groupable(value, self.input.schema());
        let input = distinct_key.filter(|_| key_suffices).unwrap_or(input);

        let is_same =
            |known: &&Reduction| (known.reducer, known.input, known.distinct_key) == (reducer, input, distinct_key);
        if let Some(known) = self.reductions.iter().find(is_same) {
            return Ok(Expr::column(known.output, ty));
        }
        let output = self.expressions.new_column(ty);
        self.reductions.push(Reduction { output, reducer, input, distinct_key });
        Ok(Expr::column(output, ty))
    }

    fn add_argument(&mut self, value: &Expr) -> Result<ColumnId> {
        let known = || self.arguments.iter().find(|(known, _)| known == value).map(|(_, id)| *id);
        if let Some(id) = value.as_column().or_else(known) {
            return Ok(id);
        }
        let id = self.expressions.new_column(value.ty.clone());
        self.computed.push((id, self.expressions.lower(value)?));
        self.arguments.push((value.clone(), id));
        Ok(id)
    }

    /// A new column that is identical where `value` is equal.
    fn add_key(&mut self, value: &Expr) -> Result<ColumnId> {
        let key = match is_groupable(value, self.input.schema()) {
            true => self.expressions.lower(value)?,
            false => self.expressions.function(value, true)?,
        };
        let id = self.expressions.new_column(value.ty.clone());
        self.computed.push((id, key));
        Ok(id)
    }

    /// A plan that has the grouping columns and the results, among others.
    pub fn finish(mut self) -> Result<LogicalPlanBuilder> {
        let input = with_columns(self.input.clone(), std::mem::take(&mut self.computed))?;
        let grouped = match self.distinct_keys.is_empty() {
            true => {
                let call = |one: &Reduction| one.reducer.call(column(one.input)).alias(column_name(one.output));
                input.aggregate(self.keys.iter().copied().map(column), self.reductions.iter().map(call))?
            }
            false => self.in_two_levels(input)?,
        };

        let mut results = Vec::new();
        for (id, result) in &self.results {
            results.push((*id, self.expressions.lower(result)?));
        }
        with_columns(grouped, results)
    }

    fn in_two_levels(&mut self, input: LogicalPlanBuilder) -> Result<LogicalPlanBuilder> {
        let keys = || self.keys.iter().copied().map(column);
        let mut sets =
            Vec::from_iter(self.distinct_keys.iter().map(|(_, key)| Vec::from_iter(keys().chain([column(*key)]))));
        // The ID of a set has a bit for each column that it lacks.
        let first_set = (1_i64 << (sets.len() - 1)) - 1;
        let is_first_set = cast(ident(logical::Aggregate::INTERNAL_GROUPING_ID), DataType::Int64).eq(lit(first_set));

        let (mut inner, mut outer, mut outputs) = (Vec::new(), Vec::new(), Vec::from_iter(keys()));
        for &Reduction { output, reducer, input, distinct_key } in &self.reductions {
            let name = column_name(output);
            let merges_counts = reducer == Reducer::Count && distinct_key.is_none();
            let values = match distinct_key {
                Some(key) if key == input => column(key),
                Some(key) => {
                    inner.push(Fold::First.call(column(input)).alias(&name));
                    when(column(key).is_not_null(), column(output)).end()?
                }
                None => {
                    inner.push(reducer.call(column(input)).alias(&name));
                    if sets.len() == 1 { column(output) } else { when(is_first_set.clone(), column(output)).end()? }
                }
            };
            outer.push(if merges_counts { Reducer::IntegerSum } else { reducer }.call(values).alias(&name));
            outputs.push(match merges_counts {
                true => when(column(output).is_null(), lit(0_i64)).otherwise(column(output))?.alias(&name),
                false => column(output),
            });
        }

        let inner_keys = if sets.len() == 1 { sets.remove(0) } else { vec![grouping_set(sets)] };
        input.aggregate(inner_keys, inner)?.aggregate(keys(), outer)?.project(outputs)
    }
}
