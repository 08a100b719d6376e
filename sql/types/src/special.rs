//! The types that few tables have: timetz, money, macaddr, macaddr8, pg_lsn, tid, tsquery, xml, jsonpath, and the geometric ones.
//!
//! They share one variant of [`crate::Datum`], so that what stores, sorts and sends values knows them only by these forms:
//!
//! | form | to | from |
//! |---|---|---|
//! | text | [`Special::to_text`] | [`Special::parse`] |
//! | a client's binary | [`Special::send`] | [`Special::receive`] |
//! | a stored row | [`Special::to_bytes`] | [`Special::from_bytes`] |
//! | a key | [`Special::to_key`] | [`Special::from_key`] |
//!
//! Source: PostgreSQL 15 manual, 8.2, 8.5, 8.8, 8.9, 8.13, 8.14.7 and 8.20.

mod mac_address;
pub mod money;
pub mod tid;
pub mod xml;

use sql_error::SqlError;

use crate::datetime::{format_time, parse_zoned_time, round_micros, today};
use crate::geometry::Figure;
use crate::input::{fixed, insufficient, invalid, invalid_syntax, utf8};
use crate::interval::DAY;
use crate::time_zone::format_offset;
use crate::tsquery::TsQuery;
use crate::{Encoding, PgType, Special, TextStyle, TimeTz, TimeZone, TypeSettings, json_path};

/// The version of jsonpath's binary form, which is its first byte.
const JSON_PATH_VERSION: u8 = 1;

/// No zone is so far from UTC.
const OFFSET_LIMIT_SECONDS: u32 = 16 * 3600;

impl TimeTz {
    /// The same instant since the midnight of UTC; it may lie a day before or after.
    pub fn utc_micros(self) -> i64 {
        self.micros - i64::from(self.east_seconds) * 1_000_000
    }

    /// The offset that a zone has at this time of the session's present day.
    pub fn offset_today(micros: i64, zone: &TimeZone, settings: &TypeSettings) -> i32 {
        zone.offset_at_local(today(settings) * DAY + micros)
    }
}

impl Special {
    /// Reads the text format. REQUIRES: [`PgType::is_special`].
    ///
    /// # Errors
    /// 22P02, or what PostgreSQL has for the type: 22007 for timetz, 2200M and 2200N for xml, 42601 for jsonpath; 22003.
    pub fn parse(text: &str, ty: PgType, typmod: i32, settings: &TypeSettings) -> Result<Special, SqlError> {
        let wrong = || invalid_syntax(ty.typname(), text);
        Ok(match ty {
            PgType::TimeTz => {
                let (micros, east_seconds) = parse_zoned_time(text, typmod, settings)?;
                Special::TimeTz(TimeTz { micros, east_seconds })
            }
            PgType::Money => Special::Money(money::parse(text)?),
            PgType::MacAddr => Special::MacAddr(mac_address::parse_six(text).ok_or_else(wrong)?),
            PgType::MacAddr8 => Special::MacAddr8(mac_address::parse_eight(text).ok_or_else(wrong)?),
            PgType::Lsn => {
                let half = |digits: &str| {
                    let is_plain = digits.len() <= 8 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
                    u64::from_str_radix(digits, 16).ok().filter(|_| is_plain)
                };
                let halves = text.split_once('/').and_then(|(high, low)| half(high).zip(half(low)));
                Special::Lsn(halves.map(|(high, low)| high << 32 | low).ok_or_else(wrong)?)
            }
            PgType::Tid => tid::parse(text).ok_or_else(wrong)?,
            PgType::TsQuery => Special::TsQuery(text.parse()?),
            PgType::Xml => xml::check(text, settings.style.xml_is_document).map(|()| Special::Xml(text.to_owned()))?,
            PgType::JsonPath => json_path::parse(text).map(|_| Special::JsonPath(text.to_owned()))?,
            _ => Special::Figure(Figure::parse(text, ty)?),
        })
    }

    /// The text format.
    pub fn to_text(&self, style: TextStyle) -> String {
        match self {
            Special::TimeTz(time) => format_time(time.micros) + &format_offset(time.east_seconds),
            Special::Money(cents) => money::format(*cents),
            Special::MacAddr(octets) => mac_address::format(octets),
            Special::MacAddr8(octets) => mac_address::format(octets),
            Special::Lsn(place) => format!("{:X}/{:X}", place >> 32, *place as u32),
            Special::Tid(bytes) => tid::format(bytes),
            Special::TsQuery(query) => query.to_string(),
            Special::Xml(text) => xml::shown(text),
            Special::JsonPath(text) => json_path::parse(text).map_or_else(|_| text.clone(), |path| path.to_string()),
            Special::Figure(figure) => figure.to_text(style),
        }
    }

    /// PostgreSQL's binary format.
    ///
    /// # Errors
    /// As [`Encoding::encode`].
    pub fn send(&self, encoding: Encoding) -> Result<Vec<u8>, SqlError> {
        let text = || encoding.encode(&self.to_text(TextStyle::default())).map(Vec::from);
        Ok(match self {
            Special::Xml(_) => text()?,
            Special::JsonPath(_) => [vec![JSON_PATH_VERSION], text()?].concat(),
            Special::Tid(bytes) if bytes.len() > tid::BYTES => {
                return Err(SqlError::unsupported("a ctid of more than 48 bits in binary format"));
            }
            _ => self.to_bytes(),
        })
    }

    /// Reads that.
    ///
    /// # Errors
    /// 22P03 or 08P01 for what is no value of the type; as [`Special::parse`] for xml and jsonpath.
    pub fn receive(bytes: &[u8], ty: PgType, typmod: i32, settings: &TypeSettings) -> Result<Special, SqlError> {
        match (ty, bytes) {
            (PgType::Xml, text) | (PgType::JsonPath, [JSON_PATH_VERSION, text @ ..]) => {
                Special::parse(&settings.style.encoding.decode(text)?, ty, typmod, settings)
            }
            (PgType::JsonPath, _) => Err(invalid("unsupported jsonpath version number")),
            (PgType::MacAddr8, &[a, b, c, d, e, f]) => Ok(Special::MacAddr8([a, b, c, 0xff, 0xfe, d, e, f])),
            _ => Ok(match Special::from_bytes(bytes, ty)? {
                Special::TimeTz(time) => Special::TimeTz(TimeTz { micros: round_micros(time.micros, typmod), ..time }),
                other => other,
            }),
        }
    }

    /// What a row stores: part of the format on disk. It is the binary format, but xml and jsonpath are their text as it was given.
    pub fn to_bytes(&self) -> Vec<u8> {
        match self {
            Special::TimeTz(time) => [&time.micros.to_be_bytes()[..], &(-time.east_seconds).to_be_bytes()].concat(),
            Special::Money(cents) => cents.to_be_bytes().into(),
            Special::MacAddr(octets) => octets.into(),
            Special::MacAddr8(octets) => octets.into(),
            Special::Tid(bytes) => bytes.clone(),
            Special::TsQuery(query) => query.to_bytes(),
            Special::Lsn(place) => place.to_be_bytes().into(),
            Special::Xml(text) | Special::JsonPath(text) => text.as_bytes().into(),
            Special::Figure(figure) => figure.to_bytes(),
        }
    }

    /// Reads that; a text is not looked through again.
    ///
    /// # Errors
    /// 22P03 or 08P01 for what is no value of the type.
    pub fn from_bytes(bytes: &[u8], ty: PgType) -> Result<Special, SqlError> {
        Ok(match ty {
            PgType::TimeTz => {
                let (micros, west) = bytes.split_first_chunk().ok_or_else(insufficient)?;
                let (micros, west) = (i64::from_be_bytes(*micros), i32::from_be_bytes(fixed(west)?));
                if !(0..=DAY).contains(&micros) || west.unsigned_abs() >= OFFSET_LIMIT_SECONDS {
                    return Err(invalid("time with time zone out of range"));
                }
                Special::TimeTz(TimeTz { micros, east_seconds: -west })
            }
            PgType::Money => Special::Money(i64::from_be_bytes(fixed(bytes)?)),
            PgType::MacAddr => Special::MacAddr(fixed(bytes)?),
            PgType::MacAddr8 => Special::MacAddr8(fixed(bytes)?),
            PgType::Lsn => Special::Lsn(u64::from_be_bytes(fixed(bytes)?)),
            PgType::Tid => tid::of_number(bytes),
            PgType::TsQuery => Special::TsQuery(TsQuery::from_bytes(bytes)?),
            PgType::Xml => Special::Xml(utf8(bytes)?.to_owned()),
            PgType::JsonPath => Special::JsonPath(utf8(bytes)?.to_owned()),
            _ => Special::Figure(Figure::from_bytes(bytes, ty)?),
        })
    }

    /// Bytes in the order of the values, which are part of the format on disk. Times are in the order of their instants, and of the same
    /// instant the eastern first. Of a type without an order, they only tell values apart.
    pub fn to_key(&self) -> Vec<u8> {
        let ordered = |number: i64| (number ^ i64::MIN).to_be_bytes();
        match self {
            Special::TimeTz(time) => [ordered(time.utc_micros()), ordered((-time.east_seconds).into())].concat(),
            Special::Tid(bytes) => [&(bytes.len() as u32).to_be_bytes()[..], bytes].concat(),
            Special::Money(cents) => ordered(*cents).into(),
            _ => self.to_bytes(),
        }
    }

    /// The value of this type that has this key.
    pub fn from_key(key: &[u8], ty: PgType) -> Option<Special> {
        let number = |bytes: &[u8]| Some(i64::from_be_bytes(bytes.try_into().ok()?) ^ i64::MIN);
        match ty {
            PgType::TimeTz => {
                let (instant, west) = key.split_at_checked(8)?;
                let east_seconds = i32::try_from(number(west)?.checked_neg()?).ok()?;
                let micros = number(instant)?.checked_add(i64::from(east_seconds) * 1_000_000)?;
                Some(Special::TimeTz(TimeTz { micros, east_seconds }))
            }
            PgType::Tid => key.get(size_of::<u32>()..).map(tid::of_number),
            PgType::Money => number(key).map(Special::Money),
            _ => Special::from_bytes(key, ty).ok(),
        }
    }
}
