//! Many versions of each key, read at a timestamp.
//!
//! ```text
//!   engine key                         engine value
//!   key ⧺ 00 01                        intent: who, at what timestamp, the provisional value and those it replaced
//!   key ⧺ 00 01 ⧺ !timestamp (newest)  mark, value
//!   key ⧺ 00 01 ⧺ !timestamp           mark, value                        ◀── a read at this timestamp or above stops here
//!   key ⧺ 00 01 ⧺ !timestamp (oldest)  mark (tombstone)
//! ```
//!
//! One seek per key answers everything about it: the intent stands first, then versions from the newest.
//!
//! Functions that read take a [`Reader`](crate::engine::Reader); those that write take an
//! [`Overlay`](crate::engine::Overlay), whose batch is then replicated, and the [`MvccStats`] to adjust. None of them waits:
//! what is in the way is returned ([`FoundIntent`]) for the lock table to deal with.
//!
//! Invariants:
//!
//! - `versions_immutable`: a committed version never changes; it disappears only by garbage collection or [`clear_span`].
//! - `one_intent`: a key has at most one intent, above all its versions.
//! - `versions_rise`: a version is only ever added above the newest.
//! - `stats_exact`: the statistics kept by deltas equal those recomputed ([`compute_stats`]).
//!
//! The module knows nothing of latches, the lock table, leases, ranges or transaction records. It trusts its caller to have
//! checked the garbage collection threshold. The layout follows CockroachDB's `storage/mvcc.go`, save that the provisional
//! value lives in the intent itself, so that only committed versions ever stand among the versions.

mod cache;
mod clear;
mod export;
mod gc;
mod get;
mod ingest;
pub mod key;
mod key_summary;
mod key_walk;
mod lock;
mod refresh;
mod resolve;
mod sample;
mod scan;
mod split;
mod stats;
#[cfg(test)]
mod tests;
mod value;
mod write;
mod write_history;

use bytes::Bytes;
use clock::Timestamp;

use crate::api::TxnMeta;

pub use cache::CachedEngine;
pub(crate) use cache::live_index;
pub use clear::clear_span;
pub(crate) use export::export;
pub use gc::{Garbage, GarbageLimits, find_garbage, remove_garbage};
pub use get::{GetOutcome, get, newest_version};
pub use ingest::{CommittedRun, Ingested, first_key, is_vacant};
pub(crate) use key_summary::KeySummary;
pub(crate) use key_walk::index_history;
pub use lock::{ReplicatedLock, acquire_lock, find_locked_keys, locks_on, resolve_locks};
pub use refresh::{Changes, RefreshOutcome, refresh};
pub use resolve::{
    Resolution, ResolveOutcome, Search, find_intent, find_intents, first_intents, resolve_key, resolve_key_into,
    resolve_span,
};
pub(crate) use sample::sample;
pub use scan::{ScanLimits, ScanOutcome, scan};
pub use split::find_split_key;
pub use stats::compute_stats;

pub use crate::api::MvccStats;
pub use value::{Intent, PastValue};
pub use write::{Unwritten, WriteMode, WriteOutcome, backfill, write};
pub(crate) use write_history::WriteHistory;

/// Intents in its way after which a walk stops: its caller must wait for them anyway.
pub(crate) const MAX_BLOCKED: usize = 64;

/// An intent that stands in the way.
#[derive(Clone, Debug, PartialEq)]
pub struct FoundIntent {
    /// The key it is on.
    pub key: Bytes,
    /// Whose it is; `write_timestamp` is the intent's own.
    pub txn: TxnMeta,
}

/// At what timestamp to read, and for whom.
#[derive(Clone, Copy, Debug)]
pub struct ReadAt<'a> {
    /// The newest version at or below it is seen.
    pub read_timestamp: Timestamp,
    /// Marked versions and intents above the read timestamp, up to and including this, are uncertain. At or below the read
    /// timestamp: nothing is.
    pub uncertainty_limit: Timestamp,
    /// The reader's own transaction, whose intents it sees by sequence instead of being blocked by them.
    pub txn: Option<&'a TxnMeta>,
    /// Transactions whose intents are read as if they were resolved so, wherever they stand. REQUIRES: one that is pending was pushed above
    /// the read and its uncertainty.
    pub known: &'a [Resolution],
}

impl<'a> ReadAt<'a> {
    /// A read outside any transaction, with nothing uncertain.
    pub fn timestamp(read_timestamp: Timestamp) -> Self {
        ReadAt { read_timestamp, uncertainty_limit: read_timestamp, txn: None, known: &[] }
    }

    /// A read of a transaction, at its read timestamp and with its uncertainty limit.
    pub fn txn(txn: &'a TxnMeta) -> Self {
        ReadAt {
            read_timestamp: txn.read_timestamp,
            uncertainty_limit: txn.uncertainty_limit,
            txn: Some(txn),
            known: &[],
        }
    }
}
