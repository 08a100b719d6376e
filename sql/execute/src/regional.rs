//! The indexes of REGIONAL BY ROW tables.
//!
//! ```text
//!   prefix · [bucket] · eu-west · columns
//!   prefix · [bucket] · us-east · columns        equal columns in two regions are different keys
//! ```
//!
//! Invariants: `unique_over_regions` (a unique value has a key in one region at most), `local_search_is_complete` (a search
//! skips a region only for a unique value that it has found, or a limit that it has filled).
//!
//! Knows nothing of where the ranges of a region are placed. docs/internals/regional-tables.md has the whole picture.

mod duplicates;
mod keys;

pub(crate) use crate::region_key::{region_of, split_stored};
pub(crate) use duplicates::Duplicates;
pub use duplicates::first_duplicate;
pub use keys::rivals_of;
pub(crate) use keys::{home, is_unique_over_regions};
