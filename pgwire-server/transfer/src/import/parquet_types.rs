//! Chooses the SQL type that holds all values of a Parquet column.

use std::collections::BTreeSet;

use anyhow::Result;
use arrow::datatypes::{DataType, TimeUnit};
use parquet::basic::{ConvertedType, LogicalType};
use tokio_postgres::types::Type;

use super::new_table::ColumnType;
use super::parquet_file::{ParquetFile, list_item, value_type};
use super::parquet_scan::LeafScan;

pub(super) fn infer(file: &ParquetFile, position: usize) -> Result<ColumnType> {
    let ty = file.fields()[position].data_type();
    let leaf = file.leaf_ranges[position].start;
    match list_item(ty) {
        // Lists of lists become JSON, because an SQL array must be rectangular.
        Some(item) if !item.data_type().is_nested() => scalar(file, leaf, item.data_type()).map(ColumnType::array),
        _ if can_repeat_keys(ty) => Ok(ColumnType::new(Type::JSON)),
        _ if ty.is_nested() => Ok(ColumnType::new(Type::JSONB)),
        _ => scalar(file, leaf, ty),
    }
}

fn scalar(file: &ParquetFile, leaf: usize, ty: &DataType) -> Result<ColumnType> {
    let stored = file.footer.parquet_schema().column(leaf);
    let ty = match value_type(ty) {
        _ if matches!(stored.logical_type_ref(), Some(LogicalType::Uuid)) => Type::UUID,
        _ if stored.converted_type() == ConvertedType::JSON => Type::JSON,
        _ if stored.converted_type() == ConvertedType::ENUM => Type::TEXT,
        DataType::Boolean => Type::BOOL,
        DataType::Int8 | DataType::UInt8 | DataType::Int16 => Type::INT2,
        DataType::UInt16 | DataType::Int32 => Type::INT4,
        DataType::UInt32 | DataType::Int64 => Type::INT8,
        DataType::UInt64 => return Ok(ColumnType::numeric(20, 0)),
        DataType::Float16 | DataType::Float32 => Type::FLOAT4,
        DataType::Float64 => Type::FLOAT8,
        DataType::Decimal32(precision, scale)
        | DataType::Decimal64(precision, scale)
        | DataType::Decimal128(precision, scale)
        | DataType::Decimal256(precision, scale) => return Ok(ColumnType::numeric(*precision, *scale)),
        DataType::Binary | DataType::LargeBinary | DataType::BinaryView | DataType::FixedSizeBinary(_) => Type::BYTEA,
        // SQL's types end at microseconds.
        DataType::Timestamp(unit, _) | DataType::Time64(unit) | DataType::Duration(unit)
            if *unit == TimeUnit::Nanosecond && LeafScan::run(file, leaf)?.has_nanoseconds =>
        {
            Type::TEXT
        }
        DataType::Date32 | DataType::Date64 => Type::DATE,
        DataType::Time32(_) | DataType::Time64(_) => Type::TIME,
        DataType::Timestamp(_, None) => Type::TIMESTAMP,
        DataType::Timestamp(_, Some(_)) => Type::TIMESTAMPTZ,
        DataType::Duration(_) => Type::INTERVAL,
        _ => Type::TEXT,
    };
    Ok(ColumnType::new(ty))
}

/// `jsonb` would keep only the last value of a repeated key.
fn can_repeat_keys(ty: &DataType) -> bool {
    match ty {
        DataType::Map(..) => true,
        DataType::Struct(fields) => {
            let mut names = BTreeSet::new();
            fields.iter().any(|field| !names.insert(field.name()) || can_repeat_keys(field.data_type()))
        }
        other => list_item(other).is_some_and(|item| can_repeat_keys(item.data_type())),
    }
}
