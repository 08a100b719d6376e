//! Rows made of JSON objects: each member fills the field of its name, and the other fields stay as a given row has them.
//!
//! `json_to_record` and its kin are these functions too: the binder makes a row of NULLs of their column definitions.
//!
//! Source: PostgreSQL 15 manual, 9.16.1 (`json_populate_record`).

use std::sync::Arc;

use PgType::{Json, Jsonb};
use sql_error::{SqlError, checkpoint, code};
use sql_types::json::parts;
use sql_types::{Datum, Dimension, Field, PgType, Type, TypeSettings, parse_text};

use super::json_parts::{json_text, kind_of, member, rows, unquoted, wrong_kind};
use super::registry::{Arg, Call, Registry, Ret, elements};

type Result<T> = std::result::Result<T, SqlError>;

pub(super) fn register(r: &mut Registry) {
    r.polymorphic("jsonb_populate_record_valid", &[Arg::Any, Arg::Is(Jsonb)], Ret::Is(PgType::Bool), |call, a| {
        let fields = result_fields(&Call { result: call.types[0], ..*call }, &a[0], false)?;
        match json_text(&a[1]).map(|object| record(&object, &fields, &a[0], call.settings())) {
            Some(Err(error)) if error.code.starts_with("22") => Ok(Datum::Bool(false)),
            outcome => outcome.transpose().map(|_| Datum::Bool(true)),
        }
    })
    .called_on_null()
    .stable();

    for (ty, one, many) in [
        (Json, "json_populate_record", "json_populate_recordset"),
        (Jsonb, "jsonb_populate_record", "jsonb_populate_recordset"),
    ] {
        r.polymorphic(one, &[Arg::Any, Arg::Is(ty)], Ret::Same(0), |call, a| {
            let fields = result_fields(call, &a[0], call.result != PgType::Record)?;
            let Some(object) = json_text(&a[1]) else { return Ok(a[0].clone()) };
            record(&object, &fields, &a[0], call.settings())
        })
        .called_on_null()
        .stable();
        r.set(many, &[Arg::Any, Arg::Is(ty)], Ret::Same(0), |call, a| {
            let fields = result_fields(call, &a[0], false)?;
            match json_text(&a[1]).as_deref() {
                None => Ok(elements(Datum::Null)),
                Some(array) if kind_of(array) == "array" => {
                    rows(parts(array).map(|object| record(object, &fields, &a[0], call.settings())))
                }
                Some(other) => Err(wrong_kind(&format!("cannot make rows of a JSON {}", kind_of(other)))),
            }
        })
        .called_on_null()
        .stable();
    }
}

/// Only the binder can check the constraints of domains. It does for one row of a composite type: then that `is_checked`.
fn result_fields(call: &Call<'_>, base: &Datum, is_checked: bool) -> Result<Arc<[Field]>> {
    if !call.types[0].is_row() {
        return Err(SqlError::new(code::DATATYPE_MISMATCH, "the first argument must be of a row type"));
    }
    let fields = fields(call.result, base, call.settings())?;
    if !is_checked && has_domain(&fields, call.settings()) {
        return Err(SqlError::unsupported(
            "a domain in a set of rows, or in a row of no named type, that is made of JSON",
        ));
    }
    Ok(fields)
}

fn has_domain(fields: &[Field], settings: &TypeSettings) -> bool {
    fields.iter().any(|Field { ty, .. }| {
        let inner = settings.user_types.fields(ty.base.element().unwrap_or(ty.base)).or(ty.fields.as_ref());
        ty.domain.is_some() || inner.is_some_and(|inner| has_domain(inner, settings))
    })
}

/// Those of a composite type, or else those of the given row.
fn fields(ty: PgType, base: &Datum, settings: &TypeSettings) -> Result<Arc<[Field]>> {
    match (settings.user_types.fields(ty), base) {
        (Some(fields), _) => Ok(fields.clone()),
        (None, Datum::Record(row)) => Ok(row.fields.clone()),
        _ => Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "could not determine the row type to make of JSON")),
    }
}

fn record(object: &str, fields: &Arc<[Field]>, base: &Datum, settings: &TypeSettings) -> Result<Datum> {
    checkpoint::allocate(fields.len() * size_of::<Datum>());
    if kind_of(object) != "object" {
        return Err(wrong_kind(&format!("cannot make a row of a JSON {}", kind_of(object))));
    }
    let given = if let Datum::Record(row) = base { &row.values[..] } else { &[] };
    let values = fields.iter().enumerate().map(|(place, field)| {
        let base = given.get(place).unwrap_or(&Datum::Null);
        member(object, &field.name)?.map_or_else(|| Ok(base.clone()), |part| value(part, &field.ty, base, settings))
    });
    Datum::record(fields.clone(), values.collect::<Result<_>>()?)
}

/// A string is the text of a value of any type but json and jsonb.
pub(super) fn value(part: &str, ty: &Type, base: &Datum, settings: &TypeSettings) -> Result<Datum> {
    match (kind_of(part), ty.base.element()) {
        ("null", _) => Ok(Datum::Null),
        ("string", _) if !matches!(ty.base, Json | Jsonb) => {
            parse_text(&unquoted(part)?, ty.base.or_text(), ty.typmod, settings)
        }
        (_, Some(element)) => array(part, &Type::new(element, ty.typmod), settings),
        _ if ty.base.is_row() => record(part, &fields(ty.base, base, settings)?, base, settings),
        _ => parse_text(part, ty.base, ty.typmod, settings),
    }
}

/// It has as many dimensions as arrays begin at its beginning.
fn array(whole: &str, element: &Type, settings: &TypeSettings) -> Result<Datum> {
    let (mut level, mut dimensions) = (vec![whole], Vec::new());
    while dimensions.is_empty() || level.first().is_some_and(|first| kind_of(first) == "array") {
        Dimension::check_count(dimensions.len() + 1)?;
        if level.iter().any(|part| kind_of(part) != "array") {
            return Err(SqlError::new(code::INVALID_TEXT_REPRESENTATION, "expected JSON array"));
        }
        let arrays: Vec<Vec<&str>> = level.iter().map(|array| parts(array).collect()).collect();
        if arrays.iter().any(|array| array.len() != arrays[0].len()) {
            return Err(SqlError::new(code::INVALID_TEXT_REPRESENTATION, "malformed JSON array")
                .detail("Multidimensional arrays must have sub-arrays with matching dimensions."));
        }
        dimensions.push(Dimension { lower: 1, length: arrays[0].len() as i32 });
        level = arrays.concat();
    }
    let values = level.into_iter().map(|part| value(part, element, &Datum::Null, settings));
    Datum::shaped_array(element.base, values.collect::<Result<_>>()?, &dimensions)
}
