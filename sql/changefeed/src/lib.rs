//! `CREATE CHANGEFEED`: a job that sends the changes of some tables to a webhook, a directory or S3.
//!
//! ```text
//!   scan at the slot's snapshot ─┐
//!                                ├─▶ envelope (JSON) ─▶ delivery: one batch at a time ─▶ sink
//!   stream from the slot ────────┘                         └─ acknowledged ─▶ checkpoint, confirm the slot
//! ```
//!
//! Invariant (`sink_keeps_order`): every change is delivered at least once, and first deliveries are in commit order.
//! A batch is sent only after all earlier ones were acknowledged, and only an acknowledged position is stored.
//!
//! A worker that was replaced can still send. Its messages are duplicates or in order, and carry their LSN.
//!
//! Knows nothing of sessions.
//!
//! Sources: CockroachDB's changefeeds; Debezium's change events.

mod access;
mod create;
mod definition;
mod delivery;
mod envelope;
#[cfg(test)]
mod formats;
mod job;
pub mod mutation;
mod scan;
mod sink;
mod state;
mod stream;

pub use create::{Request, prepare};
pub use job::register;
pub use state::{JOB_KIND, Status};
