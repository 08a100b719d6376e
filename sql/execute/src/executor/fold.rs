//! DataFusion aggregates whose state is one value, for the types that Arrow does not compare or add as PostgreSQL does.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray};
use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, Signature, Volatility,
};
use sql_context::interrupt;
use sql_error::SqlError;
use sql_types::{BinaryOperator, Datum, PgType, arithmetic, compare};

use crate::columns::{ColumnBuilder, datum_at};
use crate::engine::to_datafusion;

/// How a value is combined with the state. NULLs are skipped. Integers and timestamps are not supported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Fold {
    First,
    Min,
    Max,
    Sum,
}

impl Fold {
    pub const ALL: [Fold; 4] = [Fold::First, Fold::Min, Fold::Max, Fold::Sum];

    pub fn function(self) -> AggregateUDF {
        AggregateUDF::new_from_impl(FoldFunction(self, Signature::any(1, Volatility::Immutable)))
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct FoldFunction(Fold, Signature);

impl AggregateUDFImpl for FoldFunction {
    fn name(&self) -> &str {
        match self.0 {
            Fold::First => "fold_first",
            Fold::Min => "fold_min",
            Fold::Max => "fold_max",
            Fold::Sum => "fold_sum",
        }
    }

    fn signature(&self) -> &Signature {
        &self.1
    }

    fn return_type(&self, args: &[DataType]) -> Result<DataType> {
        Ok(args[0].clone())
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        Ok(vec![Arc::new(Field::new(format!("{}[value]", args.name), args.return_type().clone(), true))])
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(States::new(self.0, args.return_type(), 1)))
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs<'_>) -> bool {
        true
    }

    fn create_groups_accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn GroupsAccumulator>> {
        Ok(Box::new(States::new(self.0, args.return_type(), 0)))
    }
}

#[derive(Debug)]
struct States {
    fold: Fold,
    data_type: DataType,
    groups: Vec<Datum>,
    heap_bytes: usize,
}

impl States {
    fn new(fold: Fold, data_type: &DataType, groups: usize) -> Self {
        States { fold, data_type: data_type.clone(), groups: vec![Datum::Null; groups], heap_bytes: 0 }
    }

    fn add(&mut self, values: &ArrayRef, group_of: impl Fn(usize) -> usize) -> Result<(), SqlError> {
        for at in 0..values.len() {
            let state = &mut self.groups[group_of(at)];
            if self.fold == Fold::First && !state.is_null() {
                continue;
            }
            // Other strings are left to DataFusion's aggregates.
            let value = datum_at(PgType::Bpchar, values, at)?;
            let next = match self.fold {
                _ if value.is_null() => continue,
                _ if state.is_null() => value,
                Fold::Min if compare(&value, state).is_le() => value,
                Fold::Max if compare(&value, state).is_ge() => value,
                Fold::Sum => arithmetic(BinaryOperator::Add, state, &value)?,
                _ => continue,
            };
            self.heap_bytes = self.heap_bytes + next.heap_bytes() - state.heap_bytes();
            *state = next;
        }
        Ok(())
    }

    fn to_array(&self, values: &[Datum]) -> Result<ArrayRef> {
        let mut column = ColumnBuilder::new(&self.data_type);
        values.iter().for_each(|value| column.push(value));
        column.finish().map_err(to_datafusion)
    }
}

impl GroupsAccumulator for States {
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
        self.groups.resize(count, Datum::Null);
        interrupt::guarded(|| self.add(&states[0], |at| groups[at])).map_err(to_datafusion)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let taken = emit_to.take_needed(&mut self.groups);
        self.heap_bytes -= taken.iter().map(Datum::heap_bytes).sum::<usize>();
        self.to_array(&taken)
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        Ok(vec![GroupsAccumulator::evaluate(self, emit_to)?])
    }

    fn convert_to_state(&self, values: &[ArrayRef], _: Option<&BooleanArray>) -> Result<Vec<ArrayRef>> {
        Ok(values.to_vec())
    }

    fn size(&self) -> usize {
        self.groups.capacity() * size_of::<Datum>() + self.heap_bytes
    }
}

/// A total is one group.
impl Accumulator for States {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        Accumulator::merge_batch(self, values)
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        interrupt::guarded(|| self.add(&states[0], |_| 0)).map_err(to_datafusion)
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        ScalarValue::try_from_array(&self.to_array(&self.groups)?, 0)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![Accumulator::evaluate(self)?])
    }

    fn size(&self) -> usize {
        GroupsAccumulator::size(self)
    }
}
