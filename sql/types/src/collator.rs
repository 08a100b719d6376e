//! Sort keys and case mapping by the rules of a locale, through ICU4X.

mod key;
mod locale;

pub use key::KeyCollation;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Mutex, PoisonError};

use icu_casemap::CaseMapper;
use icu_collator::CollatorBorrowed;
use icu_locale_core::LanguageIdentifier;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sql_error::{SqlError, checkpoint};

use self::locale::Tailoring;
use crate::special::citext::folded;
use crate::{CaseRules, Datum, PgType};

/// Separates ICU's key, which has no zero bytes, from the string that breaks ties.
const TIE_BREAK: u8 = 0;

/// The rules of a locale. Equal collators produce equal keys.
#[derive(Clone, Copy)]
pub struct Collator(&'static Rules);

struct Rules {
    name: CollatorName,
    language: LanguageIdentifier,
    icu: CollatorBorrowed<'static>,
}

/// The stored form of a collator.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct CollatorName {
    #[serde(rename = "locale")]
    locale: String,
    #[serde(rename = "is_deterministic")]
    is_deterministic: bool,
}

/// Every collator that the process has used. Each takes a few hundred bytes, and only DDL can name a new one.
static LOADED: Mutex<BTreeMap<CollatorName, Collator>> = Mutex::new(BTreeMap::new());

impl Collator {
    /// The version of the sort keys. It must rise whenever a new ICU4X changes any of them.
    pub const VERSION: u32 = 1;

    /// The collator of a BCP 47 tag, an ICU locale ID or a POSIX locale name. An unknown language has the root order.
    ///
    /// # Errors
    /// 22023 for an invalid setting in the name, 0A000 for an unsupported one.
    pub fn new(locale: &str, is_deterministic: bool) -> Result<Collator, SqlError> {
        let mut loaded = LOADED.lock().unwrap_or_else(PoisonError::into_inner);
        let given = CollatorName { locale: locale.to_owned(), is_deterministic };
        if let Some(known) = loaded.get(&given) {
            return Ok(*known);
        }

        let tailoring = Tailoring::parse(locale)?;
        let name = CollatorName { locale: tailoring.tag(), is_deterministic };
        // Descriptors store the canonical name, which must be readable and mean the same.
        let tailoring = Tailoring::parse(&name.locale)?;
        let rules = Rules { name: name.clone(), icu: tailoring.load()?, language: tailoring.language };
        let collator = *loaded.entry(name).or_insert_with(|| Collator(Box::leak(Box::new(rules))));
        loaded.insert(given, collator);
        Ok(collator)
    }

    /// Whether only identical strings are equal.
    pub fn is_deterministic(self) -> bool {
        self.0.name.is_deterministic
    }

    /// The sort key of a string as a `bytea`, or those of an array's elements. Other values, and so keys, are unchanged.
    pub fn key(self, value: &Datum) -> Datum {
        match value {
            Datum::Text(text) => Datum::Bytea(self.key_bytes(text)),
            Datum::Padded(text) => Datum::Bytea(self.key_bytes(text.trim_end_matches(' '))),
            Datum::Special(text) if value.natural_type() == Some(PgType::Citext) => {
                Datum::Bytea(self.key_bytes(&folded(text)))
            }
            Datum::Array(array) => array.map(PgType::Bytea, |element| Ok(self.key(element))).unwrap_or_default(),
            other => other.clone(),
        }
    }

    /// The string that has this key. Only a deterministic collator's keys contain it.
    pub fn string_of(key: &[u8]) -> Option<&str> {
        std::str::from_utf8(&key[key.iter().position(|byte| *byte == TIE_BREAK)? + 1..]).ok()
    }

    /// The case mapping of its language.
    pub fn case_rules(self) -> CaseRules {
        match self.0.language.language.as_str() {
            "tr" | "az" => CaseRules::Turkic,
            "lt" => CaseRules::Lithuanian,
            _ => CaseRules::Full,
        }
    }

    /// The locale's full case mapping, which may change the length.
    pub fn lowercase(self, text: &str) -> String {
        CaseMapper::new().lowercase_to_string(text, &self.0.language).into_owned()
    }

    /// Unicode's full case folding, with the Turkic rules for `I` where the language has them.
    pub fn fold(self, text: &str) -> String {
        match self.lowercase("I").as_str() {
            "i" => CaseMapper::new().fold_string(text).into_owned(),
            _ => CaseMapper::new().fold_turkic_string(text).into_owned(),
        }
    }

    /// See [`Collator::lowercase`].
    pub fn uppercase(self, text: &str) -> String {
        CaseMapper::new().uppercase_to_string(text, &self.0.language).into_owned()
    }

    /// One word with an initial capital.
    pub fn titlecase(self, word: &str) -> String {
        let mut options = icu_casemap::options::TitlecaseOptions::default();
        options.leading_adjustment = Some(icu_casemap::options::LeadingAdjustment::None);
        CaseMapper::new().titlecase_segment_with_only_case_data_to_string(word, &self.0.language, options).into_owned()
    }

    /// The sort key of a string.
    pub fn key_bytes(self, text: &str) -> Vec<u8> {
        checkpoint::allocate(3 * text.len());
        let mut key = Vec::with_capacity(2 * text.len() + 8);
        let Ok(()) = self.0.icu.write_sort_key_to(text, &mut key);

        if self.is_deterministic() {
            key.push(TIE_BREAK);
            key.extend_from_slice(text.as_bytes());
        }
        key
    }
}

impl PartialEq for Collator {
    fn eq(&self, other: &Collator) -> bool {
        std::ptr::eq(self.0, other.0)
    }
}

impl Eq for Collator {}

impl fmt::Debug for Collator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.name.fmt(f)
    }
}

impl Serialize for Collator {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.name.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Collator {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = CollatorName::deserialize(deserializer)?;
        Collator::new(&name.locale, name.is_deterministic).map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests;
