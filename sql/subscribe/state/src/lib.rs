//! The stored state of subscriptions, and the steps by which DDL controls their jobs.
//!
//! ```text
//!   CREATE, ALTER, DROP SUBSCRIPTION ─▶ Control, tables ─▶ the job ─▶ Progress, tables ─▶ views and metrics
//! ```
//!
//! Invariant: the job writes only in transactions that verify its claim, and every step of DDL ends that claim. A job
//! therefore never commits under an outdated definition.
//!
//! The crate knows nothing of the catalog or of publishers. Subscriptions and tables are OIDs, and LSNs are the
//! publisher's.

mod control;
#[cfg(test)]
mod formats;
mod record;
mod status;
mod store;

pub use control::{JOB_KIND, add_tables, remove, remove_tables, skip, start, stop};
pub use record::{Control, Failure, Progress, TablePhase, TableState, format_lsn};
pub use status::{Phase, Status, statuses};
pub use store::{read_control, read_progress, read_tables, write_progress, write_table};
