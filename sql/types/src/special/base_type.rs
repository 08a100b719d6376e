//! The methods that define a base type.

use sql_error::SqlError;

use crate::{CastContext, Datum, Encoding, PgType, Special, TextStyle, TypeSettings};

pub(super) type Result<T> = std::result::Result<T, SqlError>;

/// The behaviour of a type, or of a family of types. Each method receives only values of those types.
///
/// The defaults suit a type whose values are [`Special::Encoded`], in bytes that are also their sort key.
pub(crate) trait BaseType {
    /// Reads the text format.
    fn parse(&self, text: &str, ty: PgType, settings: &TypeSettings) -> Result<Special>;

    /// Writes the text format.
    fn format(&self, value: &Special, style: TextStyle) -> String;

    /// Reads and validates a client's binary format.
    fn receive(&self, bytes: &[u8], ty: PgType, settings: &TypeSettings) -> Result<Special>;

    /// Writes the binary format.
    fn send(&self, value: &Special, _encoding: Encoding) -> Result<Vec<u8>> {
        Ok(self.store(value))
    }

    /// The bytes in a stored row. They must never change.
    fn store(&self, value: &Special) -> Vec<u8> {
        value.encoded_bytes().to_vec()
    }

    /// The inverse of [`BaseType::store`].
    fn load(&self, bytes: &[u8], ty: PgType) -> Result<Special> {
        Ok(Special::Encoded(ty, bytes.to_vec()))
    }

    /// Whether values can be sorted, grouped and indexed.
    fn is_ordered(&self) -> bool {
        true
    }

    /// The bytes in an index key. They must never change. Values also compare and hash by them, so that an index, a sort
    /// and a hash table cannot disagree.
    fn key(&self, value: &Special) -> Vec<u8> {
        self.store(value)
    }

    /// A value that has this key.
    fn load_key(&self, key: &[u8], ty: PgType) -> Option<Special> {
        self.load(key, ty).ok()
    }

    /// Whether [`BaseType::load_key`] returns the original value, so that an index-only scan may use it.
    fn has_exact_key(&self) -> bool {
        false
    }

    /// The typmod for the list in `name(…)`; `None` if the type takes no such list.
    fn modifier(&self, _list: &[String], _ty: PgType) -> Option<Result<i32>> {
        None
    }

    /// Applies a typmod, which is not negative.
    fn fit(&self, value: Special, _typmod: i32) -> Result<Special> {
        Ok(value)
    }

    /// The context of a cast that this type defines, to or from another type. Every type also has casts through text.
    fn cast_context(&self, _from: PgType, _to: PgType) -> Option<CastContext> {
        None
    }

    /// Performs such a cast. The caller applies the typmod.
    fn cast(&self, _value: &Datum, to: PgType, _settings: &TypeSettings) -> Result<Datum> {
        Err(SqlError::internal(format!("the cast to {to} has no implementation")))
    }
}

/// Reports that the methods of one type received a value of another.
pub(super) fn mismatch() -> ! {
    unreachable!("methods are selected by the type of the value")
}

/// Maps a signed integer to bytes with the same order.
pub(super) fn integer_key(number: i64) -> [u8; 8] {
    (number ^ i64::MIN).to_be_bytes()
}

/// The inverse of [`integer_key`].
pub(super) fn key_integer(key: &[u8]) -> Option<i64> {
    Some(i64::from_be_bytes(key.try_into().ok()?) ^ i64::MIN)
}

/// Writes a binary format that is the version number 1 followed by text.
pub(super) fn send_versioned(text: &str, encoding: Encoding) -> Result<Vec<u8>> {
    Ok([&[1][..], &encoding.encode(text)?[..]].concat())
}

/// The inverse of [`send_versioned`].
pub(super) fn receive_versioned(bytes: &[u8], ty: PgType, settings: &TypeSettings) -> Result<String> {
    match bytes {
        [1, text @ ..] => Ok(settings.style.encoding.decode(text)?.into_owned()),
        _ => Err(crate::input::invalid(format!("unsupported {ty} version number"))),
    }
}
