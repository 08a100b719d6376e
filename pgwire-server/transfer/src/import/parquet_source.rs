//! The rows of a Parquet file.

use std::fs::File;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use arrow::array::{Array, RecordBatch};
use arrow::datatypes::{DataType, Schema, TimeUnit};
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReader, ParquetRecordBatchReaderBuilder,
};
use parquet::basic::Type as PhysicalType;
use tokio_postgres::types::Type;

use super::arrow_text::texts;
use super::load::Source;
use super::mapping::{ColumnFlags, Mapping};
use super::numbers::{self, DecimalMark};
use super::values::{Place, ValueFlags, Values};
use crate::copy_text::Row;
use crate::server::{Column, Table, is_number};

const BATCH_ROWS: usize = 256;
const DAMAGED: &str = "the Parquet file is damaged or incomplete";

pub(super) struct ParquetSource {
    batches: ParquetRecordBatchReader,
    mapping: Mapping,
    values: Values,
    /// The rest of the current batch.
    ready: std::vec::IntoIter<Row>,
    rows_read: u64,
    rows_in_file: u64,
}

impl ParquetSource {
    /// Reads the file's footer.
    pub fn open(file: File, table: &Table, columns: &ColumnFlags, values: ValueFlags) -> Result<Self> {
        let metadata = read_metadata(&file).context(DAMAGED)?;
        let names = Vec::from_iter(metadata.schema().fields().iter().map(|field| field.name().clone()));
        let mapping = Mapping::new(table, &names, columns)?;
        ensure!(mapping.unnamed.is_empty(), "a column has no name; pass --columns or --ignore-unknown-columns");

        let rows_in_file = metadata.metadata().file_metadata().num_rows().cast_unsigned();
        let projection = ProjectionMask::roots(metadata.parquet_schema(), mapping.positions.iter().copied());
        let builder = ParquetRecordBatchReaderBuilder::new_with_metadata(file, metadata);
        Ok(ParquetSource {
            batches: builder.with_projection(projection).with_batch_size(BATCH_ROWS).build().context(DAMAGED)?,
            mapping,
            values: Values::new(values, true),
            ready: Vec::new().into_iter(),
            rows_read: 0,
            rows_in_file,
        })
    }

    fn convert(&mut self, batch: &RecordBatch) -> Result<Vec<Row>> {
        let mut rows = vec![Row::new(); batch.num_rows()];
        for (array, column) in batch.columns().iter().zip(&self.mapping.columns) {
            let is_typed_number = array.data_type().is_numeric() && (is_number(&column.ty) || column.ty == Type::MONEY);
            let texts = texts(array, &column.ty).with_context(|| format!("column {:?}", column.name))?;

            for ((row, text), number) in rows.iter_mut().zip(texts).zip(self.rows_read + 1..) {
                row.push(match text {
                    None => None,
                    Some(text) if is_typed_number => {
                        numbers::read(&text, DecimalMark::Point, &column.ty).or(Some(text))
                    }
                    Some(text) => self.values.normalize(text, column, Place::Row(number))?,
                });
            }
        }
        self.rows_read += rows.len() as u64;
        Ok(rows)
    }
}

/// Reads Spark's INT96 timestamps as microseconds. As nanoseconds, years after 2262 would wrap around.
fn read_metadata(file: &File) -> Result<ArrowReaderMetadata> {
    let stored = ArrowReaderMetadata::load(file, ArrowReaderOptions::new())?;
    let roots = stored.parquet_schema().root_schema().get_fields();
    let fields =
        Vec::from_iter(stored.schema().fields().iter().zip(roots).map(|(field, root)| match field.data_type() {
            DataType::Timestamp(_, zone) if root.get_physical_type() == PhysicalType::INT96 => {
                Arc::new((**field).clone().with_data_type(DataType::Timestamp(TimeUnit::Microsecond, zone.clone())))
            }
            _ => field.clone(),
        }));
    if fields[..] == stored.schema().fields()[..] {
        return Ok(stored);
    }

    let options = ArrowReaderOptions::new().with_schema(Arc::new(Schema::new(fields)));
    Ok(ArrowReaderMetadata::try_new(stored.metadata().clone(), options)?)
}

impl Source for ParquetSource {
    fn columns(&self) -> &[Column] {
        &self.mapping.columns
    }

    fn next_row(&mut self) -> Result<Option<Row>> {
        while self.ready.as_slice().is_empty() {
            let Some(batch) = self.batches.next() else {
                ensure!(
                    self.rows_read == self.rows_in_file,
                    "{DAMAGED}: found {} of {} rows",
                    self.rows_read,
                    self.rows_in_file
                );
                break;
            };
            self.ready = self.convert(&batch.context(DAMAGED)?)?.into_iter();
        }
        Ok(self.ready.next())
    }

    fn locate(&self, row: u64) -> String {
        Place::Row(row).to_string()
    }

    fn progress(&self) -> (u64, u64) {
        (self.rows_read, self.rows_in_file)
    }

    fn notes(&self) -> Vec<String> {
        self.mapping.notes.clone()
    }
}
