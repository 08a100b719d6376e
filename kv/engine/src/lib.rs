//! One ordered keyspace on one store, behind a seam narrow enough to swap.
//!
//! ```text
//!   WriteBatch ──▶ Engine::write ──▶ (buffer, journal)   ──▶ Engine::sync ──▶ on stable storage
//!                       │
//!   Engine::snapshot ──▶ Reader ──▶ get / cursor        a consistent view, however long it is held
//! ```
//!
//! Invariants, the same for every implementation, which `kv-conformance` tests:
//!
//! - `batch_atomic`: a batch is seen whole or not at all, by readers and after a crash alike.
//! - `prefix_survives`: a crash loses a suffix of the written batches, never one that was synced, and never one
//!   before another that survives.
//! - A [`Reader`] sees every batch written before it was made and none written after.
//!
//! The engine knows nothing of versions, transactions or ranges.

mod batch;
mod engine;
mod error;
mod kind;
mod reader;
mod run;
mod sizes;

pub use batch::{WriteBatch, WriteOp};
pub use engine::{Engine, EngineOptions, EngineStats};
pub use error::EngineError;
pub use kind::{EngineKind, ROCKSDB_DIRECTORY, ROCKSDB_VERSION, VERSION_FILE};
pub use reader::{Cursor, Head, Reader, longer_keys};
pub use run::{Run, RunSize, RunVisitor, SortedBatch};
pub use sizes::{Landmarks, SpanSizes};
