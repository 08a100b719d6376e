//! A first pass over a Parquet leaf column, before the table is touched.
//!
//! It verifies page checksums and the footer's counts, and measures the rows. The footer's sizes cannot bound a batch:
//! with dictionary or run-length encoding, a few stored bytes can stand for gigabytes.

use anyhow::{Context, Result, ensure};
use parquet::basic::Type as PhysicalType;
use parquet::column::reader::{ColumnReader, ColumnReaderImpl, get_column_reader};
use parquet::data_type::{AsBytes, DataType, Int96};
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::serialized_reader::SerializedPageReader;

use super::parquet_file::{ParquetFile, decoding};

/// The memory that a value takes as text, in addition to its own bytes.
const VALUE_OVERHEAD_BYTES: usize = 64;
const FIXED_WIDTH_STEP_ROWS: usize = 1024;

#[derive(Default)]
pub(super) struct LeafScan {
    /// The decoded size of the largest row, by row group.
    pub row_bytes_max: Vec<usize>,
    /// Whether a value, taken as nanoseconds, is no whole number of microseconds.
    pub has_nanoseconds: bool,
    /// The largest distance of an INT96 timestamp from 1970.
    int96_seconds_max: i64,
}

impl LeafScan {
    pub fn run(file: &ParquetFile, leaf: usize) -> Result<LeafScan> {
        let path = file.footer.parquet_schema().column(leaf).path().string();
        let mut scan = LeafScan::default();
        for (index, group) in file.footer.metadata().row_groups().iter().enumerate() {
            decoding(|| {
                scan.add_chunk(file, group.column(leaf), group.num_rows())
                    .with_context(|| format!("row group {}, column {path:?}", index + 1))
            })?;
        }

        ensure!(scan.int96_seconds_max < i64::MAX / 1_000_000, "column {path:?}: a timestamp is out of range");
        Ok(scan)
    }

    /// Whether all INT96 timestamps fit 64 bits of nanoseconds, which cover the years 1677 to 2262.
    pub fn fits_nanoseconds(&self) -> bool {
        self.int96_seconds_max < i64::MAX / 1_000_000_000
    }

    fn add_chunk(&mut self, file: &ParquetFile, chunk: &ColumnChunkMetaData, rows: i64) -> Result<()> {
        let rows = usize::try_from(rows).ok().context("the row count is negative")?;
        let pages = SerializedPageReader::new(file.file.clone(), chunk, rows, None)?;

        let row_bytes_max = match get_column_reader(chunk.column_descr_ptr(), Box::new(pages)) {
            ColumnReader::BoolColumnReader(reader) => measure(reader, chunk, rows, |_| ()),
            ColumnReader::Int32ColumnReader(reader) => measure(reader, chunk, rows, |_| ()),
            ColumnReader::Int64ColumnReader(reader) => {
                measure(reader, chunk, rows, |value: &i64| self.has_nanoseconds |= *value % 1000 != 0)
            }
            ColumnReader::Int96ColumnReader(reader) => measure(reader, chunk, rows, |value: &Int96| {
                self.has_nanoseconds |= value.to_nanos() != value.to_micros().wrapping_mul(1000);
                self.int96_seconds_max = self.int96_seconds_max.max(value.to_seconds().abs());
            }),
            ColumnReader::FloatColumnReader(reader) => measure(reader, chunk, rows, |_| ()),
            ColumnReader::DoubleColumnReader(reader) => measure(reader, chunk, rows, |_| ()),
            ColumnReader::ByteArrayColumnReader(reader) => measure(reader, chunk, rows, |_| ()),
            ColumnReader::FixedLenByteArrayColumnReader(reader) => measure(reader, chunk, rows, |_| ()),
        };
        self.row_bytes_max.push(row_bytes_max?);
        Ok(())
    }
}

/// Visits all values of a column chunk, checks its counts, and returns the size of its largest row.
fn measure<T: DataType>(
    mut reader: ColumnReaderImpl<T>,
    chunk: &ColumnChunkMetaData,
    declared_rows: usize,
    mut visit: impl FnMut(&T::T),
) -> Result<usize> {
    let is_repeated = chunk.column_descr().max_rep_level() > 0;
    let can_be_large =
        is_repeated || matches!(chunk.column_type(), PhysicalType::BYTE_ARRAY | PhysicalType::FIXED_LEN_BYTE_ARRAY);
    let step_rows = if can_be_large { 1 } else { FIXED_WIDTH_STEP_ROWS };
    // In a fixed-length column, a NULL takes as much memory as a value.
    let slot_bytes = VALUE_OVERHEAD_BYTES + usize::try_from(chunk.column_descr().type_length()).unwrap_or(0);

    let (mut definitions, mut repetitions) = (Vec::<i16>::new(), Vec::<i16>::new());
    let mut values = Vec::<T::T>::new();
    let (mut rows, mut slots) = (0, 0);
    let mut row_bytes_max = slot_bytes;
    let mut empty_reads = 0;

    // The reader also returns nothing once at an empty page.
    while empty_reads < 2 && rows <= declared_rows {
        definitions.clear();
        repetitions.clear();
        values.clear();
        let (_, _, read) =
            reader.read_records(step_rows, Some(&mut definitions), Some(&mut repetitions), &mut values)?;
        empty_reads = if read == 0 { empty_reads + 1 } else { 0 };
        rows += read - repetitions.iter().filter(|level| **level > 0).count();
        slots += read;

        values.iter().for_each(&mut visit);
        if can_be_large {
            let value_bytes: usize = values.iter().map(|value| AsBytes::as_bytes(value).len()).sum();
            row_bytes_max = row_bytes_max.max(read * slot_bytes + value_bytes);
        }
    }

    ensure!(rows <= declared_rows, "the footer counts {declared_rows} rows, but the pages have more");
    ensure!(rows == declared_rows, "the footer counts {declared_rows} rows, but the pages have {rows}");

    // Only a list can lose values without losing a row.
    let declared = chunk.num_values();
    ensure!(
        !is_repeated || usize::try_from(declared) == Ok(slots),
        "the footer counts {declared} values, but the pages have {slots}"
    );
    Ok(row_bytes_max)
}
