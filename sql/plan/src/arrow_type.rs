//! The Arrow types of PostgreSQL's types, shared by logical plans and vectorized execution.
//!
//! | PostgreSQL | Arrow | Arrow's equality and order are exact |
//! |---|---|---|
//! | `boolean` | `Boolean` | yes |
//! | integers, OIDs | `Int64`, so that all widths compare without casts | yes |
//! | `date`, `time`, `timestamp`, `timestamptz` | `Date32`, `Time64`, `Timestamp`; the extreme values are the infinities | yes |
//! | `numeric(p, s)` with `0 <= s <= p < 38` | `Decimal128(38, s)`; NaN is [`DECIMAL_NAN`] | yes, at equal scales |
//! | `real`, `double precision` | `Float32`, `Float64`, with a single positive NaN | no: Arrow sorts `-0` before `0` |
//! | `text`, `varchar`, `name` | `Utf8` | yes |
//! | `character(n)` | `Utf8`, padded | only equality, at equal lengths |
//! | `uuid`, `bytea` | `FixedSizeBinary(16)`, `LargeBinary` | yes |
//! | all others | `Binary`, as [`pack`] encodes them | no |
//!
//! An unconstrained `numeric` is packed because each value has its own display scale. Arrow's arithmetic and casts are exact for
//! none of these types: they know nothing of the narrower integers' ranges, the infinities or `NaN`.

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, TimeUnit};
use datafusion::common::ScalarValue;
use sql_error::SqlError;
use sql_storage::{integer_datum, pack, unpack};
use sql_types::numeric::precision_and_scale;
use sql_types::{Datum, Numeric, PgType, Type};

/// NaN in a `Decimal128`. It has more digits than any finite value, so it sorts last and equals only itself.
pub const DECIMAL_NAN: i128 = 10_i128.pow(DECIMAL128_MAX_PRECISION as u32) - 1;

/// The Arrow type that holds values of `ty`.
pub fn data_type(ty: &Type) -> DataType {
    match ty.base {
        PgType::Bool => DataType::Boolean,
        PgType::Float4 => DataType::Float32,
        PgType::Float8 => DataType::Float64,
        PgType::Date => DataType::Date32,
        PgType::Time => DataType::Time64(TimeUnit::Microsecond),
        PgType::Timestamp => DataType::Timestamp(TimeUnit::Microsecond, None),
        PgType::TimestampTz => DataType::Timestamp(TimeUnit::Microsecond, Some("+00:00".into())),
        PgType::Uuid => DataType::FixedSizeBinary(16),
        PgType::Bytea => DataType::LargeBinary,
        PgType::Numeric => match precision_and_scale(ty.typmod) {
            Some((precision @ ..38, scale @ 0..)) if scale <= precision => {
                DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale as i8)
            }
            _ => DataType::Binary,
        },
        base if base.is_integer() || base.is_oid() => DataType::Int64,
        base if base.is_string() => DataType::Utf8,
        _ => DataType::Binary,
    }
}

/// Whether Arrow orders the values of `ty` as PostgreSQL does.
pub fn has_exact_order(ty: &Type) -> bool {
    ty.base != PgType::Bpchar && !matches!(data_type(ty), DataType::Binary | DataType::Float32 | DataType::Float64)
}

/// Whether equal values of `ty` are identical in Arrow, so that DataFusion can group by them.
pub fn has_exact_equality(ty: &Type) -> bool {
    has_exact_order(ty) || (ty.base == PgType::Bpchar && ty.typmod >= 0)
}

/// Whether Arrow's comparison operators give PostgreSQL's results for operands of these types.
pub fn compares_exactly(left: &Type, right: &Type) -> bool {
    has_exact_order(left) && has_exact_order(right) && data_type(left) == data_type(right)
}

/// The digits of `value` in a `Decimal128` of this scale. `None` if it has another scale or does not fit.
pub fn to_decimal(value: &Numeric, scale: i8) -> Option<i128> {
    match value {
        Numeric::NaN => Some(DECIMAL_NAN),
        Numeric::Finite { unscaled, scale: own } if *own == scale as u32 => {
            i128::try_from(unscaled).ok().filter(|digits| digits.unsigned_abs() < DECIMAL_NAN.unsigned_abs())
        }
        _ => None,
    }
}

/// The inverse of [`to_decimal`].
pub fn from_decimal(digits: i128, scale: i8) -> Numeric {
    if digits == DECIMAL_NAN { Numeric::NaN } else { Numeric::new(digits, scale as u32) }
}

/// `value` as a scalar of [`data_type`]. `None` if it is not a value of `ty`.
pub fn to_scalar(value: &Datum, ty: &Type) -> Option<ScalarValue> {
    Some(match (data_type(ty), value) {
        (data_type, Datum::Null) => ScalarValue::try_new_null(&data_type).ok()?,
        (DataType::Boolean, Datum::Bool(value)) => (*value).into(),
        (DataType::Int64, _) => value.as_i64()?.into(),
        (DataType::Float32, Datum::Float4(value)) => if value.is_nan() { f32::NAN } else { *value }.into(),
        (DataType::Float64, Datum::Float8(value)) => if value.is_nan() { f64::NAN } else { *value }.into(),
        (DataType::Date32, Datum::Date(days)) => ScalarValue::Date32(Some(*days)),
        (DataType::Time64(_), Datum::Time(micros)) => ScalarValue::Time64Microsecond(Some(*micros)),
        (DataType::Timestamp(_, zone), Datum::Timestamp(micros) | Datum::TimestampTz(micros)) => {
            ScalarValue::TimestampMicrosecond(Some(*micros), zone)
        }
        (DataType::Decimal128(precision, scale), Datum::Numeric(value)) => {
            ScalarValue::Decimal128(Some(to_decimal(value, scale)?), precision, scale)
        }
        (DataType::Utf8, _) => value.as_str()?.into(),
        (DataType::FixedSizeBinary(size), Datum::Uuid(bytes)) => ScalarValue::FixedSizeBinary(size, Some(bytes.into())),
        (DataType::LargeBinary, Datum::Bytea(bytes)) => ScalarValue::LargeBinary(Some(bytes.clone())),
        (DataType::Binary, _) => {
            let mut bytes = Vec::new();
            pack(&mut bytes, value);
            ScalarValue::Binary(Some(bytes))
        }
        _ => return None,
    })
}

/// The inverse of [`to_scalar`].
///
/// # Errors
/// An internal error if `scalar` cannot hold a value of `ty`.
pub fn from_scalar(scalar: &ScalarValue, ty: &Type) -> Result<Datum, SqlError> {
    Ok(match scalar {
        _ if scalar.is_null() => Datum::Null,
        ScalarValue::Boolean(Some(value)) => Datum::Bool(*value),
        ScalarValue::Int64(Some(value))
        | ScalarValue::Time64Microsecond(Some(value))
        | ScalarValue::TimestampMicrosecond(Some(value), _) => integer_datum(*value, ty.base)?,
        ScalarValue::Float32(Some(value)) => Datum::Float4(*value),
        ScalarValue::Float64(Some(value)) => Datum::Float8(*value),
        ScalarValue::Date32(Some(days)) => Datum::Date(*days),
        ScalarValue::Decimal128(Some(digits), _, scale) => Datum::Numeric(from_decimal(*digits, *scale)),
        ScalarValue::Utf8(Some(text)) if ty.base == PgType::Bpchar => Datum::bpchar(text.clone(), -1),
        ScalarValue::Utf8(Some(text)) => Datum::Text(text.clone()),
        ScalarValue::FixedSizeBinary(_, Some(bytes)) => Datum::Uuid(bytes[..].try_into().map_err(SqlError::internal)?),
        ScalarValue::LargeBinary(Some(bytes)) => Datum::Bytea(bytes.clone()),
        ScalarValue::Binary(Some(bytes)) => unpack(&mut &bytes[..])?,
        _ => return Err(SqlError::internal(format!("no SQL type corresponds to {}", scalar.data_type()))),
    })
}
