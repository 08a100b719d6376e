//! The values that share [`Datum::Special`].

use super::Datum;
use crate::PgType;
use crate::geometry::Figure;
use crate::tsquery::{Node, TsQuery};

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
    /// tsquery.
    TsQuery(TsQuery),
    /// xml: well-formed content, as it was given.
    Xml(String),
    /// jsonpath: a text that parses, as it was given.
    JsonPath(String),
    /// point, lseg, line, box, path, polygon, circle.
    Figure(Figure),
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
            Special::TsQuery(_) => PgType::TsQuery,
            Special::Xml(_) => PgType::Xml,
            Special::JsonPath(_) => PgType::JsonPath,
            Special::Figure(figure) => figure.ty(),
        }
    }

    /// Bytes that it takes in memory, about.
    pub(super) fn bytes(&self) -> usize {
        size_of::<Special>()
            + match self {
                Special::Xml(text) | Special::JsonPath(text) => text.len(),
                Special::Figure(figure) => size_of_val(figure.points()),
                Special::Tid(bytes) => bytes.len(),
                Special::TsQuery(query) => query.terms().map(|term| 2 * size_of::<Node>() + term.word.len()).sum(),
                _ => 0,
            }
    }
}
