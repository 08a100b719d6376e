//! Values in PostgreSQL's text format, and the dispatch to the types' own pages.

mod array;
mod range;
mod user;

use std::fmt::Write as _;

use sql_error::{SqlError, checkpoint};

use super::input::invalid_syntax;
use super::text_search::{configuration_name, configuration_oid};
use super::{
    Datum, Network, Numeric, PgType, Special, TypeSettings, UserKind, bits, bytea, datetime, decimal_notation, float,
    format_type, interval, json, padding,
};

/// Reads a value in text format, applying the modifier (-1 for none).
///
/// A string too long for its modifier is 22001 unless only blanks are too many; text that does not parse is 22P02, or 22007 and
/// 22008 for dates and times.
pub fn parse_text(text: &str, ty: PgType, typmod: i32, settings: &TypeSettings) -> Result<Datum, SqlError> {
    checkpoint::work(size_of::<Datum>() + text.len());
    match ty {
        PgType::Bool => parse_bool(text).map(Datum::Bool),
        PgType::Int2 => parse_integer(text, ty).map(|value: i16| Datum::Int2(value)),
        PgType::Int4 => parse_integer(text, ty).map(|value: i32| Datum::Int4(value)),
        PgType::Int8 => parse_integer(text, ty).map(|value: i64| Datum::Int8(value)),
        PgType::Float4 => float::parse_f32(text).map(Datum::Float4),
        PgType::Float8 => float::parse_f64(text).map(Datum::Float8),
        PgType::Numeric => parse_numeric(text)?.with_typmod(typmod).map(Datum::Numeric),
        PgType::Text | PgType::Unknown => Ok(Datum::Text(text.to_owned())),
        PgType::Varchar | PgType::Bpchar => fit_string(text, ty, typmod, false),
        PgType::Name => Ok(Datum::Text(truncate_name(text).to_owned())),
        PgType::QChar => Ok(Datum::Text(char_text(char_byte(text)))),
        PgType::Bytea => bytea::parse(text).map(Datum::Bytea),
        PgType::Date => datetime::parse_date(text, settings).map(Datum::Date),
        PgType::Time => datetime::parse_time(text, typmod, settings).map(Datum::Time),
        PgType::Timestamp => datetime::parse_timestamp(text, typmod, settings).map(Datum::Timestamp),
        PgType::TimestampTz => datetime::parse_timestamptz(text, typmod, settings).map(Datum::TimestampTz),
        PgType::Interval => interval::parse(text, typmod, settings.style.intervals).map(Datum::Interval),
        PgType::Uuid => parse_uuid(text).map(Datum::Uuid),
        PgType::Inet | PgType::Cidr => Network::parse(text, ty).map(Datum::Network),
        PgType::Bit | PgType::Varbit => bits::fit(bits::parse(text)?, ty, typmod, false),
        ty if ty.is_special() => Special::parse(text, ty, typmod, settings).map(Datum::from),
        PgType::Json => json::validate(text).map(|()| Datum::Json(text.to_owned())),
        PgType::Jsonb => text.parse().map(Datum::Jsonb),
        PgType::Int2Vector | PgType::OidVector => array::parse_vector(text, ty, settings),
        PgType::Void => Ok(Datum::Text(String::new())),
        ty if ty.has_no_values() => Err(SqlError::unsupported(format!("a value of type {ty}"))),
        PgType::Record => Err(SqlError::unsupported("input of anonymous composite types")),
        ty if let Some(subtype) = ty.subtype() => range::parse(text, ty, subtype, settings),
        PgType::User(..) | PgType::UserArray(UserKind::Domain, _) => user::parse(text, ty, settings),
        ty if ty.is_oid() => parse_oid(text, ty, settings).map(Datum::Oid),
        ty => {
            let element =
                ty.element().ok_or_else(|| SqlError::unsupported(format!("input of type {}", ty.typname())))?;
            array::parse(text, element, typmod, settings)
        }
    }
}

/// Appends the text format of a value that is not NULL.
///
/// A value of another variant than `ty` stores prints as its own type would.
pub fn format_text(datum: &Datum, ty: PgType, typmod: i32, settings: &TypeSettings, out: &mut String) {
    checkpoint::allocate(datum.as_str().map_or(0, str::len));
    let style = settings.style;
    // Writing to a String cannot fail.
    let _ = match datum {
        Datum::Null => Ok(()),
        Datum::Bool(value) => out.write_str(if *value { "t" } else { "f" }),
        Datum::Int2(value) => out.write_str(itoa::Buffer::new().format(*value)),
        Datum::Int4(value) => out.write_str(itoa::Buffer::new().format(*value)),
        Datum::Int8(value) => out.write_str(itoa::Buffer::new().format(*value)),
        Datum::Float4(value) => out.write_str(&float::format_f32(*value, style.float_digits_less)),
        Datum::Float8(value) => out.write_str(&float::format_f64(*value, style.float_digits_less)),
        Datum::Numeric(value) => write!(out, "{value}"),
        Datum::Text(value) | Datum::Padded(value) => {
            out.push_str(value);
            // Index keys and older statistics hold values without their padding.
            if ty == PgType::Bpchar {
                out.extend(std::iter::repeat_n(' ', padding(value, typmod)));
            }
            Ok(())
        }
        Datum::Bytea(value) if style.escapes_bytea => out.write_str(&bytea::escaped(value)),
        Datum::Bytea(value) => {
            bytea::format(value, out);
            Ok(())
        }
        Datum::Date(days) => out.write_str(&datetime::format_date(*days, style)),
        Datum::Time(micros) => out.write_str(&datetime::format_time(*micros)),
        Datum::Timestamp(micros) => out.write_str(&datetime::format_timestamp(*micros, None, style)),
        Datum::TimestampTz(micros) => {
            out.write_str(&datetime::format_timestamp(*micros, Some(&settings.timezone), style))
        }
        Datum::Interval(value) => out.write_str(&value.in_style(style.intervals)),
        Datum::Uuid(bytes) => write!(out, "{}", uuid::Uuid::from_bytes(*bytes).hyphenated()),
        Datum::Network(value) => write!(out, "{value}"),
        Datum::Bits(bits) => {
            checkpoint::each(bits.iter()).try_for_each(|bit| out.write_char(if *bit { '1' } else { '0' }))
        }
        Datum::Special(value) => out.write_str(&value.to_text(style)),
        Datum::Json(value) => out.write_str(value),
        Datum::Jsonb(value) => {
            value.root().write(out);
            Ok(())
        }
        Datum::Array(value) => {
            array::format(value, user::without_domain(ty, datum), typmod, settings, out);
            Ok(())
        }
        Datum::Range(value) => {
            range::format(value, settings, out);
            Ok(())
        }
        Datum::Record(record) => {
            user::format_record(record, settings, out);
            Ok(())
        }
        Datum::Enum(value) => out.write_str(&value.label),
        Datum::Oid(oid) => out.write_str(&format_oid(*oid, ty, settings)),
    };
}

/// The text format of a value that is not NULL.
pub fn to_text(datum: &Datum, ty: PgType, typmod: i32, settings: &TypeSettings) -> String {
    let mut out = String::new();
    format_text(datum, ty, typmod, settings, &mut out);
    out
}

/// A string as a value of `varchar(n)` or `char(n)`. One that is too long is truncated if `cut` is set, as in an explicit
/// cast, or if only blanks are lost.
pub fn fit_string(mut text: &str, ty: PgType, typmod: i32, cut: bool) -> Result<Datum, SqlError> {
    let limit = if typmod >= 4 { typmod as usize - 4 } else { usize::MAX };
    if text.len() > limit
        && let Some((end, _)) = text.char_indices().nth(limit)
    {
        if !cut && text[end..].bytes().any(|byte| byte != b' ') {
            let name = format_type(ty, typmod);
            return Err(SqlError::new("22001", format!("value too long for type {name}")));
        }
        text = &text[..end];
    }

    Ok(if ty == PgType::Bpchar { Datum::bpchar(text.to_owned(), typmod) } else { text.into() })
}

/// The one byte of a `"char"`: the first of a text, or the one that it spells in octal; zero of the empty text.
pub fn char_byte(text: &str) -> u8 {
    match *text.as_bytes() {
        [b'\\', high @ b'0'..=b'7', middle @ b'0'..=b'7', low @ b'0'..=b'7'] => {
            (high & 7) << 6 | (middle & 7) << 3 | low & 7
        }
        [first, ..] => first,
        [] => 0,
    }
}

/// The text of a `"char"`, which is also how it is held.
pub fn char_text(byte: u8) -> String {
    match byte {
        0 => String::new(),
        0x80.. => format!("\\{byte:03o}"),
        _ => char::from(byte).to_string(),
    }
}

/// At most 63 bytes, at a character's end, as `name` keeps.
pub fn truncate_name(text: &str) -> &str {
    let mut end = text.len().min(63);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}

fn parse_bool(text: &str) -> Result<bool, SqlError> {
    let word = text.trim().to_ascii_lowercase();
    let prefix = |whole: &str, at_least: usize| word.len() >= at_least && whole.starts_with(word.as_str());
    if prefix("true", 1) || prefix("yes", 1) || word == "on" || word == "1" {
        Ok(true)
    } else if prefix("false", 1) || prefix("no", 1) || prefix("off", 2) || word == "0" {
        Ok(false)
    } else {
        Err(invalid_syntax("boolean", text))
    }
}

fn parse_integer<T: TryFrom<i64>>(text: &str, ty: PgType) -> Result<T, SqlError> {
    let name = || format_type(ty, -1);
    let is_decimal = |number: &str| {
        let digits = number.strip_prefix(['-', '+']).unwrap_or(number);
        !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())
    };

    let rewritten;
    let mut trimmed = text.trim_ascii();
    if !is_decimal(trimmed) {
        rewritten = decimal_notation(text).filter(|number| is_decimal(number));
        trimmed = rewritten.as_deref().ok_or_else(|| invalid_syntax(&name(), text))?;
    }
    let value = trimmed.parse::<i64>().ok().and_then(|value| T::try_from(value).ok());
    value.ok_or_else(|| SqlError::new("22003", format!("value \"{text}\" is out of range for type {}", name())))
}

fn parse_numeric(text: &str) -> Result<Numeric, SqlError> {
    text.parse().or_else(|error: SqlError| match decimal_notation(text).map(|number| number.parse::<Numeric>()) {
        Some(Err(other)) if other.code == error.code => Err(error),
        rewritten => rewritten.unwrap_or(Err(error)),
    })
}

fn parse_uuid(text: &str) -> Result<[u8; 16], SqlError> {
    let bare = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or(text);
    let mut digits = Vec::with_capacity(32);
    for (index, byte) in bare.bytes().enumerate() {
        match byte {
            // Hyphens are allowed between groups of four digits.
            b'-' if index > 0 && bare.as_bytes()[index - 1] != b'-' && digits.len() % 4 == 0 && digits.len() < 32 => {}
            byte if byte.is_ascii_hexdigit() => {
                digits.push(char::from(byte).to_digit(16).expect("a hexadecimal digit") as u8)
            }
            _ => return Err(invalid_syntax("uuid", text)),
        }
    }
    let mut bytes = [0; 16];
    if digits.len() != 32 {
        return Err(invalid_syntax("uuid", text));
    }
    bytes.iter_mut().zip(digits.chunks(2)).for_each(|(byte, pair)| *byte = pair[0] << 4 | pair[1]);
    Ok(bytes)
}

fn parse_oid(text: &str, ty: PgType, settings: &TypeSettings) -> Result<u32, SqlError> {
    const CATALOG_LOOKUP_COST: usize = 4 << 10;
    let trimmed = text.trim();
    if let Ok(number) = trimmed.parse::<i128>() {
        // oid takes negative numbers as their unsigned twins.
        let fits = (-(1 << 31)..1 << 32).contains(&number);
        let overflow = || SqlError::new("22003", format!("value \"{text}\" is out of range for type {}", ty.typname()));
        return if fits { Ok(number as u32) } else { Err(overflow()) };
    }
    if trimmed == "-" && !matches!(ty, PgType::Oid | PgType::Regoper) {
        return Ok(0);
    }
    match ty {
        PgType::Regconfig if let Some(oid) = configuration_oid(trimmed) => Ok(oid),
        _ => {
            checkpoint::work(CATALOG_LOOKUP_COST);
            settings.object_oid(text, ty)
        }
    }
}

fn format_oid(oid: u32, ty: PgType, settings: &TypeSettings) -> String {
    let names = settings.names.as_deref();
    let name = match ty {
        _ if oid == 0 && !matches!(ty, PgType::Oid | PgType::Xid | PgType::Regoper) => Some("-".to_owned()),
        PgType::Regclass => names.and_then(|names| names.relation_name(oid)),
        PgType::Regtype => settings
            .user_types
            .by_oid(oid)
            .map(|ty| settings.type_name(ty, -1))
            .or_else(|| names?.listed_type_name(oid)),
        PgType::Regnamespace => names.and_then(|names| names.schema_name(oid)),
        PgType::Regrole => names.and_then(|names| names.role_name(oid)),
        PgType::Regproc => names.and_then(|names| names.function_name(oid)),
        PgType::Regconfig if let Some(name) = configuration_name(oid) => Some(name.to_owned()),
        PgType::Regconfig | PgType::Regdictionary | PgType::Regcollation => {
            names.and_then(|names| names.schema_object_name(oid))
        }
        PgType::Regoper => names.and_then(|names| names.operator_name(oid)),
        PgType::Regoperator => names.and_then(|names| names.operator_signature(oid)),
        PgType::Regprocedure => names.and_then(|names| names.signature(oid)),
        _ => None,
    };
    name.unwrap_or_else(|| oid.to_string())
}

#[cfg(test)]
mod tests;
