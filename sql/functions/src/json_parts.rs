//! The members and elements of json, as slices of its text.
//!
//! A part keeps its blanks, its order and its repeated keys, so nothing is parsed but what is asked for. The text is
//! valid JSON, as that of every value is.

use std::borrow::Cow;

use PgType::{Int4, Json, Text, TextArray};
use sql_error::{SqlError, checkpoint, code};
use sql_types::json::parts;
use sql_types::{Datum, PgType, json};

use super::registry::{Arg, Call, Registry, Ret, Rows, fields_of, text};

const JSON_MEMBER: &[(&str, PgType)] = &[("key", Text), ("value", Json)];
pub(super) const TEXT_MEMBER: &[(&str, PgType)] = &[("key", Text), ("value", Text)];

pub(super) fn register(r: &mut Registry) {
    for args in [&[Json][..], &[Json, PgType::Bool]] {
        r.strict("json_strip_nulls", args, Json, |_, a| {
            Ok(Datum::Json(without_nulls(document(a), a.get(1) == Some(&Datum::Bool(true)))))
        });
    }
    for (result, one, many, function) in
        [(Json, "->", "#>", "json_extract_path"), (Text, "->>", "#>>", "json_extract_path_text")]
    {
        r.strict(one, &[Json, Text], result, |call, a| give(member(document(a), text(&a[1]))?, call.result));
        r.strict(one, &[Json, Int4], result, by_index);
        r.strict(many, &[Json, TextArray], result, |call, a| give(follow(&a[0], a[1].elements())?, call.result));
        r.strict(function, &[Json, Text], result, |call, a| give(follow(&a[0], &a[1..])?, call.result)).variadic();
    }

    r.strict("json_typeof", &[Json], Text, |_, a| Ok(kind_of(document(a)).into()));
    r.strict("json_array_length", &[Json], Int4, |_, a| match kind_of(document(a)) {
        "array" => Ok(Datum::Int4(parts(document(a)).count() as i32)),
        "object" => Err(wrong_kind("cannot get array length of a non-array")),
        _ => Err(wrong_kind("cannot get array length of a scalar")),
    });

    let args = &[Arg::Is(Json)];
    r.set("json_object_keys", args, Ret::Is(Text), |_, a| rows(object(a)?.map(|(key, _)| give(Some(key), Text))));
    r.set("json_each", args, Ret::Columns(JSON_MEMBER), |_, a| each_member(a, JSON_MEMBER));
    r.set("json_each_text", args, Ret::Columns(TEXT_MEMBER), |_, a| each_member(a, TEXT_MEMBER));
    for (name, columns) in [("json_array_elements", JSON_MEMBER), ("json_array_elements_text", TEXT_MEMBER)] {
        r.set(name, args, Ret::Columns(&columns[1..]), |call, a| match kind_of(document(a)) {
            "array" => rows(parts(document(a)).map(|part| give(Some(part), call.result))),
            "object" => Err(wrong_kind("cannot extract elements from an object")),
            _ => Err(wrong_kind("cannot extract elements from a scalar")),
        });
    }
}

/// The text of a json or jsonb argument, without the blanks around it; `None` for NULL.
pub(super) fn json_text(argument: &Datum) -> Option<Cow<'_, str>> {
    match argument {
        Datum::Jsonb(value) => Some(value.root().to_text().into()),
        other => other.as_str().map(|text| text.trim_ascii().into()),
    }
}

/// The first argument, without the blanks around it.
fn document(a: &[Datum]) -> &str {
    text(&a[0]).trim_ascii()
}

pub(super) fn wrong_kind(message: &str) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, message)
}

pub(super) fn kind_of(value: &str) -> &'static str {
    match value.as_bytes().first() {
        Some(b'{') => "object",
        Some(b'[') => "array",
        Some(b'"') => "string",
        Some(b't' | b'f') => "boolean",
        Some(b'n') => "null",
        _ => "number",
    }
}

/// The keys, still in quotes, and the values of an object; none of anything else.
fn members(value: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut parts = parts(if value.starts_with('{') { value } else { "" });
    std::iter::from_fn(move || parts.next().zip(parts.next()))
}

/// Removes whitespace and null members. It does not recurse, because `json` may nest to any depth.
fn without_nulls(document: &str, in_arrays: bool) -> String {
    let mut out = String::new();
    let mut rest = document.chars();
    let mut last_string_start = 0;
    while let Some(next) = rest.next() {
        checkpoint::step();
        match next {
            '"' => {
                last_string_start = out.len();
                out.push('"');
                while let Some(inner) = rest.next().filter(|inner| *inner != '"') {
                    out.push(inner);
                    if inner == '\\' {
                        out.extend(rest.next());
                    }
                }
                out.push('"');
            }
            ':' if let Some(after) = rest.as_str().trim_ascii_start().strip_prefix("null") => {
                out.truncate(last_string_start - usize::from(out[..last_string_start].ends_with(',')));
                rest = after.chars();
            }
            'n' if in_arrays && out.ends_with(['[', ',']) => {
                out.truncate(out.trim_end_matches(',').len());
                rest.nth("ull".len() - 1);
            }
            ',' if out.ends_with(['{', '[']) => {}
            _ if next.is_ascii_whitespace() => {}
            _ => out.push(next),
        }
    }
    out
}

/// The members of the first argument, which must be an object.
fn object(a: &[Datum]) -> Result<impl Iterator<Item = (&str, &str)>, SqlError> {
    match kind_of(document(a)) {
        "object" => Ok(members(document(a))),
        "array" => Err(wrong_kind("cannot deconstruct an array as an object")),
        _ => Err(wrong_kind("cannot deconstruct a scalar")),
    }
}

/// The text of a string.
pub(super) fn unquoted(string: &str) -> Result<Cow<'_, str>, SqlError> {
    if !string.contains('\\') {
        return Ok(string.trim_matches('"').into());
    }
    json::unescape(string).map(Cow::Owned)
}

/// The value of the last member with this key.
pub(super) fn member<'a>(value: &'a str, key: &str) -> Result<Option<&'a str>, SqlError> {
    members(value).try_fold(None, |found, (name, value)| Ok(if unquoted(name)? == key { Some(value) } else { found }))
}

/// An element of an array; negative places count from the end.
fn element(array: &str, place: i64) -> Option<&str> {
    let place = if place < 0 { parts(array).count() as i64 + place } else { place };
    parts(array).nth(usize::try_from(place).ok()?)
}

fn by_index(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let (value, place) = (document(a), a[1].as_i64().unwrap_or(0));
    let found = if kind_of(value) == "array" { element(value, place) } else { None };
    give(found, call.result)
}

/// What a path leads to; nowhere if a step is NULL.
fn follow<'a>(value: &'a Datum, path: &[Datum]) -> Result<Option<&'a str>, SqlError> {
    path.iter().try_fold(Some(text(value).trim_ascii()), |value, step| match value.zip(step.as_str()) {
        Some((array, step)) if array.starts_with('[') => {
            Ok(step.trim_ascii_start().parse::<i32>().ok().and_then(|place| element(array, place.into())))
        }
        Some((other, step)) => member(other, step),
        None => Ok(None),
    })
}

/// A part as json, or as text: then a string is bare and null is NULL.
fn give(part: Option<&str>, ty: PgType) -> Result<Datum, SqlError> {
    Ok(match (part, ty) {
        (Some(part), Json) => Datum::Json(part.to_owned()),
        (None | Some("null"), _) => Datum::Null,
        (Some(string), _) if string.starts_with('"') => Datum::Text(unquoted(string)?.into_owned()),
        (Some(part), _) => part.into(),
    })
}

pub(super) fn rows(values: impl Iterator<Item = Result<Datum, SqlError>>) -> Result<Rows, SqlError> {
    let checked = values.enumerate().map(|(count, value)| sql_context::interrupt::check_at(count).and(value));
    Ok(Box::new(checked.collect::<Result<Vec<_>, _>>()?.into_iter().map(Ok)))
}

fn each_member(a: &[Datum], columns: &[(&str, PgType)]) -> Result<Rows, SqlError> {
    let fields = fields_of(columns);
    let row =
        |(key, value)| Datum::record(fields.clone(), vec![give(Some(key), Text)?, give(Some(value), columns[1].1)?]);
    rows(object(a)?.map(row))
}
