//! How an index is kept.

use serde::{Deserialize, Serialize};

/// The access method that an index was declared with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum IndexMethod {
    /// An entry for each row, sorted by the index's columns.
    #[default]
    #[serde(rename = "btree")]
    Btree,
    /// Kept as [`IndexMethod::Btree`] is.
    #[serde(rename = "hash")]
    Hash,
    /// Inverted: an entry for each element of an array, each scalar of a jsonb, each lexeme of a tsvector, or each trigram of a text. It gives no order.
    #[serde(rename = "gin")]
    Gin,
    /// Of trigrams and lexemes only, and kept as [`IndexMethod::Gin`] is.
    #[serde(rename = "gist")]
    Gist,
}

impl IndexMethod {
    /// As it stands behind USING.
    pub fn name(self) -> &'static str {
        match self {
            IndexMethod::Btree => "btree",
            IndexMethod::Hash => "hash",
            IndexMethod::Gin => "gin",
            IndexMethod::Gist => "gist",
        }
    }

    /// Whether a row may have any number of entries.
    pub fn is_inverted(self) -> bool {
        matches!(self, IndexMethod::Gin | IndexMethod::Gist)
    }

    /// Its row of `pg_am`.
    pub fn oid(self) -> u32 {
        match self {
            IndexMethod::Btree => 403,
            IndexMethod::Hash => 405,
            IndexMethod::Gin => 2742,
            IndexMethod::Gist => 783,
        }
    }
}
