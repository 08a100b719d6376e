//! The locale of a database.

use serde::{Deserialize, Serialize};

/// The locale names that a database was created with. Text sorts by bytes in every supported locale.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locale {
    /// `LC_COLLATE`.
    #[serde(rename = "collate")]
    pub collate: String,
    /// `LC_CTYPE`.
    #[serde(rename = "ctype")]
    pub ctype: String,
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
        Locale { collate, ctype }
    }

    /// Whether both names are `C.UTF-8`.
    pub fn is_default(&self) -> bool {
        *self == Locale::default()
    }

    /// Whether only ASCII characters are letters.
    pub fn is_ascii(&self) -> bool {
        self.ctype == "C"
    }
}
