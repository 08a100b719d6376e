//! RESTORE, SHOW BACKUP and the verification of backups.
//!
//! ```text
//!   statement   read the manifests ─▶ select objects ─▶ allocate OIDs ─▶ plan, to refuse early ─▶ create the job
//!   job         place the new spans ─▶ load them on all nodes ─▶ plan again and publish, in one transaction
//! ```
//!
//! Invariants:
//! - `restore_is_unseen`: no descriptor names a restored span before all of its rows are durable.
//! - `restored_key_holds`: a foreign key from or to an existing table is valid only after its rows were checked.
//! - `counters_cover_rows`: sequences and row IDs are published with the rows, and lie beyond them.
//!
//! Knows nothing of the file format, and of sessions.
//!
//! Sources: CockroachDB's RESTORE, for the syntax and the options.

mod folding;
mod ids;
mod job;
mod large_values;
pub mod mutation;
mod plan;
mod prepare;
mod rehearsal;
mod request;
mod select;
mod show;
mod surroundings;
mod template;

pub use job::{JOB_KIND, TRIAL_KIND, create_job, plan_trials, register};
pub use prepare::{RestoreOptions, prepare};
pub use rehearsal::verify;
pub use show::{BACKUP_COLUMNS, describe_backup};
pub use template::translate_ids;
