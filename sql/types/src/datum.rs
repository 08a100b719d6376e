//! One value.

mod array;
mod clone;
mod padded;
mod range;
mod record;
mod special;

pub use array::{ArrayValue, Dimension};
pub use padded::padding;
pub use range::{Cut, RangeValue, Span};
pub use record::RecordValue;
pub use special::{Special, TimeTz};

use sql_error::checkpoint;

use super::{Field, Jsonb, Network, Numeric, PgType, UserKind, json};

/// One SQL value. Its meaning where variants are shared (text and varchar, oid and regclass) is its [`PgType`]'s.
///
/// `PartialEq` compares representations (`1.0` and `1.00` differ, NULL equals NULL): for tests and caches. SQL's equality is
/// [`super::compare()`].
#[derive(Debug, PartialEq, Default)]
pub enum Datum {
    /// SQL NULL, of every type.
    #[default]
    Null,
    /// boolean.
    Bool(bool),
    /// smallint.
    Int2(i16),
    /// integer.
    Int4(i32),
    /// bigint.
    Int8(i64),
    /// real.
    Float4(f32),
    /// double precision.
    Float8(f64),
    /// numeric, with its display scale.
    Numeric(Numeric),
    /// text, varchar, name, "char"; a bpchar without trailing blanks.
    Text(String),
    /// A bpchar with trailing blanks, which comparisons ignore. See [`Datum::bpchar`].
    Padded(String),
    /// bytea.
    Bytea(Vec<u8>),
    /// Days since 1970-01-01; `i32::MAX` and `i32::MIN` are infinity and -infinity.
    Date(i32),
    /// Microseconds since midnight, up to and including 24:00.
    Time(i64),
    /// Microseconds since 1970-01-01 00:00 local; `i64::MAX` and `i64::MIN` are infinity and -infinity.
    Timestamp(i64),
    /// Microseconds since 1970-01-01 00:00 UTC; `i64::MAX` and `i64::MIN` are infinity and -infinity.
    TimestampTz(i64),
    /// interval.
    Interval(Interval),
    /// uuid, in network order.
    Uuid([u8; 16]),
    /// json: the text as given.
    Json(String),
    /// jsonb.
    Jsonb(Jsonb),
    /// An array.
    Array(Box<ArrayValue>),
    /// A range or a multirange.
    Range(Box<RangeValue>),
    /// oid, regclass, regtype, regproc, regprocedure, regnamespace, regrole, xid.
    Oid(u32),
    /// A row.
    Record(Box<RecordValue>),
    /// A value of an enum.
    Enum(std::sync::Arc<EnumValue>),
    /// inet, cidr.
    Network(Network),
    /// bit, bit varying.
    Bits(Vec<bool>),
    /// A value of a type that is defined by a [table of methods](crate::special).
    Special(Box<Special>),
}

/// A value of an enum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnumValue {
    /// The OID of its type.
    pub type_oid: u32,
    /// What is stored of it. Keys compare as the values were declared; a value keeps its key for ever.
    pub key: Vec<u8>,
    /// What it is called.
    pub label: String,
}

/// A span of time whose months, days and microseconds stay apart, because months and days vary in length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Hash)]
pub struct Interval {
    /// Months, years included.
    pub months: i32,
    /// Days, weeks included.
    pub days: i32,
    /// Microseconds, hours included.
    pub micros: i64,
}

/// Bytes that a row holds, about.
#[inline]
pub fn row_bytes(row: &[Datum]) -> usize {
    let datums: usize = row.iter().map(|datum| size_of::<Datum>() + datum.heap_bytes()).sum();
    size_of::<Vec<Datum>>() + datums
}

impl Datum {
    /// Bytes that it holds beside itself, about.
    #[inline]
    pub fn heap_bytes(&self) -> usize {
        match self {
            Datum::Null | Datum::Int4(_) | Datum::Int8(_) => 0,
            Datum::Text(text) => text.len(),
            _ => self.rarer_heap_bytes(),
        }
    }

    /// Apart, so that the common cases cost no call.
    fn rarer_heap_bytes(&self) -> usize {
        match self {
            Datum::Padded(text) | Datum::Json(text) => text.len(),
            Datum::Jsonb(value) => value.size_bytes(),
            Datum::Bytea(bytes) => bytes.len(),
            Datum::Bits(bits) => bits.len(),
            Datum::Special(value) => value.bytes(),
            Datum::Record(record) => {
                row_bytes(&record.values) + record.hidden.as_ref().map_or(0, |hidden| row_bytes(&hidden.values))
            }
            Datum::Array(array) => row_bytes(&array.values),
            Datum::Range(range) => {
                range.cuts().map(|cut| size_of::<Cut>() + cut.value().map_or(0, Datum::heap_bytes)).sum()
            }
            Datum::Numeric(Numeric::Finite { unscaled, .. }) => (unscaled.bits() / 8) as usize,
            _ => 0,
        }
    }

    /// Whether it is or contains jsonb of more than 127 levels. Such a value has an unordered key and no GIN terms, and
    /// release 0.3 cannot read it from text, which is how descriptors store constants.
    pub fn has_deep_jsonb(&self) -> bool {
        match self {
            Datum::Jsonb(value) => json::check_depth(value.root().depth().into()).is_err(),
            Datum::Array(array) => array.values.iter().any(Datum::has_deep_jsonb),
            Datum::Record(record) => record.values.iter().any(Datum::has_deep_jsonb),
            Datum::Range(range) => range.cuts().filter_map(Cut::value).any(Datum::has_deep_jsonb),
            _ => false,
        }
    }

    /// Whether this is NULL.
    pub const fn is_null(&self) -> bool {
        matches!(self, Datum::Null)
    }

    /// The type this value has by itself: the plainest of those that share the variant; none for NULL.
    pub fn natural_type(&self) -> Option<PgType> {
        Some(match self {
            Datum::Null => return None,
            Datum::Bool(_) => PgType::Bool,
            Datum::Int2(_) => PgType::Int2,
            Datum::Int4(_) => PgType::Int4,
            Datum::Int8(_) => PgType::Int8,
            Datum::Float4(_) => PgType::Float4,
            Datum::Float8(_) => PgType::Float8,
            Datum::Numeric(_) => PgType::Numeric,
            Datum::Text(_) => PgType::Text,
            Datum::Padded(_) => PgType::Bpchar,
            Datum::Bytea(_) => PgType::Bytea,
            Datum::Date(_) => PgType::Date,
            Datum::Time(_) => PgType::Time,
            Datum::Timestamp(_) => PgType::Timestamp,
            Datum::TimestampTz(_) => PgType::TimestampTz,
            Datum::Interval(_) => PgType::Interval,
            Datum::Uuid(_) => PgType::Uuid,
            Datum::Json(_) => PgType::Json,
            Datum::Jsonb(_) => PgType::Jsonb,
            Datum::Array(array) => return array.element.array(),
            Datum::Range(range) => range.ty,
            Datum::Oid(_) => PgType::Oid,
            Datum::Record(_) => PgType::Record,
            Datum::Network(network) => network.ty(),
            Datum::Bits(_) => PgType::Varbit,
            Datum::Special(value) => value.ty(),
            Datum::Enum(value) => PgType::User(UserKind::Enum, value.type_oid),
        })
    }

    /// The value of an int2, int4, int8 or oid.
    pub const fn as_i64(&self) -> Option<i64> {
        match self {
            Datum::Int2(value) => Some(*value as i64),
            Datum::Int4(value) => Some(*value as i64),
            Datum::Int8(value) => Some(*value),
            Datum::Oid(value) => Some(*value as i64),
            _ => None,
        }
    }

    /// A row with a value for each field.
    ///
    /// # Errors
    /// 54000 when rows are nested too deeply.
    pub fn record(fields: std::sync::Arc<[Field]>, values: Vec<Datum>) -> Result<Datum, sql_error::SqlError> {
        Self::record_with_hidden(fields, values, None)
    }

    /// A row that may carry [hidden columns](RecordValue::hidden).
    ///
    /// # Errors
    /// As [`Datum::record`].
    pub fn record_with_hidden(
        fields: std::sync::Arc<[Field]>,
        values: Vec<Datum>,
        hidden: Option<Box<RecordValue>>,
    ) -> Result<Datum, sql_error::SqlError> {
        RecordValue::check_depth(&values, 1).map(|()| Datum::Record(Box::new(RecordValue { fields, values, hidden })))
    }

    /// The value of one of the types that share [`Datum::Special`].
    pub fn as_special(&self) -> Option<&Special> {
        if let Datum::Special(value) = self { Some(value) } else { None }
    }

    /// The value of a boolean.
    pub const fn as_bool(&self) -> Option<bool> {
        if let Datum::Bool(value) = self { Some(*value) } else { None }
    }

    /// The string of a text-like value.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Datum::Text(value) | Datum::Padded(value) | Datum::Json(value) => Some(value),
            _ => None,
        }
    }
}

impl From<&str> for Datum {
    fn from(value: &str) -> Datum {
        checkpoint::allocate(value.len());
        Datum::Text(value.to_owned())
    }
}
