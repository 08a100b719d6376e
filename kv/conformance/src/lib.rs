//! The tests that every [engine](kv_engine) passes. An engine on disk runs all of them with [`suite!`].
//!
//! | Module | Checks |
//! |---|---|
//! | `model` | Reads, snapshots, runs and dropped spans agree with an ordered map, also across restarts |
//! | `kills` | A killed process loses nothing that it wrote, and its store takes writes again |
//! | `lost_writes` | A power loss keeps a prefix of the batches; damage to synced ones is refused |
//! | `sizes` | The longest keys, values of many megabytes, and the estimated sizes of spans |
#![allow(clippy::disallowed_methods, reason = "these tests work on an engine's real files and processes")]

mod kills;
mod lost_writes;
mod model;
mod sizes;

use std::path::Path;

use clock::Random;
use kv_engine::{Engine, EngineError, EngineOptions};

pub use kills::survives_kills;
pub use lost_writes::{copy_tree, power_loss_keeps_a_prefix, refuses_lost_synced_writes};
pub use model::{Model, apply, check, collect, matches_a_map, matches_a_map_across_restarts};
pub use sizes::{estimates_spans, skips_large_neighbors, takes_bounds_longer_than_keys};

/// Opens the store in a directory, and creates it if there is none.
pub type Open = fn(&Path, &EngineOptions) -> Result<Box<dyn Engine>, EngineError>;

/// Declares a module with all tests, for the engine that an [`Open`] function opens.
#[macro_export]
macro_rules! suite {
    ($name:ident, $open:expr) => {
        mod $name {
            use super::*;

            const OPEN: $crate::Open = $open;

            #[test]
            fn matches_a_map_across_restarts() {
                $crate::matches_a_map_across_restarts(OPEN);
            }

            #[test]
            fn survives_kills() {
                $crate::survives_kills(OPEN, concat!(stringify!($name), "::survives_kills"));
            }

            #[test]
            fn power_loss_keeps_a_prefix() {
                $crate::power_loss_keeps_a_prefix(OPEN);
            }

            #[test]
            fn refuses_lost_synced_writes() {
                $crate::refuses_lost_synced_writes(OPEN);
            }

            #[test]
            fn estimates_spans() {
                $crate::estimates_spans(OPEN);
            }

            #[test]
            fn skips_large_neighbors() {
                $crate::skips_large_neighbors(OPEN);
            }

            #[test]
            fn takes_bounds_longer_than_keys() {
                $crate::takes_bounds_longer_than_keys(OPEN);
            }
        }
    };
}

/// With small memtables, so that little data causes flushes and compactions.
fn small_options() -> EngineOptions {
    EngineOptions { memtable_bytes: 1 << 20, ..EngineOptions::default() }
}

/// Bytes that cannot be compressed.
fn noise(random: &Random, bytes: usize) -> Vec<u8> {
    let mut value = Vec::with_capacity(bytes + 8);
    while value.len() < bytes {
        value.extend_from_slice(&random.next_u64().to_le_bytes());
    }
    value.truncate(bytes);
    value
}
