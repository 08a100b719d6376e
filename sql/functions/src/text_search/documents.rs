//! The text within JSON.

use serde_json::Value;
use sql_error::{SqlError, checkpoint, code};
use sql_types::{TsVector, json};

use super::dictionary::{self, Configuration};

const KINDS: [&str; 5] = ["string", "numeric", "boolean", "key", "all"];

/// The vector of the parts of a document that are of some [`KINDS`]: one, or an array of them, in JSON too.
pub(super) fn to_vector(
    (configuration, document): (Configuration<'_>, &str),
    kinds: &str,
) -> Result<TsVector, SqlError> {
    let kinds = match json::parse(kinds)? {
        Value::Array(kinds) => kinds.iter().map(kind).collect::<Result<_, _>>()?,
        only => vec![kind(&only)?],
    };
    let is_wanted = |kind| kinds.contains(&kind) || kinds.contains(&"all");
    let (mut texts, mut open) = (Vec::new(), vec![(None, json::parse(document)?)]);
    while let Some((key, value)) = open.pop() {
        checkpoint::work(size_of::<Value>() + kinds.len());
        texts.extend(key.filter(|_| is_wanted("key")));
        match value {
            Value::Array(elements) => open.extend(elements.into_iter().rev().map(|element| (None, element))),
            Value::Object(members) => open.extend(members.into_iter().rev().map(|(key, value)| (Some(key), value))),
            Value::String(text) if is_wanted("string") => texts.push(text),
            Value::Number(number) if is_wanted("numeric") => texts.push(number.to_string()),
            Value::Bool(truth) if is_wanted("boolean") => texts.push(truth.to_string()),
            _ => {}
        }
    }
    dictionary::to_vector(configuration, texts.iter().map(String::as_str).collect())
}

fn kind(named: &Value) -> Result<&'static str, SqlError> {
    KINDS.into_iter().find(|kind| named.as_str().is_some_and(|name| name.eq_ignore_ascii_case(kind))).ok_or_else(|| {
        SqlError::new(code::INVALID_PARAMETER_VALUE, format!("wrong flag in flag array: {named}"))
            .hint(format!("Possible values are: {}.", KINDS.join(", ")))
    })
}
