//! Index keys: columns in an encoding whose byte order is their order.
//!
//! ```text
//!   primary key     prefix · columns                          value: the row
//!   unique index    prefix · columns                          value: the primary key's columns
//!                   prefix · columns · primary key columns    when a column is NULL: NULLs never collide
//!   other index     prefix · columns · primary key columns    value: empty
//! ```
//!
//! An array is `2 element 2 element … end`, so that a shorter one sorts first. Its end orders arrays of the same elements:
//!
//! ```text
//!   0 shape      one dimension, from below 1
//!   1            one dimension, from 1; or none
//!   2 0 shape    any other; no element begins with 0      shape: the number of dimensions, their lengths, their lower bounds
//! ```

use kv_types::encoding::{self, Decimal};
use sql_error::{SqlError, checkpoint};
use sql_types::numeric::BigInt;
use sql_types::{Datum, Dimension, Interval, Network, Numeric, PgType, Special, UserKind, bits};

mod inverted;
mod jsonb;
mod range;

pub use inverted::{Term, TermKind, TermRange, ordered_term, terms_of};
pub use jsonb::collated_jsonb_key;

const ARRAY_SHAPE: u8 = 0;
const ARRAY_END: u8 = 1;
const ARRAY_ITEM: u8 = 2;

/// A column of an index key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyColumn {
    /// What its values are.
    pub ty: PgType,
    /// From high to low.
    pub descending: bool,
    /// NULLs before all values; PostgreSQL's default is after them when ascending, before them when descending.
    pub nulls_first: bool,
}

impl KeyColumn {
    /// Ascending, NULLs last.
    pub const fn ascending(ty: PgType) -> KeyColumn {
        KeyColumn { ty, descending: false, nulls_first: false }
    }

    /// Descending, NULLs first.
    pub const fn descending(ty: PgType) -> KeyColumn {
        KeyColumn { ty, descending: true, nulls_first: true }
    }
}

/// Whether values of a type can be index keys: all but json, jsonb and pseudo-types.
pub fn is_key_type(ty: PgType) -> bool {
    match ty.element() {
        Some(element) => is_key_type(element),
        None => !matches!(ty, PgType::Json | PgType::Jsonb | PgType::Record | PgType::Void | PgType::Unknown),
    }
}

/// Whether a key gives back the very value: not the display scale of numerics, not an interval's fields, not a float's negative zero,
/// not a bpchar's trailing blanks.
pub fn key_keeps_value(ty: PgType) -> bool {
    match ty.element().or(ty.subtype()) {
        Some(element) => key_keeps_value(element),
        None if ty.is_special() => ty.has_exact_key(),
        None if ty.user_oid().is_some() || ty.is_blank_padded() => false,
        None => !matches!(ty, PgType::Numeric | PgType::Interval | PgType::Float4 | PgType::Float8) && is_key_type(ty),
    }
}

/// Appends a value as a key column. REQUIRES: a value of the column's type, which [`is_key_type`] admits; a jsonb where it is not decoded.
pub fn encode_key(out: &mut Vec<u8>, datum: &Datum, column: &KeyColumn) {
    // All vectors count from 0, so their keys do not say it.
    let put = |out: &mut Vec<u8>| match column.ty.is_vector() {
        true => put_list(out, datum.elements(), &[]),
        false => put_value(out, datum),
    };
    match (datum, column.descending) {
        (Datum::Null, _) => out.push(if column.nulls_first { encoding::NULL_FIRST } else { encoding::NULL_LAST }),
        (_, false) => put(out),
        (_, true) => encoding::descending(out, put),
    }
}

/// Takes a key column from the front; XX001 when the bytes are no such key. Of an enum's value it gives the key, as a bytea.
pub fn decode_key(input: &mut &[u8], column: &KeyColumn) -> Result<Datum, SqlError> {
    if encoding::take_null(input) {
        return Ok(Datum::Null);
    }
    let taken = match column.descending {
        false => take_value(input, column.ty),
        true => encoding::take_descending(input, |input| take_value(input, column.ty)),
    };
    taken.map_err(|error| SqlError::new("XX001", format!("a stored key does not decode: {error}")))
}

fn put_value(out: &mut Vec<u8>, datum: &Datum) {
    match datum {
        Datum::Null => out.push(encoding::NULL_LAST),
        Datum::Bool(value) => encoding::put_bool(out, *value),
        Datum::Int2(value) => encoding::put_i64(out, i64::from(*value)),
        Datum::Int4(value) | Datum::Date(value) => encoding::put_i64(out, i64::from(*value)),
        Datum::Int8(value) | Datum::Time(value) | Datum::Timestamp(value) | Datum::TimestampTz(value) => {
            encoding::put_i64(out, *value);
        }
        Datum::Oid(value) => encoding::put_i64(out, i64::from(*value)),
        Datum::Float4(value) => encoding::put_f64(out, f64::from(*value)),
        Datum::Float8(value) => encoding::put_f64(out, *value),
        Datum::Numeric(value) => encoding::put_decimal(out, &to_decimal(value)),
        Datum::Text(value) | Datum::Json(value) => encoding::put_str(out, value),
        Datum::Padded(value) => encoding::put_str(out, value.trim_end_matches(' ')),
        Datum::Jsonb(value) => jsonb::put(out, value.root(), None),
        Datum::Bytea(value) => encoding::put_bytes(out, value),
        Datum::Uuid(value) => encoding::put_bytes(out, value),
        Datum::Network(value) => encoding::put_bytes(out, &value.to_key()),
        Datum::Special(value) => encoding::put_bytes(out, &value.to_key()),
        Datum::Bits(value) => {
            encoding::put_bytes(out, &bits::to_octets(value));
            encoding::put_i64(out, value.len() as i64);
        }
        Datum::Enum(value) => encoding::put_bytes(out, &value.key),
        Datum::Interval(value) => {
            let all = value.comparable_micros();
            let day = i128::from(sql_types::interval::DAY);
            encoding::put_i64(out, all.div_euclid(day) as i64);
            encoding::put_i64(out, all.rem_euclid(day) as i64);
        }
        Datum::Array(array) => put_list(out, &array.values, array.shape()),
        Datum::Range(value) => range::put(out, value),
        Datum::Record(record) => put_list(out, &record.values, &[]),
    }
}

fn put_list(out: &mut Vec<u8>, values: &[Datum], shape: &[Dimension]) {
    for value in values {
        out.push(ARRAY_ITEM);
        put_value(out, value);
    }
    match shape {
        [] => return out.push(ARRAY_END),
        [only] if only.lower < 1 => out.push(ARRAY_SHAPE),
        _ => out.extend([ARRAY_ITEM, ARRAY_SHAPE]),
    }
    encoding::put_i64(out, shape.len() as i64);
    shape.iter().for_each(|dimension| encoding::put_i64(out, dimension.length.into()));
    shape.iter().for_each(|dimension| encoding::put_i64(out, dimension.lower.into()));
}

fn wrong() -> encoding::DecodeError {
    encoding::DecodeError { expected: "a key of the column's type" }
}

fn take_array(input: &mut &[u8], ty: PgType) -> Result<Datum, encoding::DecodeError> {
    let (element, mut values) = (ty.element().ok_or_else(wrong)?, Vec::new());
    loop {
        match *input.split_off_first().ok_or_else(wrong)? {
            ARRAY_END if ty.is_vector() => return Ok(Datum::vector(element, values)),
            ARRAY_END => return Ok(Datum::array(element, values)),
            ARRAY_SHAPE => break,
            ARRAY_ITEM if input.first() == Some(&ARRAY_SHAPE) => {}
            ARRAY_ITEM if encoding::take_null(input) => values.push(Datum::Null),
            ARRAY_ITEM => values.push(take_value(input, element)?),
            _ => return Err(wrong()),
        }
    }
    let mut number = || i32::try_from(encoding::take_i64(input)?).map_err(|_| wrong());
    let lengths = (0..number()?).map(|_| number()).collect::<Result<Vec<_>, _>>()?;
    let shape = lengths.into_iter().map(|length| number().map(|lower| Dimension { lower, length }));
    Datum::shaped_array(element, values, &shape.collect::<Result<Vec<_>, _>>()?).map_err(|_| wrong())
}

fn take_value(input: &mut &[u8], ty: PgType) -> Result<Datum, encoding::DecodeError> {
    Ok(match ty {
        PgType::Bool => Datum::Bool(encoding::take_bool(input)?),
        PgType::Int2 => Datum::Int2(encoding::take_i64(input)?.try_into().map_err(|_| wrong())?),
        PgType::Int4 => Datum::Int4(encoding::take_i64(input)?.try_into().map_err(|_| wrong())?),
        PgType::Int8 => Datum::Int8(encoding::take_i64(input)?),
        PgType::Date => Datum::Date(encoding::take_i64(input)?.try_into().map_err(|_| wrong())?),
        PgType::Time => Datum::Time(encoding::take_i64(input)?),
        PgType::Timestamp => Datum::Timestamp(encoding::take_i64(input)?),
        PgType::TimestampTz => Datum::TimestampTz(encoding::take_i64(input)?),
        PgType::Float4 => Datum::Float4(encoding::take_f64(input)? as f32),
        PgType::Float8 => Datum::Float8(encoding::take_f64(input)?),
        PgType::Numeric => Datum::Numeric(from_decimal(encoding::take_decimal(input)?)),
        PgType::Bytea | PgType::User(UserKind::Enum, _) => Datum::Bytea(encoding::take_bytes(input)?),
        PgType::Uuid => Datum::Uuid(encoding::take_bytes(input)?.try_into().map_err(|_| wrong())?),
        PgType::Inet | PgType::Cidr => {
            Datum::Network(Network::from_key(&encoding::take_bytes(input)?, ty).ok_or_else(wrong)?)
        }
        PgType::Bit | PgType::Varbit => {
            let (octets, length) = (encoding::take_bytes(input)?, encoding::take_i64(input)?);
            Datum::Bits(bits::from_octets(&octets, length).ok_or_else(wrong)?)
        }
        PgType::Interval => {
            let (days, micros) = (encoding::take_i64(input)?, encoding::take_i64(input)?);
            Datum::Interval(Interval::new((days / 30) as i32, (days % 30) as i32, micros))
        }
        ty if ty.is_special() => Special::from_key(&encoding::take_bytes(input)?, ty).ok_or_else(wrong)?.into(),
        ty if ty.is_string() => Datum::Text(encoding::take_str(input)?),
        ty if ty.is_oid() => Datum::Oid(encoding::take_i64(input)?.try_into().map_err(|_| wrong())?),
        ty if let Some(subtype) = ty.subtype() => range::take(input, ty, subtype)?,
        ty => take_array(input, ty)?,
    })
}

/// `unscaled / 10^scale` as `0.digits × 10^exponent`.
fn to_decimal(value: &Numeric) -> Decimal {
    match value {
        Numeric::NaN => Decimal::NaN,
        Numeric::Infinity => Decimal::Infinity { negative: false },
        Numeric::NegativeInfinity => Decimal::Infinity { negative: true },
        Numeric::Finite { unscaled, scale } => {
            checkpoint::work(unscaled.bits() as usize);
            let digits: Vec<u8> = unscaled.magnitude().to_string().bytes().map(|byte| byte - b'0').collect();
            let exponent = digits.len() as i64 - i64::from(*scale);
            Decimal::finite(value.is_negative(), exponent, &digits)
        }
    }
}

fn from_decimal(value: Decimal) -> Numeric {
    match value {
        Decimal::NaN => Numeric::NaN,
        Decimal::Infinity { negative: false } => Numeric::Infinity,
        Decimal::Infinity { negative: true } => Numeric::NegativeInfinity,
        Decimal::Finite { negative, exponent, digits } => {
            let text: String = digits.iter().map(|digit| char::from(b'0' + digit)).collect();
            let magnitude = text.parse::<BigInt>().unwrap_or_default();
            let unscaled = if negative { -magnitude } else { magnitude };
            match digits.len() as i64 - exponent {
                scale @ 0.. => Numeric::new(unscaled, scale as u32),
                zeros => Numeric::new(unscaled * BigInt::from(10).pow(zeros.unsigned_abs() as u32), 0),
            }
        }
    }
}
