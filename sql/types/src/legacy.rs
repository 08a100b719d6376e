//! The types that nodes of release 0.2 cannot decode, and the values that those of 0.3 would misread.
//!
//! The first can be deleted when the oldest supported cluster version is 5, and the second when it is 6.

use crate::{Cut, Datum, PgType, Special};

impl PgType {
    /// Whether this is a base type, or an array of one, that nodes of cluster version 4 cannot decode.
    pub fn needs_version_5(self) -> bool {
        use PgType::{Cid, PgSnapshot, Refcursor, Regdictionary, TxidSnapshot, Xid8};
        self.is_from_extension()
            || matches!(self, PgType::Cstring | PgType::CstringArray)
            || matches!(
                self.element().unwrap_or(self),
                Cid | Refcursor | Regdictionary | Xid8 | PgSnapshot | TxidSnapshot
            )
    }
}

impl Datum {
    /// Whether it is or contains an infinite interval, or a JSON path with syntax that PostgreSQL 15 lacks.
    pub fn is_newer_than_postgres_15(&self) -> bool {
        match self {
            Datum::Interval(span) => !span.is_finite(),
            Datum::Special(special) => match &**special {
                Special::JsonPath(text) => crate::json_path::parse(text).is_ok_and(|path| path.has_newer_syntax),
                _ => false,
            },
            Datum::Array(array) => array.values.iter().any(Datum::is_newer_than_postgres_15),
            Datum::Record(record) => record.values.iter().any(Datum::is_newer_than_postgres_15),
            Datum::Range(range) => range.cuts().filter_map(Cut::value).any(Datum::is_newer_than_postgres_15),
            _ => false,
        }
    }
}
