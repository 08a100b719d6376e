//! Collations. All of them sort by bytes. They differ in which characters are letters and have a case.

use serde::{Deserialize, Serialize};

/// A collation. In all but the default one, only ASCII characters are letters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Collation {
    /// Follows the database's `LC_CTYPE`.
    #[default]
    #[serde(rename = "default")]
    Default,
    /// `"C"`.
    #[serde(rename = "C")]
    C,
    /// `"POSIX"`.
    #[serde(rename = "POSIX")]
    Posix,
    /// `ucs_basic`.
    #[serde(rename = "ucs_basic")]
    UcsBasic,
}

impl Collation {
    /// The collation with this name.
    pub fn named(name: &str) -> Option<Collation> {
        [Self::Default, Self::C, Self::Posix, Self::UcsBasic]
            .into_iter()
            .find(|known| known.name().eq_ignore_ascii_case(name))
    }

    /// Its name in `pg_collation`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::C => "C",
            Self::Posix => "POSIX",
            Self::UcsBasic => "ucs_basic",
        }
    }

    /// Its OID in `pg_collation`.
    pub const fn oid(self) -> u32 {
        match self {
            Self::Default => 100,
            Self::C => 950,
            Self::Posix => 951,
            Self::UcsBasic => 962,
        }
    }

    /// Whether it is the database's default.
    pub const fn is_default(&self) -> bool {
        matches!(self, Self::Default)
    }
}
