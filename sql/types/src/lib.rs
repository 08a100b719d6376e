//! PostgreSQL's types: values, their text and binary forms, casts, order and arithmetic.
//!
//! ```text
//!   text  ──parse_text──▶          ──format_text──▶  text
//!   bytes ──decode_binary─▶  Datum ──encode_binary─▶ bytes
//!                              │
//!            cast · compare · arithmetic   (by PgType and typmod)
//! ```
//!
//! A [`Datum`] carries a value, a [`PgType`] says what it means: text, varchar, bpchar and name are one variant each in
//! `PgType` and all `Datum::Text`. The exception is a bpchar with trailing blanks, which is a [`Datum::Padded`].
//!
//! Invariants: `datum_matches_type` (a datum is NULL or of the variant its type stores); timestamps are microseconds since 1970-01-01 UTC,
//! dates days since then, whatever the wire says.
//!
//! Knows nothing of tables, sessions, Arrow and the wire's messages.
//!
//! Sources: PostgreSQL 15 manual, chapters 8 (data types), 9 (functions and operators), 10 (type conversion).

mod arithmetic;
mod binary;
pub mod bits;
mod bytea;
mod cast;
mod coercion;
mod collation;
mod collator;
mod compare;
pub mod datetime;
mod datum;
mod digits;
mod encoding;
mod float;
mod folding;
mod full_type;
pub mod geometry;
#[cfg(test)]
mod golden;
pub mod identifiers;
mod input;
pub mod interval;
pub mod json;
pub mod json_path;
mod jsonb;
mod legacy;
mod network;
pub mod numeric;
mod object_name;
mod pg_type;
pub mod range;
mod settings;
pub mod special;
pub mod sql_json;
mod sql_name;
mod style;
mod text;
pub mod text_search;
mod time_zone;
pub mod trigram;
pub mod tsquery;
pub mod tsvector;
pub mod unicode;
mod user;

pub use arithmetic::{
    BinaryOperator, add_interval, add_interval_in_zone, arithmetic, arithmetic_in_zone, negate, result_type,
};
pub use binary::{decode, decode_binary, encode_binary};
pub use cast::{cast, cast_context, common_type};
pub use coercion::CastContext;
pub use collation::Collation;
pub use collator::{Collator, KeyCollation};
pub use compare::{compare, compare_cuts, compare_sql};
pub use datum::{
    ArrayValue, Cut, Datum, Dimension, EnumValue, Interval, RangeValue, RecordValue, Span, Special, TimeTz,
};
pub use datum::{padding, row_bytes};
pub use digits::decimal_notation;
pub use encoding::Encoding;
pub use float::format_general;
pub use folding::{CaseRules, Folding};
pub use full_type::{Domain, Field, Type};
pub use input::utf8;
pub use jsonb::{JsonKind, Jsonb, JsonbBuilder, JsonbForm, JsonbRef};
pub use network::Network;
pub use numeric::Numeric;
pub use pg_type::{PgType, Subtype, UserKind};
pub use settings::{Names, TypeSettings};
pub use sql_name::{custom_type, format_type, from_sql_name, from_sqlparser, interval_modifier, unbounded_type_name};
pub use style::{DateOrder, DateStyle, IntervalStyle, TextStyle};
pub use text::{char_byte, char_text, format_text, parse_text, to_text};
pub use time_zone::{TimeZone, TimeZoneRules, parse_offset};
pub use tsvector::TsVector;
pub use user::{UserType, UserTypes};
