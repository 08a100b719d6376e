//! Extracting, testing and describing the parts of jsonb.

use PgType::{Bool, Int4, Jsonb, Text, TextArray};
use sql_error::stack::level;
use sql_error::{SqlError, checkpoint};
use sql_types::{Datum, JsonKind, JsonbRef, PgType, json};

use super::document;
use crate::json_parts::{TEXT_MEMBER, rows, wrong_kind};
use crate::registry::{Arg, Registry, Ret, Rows, fields_of, text};

const JSONB_MEMBER: &[(&str, PgType)] = &[("key", Text), ("value", Jsonb)];

pub(super) fn register(r: &mut Registry) {
    for (result, one, many, function) in
        [(Jsonb, "->", "#>", "jsonb_extract_path"), (Text, "->>", "#>>", "jsonb_extract_path_text")]
    {
        r.strict(one, &[Jsonb, Text], result, |call, a| Ok(datum(document(&a[0]).member(text(&a[1])), call.result)));
        r.strict(one, &[Jsonb, Int4], result, |call, a| Ok(datum(by_index(a), call.result)));
        r.strict(many, &[Jsonb, TextArray], result, |call, a| Ok(datum(follow(&a[0], a[1].elements()), call.result)));
        r.strict(function, &[Jsonb, Text], result, |call, a| Ok(datum(follow(&a[0], &a[1..]), call.result))).variadic();
    }

    r.strict("@>", &[Jsonb, Jsonb], Bool, |_, a| Ok(Datum::Bool(document(&a[0]).contains(document(&a[1])))));
    r.strict("<@", &[Jsonb, Jsonb], Bool, |_, a| Ok(Datum::Bool(document(&a[1]).contains(document(&a[0])))));
    r.strict("?", &[Jsonb, Text], Bool, |_, a| Ok(Datum::Bool(has_key(&a[0], text(&a[1])))));
    r.strict("?|", &[Jsonb, TextArray], Bool, |_, a| Ok(Datum::Bool(keys(&a[1]).any(|key| has_key(&a[0], key)))));
    r.strict("?&", &[Jsonb, TextArray], Bool, |_, a| Ok(Datum::Bool(keys(&a[1]).all(|key| has_key(&a[0], key)))));

    r.strict("jsonb_typeof", &[Jsonb], Text, |_, a| Ok(document(&a[0]).kind().name().into()));
    r.strict("jsonb_array_length", &[Jsonb], Int4, |_, a| match document(&a[0]).kind() {
        JsonKind::Array => Ok(Datum::Int4(document(&a[0]).count() as i32)),
        JsonKind::Object => Err(wrong_kind("cannot get array length of a non-array")),
        _ => Err(wrong_kind("cannot get array length of a scalar")),
    });
    r.strict("jsonb_pretty", &[Jsonb], Text, |_, a| {
        let mut out = String::new();
        pretty(document(&a[0]), 0, &mut out);
        Ok(Datum::Text(out))
    });

    let args = &[Arg::Is(Jsonb)];
    r.set("jsonb_object_keys", args, Ret::Is(Text), |_, a| {
        rows(object(&a[0])?.members().map(|(key, _)| Ok(key.into())))
    });
    r.set("jsonb_each", args, Ret::Columns(JSONB_MEMBER), |_, a| each_member(&a[0], JSONB_MEMBER));
    r.set("jsonb_each_text", args, Ret::Columns(TEXT_MEMBER), |_, a| each_member(&a[0], TEXT_MEMBER));
    for (name, columns) in [("jsonb_array_elements", JSONB_MEMBER), ("jsonb_array_elements_text", TEXT_MEMBER)] {
        r.set(name, args, Ret::Columns(&columns[1..]), |call, a| match document(&a[0]).kind() {
            JsonKind::Array => rows(document(&a[0]).elements().map(|part| Ok(datum(Some(part), call.result)))),
            JsonKind::Object => Err(wrong_kind("cannot extract elements from an object")),
            _ => Err(wrong_kind("cannot extract elements from a scalar")),
        });
    }
}

/// A part as jsonb, or as text: then a string has no quotes and null is NULL.
fn datum(part: Option<JsonbRef<'_>>, ty: PgType) -> Datum {
    match part {
        Some(part) if ty == Jsonb => Datum::Jsonb(part.into()),
        Some(part) if part.kind() != JsonKind::Null => {
            part.as_str().map_or_else(|| Datum::Text(part.to_text()), Datum::from)
        }
        _ => Datum::Null,
    }
}

/// A scalar counts as an array of itself.
fn by_index(a: &[Datum]) -> Option<JsonbRef<'_>> {
    let (value, index) = (document(&a[0]), a[1].as_i64()?);
    if value.is_scalar() { matches!(index, 0 | -1).then_some(value) } else { value.element(index) }
}

fn follow<'a>(value: &'a Datum, path: &[Datum]) -> Option<JsonbRef<'a>> {
    path.iter().try_fold(document(value), |value, step| match value.kind() {
        JsonKind::Array => value.element(step.as_str()?.trim_ascii_start().parse::<i32>().ok()?.into()),
        _ => value.member(step.as_str()?),
    })
}

fn keys(array: &Datum) -> impl Iterator<Item = &str> {
    checkpoint::each(array.elements().iter()).filter_map(Datum::as_str)
}

fn has_key(value: &Datum, key: &str) -> bool {
    let value = document(value);
    value.member(key).is_some() || value.elements().chain([value]).any(|part| part.as_str() == Some(key))
}

fn object(value: &Datum) -> Result<JsonbRef<'_>, SqlError> {
    match document(value).kind() {
        JsonKind::Object => Ok(document(value)),
        JsonKind::Array => Err(wrong_kind("cannot deconstruct an array as an object")),
        _ => Err(wrong_kind("cannot deconstruct a scalar")),
    }
}

fn each_member(value: &Datum, columns: &[(&str, PgType)]) -> Result<Rows, SqlError> {
    let (fields, members) = (fields_of(columns), object(value)?.members());
    rows(members.map(|(key, value)| Datum::record(fields.clone(), vec![key.into(), datum(Some(value), columns[1].1)])))
}

fn pretty(value: JsonbRef<'_>, depth: usize, out: &mut String) {
    checkpoint::work(8 * depth);
    let (open, close) = match value.kind() {
        JsonKind::Array => ('[', ']'),
        JsonKind::Object => ('{', '}'),
        _ => return value.write(out),
    };
    let new_line = |out: &mut String, depth| out.extend(["\n"].into_iter().chain(std::iter::repeat_n("    ", depth)));

    out.push(open);
    let members = value.members().map(|(key, member)| (Some(key), member));
    for (index, (key, part)) in value.elements().map(|element| (None, element)).chain(members).enumerate() {
        out.extend((index > 0).then_some(','));
        new_line(out, depth + 1);
        if let Some(key) = key {
            json::write_string(key, out);
            out.push_str(": ");
        }
        level(|| pretty(part, depth + 1, out));
    }
    new_line(out, depth);
    out.push(close);
}
