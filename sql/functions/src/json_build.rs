//! JSON made of values.

use PgType::{Json, Jsonb};
use serde_json::Value;
use sql_error::{SqlError, checkpoint};
use sql_types::{ArrayValue, Datum, PgType, TypeSettings, json};

use super::json::{give, to_json};
use super::registry::{Arg, Call, Registry, Ret};

pub(super) fn register(r: &mut Registry) {
    for (name, ty) in [("json_object", Json), ("jsonb_object", Jsonb)] {
        r.strict(name, &[PgType::TextArray], ty, of_texts);
        r.strict(name, &[PgType::TextArray; 2], ty, of_texts);
    }
    r.polymorphic("to_jsonb", &[Arg::Any], Ret::Is(Jsonb), |call, a| {
        give(&to_json(&a[0], call.types[0], call.settings())?)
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
        give(&Value::Array(values.collect::<Result<_, _>>()?))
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
            members.insert(
                key(&a[place], call.types[place], call.settings())?,
                to_json(&a[place + 1], call.types[place + 1], call.settings())?,
            );
        }
        give(&Value::Object(members))
    })
    .variadic()
    .called_on_null()
    .stable();
    r.polymorphic("json_build_object", &[Arg::Any], Ret::Is(Json), |call, a| {
        let mut members = Vec::new();
        for place in keys(a)? {
            let mut member = String::new();
            json::write_string(&key(&a[place], call.types[place], call.settings())?, &mut member);
            members.push(format!("{member} : {}", written(&a[place + 1], call.types[place + 1], call.settings())?));
        }
        Ok(Datum::Json(format!("{{{}}}", members.join(", "))))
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
    if call.result == Json { Ok(Datum::Json(object)) } else { json::canonical(&object).map(Datum::Jsonb) }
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

/// A value as the key of an object: a scalar as JSON writes it, without quotes.
pub(super) fn key(datum: &Datum, ty: PgType, settings: &TypeSettings) -> Result<String, SqlError> {
    match (datum, to_json(datum, ty, settings)?) {
        (Datum::Array(_) | Datum::Record(_) | Datum::Json(_) | Datum::Jsonb(_), _) => {
            Err(SqlError::new("22023", "key value must be scalar, not array, composite, or json"))
        }
        (_, Value::String(text)) => Ok(text),
        _ => written(datum, ty, settings),
    }
}

/// A value as json is written: json as it stands, all else without blanks.
pub(super) fn written(datum: &Datum, ty: PgType, settings: &TypeSettings) -> Result<String, SqlError> {
    checkpoint::allocate(datum.as_str().map_or(0, str::len));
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
