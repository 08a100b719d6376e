//! Converting SQL values to jsonb.

use sql_error::SqlError;
use sql_types::{Datum, Dimension, Jsonb, JsonbBuilder, JsonbRef, PgType, TypeSettings};

use crate::json_build::{cast_to_json, is_number, key, keys, scalar_text};
use crate::registry::{Arg, Body, Call, Registry, Ret};

type Result<T> = std::result::Result<T, SqlError>;

pub(super) fn register(r: &mut Registry) {
    r.polymorphic("to_jsonb", &[Arg::Any], Ret::Is(PgType::Jsonb), |call, a| {
        JsonbBuilder::build(|out| add(out, &a[0], call.types[0], call.settings())).map(Datum::Jsonb)
    })
    .stable();
    for (name, body) in [("jsonb_build_array", array as Body), ("jsonb_build_object", object)] {
        r.polymorphic(name, &[Arg::Any], Ret::Is(PgType::Jsonb), body).variadic().called_on_null().stable();
    }
}

fn array(call: &Call<'_>, a: &[Datum]) -> Result<Datum> {
    let built = JsonbBuilder::build(|out| {
        out.begin_array();
        a.iter().zip(call.types).try_for_each(|(value, ty)| add(out, value, *ty, call.settings()))
    });
    built.map(Datum::Jsonb)
}

fn object(call: &Call<'_>, a: &[Datum]) -> Result<Datum> {
    let built = JsonbBuilder::build(|out| {
        out.begin_object();
        keys(a)?.try_for_each(|at| {
            out.string(&key(&a[at], call.types[at], call.settings())?);
            add(out, &a[at + 1], call.types[at + 1], call.settings())
        })
    });
    built.map(Datum::Jsonb)
}

/// Adds any value, as `to_jsonb` converts it.
pub(crate) fn add(out: &mut JsonbBuilder, datum: &Datum, ty: PgType, settings: &TypeSettings) -> Result<()> {
    match datum {
        Datum::Null => out.value(JsonbRef::NULL),
        Datum::Bool(value) => out.value(JsonbRef::boolean(*value)),
        Datum::Int4(value) => out.integer((*value).into()),
        Datum::Int8(value) => out.integer(*value),
        Datum::Numeric(value) => out.value(Jsonb::number(value).root()),
        Datum::Jsonb(value) => out.value(value.root()),
        Datum::Json(text) => out.value(text.parse::<Jsonb>()?.root()),
        Datum::Array(array) => add_array(out, &array.values, array.shape(), array.element, settings)?,
        Datum::Record(record) => {
            out.begin_object();
            for (field, value) in record.fields.iter().zip(&record.values) {
                out.string(&field.name);
                add(out, value, field.ty.base, settings)?;
            }
            out.end();
        }
        _ if let Some(json) = cast_to_json(datum, settings) => add(out, &json?, PgType::Json, settings)?,
        _ if is_number(datum) => out.value(scalar_text(datum, ty, settings).parse::<Jsonb>()?.root()),
        _ => out.string(&scalar_text(datum, ty, settings)),
    }
    Ok(())
}

fn add_array(
    out: &mut JsonbBuilder,
    values: &[Datum],
    shape: &[Dimension],
    ty: PgType,
    settings: &TypeSettings,
) -> Result<()> {
    out.begin_array();
    if let [outermost, _, ..] = shape {
        for inner in values.chunks(values.len() / outermost.length as usize) {
            add_array(out, inner, &shape[1..], ty, settings)?;
        }
    } else {
        values.iter().try_for_each(|value| add(out, value, ty, settings))?;
    }
    out.end();
    Ok(())
}
