//! Reads that a transaction took from a cache, which a lease keeps true: the catalog.
//!
//! ```text
//!   read_at ─────────── nobody acts on a change ─────────── expiration ──────────────▶
//!              a commit here needs no look at the keys           │    one here refreshes them first
//! ```
//!
//! Invariant (`lease_bounds_use`): a transaction commits under the lease, or at a timestamp up to which the keys are shown to be
//! unchanged. Each request to commit carries a deadline, so this holds however long it is on its way, and wherever it is pushed.
//!
//! Source: CockroachDB's transaction deadlines. There a transaction that misses its deadline fails; here only if a key has changed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::{KvError, RetryReason, Span};

use super::Transaction;
use crate::mutation::{self, Mutant};
use crate::{Conflict, Error};

/// How far a range may move a commit that relies on a lease without asking its coordinator. So long after a coordinator has died,
/// nothing that it sent commits any more.
pub const COMMIT_WINDOW: Duration = Duration::from_millis(500);

/// When a lease ends. Its clones are extended together, so that a renewal reaches transactions that are running.
#[derive(Clone, Debug, Default)]
pub struct Expiration(Arc<AtomicU64>);

impl Expiration {
    /// At this wall time, in nanoseconds since the Unix epoch.
    pub fn at(wall_ns: u64) -> Self {
        Expiration(Arc::new(AtomicU64::new(wall_ns)))
    }

    /// The lease was renewed without a gap.
    pub fn extend(&self, wall_ns: u64) {
        self.0.fetch_max(wall_ns, Ordering::Release);
    }

    /// The highest timestamp that the lease covers.
    pub fn get(&self) -> Timestamp {
        Timestamp::new(self.0.load(Ordering::Acquire), 0)
    }
}

/// Keys whose values a transaction took from a cache; see [`Transaction::rely_on`].
#[derive(Clone, Debug)]
pub struct LeasedReads {
    /// The keys.
    pub keys: Vec<Bytes>,
    /// When they had the values that the cache has.
    pub read_at: Timestamp,
    /// Until when they may be relied on.
    pub expiration: Expiration,
}

impl Transaction {
    /// Makes the commit depend on cached values: beyond their lease it fails with [`Error::Retry`] if one has changed.
    pub fn rely_on(&self, reads: LeasedReads) {
        let counts = !self.historical && !reads.keys.is_empty() && !mutation::is(Mutant::CommitOutlivesLease);
        self.state.lock().leased = counts.then_some(reads);
    }

    /// Checks now, rather than at the commit, that the cached values still hold at the snapshot.
    ///
    /// # Errors
    /// [`Error::Retry`] if their lease has run out and one has changed.
    pub async fn verify_leased(&self, reads: LeasedReads) -> Result<(), Error> {
        self.rely_on(reads);
        self.deadline().await.map(drop)
    }

    /// The highest timestamp, from the snapshot on, at which the leased reads are known to hold; `None` if there are none.
    pub(super) async fn deadline(&self) -> Result<Option<Timestamp>, Error> {
        let (meta, from, spans) = {
            let state = self.state.lock();
            let Some(leased) = &state.leased else { return Ok(None) };
            let (snapshot, expiration) = (state.meta.read_timestamp, leased.expiration.get());
            if snapshot <= expiration {
                return Ok(Some(expiration.min(snapshot.plus(COMMIT_WINDOW))));
            }
            let spans = leased.keys.iter().map(|key| Span { start: key.clone(), end: Bytes::new() });
            (state.meta.clone(), leased.read_at, spans.collect::<Vec<_>>())
        };
        match Box::pin(self.refresh(&meta, from, spans.iter())).await {
            Ok(()) => Ok(Some(meta.read_timestamp)),
            Err(KvError::RefreshFailed(found)) => {
                Err(self.fail(Error::Retry(Box::new(Conflict::new(RetryReason::LeaseExpired, found)))))
            }
            Err(other) => Err(self.fail(other.into())),
        }
    }
}
