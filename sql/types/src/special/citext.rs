//! citext: a string that keeps its case, and compares in lower case.
//!
//! Values compare without a context, but lower case depends on the database. So a value whose lower case is not the
//! simple one starts with the byte of its [`CaseRules`], in memory and in stored rows.

use super::base_type::{BaseType, Result};
use crate::{CaseRules, CastContext, Encoding, PgType, Special, TextStyle, TypeSettings};

/// The form in which a value compares.
pub(crate) fn folded(value: &Special) -> String {
    let rules = value.encoded_bytes().first().copied().and_then(CaseRules::from_byte);
    rules.unwrap_or_default().lowercase(value.encoded_text())
}

fn encode(text: &str, rules: CaseRules) -> Special {
    let is_simple = rules == CaseRules::Simple || rules.lowercase(text) == CaseRules::Simple.lowercase(text);
    let mark = (!is_simple).then_some(rules as u8);
    Special::Encoded(PgType::Citext, [mark.as_slice(), text.as_bytes()].concat())
}

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, _: PgType, settings: &TypeSettings) -> Result<Special> {
        Ok(encode(text, settings.folding.case))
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
        folded(value).into_bytes()
    }

    /// ASCII's rules leave every key unchanged.
    fn load_key(&self, key: &[u8], _: PgType) -> Option<Special> {
        Some(encode(std::str::from_utf8(key).ok()?, CaseRules::Ascii))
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
