//! Values as Arrow arrays, and back.
//!
//! ```text
//!   boolean                                 Boolean   ┐
//!   integers, OIDs, dates, times            Int64     ├ plain: Arrow compares them as PostgreSQL does
//!   strings                                 Utf8      ┘
//!   all others                              Binary      packed; only carried along
//! ```
//!
//! A `bpchar` is not plain, because its Utf8 includes the trailing blanks that comparisons ignore.
//!
//! A stored row becomes part of a batch, and a batch part of a message to the client, without a row of values between.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BinaryBuilder, BooleanBuilder, Int64Builder, MutableArrayData,
    NullBufferBuilder, RecordBatch, RecordBatchOptions, StringBuilder, make_array,
};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::{DataType, Field, Int64Type, Schema, SchemaRef};
use sql_bind::tree::{Expr, Op};
use sql_error::SqlError;
use sql_storage::{Decimal, RowCodec, StoredValue, integer_datum, pack, unpack};
use sql_types::{CastContext, Datum, PgType, Type};

type Result<T> = std::result::Result<T, SqlError>;

/// How large a batch grows.
pub(crate) const BATCH_ROWS: usize = 8192;
const BATCH_BYTES: usize = 1 << 20;

pub(crate) fn data_type(ty: PgType) -> DataType {
    match ty {
        PgType::Bool => DataType::Boolean,
        ty if ty.is_integer() || ty.is_oid() || (ty.category() == 'D' && !ty.is_special()) => DataType::Int64,
        ty if ty.is_string() => DataType::Utf8,
        _ => DataType::Binary,
    }
}

pub(crate) fn is_plain(ty: PgType) -> bool {
    data_type(ty) != DataType::Binary && ty != PgType::Bpchar
}

/// Whether equal values are identical in Arrow, so that DataFusion can group by them.
pub(crate) fn has_plain_equality(ty: &Type) -> bool {
    data_type(ty.base) != DataType::Binary && (ty.base != PgType::Bpchar || ty.typmod >= 0)
}

/// Casts a `bpchar` to text, which Arrow compares correctly. Other expressions are unchanged.
pub(crate) fn unpadded(expr: &Expr) -> Expr {
    match expr.ty.base {
        PgType::Bpchar => Expr::new(Op::Cast(CastContext::Explicit), vec![expr.clone()], PgType::Text),
        _ => expr.clone(),
    }
}

pub(crate) fn datum_at(ty: PgType, array: &ArrayRef, at: usize) -> Result<Datum> {
    match array.data_type() {
        _ if array.is_null(at) => Ok(Datum::Null),
        DataType::Boolean => Ok(Datum::Bool(array.as_boolean().value(at))),
        DataType::Int64 => integer_datum(array.as_primitive::<Int64Type>().value(at), ty),
        DataType::Utf8 if ty == PgType::Bpchar => Ok(Datum::bpchar(array.as_string::<i32>().value(at).to_owned(), -1)),
        DataType::Utf8 => Ok(array.as_string::<i32>().value(at).into()),
        _ => unpack(&mut array.as_binary::<i32>().value(at)),
    }
}

/// The same, into a place. A short string that is there already lends its room to the new one.
pub(crate) fn load_datum(ty: PgType, array: &ArrayRef, at: usize, slot: &mut Datum) -> Result<()> {
    const REUSED_BYTES_MAX: usize = 4 << 10;
    match slot {
        Datum::Text(text) | Datum::Padded(text)
            if ty.is_string() && text.capacity() <= REUSED_BYTES_MAX && array.is_valid(at) =>
        {
            array.as_string::<i32>().value(at).clone_into(text);
            let text = std::mem::take(text);
            *slot = if ty == PgType::Bpchar { Datum::bpchar(text, -1) } else { Datum::Text(text) };
        }
        _ => *slot = datum_at(ty, array, at)?,
    }
    Ok(())
}

/// What a column of Int64 holds for a value.
pub(crate) fn integer_of(value: &Datum) -> Option<i64> {
    match value {
        Datum::Date(days) => Some(i64::from(*days)),
        Datum::Time(at) | Datum::Timestamp(at) | Datum::TimestampTz(at) => Some(*at),
        _ => value.as_i64(),
    }
}

/// The values of a column of integers or numerics; `None` unless all are short enough.
pub(crate) fn decimals(array: &ArrayRef) -> Option<Vec<Option<Decimal>>> {
    if let Some(integers) = array.as_primitive_opt::<Int64Type>() {
        return Some(integers.iter().map(|value| value.map(Decimal::from)).collect());
    }
    let mut values = Vec::with_capacity(array.len());
    for packed in array.as_binary_opt::<i32>()? {
        values.push(packed.map_or(Some(None), |packed| Decimal::unpack(packed).map(Some))?);
    }
    Some(values)
}

/// The column of such numerics.
pub(crate) fn decimal_array(values: impl ExactSizeIterator<Item = Option<Decimal>>) -> ArrayRef {
    let (mut offsets, mut nulls) = (Vec::with_capacity(values.len() + 1), NullBufferBuilder::new(values.len()));
    let mut bytes = Vec::with_capacity(10 * values.len());
    offsets.push(0);
    for value in values {
        nulls.append(value.map(|value| value.pack(&mut bytes)).is_some());
        offsets.push(bytes.len() as i32);
    }
    Arc::new(BinaryArray::new(OffsetBuffer::new(offsets.into()), bytes.into(), nulls.finish()))
}

pub(crate) enum ColumnBuilder {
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
            (ColumnBuilder::Integer(builder), _) => builder.append_option(integer_of(value)),
            (ColumnBuilder::Text(builder), _) => builder.append_option(value.as_str()),
            (ColumnBuilder::Binary(builder, ..), Datum::Null) => builder.append_null(),
            (ColumnBuilder::Binary(builder, encode, bytes), _) => {
                bytes.clear();
                encode(bytes, value);
                builder.append_value(bytes);
            }
        }
    }

    /// Returns how many bytes the value takes besides what every value does.
    fn push_stored(&mut self, value: StoredValue<'_>) -> Result<usize> {
        Ok(match (self, value) {
            (ColumnBuilder::Integer(builder), StoredValue::Integer(value)) => {
                builder.append_value(value);
                0
            }
            (ColumnBuilder::Text(builder), StoredValue::Text(text)) => {
                builder.append_value(text);
                text.len()
            }
            (ColumnBuilder::Binary(builder, _, bytes), StoredValue::Encoded(value)) => {
                bytes.clear();
                value.pack(bytes);
                builder.append_value(&bytes);
                bytes.len()
            }
            (builder, StoredValue::Decoded(value)) => {
                builder.push(&value);
                value.heap_bytes()
            }
            _ => return Err(SqlError::new("XX001", "a stored value is not of its column's type")),
        })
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
pub(crate) struct BatchBuilder {
    schema: SchemaRef,
    columns: Vec<ColumnBuilder>,
    rows: usize,
    bytes: usize,
    number: i64,
}

impl BatchBuilder {
    /// For columns of these names and types.
    pub fn new(columns: impl Iterator<Item = (String, PgType)>) -> Self {
        let fields = columns.map(|(name, ty)| Field::new(name, data_type(ty), true));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let columns = schema.fields().iter().map(|field| ColumnBuilder::new(field.data_type(), pack)).collect();
        BatchBuilder { schema, columns, rows: 0, bytes: 0, number: 0 }
    }

    pub fn schema(&self) -> SchemaRef {
        self.schema.clone()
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

    /// Adds a stored row. `column_of` tells for each place in the row which column of the batch it is.
    pub fn push_stored(&mut self, codec: &RowCodec, row: &[u8], column_of: &[usize]) -> Result<()> {
        self.rows += 1;
        codec.read(row, |place, value| {
            self.columns[column_of[place]].push_stored(value).map(|bytes| self.bytes += bytes)
        })
    }

    /// A batch of the same types that was made elsewhere, as one of its own.
    pub fn adopt(&self, batch: RecordBatch) -> Result<RecordBatch> {
        let (_, columns, rows) = batch.into_parts();
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        RecordBatch::try_new_with_options(self.schema(), columns, &options).map_err(SqlError::internal)
    }

    pub fn finish(&mut self) -> Result<RecordBatch> {
        let options = RecordBatchOptions::new().with_row_count(Some(self.rows));
        (self.rows, self.bytes) = (0, 0);
        let arrays = self.columns.iter_mut().map(ColumnBuilder::finish).collect();
        RecordBatch::try_new_with_options(self.schema.clone(), arrays, &options).map_err(SqlError::internal)
    }
}

fn copy_rows(array: &ArrayRef, rows: &std::ops::Range<usize>) -> Result<ArrayRef> {
    let data = array.to_data();
    let mut copy = MutableArrayData::new(vec![&data], false, rows.len());
    copy.try_extend(0, rows.start, rows.end).map_err(SqlError::internal)?;
    Ok(make_array(copy.freeze()))
}

/// The same rows in memory of their own.
pub(crate) fn copy_batch(batch: &RecordBatch) -> Result<RecordBatch> {
    let (rows, options) = (0..batch.num_rows(), RecordBatchOptions::new().with_row_count(Some(batch.num_rows())));
    let columns = batch.columns().iter().map(|array| copy_rows(array, &rows)).collect::<Result<_>>()?;
    RecordBatch::try_new_with_options(batch.schema(), columns, &options).map_err(SqlError::internal)
}

/// Rows of a result that lie in Arrow's columns.
#[derive(Debug)]
pub struct ColumnRows {
    columns: Vec<(PgType, ArrayRef)>,
    count: usize,
}

impl ColumnRows {
    /// Some rows of some columns of a batch, which are given by type and place. It shares nothing with the batch.
    pub(crate) fn copied(
        batch: &RecordBatch,
        columns: &[(PgType, usize)],
        rows: std::ops::Range<usize>,
    ) -> Result<Self> {
        let copy = |(ty, place): &(PgType, usize)| Ok((*ty, copy_rows(batch.column(*place), &rows)?));
        Ok(ColumnRows { columns: columns.iter().map(copy).collect::<Result<_>>()?, count: rows.len() })
    }

    pub(crate) fn count(&self) -> usize {
        self.count
    }

    pub(crate) fn bytes(&self) -> usize {
        self.columns.iter().map(|(_, array)| array.get_buffer_memory_size()).sum()
    }

    /// The string in a row and column, if it is one that is sent as it stands.
    pub(crate) fn text(&self, row: usize, column: usize) -> Option<&str> {
        let (ty, array) = &self.columns[column];
        let strings =
            array.as_string_opt::<i32>().filter(|_| matches!(ty, PgType::Text | PgType::Varchar | PgType::Bpchar))?;
        strings.is_valid(row).then(|| strings.value(row))
    }

    pub(crate) fn value(&self, row: usize, column: usize) -> Result<Datum> {
        let (ty, array) = &self.columns[column];
        datum_at(*ty, array, row)
    }

    pub(crate) fn row(&self, row: usize) -> Result<Vec<Datum>> {
        (0..self.columns.len()).map(|column| self.value(row, column)).collect()
    }
}
