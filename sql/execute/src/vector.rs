//! The vector index behind `hnsw` and `ivfflat`: a k-means tree in ordinary keys. See `docs/internals/vector-index.md`.
//!
//! ```text
//!   write    row ─▶ nearest open leaf ─▶ a code there, and a locator that names the leaf
//!   search   query ─▶ nearest leaves ─▶ best codes ─▶ rows ─▶ exact distances
//!   upkeep   large or small leaf ─▶ draining ─▶ its entries move ─▶ its writers end ─▶ removed
//! ```
//!
//! Invariant (`vector_entry_is_reachable`): at every timestamp, each indexed row has exactly one entry, in a leaf that
//! searches read. An entry moves together with its locator, and a leaf is removed only when it is empty and no writer can
//! still choose it:
//!
//! ```text
//!   W chooses leaf 7 ─▶ 7 is split, drained and removed ─▶ W commits ─▶ no search finds its row
//! ```
//!
//! So a writer locks the *fence* of the tree's epoch, and a leaf outlives the closing of the epoch in which it began to drain.
//!
//! Sources: Xu and others, "SPFresh" (2023); CockroachDB's C-SPANN.

mod check;
#[cfg(test)]
mod formats;
mod leaf;
mod reader;
mod records;
mod search;
mod tree;
mod upkeep;
mod write;

pub use crate::vector_state::{queue::Queue, task::Task};
pub(crate) use check::{Resolver, row_key_of};
pub(crate) use search::Search;
pub use upkeep::{organize, perform};
pub(crate) use write::{add, remove};

use sql_error::{SqlError, code};

type Result<T> = std::result::Result<T, SqlError>;

fn corrupt(problem: impl std::fmt::Display) -> SqlError {
    SqlError::new(code::DATA_CORRUPTED, format!("a vector index is damaged: {problem}")).hint("REINDEX the index.")
}
