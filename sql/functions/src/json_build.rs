//! JSON made of values, and taken apart into rows.

use PgType::{Json, Jsonb, Text};
use serde_json::Value;
use sql_error::SqlError;
use sql_types::{ArrayValue, Datum, PgType, TypeSettings, json};

use super::json::{as_text, give, parse, to_json};
use super::registry::{Arg, Registry, Ret, Rows};
use super::resolve::fields_of;

pub(super) fn register(r: &mut Registry) {
    r.polymorphic("to_jsonb", &[Arg::Any], Ret::Is(Jsonb), |call, a| {
        give(call, &to_json(&a[0], call.types[0], call.settings())?)
    })
    .stable();
    for (name, arg) in
        [("to_json", Arg::Any), ("row_to_json", Arg::Is(PgType::Record)), ("array_to_json", Arg::AnyArray)]
    {
        r.polymorphic(name, &[arg], Ret::Is(Json), |call, a| {
            written(&a[0], call.types[0], call.settings()).map(Datum::Json)
        })
        .stable();
    }
    r.polymorphic("array_to_json", &[Arg::AnyArray, Arg::Is(PgType::Bool)], Ret::Is(Json), |call, a| {
        let Datum::Array(array) = &a[0] else { return Ok(Datum::Null) };
        written_array(array, if a[1] == Datum::Bool(true) { ",\n " } else { "," }, call.settings()).map(Datum::Json)
    })
    .stable();
    r.polymorphic("jsonb_build_array", &[Arg::Any], Ret::Is(Jsonb), |call, a| {
        let values = a.iter().zip(call.types).map(|(value, ty)| to_json(value, *ty, call.settings()));
        give(call, &Value::Array(values.collect::<Result<_, _>>()?))
    })
    .variadic()
    .called_on_null()
    .stable();
    r.polymorphic("json_build_array", &[Arg::Any], Ret::Is(Json), |call, a| {
        let values = a.iter().zip(call.types).map(|(value, ty)| written(value, *ty, call.settings()));
        Ok(Datum::Json(format!("[{}]", values.collect::<Result<Vec<_>, _>>()?.join(", "))))
    })
    .variadic()
    .called_on_null()
    .stable();
    r.polymorphic("jsonb_build_object", &[Arg::Any], Ret::Is(Jsonb), |call, a| {
        let mut members = serde_json::Map::new();
        for place in keys(a)? {
            members.insert(call.text(a, place), to_json(&a[place + 1], call.types[place + 1], call.settings())?);
        }
        give(call, &Value::Object(members))
    })
    .variadic()
    .called_on_null()
    .stable();
    r.polymorphic("json_build_object", &[Arg::Any], Ret::Is(Json), |call, a| {
        let mut members = Vec::new();
        for place in keys(a)? {
            let mut member = String::new();
            json::write_string(&call.text(a, place), &mut member);
            members.push(format!("{member} : {}", written(&a[place + 1], call.types[place + 1], call.settings())?));
        }
        Ok(Datum::Json(format!("{{{}}}", members.join(", "))))
    })
    .variadic()
    .called_on_null()
    .stable();
    rows(r);
}

/// The places of the keys among the arguments.
fn keys(a: &[Datum]) -> Result<impl Iterator<Item = usize>, SqlError> {
    if !a.len().is_multiple_of(2) {
        return Err(SqlError::new("22023", "argument list must have even number of elements"));
    }
    match (0..a.len()).step_by(2).find(|place| a[*place].is_null()) {
        Some(place) => Err(SqlError::new("22023", format!("argument {} cannot be null", place + 1))),
        None => Ok((0..a.len()).step_by(2)),
    }
}

/// A value as json is written: json as it stands, all else without blanks.
pub(super) fn written(datum: &Datum, ty: PgType, settings: &TypeSettings) -> Result<String, SqlError> {
    match datum {
        Datum::Json(text) => Ok(text.clone()),
        Datum::Jsonb(text) => json::canonical(text),
        Datum::Array(array) => written_array(array, ",", settings),
        Datum::Record(record) => {
            let mut out = String::from("{");
            for (field, value) in record.fields.iter().zip(&record.values) {
                out.extend((out.len() > 1).then_some(','));
                json::write_string(&field.name, &mut out);
                out.extend([":", &written(value, field.ty.base, settings)?]);
            }
            Ok(out + "}")
        }
        other => match to_json(other, ty, settings)? {
            Value::String(text) => {
                let mut out = String::new();
                json::write_string(&text, &mut out);
                Ok(out)
            }
            // As the number is written, digits behind the point and all.
            Value::Number(_) => Ok(sql_types::to_text(other, ty, -1, settings)),
            value => Ok(value.to_string()),
        },
    }
}

/// With this between the items of its outermost dimension.
fn written_array(array: &ArrayValue, separator: &str, settings: &TypeSettings) -> Result<String, SqlError> {
    let values = array.values.iter().map(|value| written(value, array.element, settings));
    let items = array.nest(values.collect::<Result<_, _>>()?, |inner| format!("[{}]", inner.join(",")));
    Ok(format!("[{}]", items.join(separator)))
}

const MEMBER: &[(&str, PgType)] = &[("key", Text), ("value", Jsonb)];
const TEXT_MEMBER: &[(&str, PgType)] = &[("key", Text), ("value", Text)];

/// Functions that give rows.
fn rows(r: &mut Registry) {
    let jsonb = &[Arg::Is(Jsonb)];
    r.set("jsonb_object_keys", jsonb, Ret::Is(Text), |_, a| keys_of("jsonb_object_keys", &a[0]));
    r.set("json_object_keys", &[Arg::Is(Json)], Ret::Is(Text), |_, a| keys_of("json_object_keys", &a[0]));
    for (name, member) in [("jsonb_array_elements", MEMBER), ("jsonb_array_elements_text", TEXT_MEMBER)] {
        r.set(name, jsonb, Ret::Columns(&member[1..]), |call, a| {
            let ty = call.result;
            Ok(Box::new(elements_of(&a[0])?.into_iter().map(move |value| part(&value, ty))))
        });
    }
    r.set("jsonb_each", jsonb, Ret::Columns(MEMBER), |_, a| each("jsonb_each", &a[0], MEMBER));
    r.set("jsonb_each_text", jsonb, Ret::Columns(TEXT_MEMBER), |_, a| each("jsonb_each_text", &a[0], TEXT_MEMBER));
}

fn members_of(function: &str, datum: &Datum) -> Result<serde_json::Map<String, Value>, SqlError> {
    match parse(datum)? {
        Value::Object(members) => Ok(members),
        Value::Array(_) => Err(SqlError::new("22023", format!("cannot call {function} on an array"))),
        _ => Err(SqlError::new("22023", format!("cannot call {function} on a scalar"))),
    }
}

fn keys_of(function: &str, datum: &Datum) -> Result<Rows, SqlError> {
    Ok(Box::new(members_of(function, datum)?.into_iter().map(|(key, _)| Ok(Datum::Text(key)))))
}

fn each(function: &str, datum: &Datum, columns: &[(&str, PgType)]) -> Result<Rows, SqlError> {
    let (fields, ty) = (fields_of(columns), columns[1].1);
    let row = move |(key, value)| Datum::record(fields.clone(), vec![Datum::Text(key), part(&value, ty)?]);
    Ok(Box::new(members_of(function, datum)?.into_iter().map(row)))
}

fn elements_of(datum: &Datum) -> Result<Vec<Value>, SqlError> {
    match parse(datum)? {
        Value::Array(items) => Ok(items),
        Value::Object(_) => Err(SqlError::new("22023", "cannot extract elements from an object")),
        _ => Err(SqlError::new("22023", "cannot extract elements from a scalar")),
    }
}

/// A part of a document as jsonb, or as text.
fn part(value: &Value, ty: PgType) -> Result<Datum, SqlError> {
    if ty == Jsonb {
        json::to_canonical(value).map(Datum::Jsonb)
    } else {
        Ok(as_text(value)?.map_or(Datum::Null, Datum::Text))
    }
}
