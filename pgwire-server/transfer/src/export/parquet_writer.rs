//! Writes Parquet. Types that it cannot hold exactly are written as their SQL text.

use std::io::Write;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use arrow::array::timezone::Tz;
use arrow::array::{Array, ArrayRef, BinaryArray, RecordBatch, StringArray, StringBuilder, TimestampMicrosecondArray};
use arrow::compute::cast;
use arrow::compute::kernels::cast_utils::string_to_datetime;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;
use tokio_postgres::Column;
use tokio_postgres::types::Type;

use super::output::Writer;
use crate::copy_text::Row;

const BATCH_BYTES: usize = 1 << 20;
const ROW_GROUP_BYTES: usize = 64 << 20;
const WRITE_FAILED: &str = "cannot write the Parquet file";

pub(super) struct ParquetWriter {
    writer: ArrowWriter<Writer>,
    schema: SchemaRef,
    /// The current batch as text, by column.
    batch: Vec<StringBuilder>,
    batch_bytes: usize,
}

impl ParquetWriter {
    pub fn new(output: Writer, columns: &[Column]) -> Result<Self> {
        let mut fields = Vec::<Field>::new();
        for column in columns {
            let name = column.name();
            ensure!(
                fields.iter().all(|field| field.name() != name),
                "column {name:?} occurs twice; rename one with AS"
            );
            fields.push(Field::new(name, data_type(column), true));
        }

        let schema = Arc::new(Schema::new(fields));
        let properties = WriterProperties::builder()
            .set_compression(Compression::SNAPPY)
            .set_max_row_group_bytes(Some(ROW_GROUP_BYTES));
        let writer = ArrowWriter::try_new(output, schema.clone(), Some(properties.build()))?;
        Ok(ParquetWriter {
            writer,
            schema,
            batch: columns.iter().map(|_| StringBuilder::new()).collect(),
            batch_bytes: 0,
        })
    }

    pub fn write(&mut self, row: &Row) -> Result<()> {
        for (column, value) in self.batch.iter_mut().zip(row) {
            column.append_option(value.as_deref());
            self.batch_bytes += size_of::<i32>() + value.as_ref().map_or(0, String::len);
        }
        if self.batch_bytes >= BATCH_BYTES { self.write_batch() } else { Ok(()) }
    }

    pub fn finish(mut self) -> Result<()> {
        self.write_batch()?;
        self.writer.into_inner().context(WRITE_FAILED)?.flush().context(WRITE_FAILED)
    }

    fn write_batch(&mut self) -> Result<()> {
        let columns =
            self.batch.iter_mut().zip(self.schema.fields()).map(|(texts, field)| parse(&texts.finish(), field));
        let batch = RecordBatch::try_new(self.schema.clone(), columns.collect::<Result<_>>()?)?;
        self.batch_bytes = 0;
        self.writer.write(&batch).context(WRITE_FAILED)
    }
}

fn data_type(column: &Column) -> DataType {
    match *column.type_() {
        Type::BOOL => DataType::Boolean,
        Type::INT2 => DataType::Int16,
        Type::INT4 => DataType::Int32,
        Type::INT8 => DataType::Int64,
        Type::FLOAT4 => DataType::Float32,
        Type::FLOAT8 => DataType::Float64,
        Type::BYTEA => DataType::Binary,
        Type::DATE => DataType::Date32,
        Type::TIME => DataType::Time64(TimeUnit::Microsecond),
        Type::TIMESTAMP => DataType::Timestamp(TimeUnit::Microsecond, None),
        Type::TIMESTAMPTZ => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
        Type::NUMERIC => {
            let modifier = column.type_modifier() - 4;
            match (modifier >> 16, modifier & 0xFFFF) {
                (precision @ 1..=38, scale) if scale <= precision => DataType::Decimal128(precision as u8, scale as i8),
                _ => DataType::Utf8,
            }
        }
        _ => DataType::Utf8,
    }
}

fn parse(texts: &StringArray, field: &Field) -> Result<ArrayRef> {
    let parsed: ArrayRef = match field.data_type() {
        DataType::Binary => Arc::new(BinaryArray::from_iter(texts.iter().map(|text| parse_bytea(text?)))),
        DataType::Timestamp(_, Some(zone)) => {
            let instants = TimestampMicrosecondArray::from_iter(texts.iter().map(|text| parse_instant(text?)));
            Arc::new(instants.with_timezone(zone.clone()))
        }
        other => cast(texts, other)?,
    };

    // A value that does not convert has become NULL.
    if let Some(row) = (0..texts.len()).find(|row| parsed.is_null(*row) && texts.is_valid(*row)) {
        bail!(
            "column {:?}: {:?} cannot be written as {}; cast the column to text in --query",
            field.name(),
            texts.value(row),
            field.data_type()
        );
    }
    Ok(parsed)
}

fn parse_bytea(text: &str) -> Option<Vec<u8>> {
    let hex = text.strip_prefix("\\x")?;
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok()).collect()
}

/// Arrow's parser rejects offsets with seconds, which historical times have.
fn parse_instant(text: &str) -> Option<i64> {
    let (local, offset) = text.split_at(text.rfind(['+', '-'])?);
    let mut seconds = 0;
    for (part, unit) in offset[1..].split(':').zip([3600, 60, 1]) {
        seconds += part.parse::<i64>().ok()? * unit;
    }

    let utc: Tz = "+00:00".parse().ok()?;
    let sign = if offset.starts_with('-') { -1 } else { 1 };
    Some(string_to_datetime(&utc, local).ok()?.timestamp_micros() - sign * seconds * 1_000_000)
}
