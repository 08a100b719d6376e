//! How citext, ltree and trigrams ignore case. They follow the database's locale, and no COLLATE clause.

use icu_casemap::CaseMapper;
use icu_locale_core::{LanguageIdentifier, langid};
use serde::{Deserialize, Serialize};
use sql_error::checkpoint;

use crate::unicode;

/// The rules of one database. They are fixed when it is created, because its stored keys depend on them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Folding {
    /// The case mapping of citext and ltree.
    #[serde(rename = "case")]
    pub case: CaseRules,
    /// That of trigrams, which follow `LC_CTYPE` even in a database with an ICU locale.
    #[serde(rename = "trigrams")]
    pub trigrams: CaseRules,
}

/// A case mapping. The numbers are stored in citext values, and are bytes that UTF-8 never has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[repr(u8)]
pub enum CaseRules {
    /// Unicode's mapping of each character to one.
    #[default]
    #[serde(rename = "simple")]
    Simple = 0xF8,
    /// Only ASCII characters are letters.
    #[serde(rename = "ascii")]
    Ascii = 0xF9,
    /// Unicode's mapping of whole strings.
    #[serde(rename = "full")]
    Full = 0xFA,
    /// The same for Turkish and Azerbaijani, where `I` becomes `ı`.
    #[serde(rename = "turkic")]
    Turkic = 0xFB,
    /// The same for Lithuanian, where an accented `i` keeps its dot.
    #[serde(rename = "lithuanian")]
    Lithuanian = 0xFC,
}

impl Folding {
    /// Whether these are the rules of `C.UTF-8`.
    pub fn is_default(&self) -> bool {
        *self == Folding::default()
    }
}

impl CaseRules {
    pub(crate) fn from_byte(byte: u8) -> Option<CaseRules> {
        [Self::Ascii, Self::Full, Self::Turkic, Self::Lithuanian].into_iter().find(|rules| *rules as u8 == byte)
    }

    /// A string in lower case.
    pub fn lowercase(self, text: &str) -> String {
        checkpoint::allocate(text.len());
        match self.language() {
            _ if self != CaseRules::Turkic && text.is_ascii() => text.to_ascii_lowercase(),
            Some(language) => CaseMapper::new().lowercase_to_string(text, &language).into_owned(),
            None => checkpoint::each(text.chars()).map(|c| self.lower(c)).collect(),
        }
    }

    /// A string in upper case.
    pub fn uppercase(self, text: &str) -> String {
        checkpoint::allocate(text.len());
        match self.language() {
            Some(language) => CaseMapper::new().uppercase_to_string(text, &language).into_owned(),
            None if self == CaseRules::Ascii => text.to_ascii_uppercase(),
            None => checkpoint::each(text.chars()).map(unicode::upper).collect(),
        }
    }

    /// One character in lower case, without regard to its neighbours.
    pub fn lower(self, c: char) -> char {
        match (self, c) {
            (CaseRules::Ascii, _) => c.to_ascii_lowercase(),
            (CaseRules::Turkic, 'I') => 'ı',
            _ => unicode::lower(c),
        }
    }

    fn language(self) -> Option<LanguageIdentifier> {
        match self {
            CaseRules::Simple | CaseRules::Ascii => None,
            CaseRules::Full => Some(LanguageIdentifier::UNKNOWN),
            CaseRules::Turkic => Some(langid!("tr")),
            CaseRules::Lithuanian => Some(langid!("lt")),
        }
    }
}
