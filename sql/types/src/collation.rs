//! Collations: the order and equality of strings.
//!
//! ```text
//!   Collation ── the catalog ──▶ Collator ── key ──▶ bytes that compare as the strings should
//!   (in a Type)                  (none for byte order)
//! ```
//!
//! Values carry no collation, and [`crate::compare()`] orders strings by bytes. Code that needs another order compares sort
//! keys instead: the binder adds them to expressions, and a [`crate::KeyCollation`] puts them into stored keys.

use serde::{Deserialize, Serialize};

/// Identifies a collation. The catalog has its name and its rules.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Collation {
    /// Follows the database's locale.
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
    /// Any other, by OID.
    #[serde(rename = "oid")]
    Other(u32),
    /// The result of combining different implicit collations. Such a value cannot be compared.
    #[serde(rename = "indeterminate")]
    Indeterminate,
}

impl Collation {
    /// The collation with this OID.
    pub fn from_oid(oid: u32) -> Collation {
        let standard = [Self::Default, Self::C, Self::Posix, Self::UcsBasic];
        standard.into_iter().find(|known| known.oid() == oid).unwrap_or(Self::Other(oid))
    }

    /// Its OID in `pg_collation`.
    pub const fn oid(self) -> u32 {
        match self {
            Self::Default => 100,
            Self::C => 950,
            Self::Posix => 951,
            Self::UcsBasic => 962,
            Self::Other(oid) => oid,
            Self::Indeterminate => 0,
        }
    }

    /// Whether it is one of the four that cluster version 4 accepted anywhere.
    pub const fn is_standard(self) -> bool {
        matches!(self, Self::Default | Self::C | Self::Posix | Self::UcsBasic)
    }

    /// Whether one operation cannot have both. Released programs mix the standard ones, although PostgreSQL refuses that.
    pub fn conflicts_with(self, other: Collation) -> bool {
        self != other && !(self.is_standard() && other.is_standard())
    }

    /// Whether it is the database's default.
    pub const fn is_default(&self) -> bool {
        matches!(self, Self::Default)
    }
}
