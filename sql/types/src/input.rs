//! What the readers of all types share: the parts of a binary value, and the errors for wrong input.

use sql_error::SqlError;

pub(super) fn insufficient() -> SqlError {
    SqlError::new("08P01", "insufficient data left in message")
}

pub(super) fn fixed<const N: usize>(bytes: &[u8]) -> Result<[u8; N], SqlError> {
    match bytes.len().cmp(&N) {
        std::cmp::Ordering::Equal => Ok(bytes.try_into().expect("the length was compared")),
        std::cmp::Ordering::Less => Err(insufficient()),
        std::cmp::Ordering::Greater => Err(SqlError::new("22P03", "incorrect binary data format")),
    }
}

/// Bytes from a client as text.
///
/// # Errors
/// 22021 unless they are UTF-8 without a NUL.
pub fn utf8(bytes: &[u8]) -> Result<&str, SqlError> {
    let text = std::str::from_utf8(bytes)
        .map_err(|_| SqlError::new("22021", "invalid byte sequence for encoding \"UTF8\""))?;
    match text.contains('\0') {
        true => Err(SqlError::new("22021", "invalid byte sequence for encoding \"UTF8\": 0x00")),
        false => Ok(text),
    }
}

pub(super) fn take_word(input: &mut &[u8]) -> Result<i32, SqlError> {
    fixed(input.split_off(..4).ok_or_else(insufficient)?).map(i32::from_be_bytes)
}

pub(super) fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new("22P03", message)
}

/// `invalid input syntax for type …`.
pub(super) fn invalid_syntax(type_name: &str, text: &str) -> SqlError {
    SqlError::new("22P02", format!("invalid input syntax for type {type_name}: \"{text}\""))
}
