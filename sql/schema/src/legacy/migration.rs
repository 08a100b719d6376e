//! Moves a catalog from definitions stored as SQL text (cluster version 4) to resolved trees (version 5).
//!
//! ```text
//!   stored text ─▶ resolved in memory ─▶ DDL statement ─┬─ version 4 ─▶ stored as text
//!        │                                              └─ version 5 ─▶ stored as trees
//!        └─ after finalization, a job rewrites the rest ──────────────▶ stored as trees
//! ```
//!
//! Invariants:
//!
//! - `old_until_finalized`: no tree is stored before version 5.
//! - A statement does not change the meaning of stored text. Text that it would affect is replaced.
//! - Text that does not resolve stays as it is, and does not affect other definitions.
//!
//! `text::print` can be deleted when the oldest supported cluster version is 5. The rest stays: text that does not resolve
//! outlives the job, and a restore can bring text into any cluster.

mod deep_jsonb;
mod job;
mod overlay;
mod text;

pub use job::start_migration;
pub(crate) use overlay::Overlay;
