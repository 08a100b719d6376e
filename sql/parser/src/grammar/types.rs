//! The names of types, and the literals that begin with one that is a keyword.

use sql_context::names::Category;
use sqlparser::ast::{
    ArrayElemTypeDef, CharacterLength, DataType, DateTimeField, ExactNumberInfo, Expr, Ident, Interval, IntervalFields,
    ObjectName, TimezoneInfo,
};

use super::{Grammar, Result};
use crate::lexer::STRING;

/// The fields that an interval may be limited to, longer phrases first: how they are written, as a type's, the first and the last.
const INTERVAL_FIELDS: [(&str, IntervalFields, DateTimeField, Option<DateTimeField>); 13] = {
    use DateTimeField::{Day, Hour, Minute, Month, Second, Year};
    [
        ("year to month", IntervalFields::YearToMonth, Year, Some(Month)),
        ("day to hour", IntervalFields::DayToHour, Day, Some(Hour)),
        ("day to minute", IntervalFields::DayToMinute, Day, Some(Minute)),
        ("day to second", IntervalFields::DayToSecond, Day, Some(Second)),
        ("hour to minute", IntervalFields::HourToMinute, Hour, Some(Minute)),
        ("hour to second", IntervalFields::HourToSecond, Hour, Some(Second)),
        ("minute to second", IntervalFields::MinuteToSecond, Minute, Some(Second)),
        ("year", IntervalFields::Year, Year, None),
        ("month", IntervalFields::Month, Month, None),
        ("day", IntervalFields::Day, Day, None),
        ("hour", IntervalFields::Hour, Hour, None),
        ("minute", IntervalFields::Minute, Minute, None),
        ("second", IntervalFields::Second, Second, None),
    ]
};

/// What follows INTERVAL, or its string.
#[derive(Default)]
struct Qualifier {
    fields: Option<IntervalFields>,
    first: Option<DateTimeField>,
    last: Option<DateTimeField>,
    /// Digits of the seconds.
    precision: Option<u64>,
}

impl Grammar<'_, '_> {
    /// A type, with the brackets or the ARRAY behind it.
    pub(super) fn data_type(&mut self) -> Result<DataType> {
        self.refuse("setof", "SETOF")?;
        let mut element = self.element_type()?;
        let mut length = None;
        if self.take("array") {
            if self.take("[") {
                length = Some(self.integer()?);
                self.expect("]")?;
            }
        } else if !self.at("[") {
            return Ok(element);
        } else {
            // Neither lengths nor the number of dimensions are part of a type, but the catalogs show that number.
            const DIMENSIONS_MAX: usize = 32;
            let mut dimensions = 0;
            while self.take("[") {
                dimensions += 1;
                if (2..=DIMENSIONS_MAX).contains(&dimensions) {
                    element = DataType::Array(ArrayElemTypeDef::SquareBracket(Box::new(element), length));
                }
                length = if self.at("]") { None } else { Some(self.integer()?) };
                self.expect("]")?;
            }
        }
        Ok(DataType::Array(ArrayElemTypeDef::SquareBracket(Box::new(element), length)))
    }

    fn element_type(&mut self) -> Result<DataType> {
        let plain = [
            ("int", DataType::Int(None)),
            ("integer", DataType::Integer(None)),
            ("smallint", DataType::SmallInt(None)),
            ("bigint", DataType::BigInt(None)),
            ("real", DataType::Real),
            ("double precision", DataType::DoublePrecision),
            ("boolean", DataType::Boolean),
        ];
        if let Some(plain) = self.choose(plain) {
            return Ok(plain);
        }
        match self.peek() {
            "float" | "numeric" | "decimal" | "dec" => self.number_type(),
            "character" | "char" | "varchar" | "national" | "nchar" => self.character_type(),
            "timestamp" | "time" => self.time_type(),
            "bit" => {
                self.advance();
                let make = if self.take("varying") { DataType::BitVarying } else { DataType::Bit };
                self.length().map(make)
            }
            "interval" => {
                self.advance();
                let Qualifier { fields, precision, .. } = match self.length()? {
                    None => self.interval_qualifier()?,
                    precision => Qualifier { precision, ..Qualifier::default() },
                };
                Ok(DataType::Interval { fields, precision })
            }
            _ if self.category() == Some(Category::ColumnName) => self.unexpected(),
            _ => {
                let first = self.unreserved_word()?;
                Ok(named_type(self.qualified_from(first)?, self.optional_tuple(Self::option_text)?))
            }
        }
    }

    /// `[(n)]`.
    fn length(&mut self) -> Result<Option<u64>> {
        self.at("(").then(|| self.parenthesized(Self::integer)).transpose()
    }

    fn number_type(&mut self) -> Result<DataType> {
        let make = match self.advance() {
            "float" => {
                return Ok(DataType::Float(self.length()?.map_or(ExactNumberInfo::None, ExactNumberInfo::Precision)));
            }
            "numeric" => DataType::Numeric,
            "decimal" => DataType::Decimal,
            _ => DataType::Dec,
        };
        let Some(precision) = self.behind("(", Self::integer)? else { return Ok(make(ExactNumberInfo::None)) };
        let scale = self.behind(",", |grammar| {
            let sign = if grammar.take("-") { -1 } else { 1 };
            Ok(sign * i64::try_from(grammar.integer()?).unwrap_or(i64::MAX))
        })?;
        self.expect(")")?;
        Ok(make(scale.map_or(ExactNumberInfo::Precision(precision), |scale| {
            ExactNumberInfo::PrecisionAndScale(precision, scale)
        })))
    }

    fn character_type(&mut self) -> Result<DataType> {
        if self.take("national") && !matches!(self.peek(), "character" | "char") {
            return self.unexpected();
        }
        let make = match self.advance() {
            "varchar" => DataType::Varchar,
            _ if self.take("varying") => DataType::CharacterVarying,
            "character" => DataType::Character,
            _ => DataType::Char,
        };
        Ok(make(self.length()?.map(|length| CharacterLength::IntegerLength { length, unit: None })))
    }

    fn time_type(&mut self) -> Result<DataType> {
        let make = if self.advance() == "time" { DataType::Time } else { DataType::Timestamp };
        let precision = self.length()?;
        let zone =
            self.choose([("with time", TimezoneInfo::WithTimeZone), ("without time", TimezoneInfo::WithoutTimeZone)]);
        if zone.is_some() {
            self.expect("zone")?;
        }
        Ok(make(precision, zone.unwrap_or(TimezoneInfo::None)))
    }

    fn interval_qualifier(&mut self) -> Result<Qualifier> {
        let Some((phrase, fields, first, last)) = INTERVAL_FIELDS.into_iter().find(|(phrase, ..)| self.take(phrase))
        else {
            return Ok(Qualifier::default());
        };
        let precision = if phrase.ends_with("second") { self.length()? } else { None };
        Ok(Qualifier { fields: Some(fields), first: Some(first), last, precision })
    }

    /// Whether a keyword that names a type comes next, and cannot be the name of a column.
    pub(super) fn at_typed_literal(&self) -> bool {
        let goes_on = matches!(self.peek_nth(1), STRING | "(");
        match self.peek() {
            "int" | "integer" | "smallint" | "bigint" | "real" | "boolean" => self.peek_nth(1) == STRING,
            "float" | "numeric" | "decimal" | "dec" | "varchar" | "interval" => goes_on,
            "character" | "char" | "nchar" | "bit" => goes_on || self.peek_nth(1) == "varying",
            "timestamp" | "time" => {
                goes_on || (matches!(self.peek_nth(1), "with" | "without") && self.peek_nth(2) == "time")
            }
            "national" => matches!(self.peek_nth(1), "character" | "char"),
            "double" => self.peek_nth(1) == "precision",
            _ => false,
        }
    }

    /// That type and its string.
    pub(super) fn typed_literal(&mut self) -> Result<Expr> {
        if !self.take("interval") {
            return match self.element_type()? {
                // Here, unlike in a cast, no length means any length.
                DataType::Char(None) | DataType::Character(None) => {
                    self.string_of_type(named_type(vec![Ident::new("bpchar")].into(), Vec::new()))
                }
                DataType::Bit(None) => {
                    self.string_of_type(named_type(vec![Ident::with_quote('"', "bit")].into(), Vec::new()))
                }
                other => self.string_of_type(other),
            };
        }
        if let precision @ Some(_) = self.length()? {
            return self.string_of_type(DataType::Interval { fields: None, precision });
        }
        if !self.at(STRING) {
            return self.unexpected();
        }
        let value = Box::new(Expr::Value(self.literal()?));
        let Qualifier { first, last, precision, .. } = self.interval_qualifier()?;
        // sqlparser calls the precision of a single field its leading one.
        let (leading_precision, fractional_seconds_precision) =
            if last.is_some() { (None, precision) } else { (precision, None) };
        Ok(Expr::Interval(Interval {
            value,
            leading_field: first,
            leading_precision,
            last_field: last,
            fractional_seconds_precision,
        }))
    }
}

/// The type of a name that is no keyword. sqlparser has nodes of their own for some.
pub(super) fn named_type(name: ObjectName, modifiers: Vec<String>) -> DataType {
    let word = match &name.0[..] {
        [only] if modifiers.is_empty() => only.as_ident().filter(|word| word.quote_style.is_none()),
        _ => None,
    };
    match word.map(|word| word.value.to_ascii_lowercase()).as_deref() {
        Some("bool") => DataType::Bool,
        Some("int2") => DataType::Int2(None),
        Some("int4") => DataType::Int4(None),
        Some("int8") => DataType::Int8(None),
        Some("float4") => DataType::Float4,
        Some("float8") => DataType::Float8,
        Some("text") => DataType::Text,
        Some("bytea") => DataType::Bytea,
        Some("date") => DataType::Date,
        Some("timestamptz") => DataType::Timestamp(None, TimezoneInfo::Tz),
        Some("uuid") => DataType::Uuid,
        Some("json") => DataType::JSON,
        Some("jsonb") => DataType::JSONB,
        Some("regclass") => DataType::Regclass,
        _ => DataType::Custom(name, modifiers),
    }
}
