//! A jsonb value as bytes in the order of [`sql_types::compare`]. They are never decoded.
//!
//! ```text
//!   mark of the kind · the value, or how many elements or pairs there are · each of them
//! ```

use kv_types::encoding;
use serde_json::Value;
use sql_types::Numeric;

use super::to_decimal;

/// An empty array that is the whole value, which is below everything.
const EMPTY: u8 = 1;
const NULL: u8 = 2;
const STRING: u8 = 3;
const NUMBER: u8 = 4;
const BOOL: u8 = 5;
const ARRAY: u8 = 6;
const OBJECT: u8 = 7;
/// What does not parse, as its text.
const OTHER: u8 = 8;

/// Appends a canonical text.
pub(super) fn put(out: &mut Vec<u8>, text: &str) {
    match sql_types::json::parse(text) {
        Ok(Value::Array(elements)) if elements.is_empty() => out.push(EMPTY),
        Ok(value) => put_part(out, &value),
        Err(_) => {
            out.push(OTHER);
            encoding::put_str(out, text);
        }
    }
}

pub(super) fn put_part(out: &mut Vec<u8>, value: &Value) {
    match value {
        Value::Null => out.push(NULL),
        Value::String(text) => {
            out.push(STRING);
            encoding::put_str(out, text);
        }
        Value::Number(number) => {
            out.push(NUMBER);
            let number = number.to_string().parse().unwrap_or(Numeric::NaN);
            encoding::put_decimal(out, &to_decimal(&number));
        }
        Value::Bool(value) => {
            out.push(BOOL);
            encoding::put_bool(out, *value);
        }
        Value::Array(elements) => {
            out.push(ARRAY);
            encoding::put_i64(out, elements.len() as i64);
            elements.iter().for_each(|element| put_part(out, element));
        }
        Value::Object(pairs) => {
            out.push(OBJECT);
            encoding::put_i64(out, pairs.len() as i64);
            for (key, value) in pairs {
                encoding::put_str(out, key);
                put_part(out, value);
            }
        }
    }
}
