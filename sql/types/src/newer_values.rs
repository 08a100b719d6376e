//! Values that PostgreSQL 15, and earlier releases, cannot represent.

use crate::{Cut, Datum, Special};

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
