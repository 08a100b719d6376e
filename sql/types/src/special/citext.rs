//! citext: a string that keeps its case, and compares in lower case.

use sql_error::checkpoint;

use super::base_type::{BaseType, Result};
use crate::{CastContext, Encoding, PgType, Special, TextStyle, TypeSettings, unicode};

/// The form in which strings compare. Each character maps to one character, as in `lower`.
pub fn fold(text: &str) -> String {
    checkpoint::allocate(text.len());
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    checkpoint::each(text.chars()).map(unicode::lower).collect()
}

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, ty: PgType, _: &TypeSettings) -> Result<Special> {
        Ok(Special::Encoded(ty, text.into()))
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        value.encoded_text().to_owned()
    }

    fn receive(&self, bytes: &[u8], ty: PgType, settings: &TypeSettings) -> Result<Special> {
        self.parse(&settings.style.encoding.decode(bytes)?, ty, settings)
    }

    fn send(&self, value: &Special, encoding: Encoding) -> Result<Vec<u8>> {
        encoding.encode(value.encoded_text()).map(Vec::from)
    }

    fn key(&self, value: &Special) -> Vec<u8> {
        fold(value.encoded_text()).into_bytes()
    }

    /// As for every type in the string category, the casts go through text.
    fn cast_context(&self, _: PgType, to: PgType) -> Option<CastContext> {
        match to {
            PgType::Text | PgType::Varchar => Some(CastContext::Implicit),
            PgType::Void | PgType::Record => None,
            _ if to.category() == 'S' => Some(CastContext::Assignment),
            _ => Some(CastContext::Explicit),
        }
    }
}
