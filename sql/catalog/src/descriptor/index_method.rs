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
    /// Inverted: an entry for each [term](sql_storage::TermKind) of each column. It gives no order.
    #[serde(rename = "gin")]
    Gin,
    /// Inverted, with [combined terms](crate::TableDescriptor::combined_columns).
    #[serde(rename = "gist")]
    Gist,
    /// Inverted, on one column.
    #[serde(rename = "spgist")]
    Spgist,
    /// Inverted.
    #[serde(rename = "brin")]
    Brin,
    /// Inverted. The extension of the same name provides it.
    #[serde(rename = "bloom")]
    Bloom,
}

impl IndexMethod {
    /// The method of this name.
    pub fn named(name: &str) -> Option<IndexMethod> {
        use IndexMethod::{Bloom, Brin, Btree, Gin, Gist, Hash, Spgist};
        [Btree, Hash, Gin, Gist, Spgist, Brin, Bloom].into_iter().find(|method| method.name() == name)
    }

    /// As it stands behind USING.
    pub fn name(self) -> &'static str {
        match self {
            IndexMethod::Btree => "btree",
            IndexMethod::Hash => "hash",
            IndexMethod::Gin => "gin",
            IndexMethod::Gist => "gist",
            IndexMethod::Spgist => "spgist",
            IndexMethod::Brin => "brin",
            IndexMethod::Bloom => "bloom",
        }
    }

    /// Whether a row may have any number of entries.
    pub fn is_inverted(self) -> bool {
        !matches!(self, IndexMethod::Btree | IndexMethod::Hash)
    }

    /// Its row of `pg_am`.
    pub fn oid(self) -> u32 {
        match self {
            IndexMethod::Btree => 403,
            IndexMethod::Hash => 405,
            IndexMethod::Gin => 2742,
            IndexMethod::Gist => 783,
            IndexMethod::Spgist => 4000,
            IndexMethod::Brin => 3580,
            IndexMethod::Bloom => 9000,
        }
    }
}
