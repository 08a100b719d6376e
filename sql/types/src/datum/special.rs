//! The values that share [`Datum::Special`].

use super::Datum;
use crate::PgType;
use crate::geometry::Figure;
use crate::tsquery::{Node, TsQuery};
use crate::tsvector::TsVector;

/// A value of one of the types that few tables have. Its forms are in [`crate::special`].
#[derive(Clone, Debug, PartialEq)]
pub enum Special {
    /// time with time zone.
    TimeTz(TimeTz),
    /// money, in cents.
    Money(i64),
    /// macaddr.
    MacAddr([u8; 6]),
    /// macaddr8.
    MacAddr8([u8; 8]),
    /// pg_lsn.
    Lsn(u64),
    /// tid: see [`crate::special::tid`].
    Tid(Vec<u8>),
    /// tsvector.
    TsVector(TsVector),
    /// tsquery.
    TsQuery(TsQuery),
    /// xml: well-formed content, as it was given.
    Xml(String),
    /// jsonpath: a text that parses, as it was given.
    JsonPath(String),
    /// point, lseg, line, box, path, polygon, circle.
    Figure(Figure),
    /// A value of any other type with a table of methods, in its stored form.
    Encoded(PgType, Vec<u8>),
}

/// A time of day in a zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeTz {
    /// Since midnight there, up to and including 24:00.
    pub micros: i64,
    /// How far its clocks are ahead of UTC.
    pub east_seconds: i32,
}

impl From<Special> for Datum {
    fn from(value: Special) -> Datum {
        Datum::Special(Box::new(value))
    }
}

impl From<TsVector> for Datum {
    fn from(vector: TsVector) -> Datum {
        Special::TsVector(vector).into()
    }
}

impl Datum {
    /// A [`Special::Encoded`] value. REQUIRES: the bytes are valid for the type.
    pub fn encoded(ty: PgType, bytes: impl Into<Vec<u8>>) -> Datum {
        Special::Encoded(ty, bytes.into()).into()
    }

    /// The text of a [`Special::Encoded`] value whose type is stored as text; empty for other values.
    pub fn encoded_text(&self) -> &str {
        self.as_special().map_or("", Special::encoded_text)
    }

    /// The bytes of a [`Special::Encoded`] value; empty for other values.
    pub fn encoded_bytes(&self) -> &[u8] {
        self.as_special().map(Special::encoded_bytes).unwrap_or_default()
    }
}

impl Special {
    /// Its type.
    pub fn ty(&self) -> PgType {
        match self {
            Special::TimeTz(_) => PgType::TimeTz,
            Special::Money(_) => PgType::Money,
            Special::MacAddr(_) => PgType::MacAddr,
            Special::MacAddr8(_) => PgType::MacAddr8,
            Special::Lsn(_) => PgType::Lsn,
            Special::Tid(_) => PgType::Tid,
            Special::TsVector(_) => PgType::TsVector,
            Special::TsQuery(_) => PgType::TsQuery,
            Special::Xml(_) => PgType::Xml,
            Special::JsonPath(_) => PgType::JsonPath,
            Special::Figure(figure) => figure.ty(),
            Special::Encoded(ty, _) => *ty,
        }
    }

    pub(crate) fn encoded_bytes(&self) -> &[u8] {
        if let Special::Encoded(_, bytes) = self { bytes } else { &[] }
    }

    pub(crate) fn encoded_text(&self) -> &str {
        let text = match self.encoded_bytes() {
            // A citext may start with its case rules.
            [0xF8..=0xFF, text @ ..] => text,
            text => text,
        };
        std::str::from_utf8(text).unwrap_or_default()
    }

    /// Bytes that it takes in memory, about.
    pub(super) fn bytes(&self) -> usize {
        size_of::<Special>()
            + match self {
                Special::Xml(text) | Special::JsonPath(text) => text.len(),
                Special::Figure(figure) => size_of_val(figure.points()),
                Special::Tid(bytes) | Special::Encoded(_, bytes) => bytes.len(),
                Special::TsVector(vector) => vector.size_bytes() + vector.words().len() * 2 * size_of::<String>(),
                Special::TsQuery(query) => query.terms().map(|term| 2 * size_of::<Node>() + term.word.len()).sum(),
                _ => 0,
            }
    }
}
