//! pgvector's `vector`: finite 32-bit floats, written `[1,2,3]`. The typmod is their number.
//!
//! They are stored in big-endian order. The binary format puts their number and a zero before them, in 16 bits each.

use sql_error::{SqlError, checkpoint, code};

use super::base_type::{BaseType, Result};
use crate::float::{format_f32, parse_f32};
use crate::input::{invalid, invalid_syntax};
use crate::{CastContext, Datum, Encoding, PgType, Special, TextStyle, TypeSettings};

const DIMENSIONS_MAX: usize = 16_000;
const SIGN_BIT: u32 = 1 << 31;

/// The components of a vector.
pub fn components(vector: &Datum) -> impl ExactSizeIterator<Item = f32> {
    decode(vector.encoded_bytes())
}

/// The vector with these components.
///
/// # Errors
/// 22000 if there are none or one is not finite, 54000 if there are too many.
pub fn of_components(components: impl Iterator<Item = f32>) -> Result<Datum> {
    encode(components.map(Ok)).map(Datum::from)
}

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, _: PgType, _: &TypeSettings) -> Result<Special> {
        let list = text.trim_ascii().strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        let list = list.ok_or_else(|| invalid_syntax("vector", text).detail("A vector is written as [1,2,3]."))?;

        let component = |number: &str| match number.parse::<f32>() {
            // Unlike a real, a component may underflow to zero.
            Ok(value) if value.is_infinite() && number.contains(|c: char| c.is_ascii_digit()) => Err(SqlError::new(
                code::NUMERIC_VALUE_OUT_OF_RANGE,
                format!("\"{number}\" is out of range for type vector"),
            )),
            parsed => parsed.map_err(|_| invalid_syntax("vector", text)),
        };
        let is_empty = list.trim_ascii().is_empty();
        encode(list.split(',').filter(|_| !is_empty).map(str::trim_ascii).map(component))
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        format!("[{}]", Vec::from_iter(decode(value.encoded_bytes()).map(|one| format_f32(one, None))).join(","))
    }

    fn receive(&self, bytes: &[u8], _: PgType, _: &TypeSettings) -> Result<Special> {
        match bytes {
            [high, low, 0, 0, rest @ ..] if rest.len() == 4 * usize::from(u16::from_be_bytes([*high, *low])) => {
                encode(decode(rest).map(Ok))
            }
            _ => Err(invalid("incorrect binary data format")),
        }
    }

    fn send(&self, value: &Special, _: Encoding) -> Result<Vec<u8>> {
        let [high, low] = (decode(value.encoded_bytes()).len() as u16).to_be_bytes();
        Ok([&[high, low, 0, 0][..], value.encoded_bytes()].concat())
    }

    fn key(&self, value: &Special) -> Vec<u8> {
        let ordered = |one: f32| if one < 0.0 { !one.to_bits() } else { one.to_bits() | SIGN_BIT };
        decode(value.encoded_bytes()).map(ordered).flat_map(u32::to_be_bytes).collect()
    }

    fn load_key(&self, key: &[u8], _: PgType) -> Option<Special> {
        let words = key.as_chunks::<4>().0.iter().map(|word| u32::from_be_bytes(*word));
        encode(words.map(|bits| Ok(f32::from_bits(if bits & SIGN_BIT == 0 { !bits } else { bits ^ SIGN_BIT })))).ok()
    }

    fn modifier(&self, list: &[String]) -> Option<Result<i32>> {
        let count = if let [only] = list { only.parse::<usize>().ok() } else { None };
        Some(count.filter(|count| (1..=DIMENSIONS_MAX).contains(count)).map(|count| count as i32).ok_or_else(|| {
            let message = format!("dimensions for type vector must be between 1 and {DIMENSIONS_MAX}");
            SqlError::new(code::INVALID_PARAMETER_VALUE, message)
        }))
    }

    fn fit(&self, value: Special, typmod: i32) -> Result<Special> {
        let count = decode(value.encoded_bytes()).len();
        if count == typmod as usize {
            Ok(value)
        } else {
            Err(bad_data(format!("expected {typmod} dimensions, not {count}")))
        }
    }

    fn cast_context(&self, from: PgType, to: PgType) -> Option<CastContext> {
        use PgType::{Float4Array, Float8Array, Int4Array, NumericArray};
        match (from, to) {
            (Int4Array | Float4Array | Float8Array | NumericArray, _) => Some(CastContext::Assignment),
            (_, Float4Array) => Some(CastContext::Implicit),
            _ => None,
        }
    }

    fn cast(&self, value: &Datum, to: PgType, _: &TypeSettings) -> Result<Datum> {
        if to.is_array() {
            return Ok(Datum::array(PgType::Float4, components(value).map(Datum::Float4).collect()));
        }
        if value.dimensions().len() > 1 {
            return Err(bad_data("array must be 1-D"));
        }

        let component = |element: &Datum| match element {
            Datum::Int4(number) => Ok(*number as f32),
            Datum::Float4(number) => Ok(*number),
            Datum::Float8(number) => Ok(*number as f32),
            Datum::Numeric(number) => parse_f32(&number.to_string()),
            _ => Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "array must not contain nulls")),
        };
        encode(value.elements().iter().map(component)).map(Datum::from)
    }
}

fn decode(bytes: &[u8]) -> impl ExactSizeIterator<Item = f32> {
    checkpoint::work(bytes.len());
    bytes.as_chunks::<4>().0.iter().map(|word| f32::from_be_bytes(*word))
}

fn encode(components: impl Iterator<Item = Result<f32>>) -> Result<Special> {
    let mut bytes = Vec::new();
    for (position, component) in checkpoint::each(components).enumerate() {
        match component? {
            _ if position == DIMENSIONS_MAX => {
                let message = format!("vector cannot have more than {DIMENSIONS_MAX} dimensions");
                return Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message));
            }
            number if number.is_nan() => return Err(bad_data("NaN not allowed in vector")),
            number if number.is_infinite() => return Err(bad_data("infinite value not allowed in vector")),
            number => bytes.extend(number.to_be_bytes()),
        }
    }

    if bytes.is_empty() {
        return Err(bad_data("vector must have at least 1 dimension"));
    }
    Ok(Special::Encoded(PgType::PgVector, bytes))
}

fn bad_data(message: impl Into<String>) -> SqlError {
    SqlError::new("22000", message)
}
