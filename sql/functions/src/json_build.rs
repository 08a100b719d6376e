//! JSON made of values.

use std::borrow::Cow;

use PgType::{Json, Jsonb};
use sql_error::{SqlError, checkpoint};
use sql_types::{ArrayValue, Datum, PgType, TypeSettings, format_text, json, to_text};

use super::registry::{Arg, Call, Registry, Ret};

pub(super) fn register(r: &mut Registry) {
    for (name, ty) in [("json_object", Json), ("jsonb_object", Jsonb)] {
        r.strict(name, &[PgType::TextArray], ty, of_texts);
        r.strict(name, &[PgType::TextArray; 2], ty, of_texts);
    }
    for (name, arg) in
        [("to_json", Arg::Any), ("row_to_json", Arg::Is(PgType::Record)), ("array_to_json", Arg::AnyArray)]
    {
        r.polymorphic(name, &[arg], Ret::Is(Json), |call, a| {
            written(&a[0], call.types[0], call.settings()).map(Datum::Json)
        })
        .stable();
    }
    r.strict("row_to_json", &[PgType::Record, PgType::Bool], Json, |call, a| {
        let Datum::Record(row) = &a[0] else { return Ok(Datum::Null) };
        let (mut out, separator) = (String::new(), if a[1] == Datum::Bool(true) { ",\n " } else { "," });
        write_row(&mut out, &row.fields, &row.values, separator, call.settings()).map(|()| Datum::Json(out))
    })
    .stable();
    r.polymorphic("array_to_json", &[Arg::AnyArray, Arg::Is(PgType::Bool)], Ret::Is(Json), |call, a| {
        let Datum::Array(array) = &a[0] else { return Ok(Datum::Null) };
        written_array(array, if a[1] == Datum::Bool(true) { ",\n " } else { "," }, call.settings()).map(Datum::Json)
    })
    .stable();
    r.polymorphic("json_build_array", &[Arg::Any], Ret::Is(Json), |call, a| {
        let values = a.iter().zip(call.types).map(|(value, ty)| written(value, *ty, call.settings()));
        Ok(Datum::Json(format!("[{}]", values.collect::<Result<Vec<_>, _>>()?.join(", "))))
    })
    .variadic()
    .called_on_null()
    .stable();
    r.polymorphic("json_build_object", &[Arg::Any], Ret::Is(Json), |call, a| {
        let mut out = String::from("{");
        for place in keys(a)? {
            out.push_str(if place > 0 { ", " } else { "" });
            json::write_string(&key(&a[place], call.types[place], call.settings())?, &mut out);
            out.push_str(" : ");
            write(&mut out, &a[place + 1], call.types[place + 1], call.settings())?;
        }
        Ok(Datum::Json(out + "}"))
    })
    .variadic()
    .called_on_null()
    .stable();
}

/// An object of one array of keys and values in turn, or of an array of each.
fn of_texts(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let lengths = |array: &Datum| match array {
        Datum::Array(array) => array.dimensions().iter().map(|dimension| dimension.length).collect(),
        _ => Vec::new(),
    };
    let shapes: Vec<Vec<i32>> = a.iter().map(lengths).collect();
    let pairs: Vec<(&Datum, &Datum)> = match &shapes[..] {
        [keys, values] if keys == values && keys.len() <= 1 => a[0].elements().iter().zip(a[1].elements()).collect(),
        [only] if matches!(only[..], [] | [_] | [_, 2]) && a[0].elements().len().is_multiple_of(2) => {
            a[0].elements().chunks(2).map(|pair| (&pair[0], &pair[1])).collect()
        }
        _ => return Err(SqlError::new("2202E", "the arrays do not give one value for each key")),
    };
    let mut members = Vec::new();
    for (key, value) in pairs {
        if key.is_null() {
            return Err(SqlError::new("22004", "null value not allowed for object key"));
        }
        let [key, value] = [key, value].map(|text| written(text, PgType::Text, call.settings()));
        members.push(format!("{} : {}", key?, value?));
    }
    let object = format!("{{{}}}", members.join(", "));
    if call.result == Json { Ok(Datum::Json(object)) } else { object.parse().map(Datum::Jsonb) }
}

/// The places of the keys among the arguments.
pub(super) fn keys(a: &[Datum]) -> Result<impl Iterator<Item = usize>, SqlError> {
    if !a.len().is_multiple_of(2) {
        return Err(SqlError::new("22023", "argument list must have even number of elements"));
    }
    match (0..a.len()).step_by(2).find(|place| a[*place].is_null()) {
        Some(place) => Err(SqlError::new("22023", format!("argument {} cannot be null", place + 1))),
        None => Ok((0..a.len()).step_by(2)),
    }
}

/// A value as the key of an object: a scalar as JSON writes it, without quotes.
pub(super) fn key<'a>(datum: &'a Datum, ty: PgType, settings: &TypeSettings) -> Result<Cow<'a, str>, SqlError> {
    match datum {
        Datum::Null => Err(SqlError::new("22023", "field name must not be null")),
        Datum::Array(_) | Datum::Record(_) | Datum::Json(_) | Datum::Jsonb(_) => {
            Err(SqlError::new("22023", "key value must be scalar, not array, composite, or json"))
        }
        _ => Ok(scalar_text(datum, ty, settings)),
    }
}

/// Whether a value is a number in JSON. NaN and the infinities are strings.
pub(super) fn is_number(datum: &Datum) -> bool {
    match datum {
        Datum::Numeric(value) => value.is_finite(),
        Datum::Float4(value) => value.is_finite(),
        Datum::Float8(value) => value.is_finite(),
        _ => matches!(datum, Datum::Int2(_) | Datum::Int4(_) | Datum::Int8(_)),
    }
}

/// The text of a scalar in JSON, without quotes.
pub(super) fn scalar_text<'a>(datum: &'a Datum, ty: PgType, settings: &TypeSettings) -> Cow<'a, str> {
    match datum {
        Datum::Null => "null".into(),
        Datum::Bool(value) => Cow::Borrowed(if *value { "true" } else { "false" }),
        Datum::Text(text) | Datum::Padded(text) => text.into(),
        Datum::Timestamp(_) | Datum::TimestampTz(_) => {
            // ISO 8601, with a T and minutes in the offset.
            let text = to_text(datum, ty, -1, &settings.in_default_style()).replacen(' ', "T", 1);
            let (moment, era) = text.split_at(text.find(' ').unwrap_or(text.len()));
            let is_short = matches!((datum, moment.as_bytes()), (Datum::TimestampTz(_), [.., b'+' | b'-', _, _]));
            [moment, if is_short { ":00" } else { "" }, era].concat().into()
        }
        Datum::Date(_) => to_text(datum, ty, -1, &settings.in_default_style()).into(),
        _ => to_text(datum, ty, -1, settings).into(),
    }
}

fn written(datum: &Datum, ty: PgType, settings: &TypeSettings) -> Result<String, SqlError> {
    let mut out = String::new();
    write(&mut out, datum, ty, settings).map(|()| out)
}

/// Appends a value as json: json and jsonb in their text format, all else without blanks.
pub(super) fn write(out: &mut String, datum: &Datum, ty: PgType, settings: &TypeSettings) -> Result<(), SqlError> {
    checkpoint::step();
    match datum {
        Datum::Null | Datum::Bool(_) => out.push_str(&scalar_text(datum, ty, settings)),
        Datum::Array(array) => out.push_str(&written_array(array, ",", settings)?),
        Datum::Record(record) => write_row(out, &record.fields, &record.values, ",", settings)?,
        _ if let Some(json) = cast_to_json(datum, settings) => write(out, &json?, PgType::Json, settings)?,
        _ if is_number(datum) || matches!(datum, Datum::Json(_) | Datum::Jsonb(_)) => {
            format_text(datum, ty, -1, settings, out)
        }
        _ => json::write_string(&scalar_text(datum, ty, settings), out),
    }
    Ok(())
}

/// Appends an object with this separator between its members.
fn write_row(
    out: &mut String,
    fields: &[sql_types::Field],
    values: &[Datum],
    separator: &str,
    settings: &TypeSettings,
) -> Result<(), SqlError> {
    out.push('{');
    for (index, (field, value)) in fields.iter().zip(values).enumerate() {
        out.extend((index > 0).then_some(separator));
        json::write_string(&field.name, out);
        out.push(':');
        write(out, value, field.ty.base, settings)?;
    }
    out.push('}');
    Ok(())
}

/// With this between the items of its outermost dimension.
fn written_array(array: &ArrayValue, separator: &str, settings: &TypeSettings) -> Result<String, SqlError> {
    let values = array.values.iter().map(|value| written(value, array.element, settings));
    let items = array.nest(values.collect::<Result<_, _>>()?, |inner| format!("[{}]", inner.join(",")));
    Ok(format!("[{}]", items.join(separator)))
}

/// Converts a value whose type has its own cast to json, as hstore does.
pub(super) fn cast_to_json(datum: &Datum, settings: &TypeSettings) -> Option<Result<Datum, SqlError>> {
    let ty = datum.as_special()?.ty();
    let context = sql_types::cast_context(ty, PgType::Json).filter(|_| ty.category() != 'S')?;
    Some(sql_types::cast(datum.clone(), ty, PgType::Json, -1, context, settings))
}
