//! jsonb in rows and messages.
//!
//! ```text
//!   text     the text format
//!   binary   0x01 · the value · its CRC-32C, little-endian          no JSON text starts with 0x01
//! ```
//!
//! The checksum finds damage at the speed of a copy, where checking the structure would visit every part.

use super::Jsonb;
use super::parse::{Source, parse};

const BINARY_MARK: u8 = 1;

/// How jsonb is encoded. Both forms can always be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JsonbForm {
    /// Readable by every release.
    Text,
    /// Readable from cluster version 5.
    Binary,
}

impl Jsonb {
    /// Its stored bytes.
    pub fn to_stored(&self, form: JsonbForm) -> Vec<u8> {
        match form {
            JsonbForm::Text => self.root().to_text().into_bytes(),
            JsonbForm::Binary => [&[BINARY_MARK][..], &self.0, &crc32c::crc32c(&self.0).to_le_bytes()].concat(),
        }
    }

    /// Decodes either form; `None` if the bytes are damaged.
    pub fn from_stored(bytes: &[u8]) -> Option<Jsonb> {
        let [BINARY_MARK, rest @ ..] = bytes else {
            return parse(std::str::from_utf8(bytes).ok()?, Source::Store).ok();
        };
        let (value, checksum) = rest.split_last_chunk::<4>()?;
        (!value.is_empty() && crc32c::crc32c(value) == u32::from_le_bytes(*checksum)).then(|| Jsonb(value.to_vec()))
    }
}
