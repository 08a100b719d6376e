//! Jobs that run SQL with their owner's rights: batched UPDATE and DELETE, row TTL, and the commands of pg_cron.
//!
//! ```text
//!   BATCH UPDATE … ─────────────────▶ batched ─┐
//!   scheduler ─┬─ a table's options ─▶ expiry ─┴─▶ walk: the statement, for one span of the primary key at a time
//!              └─ cron.job ──────────▶ cron
//! ```
//!
//! Invariants:
//! - `batch_commits_with_checkpoint`: a batch and the key that it has reached commit in one transaction, so no row is changed
//!   twice or skipped.
//! - `cron_run_starts_once`: a command starts only after the transaction that records its run has committed, and only in the
//!   claim that committed it.
//!
//! The crate knows sessions only through [`Host`].
//!
//! Sources: Spanner's partitioned DML, TiDB's BATCH syntax, CockroachDB's TTL options, and the documentation of pg_cron.

mod batched;
mod cron;
mod expiry;
#[cfg(test)]
mod formats;
mod host;
mod key;
pub mod mutation;
mod pace;
mod walk;

use std::sync::Arc;

use sql_jobs::Jobs;
use sql_schedule::Scheduler;

pub use batched::{BATCHED_DML, Request, prepare};
pub use host::{Host, JobSession, Reply};

/// Registers the three kinds of job, and the timetables that start two of them.
pub fn register(jobs: &Jobs, scheduler: &Scheduler, host: &Arc<dyn Host>) {
    jobs.register(batched::JOB_KIND, Arc::new(batched::Batched(host.clone())));

    let expiry = Arc::new(expiry::Expiry(host.clone()));
    jobs.register(expiry::JOB_KIND, expiry.clone());
    scheduler.follow(expiry::JOB_KIND, expiry);

    let cron = Arc::new(cron::Cron(host.clone()));
    jobs.register(cron::JOB_KIND, cron.clone());
    scheduler.follow(cron::JOB_KIND, cron);
}
