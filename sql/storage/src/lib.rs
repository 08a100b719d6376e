//! Rows as bytes: values by column ID, and index keys in order.
//!
//! ```text
//!   value:  header payload · header payload · …                 ascending column IDs
//!           header = varint((ID − previous ID) · 8 + kind)      one byte for neighbours
//!   key:    keys::index_prefix(table, index) · column · column · … [· primary key columns]
//! ```
//!
//! A value names its columns and says how long each is, so that a codec reads rows written before a column was added (its default
//! stands in) and skips columns dropped since. NULL is written. A column is absent only if it is newer than the row, or
//! [out of line](out_of_line).
//!
//! Invariants: `row_round_trip` (decoding gives what was encoded, display scales included); `key_order` (bytes order as [`sql_types::compare`]
//! does, per column direction).
//!
//! Knows nothing of tables: callers say which columns, in which order.

mod key;
mod value;

pub use key::{
    KeyColumn, Term, TermKind, TermRange, collated_jsonb_key, decode_key, encode_key, is_key_type, key_keeps_value,
    ordered_term, terms_of,
};
pub use value::{Decimal, Encoded, RawValue, RowCodec, StoredColumn, StoredValue};
pub use value::{integer_datum, out_of_line, pack, pack_portable, packed_bytes, unpack, unpack_into};

#[cfg(test)]
mod tests;
