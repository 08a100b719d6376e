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
    /// A vector index. The extension `vector` provides it.
    #[serde(rename = "hnsw")]
    Hnsw,
    /// The same, with other options and settings.
    #[serde(rename = "ivfflat")]
    Ivfflat,
}

/// The structure behind an access method.
///
/// Each layer dispatches on it once: the planner in `physical::access::kind` for paths, and the executor in `index_kind`
/// for entries, builds and checks. Other code asks for one of the properties below.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IndexKind {
    /// One entry for each row, in the order of the index's columns.
    Ordered,
    /// An entry for each term of each column.
    Inverted,
    /// A k-means tree over the last column, for each value of the others.
    Vector,
}

impl IndexKind {
    /// Whether keys consist of the columns' values. Only then can they be decoded, scanned in order, sharded or partitioned.
    pub fn has_value_keys(self) -> bool {
        self == IndexKind::Ordered
    }

    /// Whether keys consist of [terms](sql_storage::TermKind).
    pub fn has_terms(self) -> bool {
        self == IndexKind::Inverted
    }

    /// Whether background work moves entries, so that their keys do not follow from their rows.
    pub fn moves_entries(self) -> bool {
        self == IndexKind::Vector
    }
}

impl IndexMethod {
    /// Every method.
    pub const ALL: [IndexMethod; 9] = {
        use IndexMethod::{Bloom, Brin, Btree, Gin, Gist, Hash, Hnsw, Ivfflat, Spgist};
        [Btree, Hash, Gin, Gist, Spgist, Brin, Bloom, Hnsw, Ivfflat]
    };

    /// The method of this name.
    pub fn named(name: &str) -> Option<IndexMethod> {
        Self::ALL.into_iter().find(|method| method.name() == name)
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
            IndexMethod::Hnsw => "hnsw",
            IndexMethod::Ivfflat => "ivfflat",
        }
    }

    /// Its structure.
    pub fn kind(self) -> IndexKind {
        use IndexMethod::{Bloom, Brin, Btree, Gin, Gist, Hash, Hnsw, Ivfflat, Spgist};
        match self {
            Btree | Hash => IndexKind::Ordered,
            Gin | Gist | Spgist | Brin | Bloom => IndexKind::Inverted,
            Hnsw | Ivfflat => IndexKind::Vector,
        }
    }

    /// The name of the extension that provides it.
    pub fn extension(self) -> Option<&'static str> {
        match self {
            IndexMethod::Bloom => Some(self.name()),
            IndexMethod::Hnsw | IndexMethod::Ivfflat => Some(crate::Extension::VECTOR),
            _ => None,
        }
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
            IndexMethod::Hnsw => 8998,
            IndexMethod::Ivfflat => 8999,
        }
    }
}
