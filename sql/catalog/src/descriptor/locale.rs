//! The locale of a database or a collation.

use serde::{Deserialize, Serialize};
use sql_error::SqlError;
use sql_types::{CaseRules, Collator, Folding};

/// The locale names that it was created with. ICU's rules also stand in for those of the C library.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locale {
    /// `LC_COLLATE`.
    #[serde(rename = "collate")]
    pub collate: String,
    /// `LC_CTYPE`.
    #[serde(rename = "ctype")]
    pub ctype: String,
    /// With the provider `icu`, the locale that overrides both.
    #[serde(rename = "icu", default, skip_serializing_if = "Option::is_none")]
    pub icu: Option<String>,
    /// A database's [`Locale::own_folding`]; the default if it was created before cluster version 6.
    #[serde(rename = "folding", default, skip_serializing_if = "Folding::is_default")]
    pub folding: Folding,
}

/// The rules for text that a table's rows and keys were written with. The default is that of cluster version 5.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TextRules {
    /// Always that of its database.
    #[serde(rename = "folding", default, skip_serializing_if = "Folding::is_default")]
    pub folding: Folding,
    /// Whether its partition key and index expressions order rows, jsonb and tsquery exactly as queries do.
    #[serde(rename = "orders_like_queries")]
    pub orders_like_queries: bool,
    /// Whether its partition key hashes sort keys and `oidvector` as PostgreSQL does.
    #[serde(rename = "hashes_like_postgresql", default, skip_serializing_if = "std::ops::Not::not")]
    pub hashes_like_postgresql: bool,
    /// The default collation within its partition key. It stays if the table is restored into another database.
    #[serde(rename = "collator", default, skip_serializing_if = "Option::is_none")]
    pub collator: Option<Collator>,
}

impl TextRules {
    pub(super) fn is_default(&self) -> bool {
        *self == TextRules::default()
    }
}

impl Default for Locale {
    fn default() -> Self {
        Locale::new(None, None)
    }
}

impl Locale {
    /// From the options of CREATE DATABASE. `POSIX` is another name for `C`.
    pub fn new(collate: Option<String>, ctype: Option<String>) -> Self {
        let [collate, ctype] = [collate, ctype].map(|name| match name {
            Some(name) if name.eq_ignore_ascii_case("C") || name.eq_ignore_ascii_case("POSIX") => "C".to_owned(),
            Some(name) => name,
            None => "C.UTF-8".to_owned(),
        });
        Locale { collate, ctype, icu: None, folding: Folding::default() }
    }

    /// Whether both names are `C.UTF-8`.
    pub fn is_default(&self) -> bool {
        *self == Locale::default()
    }

    /// Whether only ASCII characters are letters.
    pub fn is_ascii(&self) -> bool {
        self.icu.is_none() && matches!(self.ctype.as_str(), "C" | "POSIX")
    }

    /// Whether a C library locale of this name sorts by bytes.
    pub fn is_bytewise(name: &str) -> bool {
        ["", "C", "POSIX", "C.UTF-8", "C.utf8"].iter().any(|known| known.eq_ignore_ascii_case(name))
    }

    /// The rules of its order; `None` for byte order.
    ///
    /// # Errors
    /// As [`Collator::new`].
    pub fn collator(&self, is_deterministic: bool) -> Result<Option<Collator>, SqlError> {
        let name = self.icu.as_ref().or_else(|| Some(&self.collate).filter(|name| !Locale::is_bytewise(name)));
        name.map(|name| Collator::new(name, is_deterministic)).transpose()
    }

    /// The rules of its case mapping, unless that is Unicode's simple one or ASCII's.
    ///
    /// # Errors
    /// As [`Collator::new`].
    pub fn case_rules(&self) -> Result<Option<Collator>, SqlError> {
        let is_turkic = self.ctype.starts_with("tr_") || self.ctype.starts_with("az_");
        self.icu.as_ref().or(is_turkic.then_some(&self.ctype)).map(|name| Collator::new(name, true)).transpose()
    }

    /// How a new database with this locale ignores case.
    ///
    /// # Errors
    /// As [`Collator::new`].
    pub fn own_folding(&self) -> Result<Folding, SqlError> {
        let case = |locale: &Locale| {
            let plain = if locale.is_ascii() { CaseRules::Ascii } else { CaseRules::Simple };
            locale.case_rules().map(|collator| collator.map_or(plain, Collator::case_rules))
        };
        Ok(Folding { case: case(self)?, trigrams: case(&Locale { icu: None, ..self.clone() })? })
    }

    /// The version of its order, as the system tables show it; `None` for byte order.
    pub fn version(&self) -> Option<String> {
        (self.icu.is_some() || !Locale::is_bytewise(&self.collate)).then(|| Collator::VERSION.to_string())
    }
}
