//! Types by their SQL names: `double precision`, `character varying(20)`, `int[]`; and back.

use sql_error::{SqlError, checkpoint};

use crate::unicode;
use sqlparser::ast::{ArrayElemTypeDef, CharacterLength, DataType, ExactNumberInfo, TimezoneInfo};

use super::identifiers::{leading_name, simple_name, split_unquoted};
use super::interval::Qualifier;
use super::numeric::{numeric_typmod, precision_and_scale};
use super::{PgType, TypeSettings};

/// The longest that a bit string may be declared.
const BITS_MAX: u64 = 83_886_080;

/// With an OID behind it, stands for the name of a type where no catalog is at hand.
const PLACEHOLDER: &str = "type#";

/// A type and its modifier by any of its SQL names without modifiers: `integer`, `_text`, `timestamp with time zone`, `int4[]`.
pub fn from_sql_name(name: &str) -> Option<PgType> {
    if let Some(mut element) = name.trim().strip_suffix("[]") {
        // The number of dimensions is not part of an array's type.
        while let Some(inner) = element.trim_end().strip_suffix("[]") {
            checkpoint::step();
            element = inner;
        }
        return from_sql_name(element)?.array();
    }

    let own = match split_unquoted(name, '.').collect::<Vec<_>>()[..] {
        [own] => own,
        [schema, own] if simple_name(schema).is_ok_and(|schema| schema == "pg_catalog") => own,
        _ => return None,
    };
    // Stored definitions may have the name in quotes and in any case.
    let (unquoted, "") = leading_name(own, |_| true)? else { return None };
    Some(match &*unquoted.to_ascii_lowercase() {
        "boolean" => PgType::Bool,
        "smallint" | "smallserial" | "serial2" => PgType::Int2,
        "int" | "integer" | "serial" | "serial4" => PgType::Int4,
        "bigint" | "bigserial" | "serial8" => PgType::Int8,
        "real" => PgType::Float4,
        "float" | "double precision" => PgType::Float8,
        "decimal" | "dec" => PgType::Numeric,
        "character varying" | "char varying" | "string" => PgType::Varchar,
        "character" => PgType::Bpchar,
        "bit varying" => PgType::Varbit,
        // A quoted "char" is another type; unquoted it is character.
        "char" if !name.contains('"') => PgType::Bpchar,
        "timestamp without time zone" => PgType::Timestamp,
        "timestamp with time zone" => PgType::TimestampTz,
        "time without time zone" => PgType::Time,
        "time with time zone" => PgType::TimeTz,
        other => return PgType::from_typname(other),
    })
}

/// A type and its typmod (-1 for none) from the parser's.
pub fn from_sqlparser(data_type: &DataType) -> Result<(PgType, i32), SqlError> {
    let plain = |ty| Ok((ty, -1));
    match data_type {
        DataType::Bool | DataType::Boolean => plain(PgType::Bool),
        DataType::Int2(_) | DataType::SmallInt(_) => plain(PgType::Int2),
        DataType::Int(_) | DataType::Int4(_) | DataType::Integer(_) => plain(PgType::Int4),
        DataType::Int8(_) | DataType::BigInt(_) | DataType::Int64 => plain(PgType::Int8),
        DataType::Float4 | DataType::Real => plain(PgType::Float4),
        DataType::Float(info) => match info {
            ExactNumberInfo::None => plain(PgType::Float8),
            ExactNumberInfo::Precision(bits) if (1..=24).contains(bits) => plain(PgType::Float4),
            ExactNumberInfo::Precision(bits) if (25..=53).contains(bits) => plain(PgType::Float8),
            _ => Err(SqlError::new("22023", "precision for type float must be between 1 and 53 bits")),
        },
        DataType::Float8 | DataType::Double(_) | DataType::DoublePrecision => plain(PgType::Float8),
        DataType::Numeric(info) | DataType::Decimal(info) | DataType::Dec(info) => {
            Ok((PgType::Numeric, numeric_modifier(info)?))
        }
        DataType::Text => plain(PgType::Text),
        DataType::String(length) => Ok((PgType::Varchar, length_modifier(length.map(|n| n as i64), "varchar")?)),
        DataType::Varchar(length) | DataType::CharacterVarying(length) | DataType::CharVarying(length) => {
            Ok((PgType::Varchar, character_modifier(length, -1, "varchar")?))
        }
        DataType::Char(length) | DataType::Character(length) => {
            Ok((PgType::Bpchar, character_modifier(length, 1, "char")?))
        }
        DataType::Bytea => plain(PgType::Bytea),
        DataType::Bit(length) => Ok((PgType::Bit, bits_modifier(length.unwrap_or(1), PgType::Bit)?)),
        DataType::BitVarying(None) => plain(PgType::Varbit),
        DataType::BitVarying(Some(length)) => Ok((PgType::Varbit, bits_modifier(*length, PgType::Varbit)?)),
        DataType::Date => plain(PgType::Date),
        DataType::Time(precision, zone) => {
            Ok((if has_zone(zone) { PgType::TimeTz } else { PgType::Time }, seconds_modifier(precision)?))
        }
        DataType::Timestamp(precision, zone) => {
            let ty = if has_zone(zone) { PgType::TimestampTz } else { PgType::Timestamp };
            Ok((ty, seconds_modifier(precision)?))
        }
        DataType::Interval { fields, precision } => {
            let fields = fields.as_ref().map(ToString::to_string).unwrap_or_default();
            Ok((PgType::Interval, interval_modifier(&fields, *precision)?))
        }
        DataType::Uuid => plain(PgType::Uuid),
        DataType::JSON => plain(PgType::Json),
        DataType::JSONB => plain(PgType::Jsonb),
        DataType::Regclass => plain(PgType::Regclass),
        DataType::Array(element) => array_type(element, data_type),
        DataType::Custom(name, modifiers) => custom_type(&name.to_string(), modifiers),
        other => Err(unknown_type(&other.to_string())),
    }
}

/// PostgreSQL's types that are not here.
const ABSENT: [&str; 1] = ["aclitem"];

fn unknown_type(name: &str) -> SqlError {
    let lower = unicode::lowercase(name);
    let plain = lower.split('(').next().unwrap_or_default().trim();
    if ABSENT.contains(&plain) {
        return SqlError::unsupported(format!("the type {lower}"));
    }
    SqlError::new("42704", format!("type \"{lower}\" does not exist"))
}

fn has_zone(zone: &TimezoneInfo) -> bool {
    matches!(zone, TimezoneInfo::WithTimeZone | TimezoneInfo::Tz)
}

fn array_type(element: &ArrayElemTypeDef, whole: &DataType) -> Result<(PgType, i32), SqlError> {
    let inner = match element {
        ArrayElemTypeDef::AngleBracket(inner)
        | ArrayElemTypeDef::SquareBracket(inner, _)
        | ArrayElemTypeDef::Parenthesis(inner) => inner,
        ArrayElemTypeDef::None => return Err(unknown_type(&whole.to_string())),
    };
    let (ty, typmod) = from_sqlparser(inner)?;
    match ty.array() {
        Some(array) => Ok((array, typmod)),
        // PostgreSQL does not tell int[] from int[][].
        None if ty.is_array() => Ok((ty, typmod)),
        None => Err(unknown_type(&whole.to_string())),
    }
}

/// A built-in type by name, and the typmod for its list of modifiers: -1 if it takes no such list.
///
/// # Errors
/// 42704 or 0A000 for an unknown name; 22023 for a modifier that is out of range.
pub fn custom_type(name: &str, modifiers: &[String]) -> Result<(PgType, i32), SqlError> {
    let ty = from_sql_name(name).ok_or_else(|| unknown_type(name))?;
    let numbers: Vec<i64> = modifiers.iter().filter_map(|modifier| modifier.parse().ok()).collect();
    let typmod = match (ty.element().unwrap_or(ty), numbers.as_slice()) {
        (PgType::Varchar | PgType::Bpchar, [length]) => length_modifier(Some(*length), ty.typname())?,
        (PgType::Bpchar, []) if name.eq_ignore_ascii_case("char") => 5,
        (PgType::Bit | PgType::Varbit, [length]) => bits_modifier(u64::try_from(*length).unwrap_or(0), ty)?,
        (PgType::Numeric, [precision]) => checked_numeric_modifier(*precision, 0)?,
        (PgType::Numeric, [precision, scale]) => checked_numeric_modifier(*precision, *scale)?,
        (PgType::Timestamp | PgType::TimestampTz | PgType::Time | PgType::TimeTz, [digits]) => {
            seconds_modifier(&Some(*digits as u64))?
        }
        (PgType::Interval, [digits]) => interval_modifier("", Some(*digits as u64))?,
        _ => -1,
    };
    Ok((ty, typmod))
}

fn numeric_modifier(info: &ExactNumberInfo) -> Result<i32, SqlError> {
    match info {
        ExactNumberInfo::None => Ok(-1),
        ExactNumberInfo::Precision(precision) => checked_numeric_modifier(*precision as i64, 0),
        ExactNumberInfo::PrecisionAndScale(precision, scale) => checked_numeric_modifier(*precision as i64, *scale),
    }
}

fn checked_numeric_modifier(precision: i64, scale: i64) -> Result<i32, SqlError> {
    if !(1..=1000).contains(&precision) {
        return Err(SqlError::new("22023", format!("NUMERIC precision {precision} must be between 1 and 1000")));
    }
    if !(-1000..=1000).contains(&scale) {
        return Err(SqlError::new("22023", format!("NUMERIC scale {scale} must be between -1000 and 1000")));
    }
    Ok(numeric_typmod(precision as i32, scale as i32))
}

fn character_modifier(length: &Option<CharacterLength>, default: i64, name: &str) -> Result<i32, SqlError> {
    match length {
        None if default < 0 => Ok(-1),
        None => length_modifier(Some(default), name),
        Some(CharacterLength::IntegerLength { length, .. }) => length_modifier(Some(*length as i64), name),
        Some(CharacterLength::Max) => Ok(-1),
    }
}

fn length_modifier(length: Option<i64>, name: &str) -> Result<i32, SqlError> {
    match length {
        None => Ok(-1),
        Some(length) if length < 1 => Err(SqlError::new("22023", format!("length for type {name} must be at least 1"))),
        Some(length) if length > 10_485_760 => {
            Err(SqlError::new("22023", format!("length for type {name} cannot exceed 10485760")))
        }
        Some(length) => Ok(length as i32 + 4),
    }
}

fn bits_modifier(length: u64, ty: PgType) -> Result<i32, SqlError> {
    let demand = match length {
        0 => "must be at least 1".to_owned(),
        1..=BITS_MAX => return Ok(length as i32),
        _ => format!("cannot exceed {}", BITS_MAX),
    };
    Err(SqlError::new("22023", format!("length for type {} {demand}", ty.typname())))
}

/// The typmod of an interval type with these fields (`day to second`; empty for all) and digits of a second.
///
/// # Errors
/// 42601 if SQL has no such type.
pub fn interval_modifier(fields: &str, digits: Option<u64>) -> Result<i32, SqlError> {
    let qualifier = Qualifier::new(fields, digits);
    qualifier
        .map(Qualifier::typmod)
        .ok_or_else(|| SqlError::new("42601", format!("syntax error at or near \"{fields}\"")))
}

fn seconds_modifier(precision: &Option<u64>) -> Result<i32, SqlError> {
    Ok(precision.map_or(-1, |digits| digits.min(6) as i32))
}

/// The SQL name as `format_type(oid, typmod)` prints it: `character varying(20)`, `timestamp(3) with time zone`, `integer[]`.
/// A type that a user has made gets a placeholder: see [`super::TypeSettings::type_name`].
pub fn format_type(ty: PgType, typmod: i32) -> String {
    if let (Some(element), false) = (ty.element(), matches!(ty, PgType::Int2Vector | PgType::OidVector)) {
        return format!("{}[]", format_type(element, typmod));
    }
    let length = if typmod > 4 { format!("({})", typmod - 4) } else { String::new() };
    let modifier = if typmod >= 0 { format!("({typmod})") } else { String::new() };
    match ty {
        PgType::Bool => "boolean".into(),
        PgType::Int2 => "smallint".into(),
        PgType::Int4 => "integer".into(),
        PgType::Int8 => "bigint".into(),
        PgType::Float4 => "real".into(),
        PgType::Float8 => "double precision".into(),
        PgType::Varchar => format!("character varying{length}"),
        PgType::Bpchar => format!("character{length}"),
        PgType::Bit => format!("bit{modifier}"),
        PgType::Varbit => format!("bit varying{modifier}"),
        PgType::QChar => "\"char\"".into(),
        PgType::AnyType => "\"any\"".into(),
        PgType::Numeric => match precision_and_scale(typmod) {
            Some((precision, scale)) => format!("numeric({precision},{scale})"),
            None => "numeric".into(),
        },
        PgType::Timestamp => format!("timestamp{modifier} without time zone"),
        PgType::TimestampTz => format!("timestamp{modifier} with time zone"),
        PgType::Time => format!("time{modifier} without time zone"),
        PgType::TimeTz => format!("time{modifier} with time zone"),
        PgType::Interval => format!("interval{}", Qualifier::of_typmod(typmod)),
        PgType::User(_, oid) => format!("{}{oid}", PLACEHOLDER),
        other if other.is_from_extension() => format!("{}{modifier}", other.typname()),
        other => other.typname().into(),
    }
}

/// The name to write in SQL text for a type without a modifier, where that differs from [`format_type`]: a bare
/// `character` or `bit` would be read back with a length of 1.
pub fn unbounded_type_name(ty: PgType, typmod: i32) -> Option<&'static str> {
    match ty {
        _ if typmod >= 0 => None,
        PgType::Bpchar => Some("bpchar"),
        PgType::BpcharArray => Some("bpchar[]"),
        PgType::Bit => Some("\"bit\""),
        PgType::BitArray => Some("\"bit\"[]"),
        _ => None,
    }
}

impl std::fmt::Display for PgType {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&format_type(*self, -1))
    }
}

impl TypeSettings {
    /// As [`format_type`], with the names of the types that users have made.
    pub fn type_name(&self, ty: PgType, typmod: i32) -> String {
        let name = self.name_types(&format_type(ty, typmod));
        let scalar = ty.element().unwrap_or(ty);
        match self
            .names
            .as_ref()
            .filter(|_| ty.is_from_extension())
            .and_then(|names| names.user_type_name(scalar.oid()))
        {
            Some(qualified) => name.replacen(scalar.typname(), &qualified, 1),
            None => name,
        }
    }

    /// A text in which the placeholders that [`format_type`] has left are replaced by names.
    pub fn name_types(&self, text: &str) -> String {
        let mut parts = text.split(PLACEHOLDER);
        let mut out = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (digits, rest) = part.split_at(part.bytes().take_while(u8::is_ascii_digit).count());
            match digits.parse().ok().and_then(|oid| self.names.as_ref()?.user_type_name(oid)) {
                Some(name) => out.extend([&name, rest]),
                None => out.extend([PLACEHOLDER, part]),
            }
        }
        out
    }

    /// The OID of the type of this name. That of a built-in one may have modifiers, as `numeric(8, 2)` has.
    pub fn type_oid(&self, name: &str) -> Option<u32> {
        let of_user = || {
            let names = self.names.as_ref()?;
            let is_base_type = |oid: &u32| PgType::from_oid(*oid).is_some();
            names.user_type_oid(name).or_else(|| names.user_type_oid(&without_modifiers(name)).filter(is_base_type))
        };
        let built_in = from_sql_name(&without_modifiers(name));
        let is_hidden = self.names.as_ref().zip(built_in).is_some_and(|(names, ty)| names.hides_type(ty));

        // In quotes, a name such as "Date" is not the built-in one.
        let preferred = if is_hidden || name.contains('"') { of_user() } else { None };
        preferred.or(built_in.map(PgType::oid)).or_else(of_user)
    }
}

/// The name of a type without the numbers in parentheses behind one of its words. The precision of `float` says which type it is.
fn without_modifiers(name: &str) -> String {
    let Some((before, (numbers, behind))) =
        name.split_once('(').and_then(|(before, rest)| Some((before, rest.split_once(')')?)))
    else {
        return name.to_owned();
    };
    let numbers: Option<Vec<i32>> = numbers.split(',').map(|number| number.trim().parse().ok()).collect();
    let is_float = before.trim().eq_ignore_ascii_case("float");
    match numbers.as_deref() {
        Some([1..=24]) if is_float => format!("real{behind}"),
        Some(_) => format!("{}{behind}", before.trim_end()),
        None => name.to_owned(),
    }
}
