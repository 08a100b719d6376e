//! pgvector's `vector` and `halfvec`: finite floats of 32 or 16 bits, written `[1,2,3]`. The typmod is their number.
//!
//! They are stored in big-endian order. The binary format puts their number and a zero before them, in 16 bits each.

use half::f16;
use sql_error::{SqlError, checkpoint, code};

use super::base_type::{BaseType, Result};
use crate::float::{format_f32, parse_f32};
use crate::input::{invalid, invalid_syntax};
use crate::{CastContext, Datum, Encoding, PgType, Special, TextStyle, TypeSettings};

const DIMENSIONS_MAX: usize = 16_000;

/// The components of a vector of either type.
pub fn components(vector: &Datum) -> impl ExactSizeIterator<Item = f32> {
    decode(type_of(vector), vector.encoded_bytes())
}

/// The type of a vector.
pub fn type_of(vector: &Datum) -> PgType {
    vector.as_special().map_or(PgType::PgVector, Special::ty)
}

/// The number of its components.
pub fn dimensions(vector: &Datum) -> usize {
    vector.encoded_bytes().len() / width(type_of(vector))
}

/// The vector of a type with these components, rounded to its precision.
///
/// # Errors
/// 22000 if there are none or one is not finite, 22003 if one is too large, 54000 if there are too many.
pub fn of_components(ty: PgType, components: impl Iterator<Item = f32>) -> Result<Datum> {
    encode(ty, components.map(Ok)).map(Datum::from)
}

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, ty: PgType, _: &TypeSettings) -> Result<Special> {
        let malformed = || invalid_syntax(ty.typname(), text);
        let list = text.trim_ascii().strip_prefix('[');
        let list = list.ok_or_else(|| malformed().detail("Vector contents must start with \"[\"."))?;
        let (list, rest) = list.split_once(']').ok_or_else(malformed)?;

        let component = |number: &str| match number.parse::<f32>() {
            // Unlike a real, a component may underflow to zero.
            Ok(value) if rounded(ty, value).is_infinite() && number.contains(|c: char| c.is_ascii_digit()) => {
                Err(out_of_range(ty, number))
            }
            parsed => parsed.map_err(|_| malformed()),
        };
        let is_empty = list.trim_ascii().is_empty();
        let vector = encode(ty, list.split(',').filter(|_| !is_empty).map(str::trim_ascii).map(component))?;
        if rest.is_empty() { Ok(vector) } else { Err(malformed().detail("Junk after closing right brace.")) }
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        let components = decode(value.ty(), value.encoded_bytes());
        format!("[{}]", Vec::from_iter(components.map(|one| format_f32(one, None))).join(","))
    }

    fn receive(&self, bytes: &[u8], ty: PgType, _: &TypeSettings) -> Result<Special> {
        match bytes {
            [high, low, 0, 0, rest @ ..]
                if rest.len() == width(ty) * usize::from(u16::from_be_bytes([*high, *low])) =>
            {
                encode(ty, decode(ty, rest).map(Ok))
            }
            _ => Err(invalid("incorrect binary data format")),
        }
    }

    fn send(&self, value: &Special, _: Encoding) -> Result<Vec<u8>> {
        let [high, low] = ((value.encoded_bytes().len() / width(value.ty())) as u16).to_be_bytes();
        Ok([&[high, low, 0, 0][..], value.encoded_bytes()].concat())
    }

    /// Negative components are inverted, and all others, negative zero among them, get their sign bit set.
    fn key(&self, value: &Special) -> Vec<u8> {
        let mut key = value.encoded_bytes().to_vec();
        for (bytes, number) in key.chunks_mut(width(value.ty())).zip(decode(value.ty(), value.encoded_bytes())) {
            if number < 0.0 { invert(bytes) } else { bytes[0] |= 0x80 }
        }
        key
    }

    fn load_key(&self, key: &[u8], ty: PgType) -> Option<Special> {
        let mut stored = key.to_vec();
        for bytes in stored.chunks_mut(width(ty)) {
            if bytes[0] & 0x80 == 0 { invert(bytes) } else { bytes[0] ^= 0x80 }
        }
        encode(ty, decode(ty, &stored).map(Ok)).ok()
    }

    fn modifier(&self, list: &[String], ty: PgType) -> Option<Result<i32>> {
        let count = if let [only] = list { only.parse::<i32>().ok() } else { None };
        let message = match count {
            None => "invalid type modifier".to_owned(),
            Some(..1) => format!("dimensions for type {} must be at least 1", ty.typname()),
            Some(count) if count as usize <= DIMENSIONS_MAX => return Some(Ok(count)),
            Some(_) => format!("dimensions for type {} cannot exceed {DIMENSIONS_MAX}", ty.typname()),
        };
        Some(Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message)))
    }

    fn fit(&self, value: Special, typmod: i32) -> Result<Special> {
        let count = value.encoded_bytes().len() / width(value.ty());
        if count == typmod as usize {
            Ok(value)
        } else {
            Err(bad_data(format!("expected {typmod} dimensions, not {count}")))
        }
    }

    fn cast_context(&self, from: PgType, to: PgType) -> Option<CastContext> {
        use PgType::{Float4Array, Float8Array, HalfVector, Int4Array, NumericArray, PgVector};
        match (from, to) {
            (PgVector, Float4Array | HalfVector) => Some(CastContext::Implicit),
            (Int4Array | Float4Array | Float8Array | NumericArray, _) | (HalfVector, Float4Array | PgVector) => {
                Some(CastContext::Assignment)
            }
            _ => None,
        }
    }

    fn cast(&self, value: &Datum, to: PgType, _: &TypeSettings) -> Result<Datum> {
        if to.is_array() {
            return Ok(Datum::array(PgType::Float4, components(value).map(Datum::Float4).collect()));
        }
        if value.as_special().is_some() {
            return of_components(to, components(value));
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
        encode(to, value.elements().iter().map(component)).map(Datum::from)
    }
}

/// The bytes of one component.
fn width(ty: PgType) -> usize {
    if ty == PgType::HalfVector { 2 } else { 4 }
}

/// A number in the precision of a type's components.
pub fn rounded(ty: PgType, number: f32) -> f32 {
    if ty == PgType::HalfVector { f16::from_f32(number).to_f32() } else { number }
}

fn invert(bytes: &mut [u8]) {
    bytes.iter_mut().for_each(|byte| *byte = !*byte);
}

fn decode(ty: PgType, bytes: &[u8]) -> impl ExactSizeIterator<Item = f32> {
    checkpoint::work(bytes.len());
    bytes.chunks_exact(width(ty)).map(|bytes| match *bytes {
        [a, b, c, d] => f32::from_be_bytes([a, b, c, d]),
        _ => f16::from_be_bytes([bytes[0], bytes[1]]).to_f32(),
    })
}

fn encode(ty: PgType, components: impl Iterator<Item = Result<f32>>) -> Result<Special> {
    let (name, mut bytes) = (ty.typname(), Vec::new());
    for (position, component) in checkpoint::each(components).enumerate() {
        match component? {
            _ if position == DIMENSIONS_MAX => {
                let message = format!("{name} cannot have more than {DIMENSIONS_MAX} dimensions");
                return Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message));
            }
            number if number.is_nan() => return Err(bad_data(format!("NaN not allowed in {name}"))),
            number if number.is_infinite() => return Err(bad_data(format!("infinite value not allowed in {name}"))),
            number if ty == PgType::PgVector => bytes.extend(number.to_be_bytes()),
            number => match f16::from_f32(number) {
                half if half.is_infinite() => return Err(out_of_range(ty, &format_f32(number, None))),
                half => bytes.extend(half.to_be_bytes()),
            },
        }
    }

    if bytes.is_empty() {
        return Err(bad_data(format!("{name} must have at least 1 dimension")));
    }
    Ok(Special::Encoded(ty, bytes))
}

fn out_of_range(ty: PgType, number: &str) -> SqlError {
    SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, format!("\"{number}\" is out of range for type {}", ty.typname()))
}

fn bad_data(message: impl Into<String>) -> SqlError {
    SqlError::new("22000", message)
}
