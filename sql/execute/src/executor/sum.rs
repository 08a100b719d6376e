//! `sum` and `avg` whose values are numerics, as aggregates of DataFusion's. Its own have one scale, 76 digits at most, and no NaN.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray, Int64Array};
use arrow::datatypes::{DataType, Field, FieldRef, Int64Type};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::functions_aggregate::count::count_udaf;
use datafusion::functions_aggregate::min_max::{max_udaf, min_udaf};
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, Expr, GroupsAccumulator, Signature, Volatility,
};
use sql_context::interrupt;
use sql_error::SqlError;
use sql_storage::{Decimal, pack, unpack};
use sql_types::{BinaryOperator, Datum, Numeric, arithmetic};

use crate::columns::ColumnBuilder;
use crate::engine::to_datafusion;

/// Of integers or numerics.
pub(super) fn exact_sum(values: Expr) -> Expr {
    aggregate(false).call(vec![values])
}

/// Likewise.
pub(super) fn exact_average(values: Expr) -> Expr {
    aggregate(true).call(vec![values])
}

/// All aggregates that a plan may name.
pub(super) fn all_aggregates() -> Vec<Arc<AggregateUDF>> {
    vec![count_udaf(), sum_udaf(), min_udaf(), max_udaf(), aggregate(false).into(), aggregate(true).into()]
}

fn aggregate(is_average: bool) -> AggregateUDF {
    AggregateUDF::new_from_impl(ExactSum { is_average, signature: Signature::variadic_any(Volatility::Immutable) })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ExactSum {
    is_average: bool,
    signature: Signature,
}

/// Of one group: `unscaled / 10^scale + rest`.
#[derive(Clone, Debug, Default)]
struct Sum {
    /// Of the values that have the scale of the first, and 64 bits. It cannot overflow before `count` does.
    unscaled: i128,
    scale: u32,
    count: i64,
    rest: Option<Box<Datum>>,
}

impl Sum {
    /// Adds a value that needs no rest. Answers whether it did.
    fn try_add(&mut self, value: Decimal) -> bool {
        let fits = self.count == 0 || self.scale == value.scale;
        if fits {
            (self.unscaled, self.scale) = (self.unscaled + i128::from(value.unscaled), value.scale);
        }
        fits
    }

    fn with_rest(&self, value: Datum) -> Result<Datum, SqlError> {
        match &self.rest {
            Some(rest) => arithmetic(BinaryOperator::Add, rest, &value),
            None => Ok(value),
        }
    }

    fn rest_bytes(&self) -> usize {
        self.rest.as_ref().map_or(0, |rest| size_of::<Datum>() + rest.heap_bytes())
    }

    fn value(&self, is_average: bool) -> Result<Datum, SqlError> {
        let total = self.with_rest(Datum::Numeric(Numeric::new(self.unscaled, self.scale)))?;
        match self.count {
            0 => Ok(Datum::Null),
            count if is_average => arithmetic(BinaryOperator::Divide, &total, &Datum::Int8(count)),
            _ => Ok(total),
        }
    }
}

/// Of all groups. What is spilled of each is its sum and its count.
#[derive(Debug)]
struct Sums {
    is_average: bool,
    groups: Vec<Sum>,
    rest_bytes: usize,
}

impl Sums {
    fn new(is_average: bool, groups: usize) -> Self {
        Sums { is_average, groups: vec![Sum::default(); groups], rest_bytes: 0 }
    }

    /// Adds values, or sums that come with their counts, each to its group.
    fn add(&mut self, columns: &[ArrayRef], group_of: impl Fn(usize) -> usize) -> Result<(), SqlError> {
        let counts = columns.get(1).map(AsArray::as_primitive::<Int64Type>);
        if let Some(integers) = columns[0].as_primitive_opt::<Int64Type>() {
            for (at, value) in integers.iter().enumerate() {
                let sum = &mut self.groups[group_of(at)];
                sum.unscaled += i128::from(value.unwrap_or(0));
                sum.count += counts.map_or(i64::from(value.is_some()), |counts| counts.value(at));
            }
            return Ok(());
        }
        for (at, packed) in columns[0].as_binary::<i32>().iter().enumerate() {
            let (Some(mut packed), sum) = (packed, &mut self.groups[group_of(at)]) else { continue };
            if !Decimal::unpack(packed).is_some_and(|value| sum.try_add(value)) {
                interrupt::check()?;
                self.rest_bytes -= sum.rest_bytes();
                sum.rest = Some(Box::new(sum.with_rest(unpack(&mut packed)?)?));
                self.rest_bytes += sum.rest_bytes();
            }
            sum.count += counts.map_or(1, |counts| counts.value(at));
        }
        Ok(())
    }

    fn take(&mut self, emit_to: EmitTo) -> Vec<Sum> {
        let taken = emit_to.take_needed(&mut self.groups);
        self.rest_bytes -= taken.iter().map(Sum::rest_bytes).sum::<usize>();
        taken
    }
}

fn values(sums: &[Sum], is_average: bool) -> Result<ArrayRef> {
    let mut column = ColumnBuilder::new(&DataType::Binary, pack);
    for sum in sums {
        column.push(&sum.value(is_average).map_err(to_datafusion)?);
    }
    Ok(column.finish())
}

fn states(sums: &[Sum]) -> Result<Vec<ArrayRef>> {
    Ok(vec![values(sums, false)?, Arc::new(Int64Array::from_iter_values(sums.iter().map(|sum| sum.count)))])
}

impl AggregateUDFImpl for ExactSum {
    fn name(&self) -> &str {
        if self.is_average { "exact_average" } else { "exact_sum" }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Binary)
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        let field = |part, ty| Arc::new(Field::new(format!("{}[{part}]", args.name), ty, true));
        Ok(vec![field("sum", DataType::Binary), field("count", DataType::Int64)])
    }

    fn accumulator(&self, _: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Sums::new(self.is_average, 1)))
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs<'_>) -> bool {
        true
    }

    fn create_groups_accumulator(&self, _: AccumulatorArgs<'_>) -> Result<Box<dyn GroupsAccumulator>> {
        Ok(Box::new(Sums::new(self.is_average, 0)))
    }
}

impl GroupsAccumulator for Sums {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        count: usize,
    ) -> Result<()> {
        assert!(filter.is_none(), "a call with FILTER is not lowered");
        GroupsAccumulator::merge_batch(self, values, groups, count)
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], count: usize) -> Result<()> {
        self.groups.resize_with(count, Sum::default);
        self.add(states, |at| groups[at]).map_err(to_datafusion)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        values(&self.take(emit_to), self.is_average)
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        states(&self.take(emit_to))
    }

    fn convert_to_state(&self, values: &[ArrayRef], filter: Option<&BooleanArray>) -> Result<Vec<ArrayRef>> {
        let (mut each, rows) = (Sums::new(self.is_average, 0), values[0].len());
        GroupsAccumulator::update_batch(&mut each, values, &Vec::from_iter(0..rows), filter, rows)?;
        states(&each.groups)
    }

    fn size(&self) -> usize {
        self.groups.capacity() * size_of::<Sum>() + self.rest_bytes
    }
}

/// A total is one group.
impl Accumulator for Sums {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        Accumulator::merge_batch(self, values)
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.add(states, |_| 0).map_err(to_datafusion)
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        ScalarValue::try_from_array(&values(&self.groups, self.is_average)?, 0)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        states(&self.groups)?.iter().map(|column| ScalarValue::try_from_array(column, 0)).collect()
    }

    fn size(&self) -> usize {
        GroupsAccumulator::size(self)
    }
}
