//! What a client may ask of ranges, and what they answer.
//!
//! ```text
//!   BatchRequest {header, requests} ──▶ Sender ──▶ Result<BatchResponse, KvError>
//!                   │                     │
//!                   │                     └ the router, which splits the batch by range and goes to
//!                   │                       each leaseholder; or one range by itself
//!                   └ the transaction it belongs to, or none
//! ```
//!
//! The types here are the messages themselves: what crosses the wire between nodes is their prost
//! encoding, and a request to a range on the same node is passed as it is.
//!
//! A batch is evaluated atomically when it falls into one range. The router refuses to split a
//! batch that contains [`EndTxn`] together with writes of more than one range, unless it only stages the commit.

mod cost;
mod error;
mod export;
mod header;
mod ingest;
mod locking;
mod mvcc_stats;
mod newest_write;
mod prepared;
mod region_trace;
mod requests;
mod responses;
mod sampling;
mod span;
mod txn_meta;
mod validator;

pub use cost::Cost;
pub use error::{KvError, RetryReason, WireError, error_detail};
pub use export::{Export, ExportPosition, Exported, ExportedVersion};
pub use header::{BatchHeader, WorkClass};
pub use ingest::{Ingest, RunBuilder};
pub use locking::{AcquireLock, CarriedLock, CarriedLocks, LockInfo, LockStrength};
pub use mvcc_stats::MvccStats;
pub use newest_write::NewestWrite;
pub use prepared::{Prepared, UpdatePrepared};
pub use region_trace::{RegionTrace, RegionTrips};
pub use requests::*;
pub use responses::*;
pub use sampling::{Sampled, Sampling};
pub use span::{Refresh, Span};
pub use txn_meta::{Isolation, SequenceSpan, TxnId, TxnMeta, TxnStatus};
pub use validator::Validator;

use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;

use crate::descriptor::RangeDescriptor;

/// How far closed timestamps trail true time, where the settings say nothing else.
pub const CLOSED_TIMESTAMP_LAG: Duration = Duration::from_secs(3);

/// The longest lead time of a GLOBAL range, and the most that a gateway adds for its commit to get there.
pub const LEAD_MAX: Duration = Duration::from_secs(5);

/// Heartbeats that a coordinator may miss before its transaction may be aborted.
pub const MISSED_HEARTBEATS: u32 = 5;

/// The most unreplicated locks that a range keeps for one transaction.
pub const UNREPLICATED_LOCKS_MAX: usize = 1 << 17;

/// A GLOBAL range, as a gateway last heard of it. Only performance may depend on this being current.
#[derive(Clone, Debug)]
pub struct GlobalRange {
    /// Its bounds and lead time.
    pub descriptor: Arc<RangeDescriptor>,
    /// The round trip to its leaseholder.
    pub round_trip: Duration,
    /// The round trip to its farthest replica.
    pub longest_round_trip: Duration,
}

/// Sends batches to wherever their keys live.
#[async_methods]
pub trait Sender: Send + Sync + 'static {
    /// Evaluates the batch, or says why not.
    ///
    /// # Errors
    /// Any [`KvError`]; routing errors (`NotLeaseholder`, `RangeMismatch`) only from senders that do not route.
    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError>;

    /// The range of a key, if that is known to be GLOBAL. Sends nothing.
    fn global_range(&self, _key: &[u8]) -> Option<GlobalRange> {
        None
    }

    /// Whether all ranges are known to understand a feature. Sends nothing.
    fn supports(&self, _feature: crate::version::Feature) -> bool {
        false
    }

    /// For how long a node has answered none of this sender's requests; zero if it answered the last. Sends nothing.
    fn silence_of(&self, _node: u64) -> Duration {
        Duration::ZERO
    }
}
