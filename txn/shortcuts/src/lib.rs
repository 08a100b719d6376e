//! Switches for the fast paths, caches, batches and size thresholds from `txn` upward, and for a few in `kv`.
//!
//! ```text
//!   precondition proved? ─ no ─▶ plain path
//!        │ yes
//!        ├─ off ──────────────▶ plain path
//!        ├─ default ──────────▶ the shortcut, where it pays
//!        └─ forced ───────────▶ the shortcut, from one or two rows on
//! ```
//!
//! No mode may change a result, an error or a side effect, apart from unspecified order and gaps in sequences. A switch
//! therefore overrides only a judgement of cost, never a precondition.
//!
//! [`VARIABLE`] selects the modes for a whole process. Without debug assertions, every switch is a constant.
//!
//! Sources: FoundationDB's `BUGGIFY`, and CockroachDB's metamorphic constants.

mod coverage;
mod list;
mod selection;
mod switch;

pub use coverage::REACHED_VARIABLE;
pub use list::Shortcut;
pub use selection::{Selection, VARIABLE};
