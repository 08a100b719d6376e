//! `IS JSON`, `JSON`, `JSON_SCALAR`, `JSON_SERIALIZE`, `JSON_OBJECT` and `JSON_ARRAY`.

use std::collections::BTreeSet;

use sql_error::{SqlError, checkpoint, code};
use sql_types::sql_json::{Construct, Form, Operand, Shape};
use sql_types::{Datum, PgType, json};

use super::{Operands, Result};
use crate::json_build;

pub(super) fn value(operands: Operands<'_>, construct: &Construct) -> Result<Datum> {
    let result = operands.call.result;
    let text = match (&construct.form, &construct.inputs[..]) {
        (Form::Is(shape), [input]) if result == PgType::Bool => {
            let test = |text: String| is_json(&text, *shape, construct.has_unique_keys);
            return Ok(operands.text(*input)?.map(test).map_or(Datum::Null, Datum::Bool));
        }
        (Form::Parse | Form::Serialize, [input]) => match operands.json(*input)? {
            Some(text) if construct.has_unique_keys && !has_unique_keys(&text)? => return Err(duplicate_key(None)),
            text => text,
        },
        (Form::Scalar, [input]) => item(operands, *input)?,
        (Form::Object, _) => Some(object(operands, construct)?),
        (Form::Array, inputs) => {
            let items = inputs.iter().map(|input| item(operands, *input)).collect::<Result<Vec<_>>>()?;
            let null = Some("null").filter(|_| !construct.skips_nulls);
            Some(format!("[{}]", Vec::from_iter(items.iter().filter_map(|item| item.as_deref().or(null))).join(", ")))
        }
        _ => return Err(Construct::invalid()),
    };

    match (text, result) {
        (None, _) => Ok(Datum::Null),
        (Some(text), PgType::Json) => Ok(Datum::Json(text)),
        (Some(text), PgType::Jsonb) => text.parse().map(Datum::Jsonb),
        (Some(text), PgType::Bytea) => Ok(Datum::Bytea(text.into_bytes())),
        _ => Err(Construct::invalid()),
    }
}

/// An input as JSON, unless it is NULL.
fn item(operands: Operands<'_>, input: Operand) -> Result<Option<String>> {
    let (value, ty) = operands.get(input.index)?;
    if input.is_json || value.is_null() {
        return operands.json(input);
    }
    let mut text = String::new();
    json_build::write(&mut text, value, ty, operands.call.settings()).map(|()| Some(text))
}

fn object(operands: Operands<'_>, construct: &Construct) -> Result<String> {
    let is_binary = operands.call.result == PgType::Jsonb;
    let (mut members, mut keys) = (Vec::new(), BTreeSet::new());

    for pair in construct.inputs.chunks_exact(2) {
        let key = match operands.get(pair[0].index)? {
            (Datum::Null, _) if is_binary => {
                let message = format!("argument {}: key must not be null", pair[0].index + 1);
                return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
            }
            (Datum::Null, _) => {
                return Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "null value not allowed for object key"));
            }
            (key, ty) => json_build::key(key, ty, operands.call.settings())?,
        };
        let mut quoted = String::new();
        json::write_string(&key, &mut quoted);
        if construct.has_unique_keys && !keys.insert(key) {
            return Err(duplicate_key((!is_binary).then_some(&quoted)));
        }

        // PostgreSQL's jsonb objects also lose JSON nulls.
        let value = item(operands, pair[1])?.filter(|value| !is_binary || value.trim_ascii() != "null");
        if value.is_some() || !construct.skips_nulls {
            members.push(format!("{quoted} : {}", value.as_deref().unwrap_or("null")));
        }
    }
    Ok(format!("{{{}}}", members.join(", ")))
}

fn duplicate_key(key: Option<&String>) -> SqlError {
    let key = key.map(|key| format!(": {key}")).unwrap_or_default();
    SqlError::new("22030", format!("duplicate JSON object key value{key}"))
}

fn is_json(text: &str, shape: Shape, needs_unique_keys: bool) -> bool {
    checkpoint::work(text.len());
    let found = match text.trim_ascii_start().bytes().next() {
        Some(b'[') => Shape::Array,
        Some(b'{') => Shape::Object,
        _ => Shape::Scalar,
    };
    (shape == Shape::Value || shape == found)
        && json::validate(text).is_ok()
        && (!needs_unique_keys || has_unique_keys(text).unwrap_or(false))
}

/// Whether no object of a valid text repeats a key. Fails if any string has an escape that `text` cannot hold.
fn has_unique_keys(text: &str) -> Result<bool> {
    let (mut objects, mut string, mut bytes) = (Vec::new(), "", text.bytes().enumerate());
    while let Some((start, byte)) = bytes.next() {
        match byte {
            b'{' => {
                checkpoint::allocate(size_of::<BTreeSet<String>>());
                objects.push(BTreeSet::new());
            }
            b'}' => _ = objects.pop(),
            b'"' => {
                let mut is_escaped = false;
                let end = bytes.find(|(_, byte)| {
                    let is_end = *byte == b'"' && !is_escaped;
                    is_escaped = *byte == b'\\' && !is_escaped;
                    is_end
                });
                string = end.map_or("", |(end, _)| &text[start..=end]);
                if string.contains("\\u") {
                    json::unescape(string)?;
                }
            }
            b':' => {
                let key = json::unescape(string)?;
                if objects.last_mut().is_some_and(|keys| !keys.insert(key)) {
                    return Ok(false);
                }
            }
            _ => {}
        }
    }
    Ok(true)
}
