//! The job behind a subscription: it copies a publisher's tables, and then applies their changes.
//!
//! ```text
//!   temporary slot at LSN S ─▶ snapshot ─▶ COPY, several tables at once, one transaction each
//!
//!   the subscription's slot ─▶ stream ─▶ buffer ─▶ batch ─▶ statements ─▶ commit ─▶ confirm
//!                                          a copied table gets only the transactions from its S on
//! ```
//!
//! After any error, the job drops its connections and sessions, and starts again from what is stored. That also settles
//! an ambiguous commit, and means that no transaction has to be kept in memory for a retry.
//!
//! Invariants:
//! - `applied_once`: rows, the source LSN and the check of the job's claim commit together. The publisher is told
//!   afterwards. Likewise, a table's copy commits together with its LSN.
//! - A local transaction consists of whole source transactions.
//!
//! The crate writes rows only by SQL, through a [`LocalSession`].
//!
//! Sources: PostgreSQL's manual, "Logical Replication".

mod batch;
mod change;
mod claim;
mod copy;
mod failure;
mod host;
mod job;
pub mod mutation;
mod published;
mod slot;
mod statement;
mod stream;
mod target;
mod writer;

pub use host::{Host, LocalSession, Purpose, Statement};
pub use job::register;
