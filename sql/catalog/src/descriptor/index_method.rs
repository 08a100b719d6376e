//! How an index is kept.

use serde::{Deserialize, Serialize};

/// The access method that an index was declared with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IndexMethod {
    /// An entry for each row, sorted by the index's columns.
    #[default]
    Btree,
    /// Kept as [`IndexMethod::Btree`] is.
    Hash,
    /// Inverted: an entry for each element of an array, or each scalar of a jsonb. It gives no order.
    Gin,
}

impl IndexMethod {
    /// As it stands behind USING.
    pub fn name(self) -> &'static str {
        match self {
            IndexMethod::Btree => "btree",
            IndexMethod::Hash => "hash",
            IndexMethod::Gin => "gin",
        }
    }

    /// Its row of `pg_am`.
    pub fn oid(self) -> u32 {
        match self {
            IndexMethod::Btree => 403,
            IndexMethod::Hash => 405,
            IndexMethod::Gin => 2742,
        }
    }
}
