//! `sum` with a numeric result, as an aggregate of DataFusion's. Its own has one scale, 76 digits at most, and no NaN.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray};
use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::functions_aggregate::count::count_udaf;
use datafusion::functions_aggregate::min_max::{max_udaf, min_udaf};
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, Signature, Volatility,
};
use sql_context::interrupt;
use sql_error::SqlError;
use sql_storage::Decimal;
use sql_types::{BinaryOperator, Datum, Numeric, PgType, arithmetic};

use super::fold::Fold;
use crate::columns::{ColumnBuilder, Decimals, datum_at};
use crate::engine::to_datafusion;

/// All aggregates that a plan may name.
pub(super) fn all_aggregates() -> Vec<Arc<AggregateUDF>> {
    let own = [exact_sum()].into_iter().chain(Fold::ALL.map(Fold::function));
    [count_udaf(), sum_udaf(), min_udaf(), max_udaf()].into_iter().chain(own.map(Arc::new)).collect()
}

/// Of integers or numerics.
pub(super) fn exact_sum() -> AggregateUDF {
    AggregateUDF::new_from_impl(ExactSum { signature: Signature::variadic_any(Volatility::Immutable) })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ExactSum {
    signature: Signature,
}

/// Of one group: `unscaled / 10^scale + rest`.
#[derive(Clone, Debug, Default)]
struct Sum {
    /// Of the short values, at the largest of their scales.
    unscaled: i128,
    scale: u32,
    has_values: bool,
    rest: Option<Box<Datum>>,
}

impl Sum {
    /// Adds a value that needs no rest. Answers whether it did.
    #[inline]
    fn try_add(&mut self, value: Decimal) -> bool {
        let scale = self.scale.max(value.scale);
        let widen = |digits: i128, from: u32| match digits == 0 || from == scale {
            true => Some(digits),
            false => digits.checked_mul(10_i128.checked_pow(scale - from)?),
        };
        let terms = match self.scale == value.scale {
            true => Some((self.unscaled, value.unscaled.into())),
            false => widen(self.unscaled, self.scale).zip(widen(value.unscaled.into(), value.scale)),
        };
        let Some(sum) = terms.and_then(|(sum, value)| sum.checked_add(value)) else { return false };
        (self.unscaled, self.scale) = (sum, scale);
        true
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

    fn value(&self) -> Result<Datum, SqlError> {
        if self.has_values {
            self.with_rest(Datum::Numeric(Numeric::new(self.unscaled, self.scale)))
        } else {
            Ok(Datum::Null)
        }
    }
}

/// Of all groups.
#[derive(Debug)]
struct Sums {
    groups: Vec<Sum>,
    rest_bytes: usize,
}

impl Sums {
    fn new(groups: usize) -> Self {
        Sums { groups: vec![Sum::default(); groups], rest_bytes: 0 }
    }

    /// Adds values or partial sums, each to its group.
    fn add(&mut self, columns: &[ArrayRef], group_of: impl Fn(usize) -> usize) -> Result<(), SqlError> {
        let values = &columns[0];
        match Decimals::of(values) {
            Some(Decimals { digits, scale }) if digits.null_count() == 0 => {
                for (at, &unscaled) in digits.values().iter().enumerate() {
                    let sum = &mut self.groups[group_of(at)];
                    match sum.unscaled.checked_add(i128::from(unscaled)) {
                        Some(total) if sum.has_values && sum.scale == scale => sum.unscaled = total,
                        _ => self.add_value(group_of(at), Some(Decimal { unscaled, scale }), values, at)?,
                    }
                }
            }
            Some(uniform) => {
                for (at, value) in uniform.iter().enumerate().filter(|(_, value)| value.is_some()) {
                    self.add_value(group_of(at), value, values, at)?;
                }
            }
            None => {
                let packed = values.as_binary_opt::<i32>();
                for at in (0..values.len()).filter(|at| values.is_valid(*at)) {
                    let value = packed.and_then(|packed| Decimal::unpack(packed.value(at)));
                    self.add_value(group_of(at), value, values, at)?;
                }
            }
        }
        Ok(())
    }

    /// Adds `values[at]`, which is `short` if it fits.
    #[inline]
    fn add_value(
        &mut self,
        group: usize,
        short: Option<Decimal>,
        values: &ArrayRef,
        at: usize,
    ) -> Result<(), SqlError> {
        let sum = &mut self.groups[group];
        let is_added = short.is_some_and(|value| sum.try_add(value));
        sum.has_values = true;
        if is_added { Ok(()) } else { self.add_to_rest(group, values, at) }
    }

    #[cold]
    fn add_to_rest(&mut self, group: usize, values: &ArrayRef, at: usize) -> Result<(), SqlError> {
        interrupt::check()?;
        let sum = &mut self.groups[group];
        let rest = sum.with_rest(datum_at(PgType::Int8, values, at)?)?;
        self.rest_bytes -= sum.rest_bytes();
        sum.rest = Some(Box::new(rest));
        self.rest_bytes += sum.rest_bytes();
        Ok(())
    }

    fn take(&mut self, emit_to: EmitTo) -> Vec<Sum> {
        let taken = emit_to.take_needed(&mut self.groups);
        self.rest_bytes -= taken.iter().map(Sum::rest_bytes).sum::<usize>();
        taken
    }
}

fn values(sums: &[Sum]) -> Result<ArrayRef> {
    let scale = sums.first().map_or(0, |sum| sum.scale);
    let short =
        |sum: &Sum| sum.unscaled.try_into().ok().filter(|_| sum.has_values && sum.scale == scale && sum.rest.is_none());
    if let Some(digits) = sums.iter().map(short).collect::<Option<Vec<i64>>>() {
        return Ok(Decimals { digits: digits.into(), scale }.to_packed());
    }

    let mut column = ColumnBuilder::new(&DataType::Binary);
    for sum in sums {
        column.push(&sum.value().map_err(to_datafusion)?);
    }
    column.finish().map_err(to_datafusion)
}

impl AggregateUDFImpl for ExactSum {
    fn name(&self) -> &str {
        "exact_sum"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Binary)
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        Ok(vec![Arc::new(Field::new(format!("{}[sum]", args.name), DataType::Binary, true))])
    }

    fn accumulator(&self, _: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Sums::new(1)))
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs<'_>) -> bool {
        true
    }

    fn create_groups_accumulator(&self, _: AccumulatorArgs<'_>) -> Result<Box<dyn GroupsAccumulator>> {
        Ok(Box::new(Sums::new(0)))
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
        assert!(filter.is_none(), "FILTER is lowered to NULL arguments");
        GroupsAccumulator::merge_batch(self, values, groups, count)
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], count: usize) -> Result<()> {
        self.groups.resize_with(count, Sum::default);
        self.add(states, |at| groups[at]).map_err(to_datafusion)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        values(&self.take(emit_to))
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        Ok(vec![values(&self.take(emit_to))?])
    }

    fn convert_to_state(&self, values: &[ArrayRef], filter: Option<&BooleanArray>) -> Result<Vec<ArrayRef>> {
        let (mut each, rows) = (Sums::new(0), values[0].len());
        GroupsAccumulator::update_batch(&mut each, values, &Vec::from_iter(0..rows), filter, rows)?;
        GroupsAccumulator::state(&mut each, EmitTo::All)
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
        ScalarValue::try_from_array(&values(&self.groups)?, 0)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![Accumulator::evaluate(self)?])
    }

    fn size(&self) -> usize {
        GroupsAccumulator::size(self)
    }
}
