//! Values as Arrow arrays, and back.
//!
//! ```text
//!   boolean                                 Boolean   ┐
//!   integers, OIDs, dates, times            Int64     ├ plain: Arrow compares them as PostgreSQL does
//!   strings                                 Utf8      ┘
//!   all others                              Binary      packed; only carried along
//! ```

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BinaryBuilder, BooleanBuilder, Int64Builder, RecordBatch, RecordBatchOptions,
    StringBuilder,
};
use datafusion::arrow::datatypes::{DataType, Int64Type, SchemaRef};
use sql_error::SqlError;
use sql_storage::{integer_datum, pack, unpack};
use sql_types::{Datum, PgType};

use super::Result;

/// How large a batch grows.
const BATCH_ROWS: usize = 8192;
const BATCH_BYTES: usize = 1 << 20;

pub(super) fn data_type(ty: PgType) -> DataType {
    match ty {
        PgType::Bool => DataType::Boolean,
        ty if ty.is_integer() || ty.is_oid() || ty.category() == 'D' => DataType::Int64,
        ty if ty.is_string() => DataType::Utf8,
        _ => DataType::Binary,
    }
}

pub(super) fn is_plain(ty: PgType) -> bool {
    data_type(ty) != DataType::Binary
}

pub(super) fn datum_at(ty: PgType, array: &ArrayRef, at: usize) -> Result<Datum> {
    match array.data_type() {
        _ if array.is_null(at) => Ok(Datum::Null),
        DataType::Boolean => Ok(Datum::Bool(array.as_boolean().value(at))),
        DataType::Int64 => integer_datum(array.as_primitive::<Int64Type>().value(at), ty),
        DataType::Utf8 => Ok(array.as_string::<i32>().value(at).into()),
        _ => unpack(&mut array.as_binary::<i32>().value(at)),
    }
}

pub(super) enum ColumnBuilder {
    Boolean(BooleanBuilder),
    Integer(Int64Builder),
    Text(StringBuilder),
    /// With the way from a value to its bytes, and room for them.
    Binary(BinaryBuilder, fn(&mut Vec<u8>, &Datum), Vec<u8>),
}

impl ColumnBuilder {
    pub fn new(data_type: &DataType, encode: fn(&mut Vec<u8>, &Datum)) -> Self {
        match data_type {
            DataType::Boolean => ColumnBuilder::Boolean(BooleanBuilder::new()),
            DataType::Int64 => ColumnBuilder::Integer(Int64Builder::new()),
            DataType::Utf8 => ColumnBuilder::Text(StringBuilder::new()),
            _ => ColumnBuilder::Binary(BinaryBuilder::new(), encode, Vec::new()),
        }
    }

    pub fn push(&mut self, value: &Datum) {
        match (self, value) {
            (ColumnBuilder::Boolean(builder), _) => builder.append_option(value.as_bool()),
            (ColumnBuilder::Integer(builder), Datum::Date(days)) => builder.append_value(i64::from(*days)),
            (ColumnBuilder::Integer(builder), Datum::Time(at) | Datum::Timestamp(at) | Datum::TimestampTz(at)) => {
                builder.append_value(*at)
            }
            (ColumnBuilder::Integer(builder), _) => builder.append_option(value.as_i64()),
            (ColumnBuilder::Text(builder), _) => builder.append_option(value.as_str()),
            (ColumnBuilder::Binary(builder, ..), Datum::Null) => builder.append_null(),
            (ColumnBuilder::Binary(builder, encode, bytes), _) => {
                bytes.clear();
                encode(bytes, value);
                builder.append_value(bytes);
            }
        }
    }

    pub fn finish(&mut self) -> ArrayRef {
        let mut array: ArrayRef = match self {
            ColumnBuilder::Boolean(builder) => Arc::new(builder.finish()),
            ColumnBuilder::Integer(builder) => Arc::new(builder.finish()),
            ColumnBuilder::Text(builder) => Arc::new(builder.finish()),
            ColumnBuilder::Binary(builder, ..) => Arc::new(builder.finish()),
        };
        array.shrink_to_fit();
        array
    }
}

/// Makes batches of rows. If the schema has one column more than they have, that numbers them.
pub(super) struct BatchBuilder {
    schema: SchemaRef,
    columns: Vec<ColumnBuilder>,
    rows: usize,
    bytes: usize,
    number: i64,
}

impl BatchBuilder {
    pub fn new(schema: SchemaRef) -> Self {
        let columns = schema.fields().iter().map(|field| ColumnBuilder::new(field.data_type(), pack)).collect();
        BatchBuilder { schema, columns, rows: 0, bytes: 0, number: 0 }
    }

    pub fn is_full(&self) -> bool {
        self.rows >= BATCH_ROWS || self.bytes >= BATCH_BYTES
    }

    pub fn push<'v>(&mut self, mut values: impl Iterator<Item = &'v Datum>) {
        let number = Datum::Int8(self.number);
        for column in &mut self.columns {
            let value = values.next().unwrap_or(&number);
            self.bytes += value.heap_bytes();
            column.push(value);
        }
        (self.rows, self.number) = (self.rows + 1, self.number + 1);
    }

    pub fn finish(&mut self) -> Result<RecordBatch> {
        let options = RecordBatchOptions::new().with_row_count(Some(self.rows));
        (self.rows, self.bytes) = (0, 0);
        let arrays = self.columns.iter_mut().map(ColumnBuilder::finish).collect();
        RecordBatch::try_new_with_options(self.schema.clone(), arrays, &options).map_err(SqlError::internal)
    }
}
