//! Converts Arrow values to the text that the server reads.

use anyhow::{Context, Result, bail, ensure};
use arrow::array::{Array, AsArray, OffsetSizeTrait};
use arrow::compute::cast;
use arrow::datatypes::{DECIMAL256_MAX_PRECISION, DataType, Float64Type, Int64Type, TimeUnit};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use parquet::basic::LogicalType;
use parquet::schema::types::ColumnDescPtr;
use serde_json::Value;
use tokio_postgres::types::{Kind, Type};

use super::numbers::{is_integer, is_special};
use super::parquet_file::{list_item, value_type};
use crate::server::VECTOR;

/// The values of one column; `None` is NULL.
pub(super) type Texts = Vec<Option<String>>;

/// The Parquet types of the leaves that are still to be converted. Arrow's types lack some of their annotations.
pub(super) type Leaves<'a> = std::slice::Iter<'a, ColumnDescPtr>;

/// Converts an array for a column of type `ty`.
pub(super) fn texts(array: &dyn Array, ty: &Type, leaves: &mut Leaves<'_>) -> Result<Texts> {
    let is_json = matches!(*ty, Type::JSON | Type::JSONB);
    match array.data_type() {
        DataType::Dictionary(_, values) => texts(&cast(array, values)?, ty, leaves),
        DataType::LargeList(_) if is_json => {
            let list = array.as_list::<i64>();
            joined(array, list.value_offsets(), &json_values(list.values(), leaves)?, ["[", "]"])
        }
        DataType::LargeList(_) if ty.name() == VECTOR => vectors(array, leaves),
        DataType::LargeList(_) => sql_arrays(array, ty, leaves),
        DataType::Struct(_) if is_json => json_of_structs(array, leaves),
        DataType::Map(..) if is_json => {
            let map = array.as_map();
            let pairs = texts(map.keys(), &Type::TEXT, leaves)?.into_iter().zip(json_values(map.values(), leaves)?);
            let members = Vec::from_iter(pairs.map(|(key, value)| format!("{}:{value}", Value::from(key))));
            joined(array, map.value_offsets(), &members, ["{", "}"])
        }
        DataType::Struct(_) | DataType::Map(..) => bail!("a struct or map needs a json or jsonb column"),
        other => match list_item(other) {
            Some(item) => texts(&cast(array, &DataType::LargeList(item.clone()))?, ty, leaves),
            None => scalars(array, ty, leaves.next().and_then(|leaf| leaf.logical_type_ref())),
        },
    }
}

fn scalars(array: &dyn Array, ty: &Type, annotation: Option<&LogicalType>) -> Result<Texts> {
    match array.data_type() {
        DataType::Binary | DataType::LargeBinary | DataType::BinaryView | DataType::FixedSizeBinary(_) => {
            let is_uuid = *ty == Type::UUID || matches!(annotation, Some(LogicalType::Uuid));
            let array = cast(array, &DataType::LargeBinary)?;
            each(&array, |row| binary(array.as_binary::<i64>().value(row), ty, is_uuid))
        }
        // Arrow would drop the digits of a value that exceeds its declared precision.
        DataType::Decimal32(_, scale)
        | DataType::Decimal64(_, scale)
        | DataType::Decimal128(_, scale)
        | DataType::Decimal256(_, scale) => {
            displayed(&cast(array, &DataType::Decimal256(DECIMAL256_MAX_PRECISION, *scale))?)
        }
        DataType::Float16 | DataType::Float32 | DataType::Float64 if is_integer(ty) => whole_floats(array),
        DataType::Duration(unit) => durations(array, *unit, ty),
        DataType::Timestamp(unit, Some(_)) => {
            dates(&cast(array, &DataType::Timestamp(*unit, Some("+00:00".into())))?, ty)
        }
        DataType::Timestamp(_, None) | DataType::Date32 | DataType::Date64 => dates(array, ty),
        // The Parquet reader drops the months of an interval.
        other if other.is_nested() || matches!(other, DataType::Interval(_)) => {
            bail!("the type {:?} is not supported; write the column as text", other.to_string())
        }
        _ => displayed(array),
    }
}

/// Calls `text` for each row that is not NULL.
fn each(array: &dyn Array, text: impl Fn(usize) -> Result<String>) -> Result<Texts> {
    let nulls = array.logical_nulls();
    let is_valid = |row| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row));
    (0..array.len()).map(|row| is_valid(row).then(|| text(row)).transpose()).collect()
}

fn displayed(array: &dyn Array) -> Result<Texts> {
    let formatter = ArrayFormatter::try_new(array, &FormatOptions::new())?;
    each(array, |row| Ok(formatter.value(row).try_to_string()?))
}

/// Writes all digits. The shortest spelling of the `real` 123456792 is 123456790, which is another integer.
fn whole_floats(array: &dyn Array) -> Result<Texts> {
    let floats = cast(array, &DataType::Float64)?;
    each(array, |row| {
        let value = floats.as_primitive::<Float64Type>().value(row);
        Ok(if value.fract() == 0.0 { format!("{value:.0}") } else { value.to_string() })
    })
}

fn dates(array: &dyn Array, ty: &Type) -> Result<Texts> {
    let mut dates = displayed(array)?;
    if matches!(*ty, Type::DATE | Type::TIMESTAMP | Type::TIMESTAMPTZ) {
        for text in dates.iter_mut().flatten() {
            if let Some(respelled) = with_sql_year(text) {
                *text = respelled;
            }
        }
    }
    Ok(dates)
}

/// Respells a year outside 1 to 9999. ISO 8601 gives it a sign, and calls 1 BC the year 0.
fn with_sql_year(text: &str) -> Option<String> {
    let (year, rest) = text.split_at(text.get(1..)?.find('-')? + 1);
    match year.parse::<i32>().ok()? {
        1..=9999 => None,
        year if year > 0 => Some(format!("{year}{rest}")),
        year => Some(format!("{:04}{rest} BC", 1 - year)),
    }
}

fn binary(bytes: &[u8], ty: &Type, is_uuid: bool) -> Result<String> {
    let nibbles = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    let hex = nibbles.filter_map(|nibble| char::from_digit(nibble.into(), 16));
    match *ty {
        Type::BYTEA => Ok("\\x".chars().chain(hex).collect()),
        _ if is_uuid && bytes.len() == 16 => {
            let hex: String = hex.collect();
            Ok([&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-"))
        }
        _ => String::from_utf8(bytes.to_vec()).context("binary data that is not UTF-8 needs a bytea column"),
    }
}

fn durations(array: &dyn Array, unit: TimeUnit, ty: &Type) -> Result<Texts> {
    let (divisor, name): (i64, &str) = match unit {
        TimeUnit::Second => (1, "seconds"),
        TimeUnit::Millisecond => (1, "milliseconds"),
        TimeUnit::Microsecond => (1, "microseconds"),
        TimeUnit::Nanosecond => (1000, "microseconds"),
    };
    let counts = cast(array, &DataType::Int64)?;
    each(array, |row| {
        let count = counts.as_primitive::<Int64Type>().value(row);
        let is_whole = count % divisor == 0 || *ty == Type::INTERVAL;
        Ok(if is_whole { format!("{} {name}", count / divisor) } else { format!("{count} nanoseconds") })
    })
}

fn vectors(array: &dyn Array, leaves: &mut Leaves<'_>) -> Result<Texts> {
    let list = array.as_list::<i64>();
    let item = value_type(list.values().data_type());
    ensure!(item.is_numeric() || *item == DataType::Null, "a vector column needs a list of numbers");

    // The server rejects a NULL item, and names its row.
    let items = texts(list.values(), &Type::FLOAT4, leaves)?;
    let items = Vec::from_iter(items.into_iter().map(|item| item.unwrap_or_else(|| "NULL".to_owned())));
    joined(array, list.value_offsets(), &items, ["[", "]"])
}

fn sql_arrays(array: &dyn Array, ty: &Type, leaves: &mut Leaves<'_>) -> Result<Texts> {
    let list = array.as_list::<i64>();
    let element = if let Kind::Array(element) = ty.kind() { element } else { ty };
    let has_dimensions =
        list.value_type().is_nested() && !matches!(*element, Type::JSON | Type::JSONB) && element.name() != VECTOR;

    let items = Vec::from_iter(texts(list.values(), element, leaves)?.into_iter().map(|item| match item {
        None => "NULL".to_owned(),
        Some(inner) if has_dimensions => inner,
        Some(text) => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
    }));
    joined(array, list.value_offsets(), &items, ["{", "}"])
}

/// Each row's items, between brackets.
fn joined<O: OffsetSizeTrait>(
    array: &dyn Array,
    offsets: &[O],
    items: &[String],
    [open, close]: [&str; 2],
) -> Result<Texts> {
    each(
        array,
        |row| Ok([open, &items[offsets[row].as_usize()..offsets[row + 1].as_usize()].join(","), close].concat()),
    )
}

fn json_of_structs(array: &dyn Array, leaves: &mut Leaves<'_>) -> Result<Texts> {
    let structs = array.as_struct();
    let names = Vec::from_iter(structs.column_names().into_iter().map(Value::from));
    let fields = structs.columns().iter().map(|field| json_values(field, leaves)).collect::<Result<Vec<_>>>()?;
    each(array, |row| {
        let members = Vec::from_iter(names.iter().zip(&fields).map(|(name, field)| format!("{name}:{}", field[row])));
        Ok(format!("{{{}}}", members.join(",")))
    })
}

/// Values inside a JSON document.
fn json_values(array: &dyn Array, leaves: &mut Leaves<'_>) -> Result<Vec<String>> {
    let ty = value_type(array.data_type());
    let is_bare = ty.is_nested() || ty.is_numeric() || *ty == DataType::Boolean;
    let values = texts(array, &Type::JSON, leaves)?.into_iter().map(|value| match value {
        // JSON has no such numbers, so they become strings, as in `to_json`.
        Some(text) if is_bare && is_special(&text) => Value::from(text.replace("inf", "Infinity")).to_string(),
        Some(text) if is_bare => text,
        other => Value::from(other).to_string(),
    });
    Ok(values.collect())
}
