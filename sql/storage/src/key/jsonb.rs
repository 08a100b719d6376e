//! A jsonb value as bytes in the order of [`sql_types::compare`]. They are never decoded.
//!
//! ```text
//!   mark of the kind · the value, or how many elements or pairs there are · each of them
//! ```

use kv_types::encoding;
use sql_error::SqlError;
use sql_types::{Collator, JsonKind, JsonbRef, Numeric, json};

use super::to_decimal;

/// An empty array that is the whole value, which is below everything.
const EMPTY: u8 = 1;
const NULL: u8 = 2;
const STRING: u8 = 3;
const NUMBER: u8 = 4;
const BOOL: u8 = 5;
const ARRAY: u8 = 6;
const OBJECT: u8 = 7;
/// A value that [`is_too_deep`], as its text.
const OTHER: u8 = 8;

/// Earlier releases could build and store values that they could not parse again. Their index entries must not change.
pub(super) fn is_too_deep(value: JsonbRef<'_>) -> bool {
    json::check_depth(value.depth().into()).is_err()
}

/// A key that orders the strings within a value by a collator. Stored keys order them by bytes.
///
/// # Errors
/// 54001 if the value is too deep to have an ordered key.
pub fn collated_jsonb_key(value: JsonbRef<'_>, collator: Collator) -> Result<Vec<u8>, SqlError> {
    json::check_depth(value.depth().into())?;
    let mut key = Vec::new();
    put(&mut key, value, Some(collator));
    Ok(key)
}

/// Appends a whole value.
pub(super) fn put(out: &mut Vec<u8>, value: JsonbRef<'_>, collator: Option<Collator>) {
    if is_too_deep(value) {
        out.push(OTHER);
        encoding::put_str(out, &value.to_text());
    } else if value.kind() == JsonKind::Array && value.count() == 0 {
        out.push(EMPTY);
    } else {
        put_part(out, value, collator);
    }
}

pub(super) fn put_part(out: &mut Vec<u8>, value: JsonbRef<'_>, collator: Option<Collator>) {
    match value.kind() {
        JsonKind::Null => out.push(NULL),
        JsonKind::String => {
            out.push(STRING);
            put_string(out, value.as_str().unwrap_or_default(), collator);
        }
        JsonKind::Number => {
            out.push(NUMBER);
            encoding::put_decimal(out, &to_decimal(&value.as_number().unwrap_or(Numeric::NaN)));
        }
        JsonKind::Bool => {
            out.push(BOOL);
            encoding::put_bool(out, value.as_bool() == Some(true));
        }
        JsonKind::Array => {
            out.push(ARRAY);
            encoding::put_i64(out, value.count() as i64);
            value.elements().for_each(|element| put_part(out, element, collator));
        }
        JsonKind::Object => {
            out.push(OBJECT);
            encoding::put_i64(out, value.count() as i64);
            for (key, member) in value.members() {
                put_string(out, key, collator);
                put_part(out, member, collator);
            }
        }
    }
}

fn put_string(out: &mut Vec<u8>, text: &str, collator: Option<Collator>) {
    match collator {
        Some(collator) => encoding::put_bytes(out, &collator.key_bytes(text)),
        None => encoding::put_str(out, text),
    }
}
