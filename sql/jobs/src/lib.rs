//! Durable jobs: background work that outlives its client and its node.
//!
//! ```text
//!              ┌─ RESUME ── paused ◀─ pause-requested
//!              ▼                            ▲
//!   create ─▶ running ──────── PAUSE ───────┘
//!              ├─ resume returns ─────────────────────────▶ succeeded
//!              ├─ permanent error ───────────▶ reverting ─▶ failed
//!              └─ CANCEL ─▶ cancel-requested ─▶ reverting ─▶ canceled
//! ```
//!
//! A job is a [`JobRecord`] in the system keyspace. A node *claims* it by writing its own ID and the next epoch there,
//! and then runs its [`JobKind`]. Any node may adopt a job whose node is not live. Liveness can be wrong, so two
//! workers sometimes run one job.
//!
//! Invariants:
//! - `claim_fences`: every checkpoint and publication [verifies](Job::verify) the epoch in its own transaction.
//! - `checkpoint_follows_effect`: a span is [checkpointed](Job::complete_span) only after its effects are durable.
//! - `protection_is_durable`: a [protected timestamp](Job::protect) lasts until its job finishes, or its expiry fails
//!   the job.
//!
//! The crate knows nothing of the catalog or of sessions.
//!
//! Sources: CockroachDB's job registry.

mod cluster;
mod control;
mod failure;
#[cfg(test)]
mod formats;
mod job;
pub mod mutation;
mod ownership;
mod progress;
mod record;
mod registry;
mod store;
#[cfg(test)]
mod tests;
mod waits;
mod worker;

pub use cluster::JobCluster;
pub use control::JobCommand;
pub use failure::StoredError;
pub use job::{Job, JobKind};
pub use ownership::{cancel, lock, set_owner};
pub use progress::{Progress, SpanSet};
pub use record::{IndexBuild, JobId, JobRecord, JobStatus, NewJob};
pub use registry::Jobs;
pub use store::{forget, list, payload_at, payloads, transact};
pub use waits::{Waiting, Waits, waiting_for};
pub use worker::JobCounts;
