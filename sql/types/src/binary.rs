//! Values in PostgreSQL's binary format (`typsend`, `typreceive`). Integers are big-endian; dates and timestamps count from 2000-01-01.

mod range;
mod user;

use sql_error::{SqlError, checkpoint};

use super::datetime::{
    MAX_DATE, MIN_DATE, POSTGRES_EPOCH_DAYS, POSTGRES_EPOCH_MICROS, round_micros, round_timestamp, timestamp,
};
use super::input::{fixed, insufficient, invalid, take_word};
use super::interval::{DAY, Qualifier};
use super::text::{char_byte, char_text, fit_string};
use super::{
    ArrayValue, Datum, Dimension, Encoding, Interval, Network, Numeric, PgType, Special, TypeSettings, UserKind, bits,
    json, padding, parse_text,
};

/// Reads a value in binary format, applying the modifier (-1 for none).
pub fn decode_binary(bytes: &[u8], ty: PgType, typmod: i32, settings: &TypeSettings) -> Result<Datum, SqlError> {
    checkpoint::work(size_of::<Datum>() + bytes.len());
    let encoding = settings.style.encoding;
    Ok(match ty {
        PgType::Bool => Datum::Bool(fixed::<1>(bytes)?[0] != 0),
        PgType::Int2 => Datum::Int2(i16::from_be_bytes(fixed(bytes)?)),
        PgType::Int4 => Datum::Int4(i32::from_be_bytes(fixed(bytes)?)),
        PgType::Int8 => Datum::Int8(i64::from_be_bytes(fixed(bytes)?)),
        PgType::Float4 => Datum::Float4(f32::from_be_bytes(fixed(bytes)?)),
        PgType::Float8 => Datum::Float8(f64::from_be_bytes(fixed(bytes)?)),
        PgType::Numeric => Datum::Numeric(Numeric::decode_binary(bytes)?.with_typmod(typmod)?),
        PgType::Text | PgType::Unknown => Datum::Text(encoding.decode(bytes)?.into_owned()),
        PgType::QChar => Datum::Text(char_text(fixed::<1>(bytes)?[0])),
        PgType::Name => Datum::Text(super::text::truncate_name(&encoding.decode(bytes)?).to_owned()),
        PgType::Varchar | PgType::Bpchar => fit_string(&encoding.decode(bytes)?, ty, typmod, false)?,
        PgType::Bytea => Datum::Bytea(bytes.to_vec()),
        PgType::Date => Datum::Date(match i32::from_be_bytes(fixed(bytes)?) {
            infinite @ (i32::MAX | i32::MIN) => infinite,
            days => days
                .checked_add(POSTGRES_EPOCH_DAYS)
                .filter(|days| (MIN_DATE..=MAX_DATE).contains(days))
                .ok_or_else(|| SqlError::new("22008", "date out of range"))?,
        }),
        PgType::Time => match i64::from_be_bytes(fixed(bytes)?) {
            micros @ 0..=DAY => Datum::Time(round_micros(micros, typmod)),
            _ => return Err(SqlError::new("22008", "time out of range")),
        },
        PgType::Timestamp => Datum::Timestamp(from_postgres_epoch(i64::from_be_bytes(fixed(bytes)?), typmod)?),
        PgType::TimestampTz => Datum::TimestampTz(from_postgres_epoch(i64::from_be_bytes(fixed(bytes)?), typmod)?),
        PgType::Interval => Datum::Interval(Qualifier::of_typmod(typmod).apply(decode_interval(fixed(bytes)?)?)?),
        PgType::Uuid => Datum::Uuid(fixed(bytes)?),
        PgType::Inet | PgType::Cidr => Datum::Network(Network::from_bytes(bytes, ty)?),
        PgType::Bit | PgType::Varbit => bits::fit(bits::from_bytes(bytes)?, ty, typmod, false)?,
        ty if ty.is_special() => Special::receive(bytes, ty, typmod, settings)?.into(),
        PgType::Json => {
            let text = &*encoding.decode(bytes)?;
            json::validate(text)?;
            Datum::Json(text.to_owned())
        }
        PgType::Jsonb => match bytes.split_first() {
            Some((1, text)) => Datum::Jsonb(encoding.decode(text)?.parse()?),
            Some((version, _)) => {
                return Err(SqlError::new("XX000", format!("unsupported jsonb version number {version}")));
            }
            None => return Err(insufficient()),
        },
        PgType::Void => Datum::Text(String::new()),
        ty if ty.has_no_values() => return Err(SqlError::unsupported(format!("a value of type {ty}"))),
        PgType::User(..) => user::decode(bytes, ty, settings)?,
        PgType::UserArray(kind @ UserKind::Domain, oid) => {
            let mut value = decode_array(bytes, ty, PgType::User(kind, oid), -1, settings)?;
            if let Datum::Array(array) = &mut value {
                array.element = settings.user_types.resolve(&array.element.into())?.base;
            }
            value
        }
        ty if ty.is_oid() => Datum::Oid(u32::from_be_bytes(fixed(bytes)?)),
        ty if ty.range().is_some() => range::decode(bytes, ty, settings)?,
        ty => match ty.element() {
            Some(element) => decode_array(bytes, ty, element, typmod, settings)?,
            None => return Err(SqlError::unsupported(format!("binary input of type {}", ty.typname()))),
        },
    })
}

fn decode_interval(bytes: [u8; 16]) -> Result<Interval, SqlError> {
    Ok(Interval {
        micros: i64::from_be_bytes(fixed(&bytes[..8])?),
        days: i32::from_be_bytes(fixed(&bytes[8..12])?),
        months: i32::from_be_bytes(fixed(&bytes[12..])?),
    })
}

fn from_postgres_epoch(micros: i64, typmod: i32) -> Result<i64, SqlError> {
    match micros {
        i64::MAX | i64::MIN => Ok(micros),
        micros => timestamp(i64::from(POSTGRES_EPOCH_DAYS), micros).map(|at| round_timestamp(at, typmod)),
    }
}

fn to_postgres_epoch(micros: i64) -> i64 {
    match micros {
        i64::MAX | i64::MIN => micros,
        micros => micros.saturating_sub(POSTGRES_EPOCH_MICROS),
    }
}

/// Appends a value that is not NULL in binary format, without a length prefix.
///
/// A value of another variant than `ty` stores is 22P03: a bug above.
pub fn encode_binary(
    datum: &Datum,
    ty: PgType,
    typmod: i32,
    encoding: Encoding,
    out: &mut Vec<u8>,
) -> Result<(), SqlError> {
    checkpoint::step();
    match datum {
        Datum::Null => return Err(SqlError::internal("NULL has no binary format")),
        Datum::Bool(value) => out.push(u8::from(*value)),
        Datum::Int2(value) => out.extend_from_slice(&value.to_be_bytes()),
        Datum::Int4(value) => out.extend_from_slice(&value.to_be_bytes()),
        Datum::Int8(value) => out.extend_from_slice(&value.to_be_bytes()),
        Datum::Float4(value) => out.extend_from_slice(&value.to_be_bytes()),
        Datum::Float8(value) => out.extend_from_slice(&value.to_be_bytes()),
        Datum::Numeric(value) => value.encode_binary(out),
        Datum::Record(record) => user::encode_record(record, encoding, out)?,
        Datum::Enum(value) => out.extend_from_slice(&encoding.encode(&value.label)?),
        Datum::Text(value) if ty == PgType::Bpchar => {
            out.extend_from_slice(&encoding.encode(value)?);
            out.resize(out.len() + padding(value, typmod), b' ');
        }
        Datum::Text(value) if ty == PgType::QChar => out.push(char_byte(value)),
        Datum::Text(value) | Datum::Padded(value) | Datum::Json(value) => {
            out.extend_from_slice(&encoding.encode(value)?)
        }
        Datum::Bytea(value) => out.extend_from_slice(value),
        Datum::Date(days @ (i32::MAX | i32::MIN)) => out.extend_from_slice(&days.to_be_bytes()),
        Datum::Date(days) => out.extend_from_slice(&(days.saturating_sub(POSTGRES_EPOCH_DAYS)).to_be_bytes()),
        Datum::Time(micros) => out.extend_from_slice(&micros.to_be_bytes()),
        Datum::Timestamp(micros) | Datum::TimestampTz(micros) => {
            out.extend_from_slice(&to_postgres_epoch(*micros).to_be_bytes());
        }
        Datum::Interval(value) => {
            out.extend_from_slice(&value.micros.to_be_bytes());
            out.extend_from_slice(&value.days.to_be_bytes());
            out.extend_from_slice(&value.months.to_be_bytes());
        }
        Datum::Uuid(bytes) => out.extend_from_slice(bytes),
        Datum::Network(value) => out.extend(value.to_bytes()),
        Datum::Bits(value) => out.extend(bits::to_bytes(value)),
        Datum::Special(value) => out.extend(value.send(encoding)?),
        Datum::Jsonb(value) => {
            out.push(1);
            out.extend_from_slice(&encoding.encode(&value.root().to_text())?);
        }
        Datum::Oid(oid) => out.extend_from_slice(&oid.to_be_bytes()),
        Datum::Array(array) => encode_array(array, ty, typmod, encoding, out)?,
        Datum::Range(value) => range::encode(value, encoding, out)?,
    }
    Ok(())
}

/// ```text
///   int32 dimensions | int32 has NULLs | int32 element OID | per dimension: int32 length, int32 lower bound
///   per element: int32 length (-1 for NULL), bytes
/// ```
fn encode_array(
    array: &ArrayValue,
    ty: PgType,
    typmod: i32,
    encoding: Encoding,
    out: &mut Vec<u8>,
) -> Result<(), SqlError> {
    let element = ty.element().unwrap_or(array.element);
    let dimensions = match array.dimensions() {
        none if none.is_empty() && ty.is_vector() => vec![Dimension { lower: 0, length: 0 }].into(),
        dimensions => dimensions,
    };
    let has_nulls = i32::from(array.values.iter().any(Datum::is_null));
    out.extend_from_slice(&(dimensions.len() as i32).to_be_bytes());
    out.extend_from_slice(&has_nulls.to_be_bytes());
    out.extend_from_slice(&element.oid().to_be_bytes());
    out.extend(dimensions.iter().flat_map(|one| [one.length, one.lower]).flat_map(i32::to_be_bytes));
    for value in &array.values {
        if value.is_null() {
            out.extend_from_slice(&(-1i32).to_be_bytes());
            continue;
        }
        let at = out.len();
        out.extend_from_slice(&[0; 4]);
        encode_binary(value, array.element, typmod, encoding, out)?;
        let length = (out.len() - at - 4) as i32;
        out[at..at + 4].copy_from_slice(&length.to_be_bytes());
    }
    Ok(())
}

fn decode_array(
    mut bytes: &[u8],
    ty: PgType,
    element: PgType,
    typmod: i32,
    settings: &TypeSettings,
) -> Result<Datum, SqlError> {
    let input = &mut bytes;
    let (count, flags, oid) = (take_word(input)?, take_word(input)?, take_word(input)? as u32);
    let count = usize::try_from(count).map_err(|_| invalid(format!("invalid number of dimensions: {count}")))?;
    Dimension::check_count(count)?;
    if !matches!(flags, 0 | 1) {
        return Err(invalid("invalid array flags"));
    }
    if oid != element.oid() && PgType::from_oid(oid).is_none_or(|found| !found.is_string() || !element.is_string()) {
        return Err(SqlError::new("42804", "wrong element type"));
    }
    let dimensions = (0..count).map(|_| Ok(Dimension { length: take_word(input)?, lower: take_word(input)? }));
    let dimensions = dimensions.collect::<Result<Vec<_>, SqlError>>()?;
    let length = Dimension::count_elements(&dimensions)?;
    let capacity = length.min(input.len() / 4);
    checkpoint::allocate(capacity * size_of::<Datum>());
    let mut values = Vec::with_capacity(capacity);
    for _ in 0..length {
        values.push(match take_word(input)? {
            -1 => Datum::Null,
            size => {
                let bytes = usize::try_from(size).ok().and_then(|size| input.split_off(..size));
                decode_binary(
                    bytes.ok_or_else(|| invalid("insufficient data left in message"))?,
                    element,
                    typmod,
                    settings,
                )?
            }
        });
    }
    fixed::<0>(input)?;
    if ty.is_vector() && (!matches!(dimensions[..], [Dimension { lower: 0, .. }]) || values.contains(&Datum::Null)) {
        return Err(invalid(format!("invalid {ty} data")));
    }
    Datum::shaped_array(element, values, &dimensions)
}

/// A parameter as it comes from a client: by its format code, 0 for text and 1 for binary.
pub fn decode(bytes: &[u8], binary: bool, ty: PgType, typmod: i32, settings: &TypeSettings) -> Result<Datum, SqlError> {
    if binary {
        decode_binary(bytes, ty, typmod, settings)
    } else {
        parse_text(&settings.style.encoding.decode(bytes)?, ty, typmod, settings)
    }
}

#[cfg(test)]
mod tests;
