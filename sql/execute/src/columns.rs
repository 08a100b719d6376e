//! Values as Arrow arrays of the types in [`sql_plan::arrow_type`], and back.
//!
//! A `numeric(p, s)` may also be packed like any other numeric, so readers go by the array's type.
//!
//! A stored row becomes part of a batch, and a batch part of a message to the client, without a row of values between.

mod builder;
mod numbers;

pub(crate) use builder::ColumnBuilder;
pub(crate) use numbers::{Decimals, decimal_array, decimals, integer_array, integers, is_integral};

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, MutableArrayData, RecordBatch, RecordBatchOptions, make_array};
use arrow::datatypes::{
    DataType, Date32Type, Decimal128Type, Field, Float32Type, Float64Type, Int64Type, Schema, SchemaRef,
    Time64MicrosecondType, TimestampMicrosecondType,
};
use shortcuts::Shortcut;
use sql_bind::tree::{Expr, Op};
use sql_error::SqlError;
use sql_plan::arrow_type::{data_type, from_decimal};
use sql_storage::{RowCodec, integer_datum, unpack};
use sql_types::{CastContext, Datum, PgType, Type};

type Result<T> = std::result::Result<T, SqlError>;

/// How large a batch grows.
pub(crate) const BATCH_ROWS: usize = 8192;
const BATCH_BYTES: usize = 1 << 20;

/// Casts a `bpchar` to text, which Arrow compares correctly. Other expressions are unchanged.
pub(crate) fn unpadded(expr: &Expr) -> Expr {
    match expr.ty.base {
        PgType::Bpchar => Expr::new(Op::Cast(CastContext::Explicit), vec![expr.clone()], PgType::Text),
        _ => expr.clone(),
    }
}

pub(crate) fn datum_at(ty: PgType, array: &ArrayRef, at: usize) -> Result<Datum> {
    Ok(match array.data_type() {
        _ if array.is_null(at) => Datum::Null,
        DataType::Boolean => Datum::Bool(array.as_boolean().value(at)),
        DataType::Int64 => integer_datum(array.as_primitive::<Int64Type>().value(at), ty)?,
        DataType::Date32 => Datum::Date(array.as_primitive::<Date32Type>().value(at)),
        DataType::Time64(_) => Datum::Time(array.as_primitive::<Time64MicrosecondType>().value(at)),
        DataType::Timestamp(..) => integer_datum(array.as_primitive::<TimestampMicrosecondType>().value(at), ty)?,
        DataType::Float32 => Datum::Float4(array.as_primitive::<Float32Type>().value(at)),
        DataType::Float64 => Datum::Float8(array.as_primitive::<Float64Type>().value(at)),
        DataType::Decimal128(_, scale) => {
            Datum::Numeric(from_decimal(array.as_primitive::<Decimal128Type>().value(at), *scale))
        }
        DataType::Utf8 if ty == PgType::Bpchar => Datum::bpchar(array.as_string::<i32>().value(at).to_owned(), -1),
        DataType::Utf8 => array.as_string::<i32>().value(at).into(),
        DataType::FixedSizeBinary(_) => {
            Datum::Uuid(array.as_fixed_size_binary().value(at).try_into().map_err(SqlError::internal)?)
        }
        DataType::LargeBinary => Datum::Bytea(array.as_binary::<i64>().value(at).to_vec()),
        _ => unpack(&mut array.as_binary::<i32>().value(at))?,
    })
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

/// Converts between the representations of numerics. Arrays of other types must already have type `to`.
pub(crate) fn conform(array: ArrayRef, to: &DataType) -> Result<ArrayRef> {
    if array.data_type() == to {
        return Ok(array);
    }
    if let Some(converted) = Decimals::of(&array).and_then(|values| values.to_array(to)) {
        return Ok(converted);
    }

    let mut builder = ColumnBuilder::new(to);
    for at in 0..array.len() {
        builder.push(&datum_at(PgType::Numeric, &array, at)?);
    }
    builder.finish()
}

/// Makes batches of rows.
pub(crate) struct BatchBuilder {
    schema: SchemaRef,
    columns: Vec<ColumnBuilder>,
    rows: usize,
    bytes: usize,
    /// Counts the rows of all batches, with which forced batches grow.
    total_rows: usize,
}

impl BatchBuilder {
    /// For columns of these names and types.
    pub fn new(columns: impl Iterator<Item = (String, impl Into<Type>)>) -> Self {
        let fields = columns.map(|(name, ty)| Field::new(name, data_type(&ty.into()), true));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let columns = schema.fields().iter().map(|field| ColumnBuilder::new(field.data_type())).collect();
        BatchBuilder { schema, columns, rows: 0, bytes: 0, total_rows: 0 }
    }

    pub fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }

    pub fn is_full(&self) -> bool {
        let max_rows = Shortcut::RecordBatches.page_rows(BATCH_ROWS, self.total_rows - self.rows);
        Shortcut::RecordBatches.reached_if(self.rows >= max_rows || self.bytes >= BATCH_BYTES)
    }

    pub fn push<'v>(&mut self, values: impl Iterator<Item = &'v Datum>) {
        for (column, value) in self.columns.iter_mut().zip(values) {
            self.bytes += value.heap_bytes();
            column.push(value);
        }
        self.rows += 1;
        self.total_rows += 1;
    }

    /// Adds a stored row. `column_of` tells for each place in the row which column of the batch it is.
    pub fn push_stored(&mut self, codec: &RowCodec, row: &[u8], column_of: &[usize]) -> Result<()> {
        self.rows += 1;
        self.total_rows += 1;
        codec.read(row, |place, value| {
            self.columns[column_of[place]].push_stored(value).map(|bytes| self.bytes += bytes)
        })
    }

    /// A batch of the same types that was made elsewhere, as one of its own.
    pub fn adopt(&self, batch: RecordBatch) -> Result<RecordBatch> {
        let (_, columns, rows) = batch.into_parts();
        self.assemble(columns, rows)
    }

    /// A batch of these columns, each of which has `rows` values.
    pub fn assemble(&self, columns: impl IntoIterator<Item = ArrayRef>, rows: usize) -> Result<RecordBatch> {
        let columns = columns.into_iter().zip(self.schema.fields());
        let columns = columns.map(|(array, field)| conform(array, field.data_type())).collect::<Result<_>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        RecordBatch::try_new_with_options(self.schema(), columns, &options).map_err(SqlError::internal)
    }

    pub fn finish(&mut self) -> Result<RecordBatch> {
        let options = RecordBatchOptions::new().with_row_count(Some(self.rows));
        (self.rows, self.bytes) = (0, 0);
        let arrays = self.columns.iter_mut().map(ColumnBuilder::finish).collect::<Result<_>>()?;
        RecordBatch::try_new_with_options(self.schema.clone(), arrays, &options).map_err(SqlError::internal)
    }
}

/// The size of a batch's rows, without the parts of its buffers that belong to other slices.
pub(crate) fn batch_bytes(batch: &RecordBatch) -> usize {
    batch.columns().iter().flat_map(|column| column.to_data().get_slice_memory_size()).sum()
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
