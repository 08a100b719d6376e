//! Builds an Arrow array a value at a time.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, BinaryBuilder, BooleanBuilder, Decimal128Builder, FixedSizeBinaryBuilder, Float32Builder,
    Float64Builder, Int64Builder, LargeBinaryBuilder, StringBuilder,
};
use arrow::datatypes::DataType;
use sql_error::SqlError;
use sql_plan::arrow_type::to_decimal;
use sql_storage::{KeyColumn, StoredValue, encode_key, pack, unpack};
use sql_types::{Datum, PgType};

use super::numbers::{integer_array, integer_of, is_integral};

pub(crate) struct ColumnBuilder {
    values: Values,
    data_type: DataType,
    /// A value did not fit the type, so `finish` fails.
    has_misfit: bool,
    scratch: Vec<u8>,
}

enum Values {
    Boolean(BooleanBuilder),
    Integer(Int64Builder),
    Float32(Float32Builder),
    Float64(Float64Builder),
    Decimal(Decimal128Builder, i8),
    Text(StringBuilder),
    Uuid(FixedSizeBinaryBuilder),
    Bytes(LargeBinaryBuilder),
    Encoded(BinaryBuilder, fn(&mut Vec<u8>, &Datum)),
}

impl ColumnBuilder {
    pub fn new(data_type: &DataType) -> Self {
        let values = match data_type {
            _ if is_integral(data_type) => Values::Integer(Int64Builder::new()),
            DataType::Boolean => Values::Boolean(BooleanBuilder::new()),
            DataType::Float32 => Values::Float32(Float32Builder::new()),
            DataType::Float64 => Values::Float64(Float64Builder::new()),
            DataType::Decimal128(_, scale) => {
                Values::Decimal(Decimal128Builder::new().with_data_type(data_type.clone()), *scale)
            }
            DataType::Utf8 => Values::Text(StringBuilder::new()),
            DataType::FixedSizeBinary(size) => Values::Uuid(FixedSizeBinaryBuilder::new(*size)),
            DataType::LargeBinary => Values::Bytes(LargeBinaryBuilder::new()),
            _ => Values::Encoded(BinaryBuilder::new(), pack),
        };
        ColumnBuilder { values, data_type: data_type.clone(), has_misfit: false, scratch: Vec::new() }
    }

    /// Builds binary keys that compare as the values do.
    pub fn for_keys() -> Self {
        let encode = |key: &mut Vec<u8>, value: &Datum| encode_key(key, value, &KeyColumn::ascending(PgType::Unknown));
        ColumnBuilder { values: Values::Encoded(BinaryBuilder::new(), encode), ..Self::new(&DataType::Binary) }
    }

    pub fn push(&mut self, value: &Datum) {
        match (&mut self.values, value) {
            (values, Datum::Null) => values.push_null(),
            (Values::Boolean(builder), Datum::Bool(value)) => builder.append_value(*value),
            (Values::Integer(builder), _) if let Some(value) = integer_of(value) => builder.append_value(value),
            (Values::Text(builder), _) if let Some(text) = value.as_str() => builder.append_value(text),
            (Values::Float32(builder), Datum::Float4(value)) => {
                builder.append_value(if value.is_nan() { f32::NAN } else { *value });
            }
            (Values::Float64(builder), Datum::Float8(value)) => {
                builder.append_value(if value.is_nan() { f64::NAN } else { *value });
            }
            (Values::Decimal(builder, scale), Datum::Numeric(value))
                if let Some(digits) = to_decimal(value, *scale) =>
            {
                builder.append_value(digits);
            }
            (Values::Uuid(builder), Datum::Uuid(bytes)) => self.has_misfit |= builder.append_value(bytes).is_err(),
            (Values::Bytes(builder), Datum::Bytea(bytes)) => builder.append_value(bytes),
            (Values::Encoded(builder, encode), _) => {
                self.scratch.clear();
                encode(&mut self.scratch, value);
                builder.append_value(&self.scratch);
            }
            _ => self.has_misfit = true,
        }
    }

    /// Returns how many bytes the value takes besides what every value does.
    pub(super) fn push_stored(&mut self, value: StoredValue<'_>) -> Result<usize, SqlError> {
        let value = match (&mut self.values, value) {
            (Values::Integer(builder), StoredValue::Integer(value)) => {
                builder.append_value(value);
                return Ok(0);
            }
            (Values::Text(builder), StoredValue::Text(text)) => {
                builder.append_value(text);
                return Ok(text.len());
            }
            (values, StoredValue::Encoded(value)) => {
                self.scratch.clear();
                value.pack(&mut self.scratch);
                if let Values::Encoded(builder, _) = values {
                    builder.append_value(&self.scratch);
                    return Ok(self.scratch.len());
                }
                unpack(&mut &self.scratch[..])?
            }
            (_, StoredValue::Decoded(value)) => value,
            _ => return Err(SqlError::new("XX001", "a stored value is not of its column's type")),
        };
        self.push(&value);
        Ok(value.heap_bytes())
    }

    pub fn finish(&mut self) -> Result<ArrayRef, SqlError> {
        if self.has_misfit {
            return Err(SqlError::internal(format!("a value does not fit a column of type {}", self.data_type)));
        }
        let mut array: ArrayRef = match &mut self.values {
            Values::Boolean(builder) => Arc::new(builder.finish()),
            Values::Integer(builder) => integer_array(builder.finish(), &self.data_type),
            Values::Float32(builder) => Arc::new(builder.finish()),
            Values::Float64(builder) => Arc::new(builder.finish()),
            Values::Decimal(builder, _) => Arc::new(builder.finish()),
            Values::Text(builder) => Arc::new(builder.finish()),
            Values::Uuid(builder) => Arc::new(builder.finish()),
            Values::Bytes(builder) => Arc::new(builder.finish()),
            Values::Encoded(builder, _) => Arc::new(builder.finish()),
        };
        array.shrink_to_fit();
        Ok(array)
    }
}

impl Values {
    fn push_null(&mut self) {
        match self {
            Values::Boolean(builder) => builder.append_null(),
            Values::Integer(builder) => builder.append_null(),
            Values::Float32(builder) => builder.append_null(),
            Values::Float64(builder) => builder.append_null(),
            Values::Decimal(builder, _) => builder.append_null(),
            Values::Text(builder) => builder.append_null(),
            Values::Uuid(builder) => builder.append_null(),
            Values::Bytes(builder) => builder.append_null(),
            Values::Encoded(builder, _) => builder.append_null(),
        }
    }
}
