//! Copying a value is a checkpoint, so a function that repeats its arguments stays within the memory budget.

use sql_error::checkpoint;

use super::Datum;

impl Clone for Datum {
    #[inline]
    fn clone(&self) -> Datum {
        match self {
            Datum::Null => Datum::Null,
            Datum::Bool(value) => Datum::Bool(*value),
            Datum::Int2(value) => Datum::Int2(*value),
            Datum::Int4(value) => Datum::Int4(*value),
            Datum::Int8(value) => Datum::Int8(*value),
            Datum::Float4(value) => Datum::Float4(*value),
            Datum::Float8(value) => Datum::Float8(*value),
            Datum::Date(value) => Datum::Date(*value),
            Datum::Time(value) => Datum::Time(*value),
            Datum::Timestamp(value) => Datum::Timestamp(*value),
            Datum::TimestampTz(value) => Datum::TimestampTz(*value),
            Datum::Interval(value) => Datum::Interval(*value),
            Datum::Uuid(value) => Datum::Uuid(*value),
            Datum::Oid(value) => Datum::Oid(*value),
            Datum::Network(value) => Datum::Network(*value),
            Datum::Enum(value) => Datum::Enum(value.clone()),
            Datum::Text(value) => Datum::Text(counted(value, value.len())),
            Datum::Padded(value) => Datum::Padded(counted(value, value.len())),
            Datum::Bytea(value) => Datum::Bytea(counted(value, value.len())),
            Datum::Json(value) => Datum::Json(counted(value, value.len())),
            Datum::Jsonb(value) => Datum::Jsonb(counted(value, value.size_bytes())),
            Datum::Bits(value) => Datum::Bits(counted(value, value.len())),
            Datum::Array(value) => Datum::Array(counted(value, size_of_val(&value.values[..]))),
            Datum::Record(value) => Datum::Record(counted(value, size_of_val(&value.values[..]))),
            Datum::Range(value) => Datum::Range(counted(value, size_of_val(&value.spans[..]))),
            Datum::Numeric(value) => Datum::Numeric(counted(value, self.heap_bytes())),
            Datum::Special(value) => Datum::Special(counted(value, self.heap_bytes())),
        }
    }
}

/// `bytes` excludes nested datums, which count themselves.
fn counted<T: Clone>(value: &T, bytes: usize) -> T {
    checkpoint::allocate(bytes);
    value.clone()
}
