//! Converts Arrow values to the text that the server reads.

use anyhow::{Context, Result, bail};
use arrow::array::{Array, AsArray, OffsetSizeTrait};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type, TimeUnit};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use serde_json::Value;
use tokio_postgres::types::{Kind, Type};

/// The values of one column; `None` is NULL.
pub(super) type Texts = Vec<Option<String>>;

/// Converts an array for a column of type `ty`.
pub(super) fn texts(array: &dyn Array, ty: &Type) -> Result<Texts> {
    let is_json = matches!(*ty, Type::JSON | Type::JSONB);
    match array.data_type() {
        DataType::Dictionary(_, values) => texts(&cast(array, values)?, ty),
        DataType::List(item) | DataType::FixedSizeList(item, _) => {
            texts(&cast(array, &DataType::LargeList(item.clone()))?, ty)
        }
        DataType::LargeList(_) if is_json => {
            let list = array.as_list::<i64>();
            joined(array, list.value_offsets(), &json_values(list.values())?, ["[", "]"])
        }
        DataType::LargeList(_) => sql_arrays(array, ty),
        DataType::Struct(_) if is_json => json_of_structs(array),
        DataType::Map(..) if is_json => {
            let map = array.as_map();
            let pairs = texts(map.keys(), &Type::TEXT)?.into_iter().zip(json_values(map.values())?);
            let members = Vec::from_iter(pairs.map(|(key, value)| format!("{}:{value}", Value::from(key))));
            joined(array, map.value_offsets(), &members, ["{", "}"])
        }
        DataType::Struct(_) | DataType::Map(..) => bail!("a struct or map needs a json or jsonb column"),
        DataType::Binary | DataType::LargeBinary | DataType::BinaryView | DataType::FixedSizeBinary(_) => {
            let array = cast(array, &DataType::LargeBinary)?;
            each(&array, |row| binary(array.as_binary::<i64>().value(row), ty))
        }
        DataType::Duration(unit) => durations(array, *unit),
        DataType::Timestamp(unit, Some(_)) => {
            displayed(&cast(array, &DataType::Timestamp(*unit, Some("+00:00".into())))?)
        }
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

fn binary(bytes: &[u8], ty: &Type) -> Result<String> {
    let nibbles = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    let hex = nibbles.filter_map(|nibble| char::from_digit(nibble.into(), 16));
    match *ty {
        Type::BYTEA => Ok("\\x".chars().chain(hex).collect()),
        Type::UUID if bytes.len() == 16 => Ok(hex.collect()),
        _ => String::from_utf8(bytes.to_vec()).context("binary data that is not UTF-8 needs a bytea column"),
    }
}

fn durations(array: &dyn Array, unit: TimeUnit) -> Result<Texts> {
    let (divisor, name) = match unit {
        TimeUnit::Second => (1, "seconds"),
        TimeUnit::Millisecond => (1, "milliseconds"),
        TimeUnit::Microsecond => (1, "microseconds"),
        TimeUnit::Nanosecond => (1000, "microseconds"),
    };
    let counts = cast(array, &DataType::Int64)?;
    each(array, |row| Ok(format!("{} {name}", counts.as_primitive::<Int64Type>().value(row) / divisor)))
}

fn sql_arrays(array: &dyn Array, ty: &Type) -> Result<Texts> {
    let list = array.as_list::<i64>();
    let element = if let Kind::Array(element) = ty.kind() { element } else { ty };
    let has_dimensions = list.value_type().is_nested() && !matches!(*element, Type::JSON | Type::JSONB);

    let items = Vec::from_iter(texts(list.values(), element)?.into_iter().map(|item| match item {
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

fn json_of_structs(array: &dyn Array) -> Result<Texts> {
    let structs = array.as_struct();
    let names = Vec::from_iter(structs.column_names().into_iter().map(Value::from));
    let fields = structs.columns().iter().map(|field| json_values(field)).collect::<Result<Vec<_>>>()?;
    each(array, |row| {
        let members = Vec::from_iter(names.iter().zip(&fields).map(|(name, field)| format!("{name}:{}", field[row])));
        Ok(format!("{{{}}}", members.join(",")))
    })
}

/// Values inside a JSON document.
fn json_values(array: &dyn Array) -> Result<Vec<String>> {
    let ty = array.data_type();
    let is_bare = ty.is_nested() || ty.is_numeric() || *ty == DataType::Boolean;
    let values = texts(array, &Type::JSON)?.into_iter().map(|value| match value {
        Some(text) if is_bare => text,
        other => Value::from(other).to_string(),
    });
    Ok(values.collect())
}
