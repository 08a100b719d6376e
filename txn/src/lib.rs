//! The transaction coordinator: what a gateway does so that a handful of reads and writes on ranges is one transaction.
//!
//! ```text
//!   Database::begin ─▶ Transaction ─┬─ get, get_many, scan ─▶ own writes over what the ranges answer ─▶ read spans
//!                                   ├─ put, delete ─▶ write buffer ──(when full)───▶ intents
//!                                   ├─ insert ─▶ the same, of keys that must not exist
//!                                   ├─ lock ─▶ replicated locks
//!                                   ├─ statement / rewind      re-execute one statement
//!                                   ├─ nest                    the statements of functions and triggers
//!                                   └─ commit ─▶ one phase, or intents beside the record ─▶ commit wait
//! ```
//!
//! It talks to ranges through [`Sender`] alone, and knows nothing of SQL and nothing of Raft.

mod assumptions;
mod audit;
mod buffer;
mod bulk_batch;
mod checks;
mod cleanup;
mod counts;
mod database;
mod error;
mod footprints;
mod gateway;
mod granted_locks;
mod heartbeat;
mod local_tables;
mod locks;
pub mod mutation;
mod prepared;
mod read_cache;
mod settings;
mod spans;
mod transaction;

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use assumptions::{AssumptionId, Refuted, Rival};
pub use bulk_batch::BulkBatch;
pub use counts::{Counts, SharedCounts};
pub use database::Database;
pub use error::{Conflict, Error};
pub use local_tables::LocalTables;
pub use prepared::PreparedState;
pub use settings::Settings;
pub use transaction::{
    Announcement, COMMIT_WINDOW, CheckMark, CommitOutcome, ConcurrentStatements, Expiration, GetOptions, HeldLocks,
    LeafInput, LeafOutput, LeasedReads, LockMark, NestedStatement, Outcome, OwnWrites, Page, PreparedTxn, ReadKind,
    ReadOn, Recheck, Revalidated, RowKeys, Savepoint, ScanRequest, StatementMark, StatementView, StillHeld, Trailer,
    Transaction, TxnOptions, WaitPolicy,
};

// Of the crates below, only what this one's own signatures name.
pub use clock::Timestamp;
pub use kv_types::api::{
    Cost, Export, ExportPosition, Exported, ExportedVersion, Isolation, KeyValue, KvError, LockStrength, RegionTrace,
    RegionTrips, RetryReason, Sampled, Sampling, Sender, Span, TxnId, Validator,
};
