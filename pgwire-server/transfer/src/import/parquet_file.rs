//! A Parquet file whose footer is consistent.
//!
//! A column is a tree of lists, maps and structs. Only its leaves are stored, numbered depth first through the file.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use arrow::datatypes::{DataType, FieldRef, Fields, Schema, TimeUnit};
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::basic::LogicalType;
use parquet::schema::types::{ColumnDescPtr, Type as ParquetType};

/// "PAR1" at both ends, and the footer's length.
const FRAME_BYTES: u64 = 12;

pub(super) struct ParquetFile {
    pub file: Arc<File>,
    pub footer: ArrowReaderMetadata,
    /// The leaves of each column.
    pub leaf_ranges: Vec<Range<usize>>,
}

impl ParquetFile {
    pub fn open(file: File) -> Result<ParquetFile> {
        let footer = decoding(|| read_footer(&file))?;

        let mut leaf_ranges = Vec::new();
        let mut end = 0;
        for field in footer.schema().fields() {
            let start = end;
            map_leaves(field, &mut |leaf| {
                end += 1;
                leaf.clone()
            });
            leaf_ranges.push(start..end);
        }
        Ok(ParquetFile { file: Arc::new(file), footer, leaf_ranges })
    }

    pub fn fields(&self) -> &Fields {
        self.footer.schema().fields()
    }

    pub fn names(&self) -> Vec<String> {
        self.fields().iter().map(|field| field.name().clone()).collect()
    }

    pub fn leaves(&self, position: usize) -> &[ColumnDescPtr] {
        &self.footer.parquet_schema().columns()[self.leaf_ranges[position].clone()]
    }

    /// Whether a column contains a VARIANT, which Arrow presents as a struct of undecoded bytes.
    pub fn has_variant(&self, position: usize) -> bool {
        fn contains_variant(ty: &ParquetType) -> bool {
            matches!(ty.get_basic_info().logical_type_ref(), Some(LogicalType::Variant(_)))
                || (ty.is_group() && ty.get_fields().iter().any(|field| contains_variant(field)))
        }
        contains_variant(self.footer.parquet_schema().get_column_root(self.leaf_ranges[position].start))
    }

    /// Chooses the unit in which timestamps are decoded, by leaf. `None` changes nothing.
    pub fn set_time_units(&mut self, units: &[Option<TimeUnit>]) -> Result<()> {
        let mut units = units.iter().copied();
        let mut with_unit = |leaf: &DataType| match (units.next().flatten(), value_type(leaf)) {
            (Some(unit), DataType::Timestamp(_, zone)) => DataType::Timestamp(unit, zone.clone()),
            _ => leaf.clone(),
        };
        let fields: Fields = self.fields().iter().map(|field| map_leaves(field, &mut with_unit)).collect();

        if fields != *self.fields() {
            let options = ArrowReaderOptions::new().with_schema(Arc::new(Schema::new(fields)));
            self.footer = ArrowReaderMetadata::try_new(self.footer.metadata().clone(), options)?;
        }
        Ok(())
    }
}

/// Runs a step that fails if the file is damaged. The Parquet library panics on some kinds of damage.
pub(super) fn decoding<T>(step: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(step))
        .unwrap_or_else(|_| Err(anyhow!("its data cannot be decoded")))
        .context("the Parquet file is damaged or incomplete")
}

/// The type without dictionary encoding.
pub(super) fn value_type(ty: &DataType) -> &DataType {
    match ty {
        DataType::Dictionary(_, values) => values,
        other => other,
    }
}

/// The item of any kind of list.
pub(super) fn list_item(ty: &DataType) -> Option<&FieldRef> {
    match ty {
        DataType::List(item)
        | DataType::LargeList(item)
        | DataType::FixedSizeList(item, _)
        | DataType::ListView(item)
        | DataType::LargeListView(item) => Some(item),
        _ => None,
    }
}

fn read_footer(file: &File) -> Result<ArrowReaderMetadata> {
    let footer = ArrowReaderMetadata::load(file, ArrowReaderOptions::new())?;
    let groups = footer.metadata().row_groups();

    let declared = footer.metadata().file_metadata().num_rows();
    let in_groups: i128 = groups.iter().map(|group| i128::from(group.num_rows())).sum();
    ensure!(in_groups == i128::from(declared), "its footer counts {declared} rows, but its row groups {in_groups}");

    if groups.is_empty() {
        let file_bytes = file.metadata()?.len();
        let mut length = [0; 4];
        file.read_exact_at(&mut length, file_bytes - 8)?;
        let footer_bytes = u64::from(u32::from_le_bytes(length));
        ensure!(file_bytes <= footer_bytes + FRAME_BYTES, "it has data, but its footer lists no row groups");
    }
    Ok(footer)
}

/// Replaces the type of each leaf, in the file's order.
fn map_leaves(field: &FieldRef, replace: &mut dyn FnMut(&DataType) -> DataType) -> FieldRef {
    let ty = match field.data_type() {
        DataType::List(item) => DataType::List(map_leaves(item, replace)),
        DataType::LargeList(item) => DataType::LargeList(map_leaves(item, replace)),
        DataType::FixedSizeList(item, size) => DataType::FixedSizeList(map_leaves(item, replace), *size),
        DataType::ListView(item) => DataType::ListView(map_leaves(item, replace)),
        DataType::LargeListView(item) => DataType::LargeListView(map_leaves(item, replace)),
        DataType::Map(entry, is_sorted) => DataType::Map(map_leaves(entry, replace), *is_sorted),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(|field| map_leaves(field, replace)).collect()),
        leaf => replace(leaf),
    };
    Arc::new((**field).clone().with_data_type(ty))
}
