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

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::{ScalarValue, internal_datafusion_err};
use datafusion::error::Result;
use datafusion::functions_aggregate::count::count_udaf;
use datafusion::functions_aggregate::min_max::{max_udaf, min_udaf};
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::aggregate::{AggregateExprBuilder, AggregateFunctionExpr};
use datafusion::physical_expr::expressions::{Column, binary, case, cast, is_not_null, lit};
use datafusion::physical_plan::aggregates::PhysicalGroupBy;
use sql_bind::tree::{AggregateCall, ColumnId, Expr, Op};
use sql_plan::modes::Reducer;
use sql_types::{BinaryOperator, CastContext, Datum, PgType};

use super::expressions::{Expressions, is_groupable, ordered_type};
use super::fragment::Fragment;
use super::site::Site;
use crate::executor::fold::Fold;
use crate::executor::function::column_name;
use crate::executor::sum::exact_sum;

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
    /// DataFusion's `min` and `max` compare the values correctly.
    is_ordered: bool,
}

impl Reduction {
    /// The call of a reducer that gives its output column.
    fn call(&self, reducer: Reducer, values: PhysicalExprRef, input: &Fragment) -> Result<Arc<AggregateFunctionExpr>> {
        let function = match reducer {
            Reducer::Count => count_udaf(),
            Reducer::IntegerSum => sum_udaf(),
            Reducer::Min if self.is_ordered => min_udaf(),
            Reducer::Max if self.is_ordered => max_udaf(),
            Reducer::Min => Arc::new(Fold::Min.function()),
            Reducer::Max => Arc::new(Fold::Max.function()),
            Reducer::ExactSum => Arc::new(exact_sum()),
            Reducer::OrderedSum => Arc::new(Fold::Sum.function()),
            Reducer::First => Arc::new(Fold::First.function()),
        };
        let call = AggregateExprBuilder::new(function, vec![values]).schema(input.schema());
        call.alias(column_name(self.output)).build().map(Arc::new)
    }
}

/// Builds the plan of one aggregate.
pub(super) struct Grouping<'e, 'a, 'p> {
    expressions: &'e mut Expressions<'a, 'p>,
    input: Fragment,
    /// Columns to add to the input.
    computed: Vec<(ColumnId, PhysicalExprRef)>,
    /// The arguments so far and their columns.
    arguments: Vec<(Expr, ColumnId)>,
    keys: Vec<ColumnId>,
    /// The key column of each DISTINCT argument's column.
    distinct_keys: Vec<(ColumnId, ColumnId)>,
    reductions: Vec<Reduction>,
    results: Vec<(ColumnId, Expr)>,
}

impl<'e, 'a, 'p> Grouping<'e, 'a, 'p> {
    pub fn new(expressions: &'e mut Expressions<'a, 'p>, input: Fragment, ids: &[ColumnId]) -> Result<Self> {
        let (computed, arguments, keys, distinct_keys, reductions, results) = Default::default();
        let mut grouping =
            Grouping { expressions, input, computed, arguments, keys, distinct_keys, reductions, results };
        for (index, &id) in ids.iter().enumerate() {
            let value = grouping.expressions.reference(id);
            if ids[..index].contains(&id) {
                continue;
            }
            if is_groupable(&value, &grouping.input.schema()) {
                grouping.keys.push(id);
            } else {
                // A group shows the first of its equal values, such as 1.0 and 1.00.
                let key = grouping.add_key(&value)?;
                grouping.keys.push(key);
                let first = grouping.reduce(Reducer::First, &value, false, value.ty.base)?;
                grouping.results.push((id, first));
            }
        }
        Ok(grouping)
    }

    /// Adds a call whose [`argument`] is `value`.
    pub fn add_call(&mut self, id: ColumnId, call: &AggregateCall, value: &Expr) -> Result<()> {
        let reducer = Reducer::of(call).ok_or_else(|| internal_datafusion_err!("unsupported aggregate"))?;
        let is_distinct = call.is_distinct && !matches!(reducer, Reducer::Min | Reducer::Max);

        let ty = call.function.result.base;
        let mut result = self.reduce(reducer, value, is_distinct, ty)?;
        if reducer == Reducer::Count && self.keys.is_empty() {
            // Beside DISTINCT, a count is a sum of partial counts, and there may be none.
            result = Expr::new(Op::Coalesce, vec![result, Expr::constant(Datum::Int8(0), ty)], ty);
        }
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
        let key_suffices = reducer == Reducer::Count || is_groupable(value, &self.input.schema());
        let input = distinct_key.filter(|_| key_suffices).unwrap_or(input);

        let is_same =
            |known: &&Reduction| (known.reducer, known.input, known.distinct_key) == (reducer, input, distinct_key);
        if let Some(known) = self.reductions.iter().find(is_same) {
            return Ok(Expr::column(known.output, ty));
        }
        let output = self.expressions.new_column(ty);
        let is_ordered = ordered_type(value, &self.input.schema()).is_some_and(|ty| ty != DataType::Boolean);
        self.reductions.push(Reduction { output, reducer, input, distinct_key, is_ordered });
        Ok(Expr::column(output, ty))
    }

    fn add_argument(&mut self, value: &Expr) -> Result<ColumnId> {
        let known = || self.arguments.iter().find(|(known, _)| known == value).map(|(_, id)| *id);
        if let Some(id) = value.as_column().or_else(known) {
            return Ok(id);
        }
        let id = self.expressions.new_column(value.ty.clone());
        self.computed.push((id, self.expressions.build(value, &self.input.schema())?));
        self.arguments.push((value.clone(), id));
        Ok(id)
    }

    /// A new column that is identical where `value` is equal.
    fn add_key(&mut self, value: &Expr) -> Result<ColumnId> {
        let key = match is_groupable(value, &self.input.schema()) {
            true => self.expressions.build(value, &self.input.schema())?,
            false => self.expressions.function(value, true, &self.input.schema())?,
        };
        let id = self.expressions.new_column(value.ty.clone());
        self.computed.push((id, key));
        Ok(id)
    }

    /// A plan that has the grouping columns and the results, among others.
    pub fn finish(mut self, site: &mut Site) -> Result<Fragment> {
        let input = self.input.clone().extend(std::mem::take(&mut self.computed))?;
        let grouped = if self.distinct_keys.is_empty() {
            let calls = self.reductions.iter().map(|one| one.call(one.reducer, input.column(one.input)?, &input));
            site.aggregate(&input, group_by(&input, &self.keys)?, &calls.collect::<Result<Vec<_>>>()?)?
        } else {
            let distinct = self.inner_level(&input, site)?;
            self.outer_level(&distinct, site)?
        };

        let mut results = Vec::new();
        for (id, result) in &self.results {
            results.push((*id, self.expressions.build(result, &grouped.schema())?));
        }
        grouped.extend(results)
    }

    /// Groups by the keys and by each DISTINCT argument in turn.
    fn inner_level(&self, input: &Fragment, site: &mut Site) -> Result<Fragment> {
        let mut calls = Vec::new();
        for one in self.reductions.iter().filter(|one| one.distinct_key != Some(one.input)) {
            let reducer = if one.distinct_key.is_some() { Reducer::First } else { one.reducer };
            calls.push(one.call(reducer, input.column(one.input)?, input)?);
        }

        let ids = Vec::from_iter(self.keys.iter().copied().chain(self.distinct_keys.iter().map(|(_, key)| *key)));
        if self.distinct_keys.len() == 1 {
            return site.aggregate(input, group_by(input, &ids)?, &calls);
        }

        let columns = input.named(&ids)?;
        let mut nulls = Vec::new();
        for (column, name) in &columns {
            nulls.push((lit(ScalarValue::try_new_null(&column.data_type(&input.schema())?)?), name.clone()));
        }
        let distinct = self.keys.len()..ids.len();
        let omitted = |own| (0..ids.len()).map(|at| at != own && distinct.contains(&at)).collect();
        site.aggregate(
            input,
            PhysicalGroupBy::new(columns, nulls, distinct.clone().map(omitted).collect(), true),
            &calls,
        )
    }

    /// Reduces the distinct values, and merges the partial results of the other calls.
    fn outer_level(&self, input: &Fragment, site: &mut Site) -> Result<Fragment> {
        let mut calls = Vec::new();
        for one in &self.reductions {
            let only_if = |test| case(None, vec![(test, input.column(one.output)?)], None);
            let values = match one.distinct_key {
                Some(key) if key == one.input => input.column(key)?,
                Some(key) => only_if(is_not_null(input.column(key)?)?)?,
                None if self.distinct_keys.len() == 1 => input.column(one.output)?,
                None => only_if(self.is_first_set(input)?)?,
            };
            let merges_counts = one.reducer == Reducer::Count && one.distinct_key.is_none();
            calls.push(one.call(if merges_counts { Reducer::IntegerSum } else { one.reducer }, values, input)?);
        }
        site.aggregate(input, group_by(input, &self.keys)?, &calls)
    }

    /// Tests the ID of a row's grouping set. It follows the grouping columns, and has a bit for each that the set omits.
    fn is_first_set(&self, grouped: &Fragment) -> Result<PhysicalExprRef> {
        let schema = grouped.schema();
        let position = self.keys.len() + self.distinct_keys.len();
        let id = cast(Arc::new(Column::new(schema.field(position).name(), position)), &schema, DataType::Int64)?;
        binary(id, Operator::Eq, lit((1_i64 << (self.distinct_keys.len() - 1)) - 1), &schema)
    }
}

fn group_by(input: &Fragment, keys: &[ColumnId]) -> Result<PhysicalGroupBy> {
    let sets = if keys.is_empty() { Vec::new() } else { vec![vec![false; keys.len()]] };
    Ok(PhysicalGroupBy::new(input.named(keys)?, Vec::new(), sets, false))
}
