//! The rows of a Parquet file.

use std::fs::File;

use anyhow::{Context, Result, ensure};
use arrow::array::{Array, RecordBatch};
use arrow::datatypes::TimeUnit;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{ParquetRecordBatchReader, ParquetRecordBatchReaderBuilder};
use parquet::basic::Type as PhysicalType;
use tokio_postgres::types::Type;

use super::arrow_text::texts;
use super::load::Source;
use super::mapping::{ColumnFlags, Mapping};
use super::numbers::{self, DecimalMark};
use super::parquet_file::{ParquetFile, decoding, value_type};
use super::parquet_scan::LeafScan;
use super::values::{Place, ValueFlags, Values};
use crate::copy_text::Row;
use crate::server::{Column, Table, is_number, is_text};

const BATCH_ROWS: usize = 256;
/// A batch has fewer rows if it could exceed this size when decoded, but at least one.
const BATCH_BYTES: usize = 8 << 20;

pub(super) struct ParquetSource {
    file: ParquetFile,
    /// A bound on the decoded size of a row, by row group.
    row_bytes_max: Vec<usize>,
    next_group: usize,
    /// The rest of the current row group.
    batches: Option<ParquetRecordBatchReader>,
    mapping: Mapping,
    values: Values,
    /// The rest of the current batch.
    ready: std::vec::IntoIter<Row>,
    rows_read: u64,
    rows_in_file: u64,
}

impl ParquetSource {
    /// Verifies the columns that will be imported.
    pub fn open(file: File, table: &Table, columns: &ColumnFlags, values: ValueFlags) -> Result<Self> {
        let file = ParquetFile::open(file)?;
        let mapping = Mapping::new(table, &file.names(), columns)?;
        ensure!(mapping.unnamed.is_empty(), "a column has no name; pass --columns or --ignore-unknown-columns");

        let mut source = ParquetSource {
            rows_in_file: file.footer.metadata().file_metadata().num_rows().cast_unsigned(),
            row_bytes_max: vec![0; file.footer.metadata().num_row_groups()],
            file,
            next_group: 0,
            batches: None,
            mapping,
            values: Values::new(values, true),
            ready: Vec::new().into_iter(),
            rows_read: 0,
        };
        source.scan()?;
        Ok(source)
    }

    /// Measures the rows, and chooses units in which INT96 timestamps do not wrap around.
    fn scan(&mut self) -> Result<()> {
        let schema = self.file.footer.parquet_schema();
        let mut units = vec![None; schema.num_columns()];

        for (&position, Column { name, ty, .. }) in self.mapping.positions.iter().zip(&self.mapping.columns) {
            ensure!(!self.file.has_variant(position), "column {name:?}: VARIANT is not supported; write it as JSON");
            let wants_nanoseconds = is_text(ty) || self.file.fields()[position].data_type().is_nested();

            for leaf in self.file.leaf_ranges[position].clone() {
                let scan = LeafScan::run(&self.file, leaf)?;
                for (total, bytes) in self.row_bytes_max.iter_mut().zip(&scan.row_bytes_max) {
                    *total += *bytes;
                }
                if schema.column(leaf).physical_type() != PhysicalType::INT96 {
                    continue;
                }

                let keeps_nanoseconds = wants_nanoseconds && scan.fits_nanoseconds();
                units[leaf] = Some(if keeps_nanoseconds { TimeUnit::Nanosecond } else { TimeUnit::Microsecond });
                if scan.has_nanoseconds && !keeps_nanoseconds {
                    self.mapping.notes.push(format!("truncated the timestamps of column {name:?} to microseconds"));
                }
            }
        }
        self.file.set_time_units(&units)
    }

    fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        loop {
            if let Some(batch) = self.batches.as_mut().and_then(Iterator::next) {
                return Ok(Some(batch?));
            }
            let Some(&row_bytes) = self.row_bytes_max.get(self.next_group) else {
                ensure!(self.rows_read == self.rows_in_file, "found {} of {} rows", self.rows_read, self.rows_in_file);
                return Ok(None);
            };

            let ParquetFile { file, footer, leaf_ranges } = &self.file;
            let leaves = self.mapping.positions.iter().flat_map(|position| leaf_ranges[*position].clone());
            let builder = ParquetRecordBatchReaderBuilder::new_with_metadata(file.try_clone()?, footer.clone())
                .with_projection(ProjectionMask::leaves(footer.parquet_schema(), leaves))
                .with_row_groups(vec![self.next_group])
                .with_batch_size((BATCH_BYTES / row_bytes).clamp(1, BATCH_ROWS));
            self.batches = Some(builder.build()?);
            self.next_group += 1;
        }
    }

    fn convert(&mut self, batch: &RecordBatch) -> Result<Vec<Row>> {
        let mut rows = vec![Row::new(); batch.num_rows()];
        for ((array, column), position) in
            batch.columns().iter().zip(&self.mapping.columns).zip(&self.mapping.positions)
        {
            let is_typed_number =
                value_type(array.data_type()).is_numeric() && (is_number(&column.ty) || column.ty == Type::MONEY);
            let texts = texts(array, &column.ty, &mut self.file.leaves(*position).iter())
                .with_context(|| format!("column {:?}", column.name))?;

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

impl Source for ParquetSource {
    fn columns(&self) -> &[Column] {
        &self.mapping.columns
    }

    fn next_row(&mut self) -> Result<Option<Row>> {
        while self.ready.as_slice().is_empty()
            && let Some(batch) = decoding(|| self.next_batch())?
        {
            self.ready = self.convert(&batch)?.into_iter();
        }
        Ok(self.ready.next())
    }

    fn locate(&self, row: u64) -> String {
        Place::Row(row).to_string()
    }

    fn progress(&self) -> (u64, u64) {
        (self.rows_read, self.rows_in_file)
    }

    fn warnings(&self) -> Vec<String> {
        self.values.warnings()
    }

    fn notes(&self) -> Vec<String> {
        self.mapping.notes.clone()
    }
}
