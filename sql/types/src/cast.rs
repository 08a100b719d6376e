//! Casts between types: which there are, where they apply, what they do.
//!
//! | from → to | context |
//! |---|---|
//! | narrower number → wider, int → float | implicit |
//! | wider number → narrower | assignment |
//! | anything → text, varchar, bpchar | assignment (implicit among strings) |
//! | strings → anything | explicit, through the text format |
//! | date → timestamp → timestamptz | implicit; back by assignment |
//! | int → oid, regclass | implicit |
//! | range → multirange | explicit |
//! | cidr → inet | implicit; back by assignment |
//! | bit ↔ bit varying | implicit |
//! | bit ↔ int4, int8; bytea ↔ integers | explicit |
//! | to and from the types of [`crate::special`] | as their methods say |
//!
//! A literal of no type yet (`unknown`) becomes anything implicitly.
//!
//! Sources: `pg_cast` of PostgreSQL 15.

mod record;
mod special;

use sql_error::{SqlError, checkpoint};

use super::arithmetic::narrow;
use super::datetime::{
    date_to_timestamp, is_infinite, local_to_utc, round_micros, round_timestamp, split, timestamp_to_date, utc_to_local,
};
use super::float::{parse_f32, parse_f64};
use super::interval::Qualifier;
use super::text::{char_byte, char_text, fit_string, truncate_name};
use super::{
    CastContext, Datum, Interval, JsonKind, Jsonb, Numeric, PgType, Special, TypeSettings, UserKind, bits, format_type,
    parse_text, to_text,
};

/// The rank of a number type: wider is higher.
fn number_rank(ty: PgType) -> Option<u8> {
    Some(match ty {
        PgType::Int2 => 0,
        PgType::Int4 => 1,
        PgType::Int8 => 2,
        PgType::Numeric => 3,
        PgType::Float4 => 4,
        PgType::Float8 => 5,
        _ => return None,
    })
}

/// The least context in which a value of `from` becomes one of `to`; none if there is no such cast.
pub fn cast_context(from: PgType, to: PgType) -> Option<CastContext> {
    use CastContext::{Assignment, Explicit, Implicit};
    if from == to || from == PgType::Unknown {
        return Some(Implicit);
    }
    if let (Some(a), Some(b)) = (number_rank(from), number_rank(to)) {
        return Some(if a < b { Implicit } else { Assignment });
    }
    if let (Some(a), Some(b)) = (from.element(), to.element()) {
        return cast_context(a, b).filter(|_| !to.is_vector());
    }
    match (from, to) {
        _ if let Some(context) = special::context(from, to) => Some(context),
        (PgType::Name, PgType::Text) | (PgType::Text | PgType::Varchar | PgType::Bpchar, PgType::Name) => {
            Some(Implicit)
        }
        (a, PgType::Text | PgType::Varchar | PgType::Bpchar) if a.is_string() => {
            Some(if a == PgType::QChar && to != PgType::Text || a == PgType::Name { Assignment } else { Implicit })
        }
        (a, PgType::QChar) if a.is_string() => Some(Assignment),
        (PgType::Int4, PgType::Bool) | (PgType::Bool, PgType::Int4) => Some(Explicit),
        (a, PgType::Bytea) | (PgType::Bytea, a) if a.is_integer() => Some(Explicit),
        (PgType::Int4, PgType::QChar) | (PgType::QChar, PgType::Int4) => Some(Explicit),
        (a, b) if a.is_oid() && b.is_oid() => Some(Implicit),
        (a, b) if a.is_integer() && b.is_oid() => Some(Implicit),
        (a, PgType::Int4 | PgType::Int8) if a.is_oid() => Some(Assignment),
        (PgType::Text | PgType::Varchar, PgType::Regclass) => Some(Implicit),
        (PgType::Date, PgType::Timestamp | PgType::TimestampTz) | (PgType::Timestamp, PgType::TimestampTz) => {
            Some(Implicit)
        }
        (PgType::Time, PgType::Interval) => Some(Implicit),
        (PgType::Cidr, PgType::Inet) | (PgType::Bit, PgType::Varbit) | (PgType::Varbit, PgType::Bit) => Some(Implicit),
        (PgType::Inet, PgType::Cidr) => Some(Assignment),
        (PgType::Bit, PgType::Int4 | PgType::Int8) | (PgType::Int4 | PgType::Int8, PgType::Bit) => Some(Explicit),
        (PgType::Timestamp | PgType::TimestampTz, PgType::Date | PgType::Time)
        | (PgType::TimestampTz, PgType::Timestamp)
        | (PgType::Interval, PgType::Time)
        | (PgType::Json, PgType::Jsonb)
        | (PgType::Jsonb, PgType::Json) => Some(Assignment),
        (PgType::Jsonb, PgType::Bool) => Some(Explicit),
        (PgType::Jsonb, b) if b.is_number() => Some(Explicit),
        (a, b) if a.multirange() == Some(b) => Some(Explicit),
        (PgType::User(UserKind::Composite, _), PgType::Record) => Some(Implicit),
        (PgType::Record, PgType::User(UserKind::Composite, _)) => Some(Assignment),
        // PostgreSQL lacks this cast, but whole rows had the type `record` in earlier releases.
        (a, b) if a.relation().is_some() && b.is_row() => Some(Assignment),
        (_, PgType::Void | PgType::Record) => None,
        (_, b) if b.is_string() => Some(Assignment),
        (a, _) if a.is_string() => Some(Explicit),
        _ => None,
    }
}

/// Casts a value to a type and its modifier (-1 for none). With `Explicit`, strings too long for the modifier are cut;
/// otherwise that is 22001. A cast that the context does not allow is 42804 (assignment) or 42846; a value that does not fit is 22003.
pub fn cast(
    datum: Datum,
    from: PgType,
    to: PgType,
    typmod: i32,
    context: CastContext,
    settings: &TypeSettings,
) -> Result<Datum, SqlError> {
    match cast_context(from, to) {
        Some(least) if least <= context => {}
        Some(_) if context == CastContext::Assignment => {
            let (to, from) = (format_type(to, -1), format_type(from, -1));
            return Err(SqlError::new("42804", format!("expression is of type {from}, but {to} is expected"))
                .hint("You will need to rewrite or cast the expression."));
        }
        _ => {
            let (to, from) = (format_type(to, -1), format_type(from, -1));
            return Err(SqlError::new("42846", format!("cannot cast type {from} to {to}")));
        }
    }
    convert(datum, from, to, typmod, context == CastContext::Explicit, settings)
}

/// The conversion itself, whatever the context.
fn convert(
    datum: Datum,
    from: PgType,
    to: PgType,
    typmod: i32,
    cut: bool,
    settings: &TypeSettings,
) -> Result<Datum, SqlError> {
    if datum.is_null() || (from == to && typmod < 0) {
        return Ok(datum);
    }
    if let (Datum::Array(array), Some(element)) = (&datum, to.element()) {
        return array.map(element, |value| convert(value.clone(), array.element, element, typmod, cut, settings));
    }
    if to.is_string() {
        return to_string(datum, from, to, typmod, cut, settings);
    }
    if (from.is_special() || to.is_special()) && !from.is_string() {
        return special::convert(datum, from, to, typmod, cut, settings);
    }
    if matches!(&datum, Datum::Jsonb(value) if value.root().kind() == JsonKind::Null)
        && (to == PgType::Bool || number_rank(to).is_some())
    {
        return Ok(Datum::Null);
    }
    if number_rank(to).is_some() && !from.is_string() {
        return to_number(&datum, from, to, typmod);
    }
    match (&datum, to) {
        (Datum::Text(text), PgType::Int4) if from == PgType::QChar => Ok(Datum::Int4(i32::from(char_byte(text) as i8))),
        // Only a literal is read in the light of the type's fields.
        (Datum::Text(text) | Datum::Padded(text), PgType::Interval) if from != PgType::Unknown => {
            Qualifier::of_typmod(typmod)
                .apply(super::interval::parse(text, -1, settings.style.intervals)?)
                .map(Datum::Interval)
        }
        (Datum::Text(text), PgType::Bit | PgType::Varbit) => bits::fit(bits::parse(text)?, to, typmod, cut),
        (Datum::Padded(text), to) if to.category() == 'S' => parse_text(text.trim_end_matches(' '), to, -1, settings),
        (Datum::Text(text) | Datum::Padded(text), to) => parse_text(text, to, typmod, settings),
        (Datum::Record(row), PgType::User(..)) => record::cast_record(row, to, cut, settings),
        (Datum::Network(network), to) => Ok(Datum::Network(network.cast(to))),
        (Datum::Bits(value), to) => bits::fit(value.clone(), to, typmod, cut),
        (number, PgType::Bit) => {
            checkpoint::allocate(typmod.max(1) as usize);
            Ok(Datum::Bits(bits::of_integer(number.as_i64().unwrap_or(0), typmod.max(1) as usize).collect()))
        }
        (Datum::Int2(value), PgType::Bytea) => Ok(Datum::Bytea(value.to_be_bytes().into())),
        (Datum::Int4(value), PgType::Bytea) => Ok(Datum::Bytea(value.to_be_bytes().into())),
        (Datum::Int8(value), PgType::Bytea) => Ok(Datum::Bytea(value.to_be_bytes().into())),
        (Datum::Int4(value), PgType::Bool) => Ok(Datum::Bool(*value != 0)),
        (Datum::Jsonb(value), PgType::Bool) => {
            value.root().as_bool().map(Datum::Bool).ok_or_else(|| cannot_cast_jsonb(value, "boolean"))
        }
        (Datum::Json(text), PgType::Jsonb) => text.parse().map(Datum::Jsonb),
        (Datum::Jsonb(value), PgType::Json) => Ok(Datum::Json(value.root().to_text())),
        (Datum::Range(range), to) => Ok(Datum::range(to, range.spans.clone())),
        (Datum::Oid(_), to) if to.is_oid() => Ok(datum),
        (number, to) if to.is_oid() => {
            let value = number.as_i64().unwrap_or(-1);
            let fits = (0..1 << 32).contains(&value) || from != PgType::Int8;
            if fits { Ok(Datum::Oid(value as u32)) } else { Err(SqlError::new("22003", "OID out of range")) }
        }
        _ => to_moment(&datum, to, typmod, settings).unwrap_or(Ok(datum)),
    }
}

fn to_string(
    datum: Datum,
    from: PgType,
    to: PgType,
    typmod: i32,
    cut: bool,
    settings: &TypeSettings,
) -> Result<Datum, SqlError> {
    let text = match datum {
        Datum::Padded(text) if matches!(to, PgType::Bpchar | PgType::QChar) => text,
        Datum::Padded(text) => text.trim_end_matches(' ').to_owned(),
        Datum::Text(text) => text,
        // A cast writes true and false in full; the text format has t and f.
        Datum::Bool(value) if to != PgType::Name => value.to_string(),
        // A cast writes the length of every prefix; the text format leaves out that of a single host.
        Datum::Network(network) if to != PgType::Name => network.in_full(),
        // A cast keeps the declaration that the text format may leave out.
        _ if let Some(Special::Xml(text)) = datum.as_special() => text.clone(),
        Datum::Int4(code) if to == PgType::QChar => {
            char_text(i8::try_from(code).map_err(|_| SqlError::new("22003", "\"char\" out of range"))? as u8)
        }
        other => to_text(&other, from, -1, settings),
    };
    Ok(match to {
        PgType::Varchar | PgType::Bpchar => fit_string(&text, to, typmod, cut)?,
        PgType::Name => truncate_name(&text).into(),
        PgType::QChar => Datum::Text(char_text(char_byte(&text))),
        _ => Datum::Text(text),
    })
}

fn cannot_cast_jsonb(value: &Jsonb, to: &str) -> SqlError {
    let kind = match value.root().kind() {
        JsonKind::Number => "numeric",
        other => other.name(),
    };
    SqlError::new("22023", format!("cannot cast jsonb {kind} to type {to}"))
}

fn to_number(datum: &Datum, from: PgType, to: PgType, typmod: i32) -> Result<Datum, SqlError> {
    let out_of_range = || SqlError::new("22003", format!("{} out of range", format_type(to, -1)));
    let parsed;
    let datum = match datum {
        Datum::Jsonb(value) => {
            parsed =
                Datum::Numeric(value.root().as_number().ok_or_else(|| cannot_cast_jsonb(value, &format_type(to, -1)))?);
            &parsed
        }
        Datum::Bool(value) => return Ok(Datum::Int4(i32::from(*value))),
        Datum::Bits(value) => {
            return match (to, value.len()) {
                (PgType::Int4, 0..=32) => Ok(Datum::Int4(bits::to_integer(value) as i32)),
                (PgType::Int8, 0..=64) => Ok(Datum::Int8(bits::to_integer(value))),
                _ => Err(out_of_range()),
            };
        }
        Datum::Bytea(bytes) => return integer_of_bytes(bytes, to).ok_or_else(out_of_range),
        Datum::Oid(oid) if to == PgType::Int4 => return Ok(Datum::Int4(*oid as i32)),
        other => other,
    };
    let mismatch =
        || SqlError::new("42846", format!("cannot cast type {} to {}", format_type(from, -1), format_type(to, -1)));
    match to {
        PgType::Int2 | PgType::Int4 | PgType::Int8 => {
            let whole = match datum {
                Datum::Numeric(value @ Numeric::Finite { .. }) => value.to_i64(),
                Datum::Numeric(value) => {
                    let what = if matches!(value, Numeric::NaN) { "NaN" } else { "infinity" };
                    return Err(SqlError::new("0A000", format!("cannot convert {what} to {}", format_type(to, -1))));
                }
                Datum::Float4(value) => float_to_integer(f64::from(*value)),
                Datum::Float8(value) => float_to_integer(*value),
                other => Some(other.as_i64().ok_or_else(mismatch)?),
            };
            let whole = whole.ok_or_else(out_of_range)?;
            match to {
                PgType::Int2 => i16::try_from(whole).map(Datum::Int2).map_err(|_| out_of_range()),
                PgType::Int4 => i32::try_from(whole).map(Datum::Int4).map_err(|_| out_of_range()),
                _ => Ok(Datum::Int8(whole)),
            }
        }
        // By way of their text, as PostgreSQL goes.
        PgType::Float8 if let Datum::Numeric(value @ Numeric::Finite { .. }) = datum => {
            parse_f64(&value.to_string()).map(Datum::Float8)
        }
        PgType::Float4 if let Datum::Numeric(value @ Numeric::Finite { .. }) = datum => {
            parse_f32(&value.to_string()).map(Datum::Float4)
        }
        PgType::Float4 | PgType::Float8 => {
            let value = match datum {
                Datum::Float4(value) => f64::from(*value),
                Datum::Float8(value) => *value,
                Datum::Numeric(value) => value.to_f64(),
                other => other.as_i64().ok_or_else(mismatch)? as f64,
            };
            match (to, datum) {
                (PgType::Float8, _) => Ok(Datum::Float8(value)),
                // By way of a double it would be rounded twice.
                (_, Datum::Int8(whole)) => Ok(Datum::Float4(*whole as f32)),
                _ => narrow(value).map(Datum::Float4),
            }
        }
        _ => {
            let value = match datum {
                Datum::Numeric(value) => value.clone(),
                Datum::Float4(value) => Numeric::from_f32(*value),
                Datum::Float8(value) => Numeric::from_f64(*value),
                other => Numeric::from(other.as_i64().ok_or_else(mismatch)?),
            };
            value.with_typmod(typmod).map(Datum::Numeric)
        }
    }
}

/// Reads big-endian bytes, padded with zeros on the left; none if there are too many.
fn integer_of_bytes(bytes: &[u8], to: PgType) -> Option<Datum> {
    let bits = || bytes.iter().fold(0_u64, |bits, byte| bits << 8 | u64::from(*byte));
    match (to, bytes.len()) {
        (PgType::Int2, ..=2) => Some(Datum::Int2(bits() as i16)),
        (PgType::Int4, ..=4) => Some(Datum::Int4(bits() as i32)),
        (PgType::Int8, ..=8) => Some(Datum::Int8(bits() as i64)),
        _ => None,
    }
}

/// Rounded half to even, as C's `rint`; none when it does not fit.
fn float_to_integer(value: f64) -> Option<i64> {
    let rounded = value.round_ties_even();
    (-9_223_372_036_854_775_808.0..9_223_372_036_854_775_808.0).contains(&rounded).then_some(rounded as i64)
}

/// Casts among dates, times, timestamps and intervals; none when this is no such cast.
fn to_moment(datum: &Datum, to: PgType, typmod: i32, settings: &TypeSettings) -> Option<Result<Datum, SqlError>> {
    let zone = &settings.timezone;
    let fit = |interval| Qualifier::of_typmod(typmod).apply(interval).map(Datum::Interval);
    Some(match (datum, to) {
        (Datum::Date(days), PgType::Timestamp) => date_to_timestamp(*days).map(Datum::Timestamp),
        (Datum::Date(days), PgType::TimestampTz) => {
            date_to_timestamp(*days).map(|micros| Datum::TimestampTz(local_to_utc(micros, zone)))
        }
        (Datum::Timestamp(micros), PgType::Timestamp) => Ok(Datum::Timestamp(round_timestamp(*micros, typmod))),
        (Datum::Timestamp(micros), PgType::TimestampTz) => {
            Ok(Datum::TimestampTz(round_timestamp(local_to_utc(*micros, zone), typmod)))
        }
        (Datum::TimestampTz(micros), PgType::TimestampTz) => Ok(Datum::TimestampTz(round_timestamp(*micros, typmod))),
        (Datum::TimestampTz(micros), PgType::Timestamp) => {
            Ok(Datum::Timestamp(round_timestamp(utc_to_local(*micros, zone), typmod)))
        }
        (Datum::Timestamp(micros), PgType::Date) => Ok(Datum::Date(timestamp_to_date(*micros))),
        (Datum::TimestampTz(micros), PgType::Date) => Ok(Datum::Date(timestamp_to_date(utc_to_local(*micros, zone)))),
        (Datum::Timestamp(micros) | Datum::TimestampTz(micros), PgType::Time) if is_infinite(*micros) => {
            Ok(Datum::Null)
        }
        (Datum::Timestamp(micros), PgType::Time) => Ok(Datum::Time(round_micros(split(*micros).1, typmod))),
        (Datum::TimestampTz(micros), PgType::Time) => {
            Ok(Datum::Time(round_micros(split(utc_to_local(*micros, zone)).1, typmod)))
        }
        (Datum::Time(micros), PgType::Interval) => fit(Interval::new(0, 0, *micros)),
        (Datum::Interval(interval), PgType::Interval) => fit(*interval),
        (Datum::Time(micros), PgType::Time) => Ok(Datum::Time(round_micros(*micros, typmod))),
        (Datum::Interval(interval), PgType::Time) if !interval.is_finite() => {
            Err(SqlError::new("22008", "cannot convert infinite interval to time"))
        }
        (Datum::Interval(interval), PgType::Time) => {
            Ok(Datum::Time(round_micros(interval.micros.rem_euclid(super::interval::DAY), typmod)))
        }
        _ => return None,
    })
}

/// The type that CASE, UNION and their like choose for values of these; text if all are unknown.
///
/// # Errors
/// The candidate, and a type that does not go with it.
pub fn common_type(types: impl Iterator<Item = PgType> + Clone) -> Result<PgType, (PgType, PgType)> {
    let casts = |from, to| cast_context(from, to) == Some(CastContext::Implicit);
    let mut known = types.filter(|ty| *ty != PgType::Unknown);
    let wider = |so_far: PgType, next| {
        if !so_far.is_preferred() && casts(so_far, next) && !casts(next, so_far) { next } else { so_far }
    };
    let common = known.clone().reduce(wider).unwrap_or(PgType::Text);
    let is_kin = |ty: PgType| ty.category() == common.category() || (ty.is_string() && common.is_string());
    let Some(other) = known.clone().find(|ty| !is_kin(*ty) || !casts(*ty, common)) else { return Ok(common) };

    // Rows of different relations match as records, which they were in earlier releases.
    let is_record = |ty: PgType| ty == PgType::Record || ty.relation().is_some();
    if known.clone().all(is_record) {
        Ok(PgType::Record)
    } else if known.all(|ty| ty.element().is_some_and(is_record)) {
        Ok(PgType::RecordArray)
    } else {
        Err((common, other))
    }
}

#[cfg(test)]
mod tests;
