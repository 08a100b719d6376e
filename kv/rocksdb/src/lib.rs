//! The storage engine of production, on RocksDB. See [`open`].
//!
//! The crate is empty without its feature `rocksdb`. Only the `meridian` binary depends on it, so the feature rebuilds nothing else.
#![cfg(feature = "rocksdb")]

mod encryption;
mod engine;

pub use engine::open;
