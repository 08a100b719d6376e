//! Backup schedules, and the [timetables](Timetable) of other recurring jobs.
//!
//! ```text
//!   due ─▶ one transaction: job, protected timestamp, record ─▶ the job ends ─▶ delete expired backups ─▶ record
//! ```
//!
//! The live node with the lowest ID advances the schedules. Two nodes may both believe to be that one, so each step
//! commits only if the record is unchanged.
//!
//! Invariants:
//! - `protection_is_durable`: a schedule protects the history that its next backup needs.
//! - `retention_keeps_window`: a full backup is deleted only if a newer one is itself older than the retention period.
//!
//! The crate knows nothing of sessions or of the format of backups.
//!
//! Sources: CockroachDB's CREATE SCHEDULE FOR BACKUP, for the syntax and the defaults.

#[cfg(test)]
mod formats;
pub mod mutation;
mod poll;
mod recurrence;
mod schedule;
mod scheduler;
mod step;
mod store;
mod timetable;

pub use recurrence::Recurrence;
pub use schedule::{Definition, OnFailure, Schedule};
pub use scheduler::{BackupHealth, Scheduler};
pub use store::{create, freeze_owners, list, lock, remove, set_owner, write};
pub use timetable::{Entry, Timetable};
