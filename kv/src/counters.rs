//! Counters that a leaseholder advances in memory, below a replicated bound.
//!
//! ```text
//!   stored   0 ──▶ 32 ─────────────▶ 64        each is a version of the key, and costs a consensus round
//!   memory         1  2  3  …  32    33  34    the position; a replica without it continues at the bound
//! ```
//!
//! Invariant (`counter_below_bound`): a replica advances a counter in memory only up to a bound that it wrote itself,
//! and only while that is the key's newest version. Any other replica or process must write a version before it draws,
//! and so must a transaction that sets the counter. Lease changes, splits and restarts therefore need no rule of their
//! own: they can skip positions, but not repeat them.
//!
//! A locking read returns the position instead of the bound. The next draw is then written, so that the reader's
//! transaction notices it even if it has lost its lock.
//!
//! Source: PostgreSQL's sequences, which log 32 values ahead.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use clock::Timestamp;
use parking_lot::Mutex;

use crate::mutation::{self, Mutant};

/// The positions that a bound covers at first. It doubles while bounds last less than [`BOUND_LIFETIME`].
const RESERVE_MIN: i64 = 32;
const BOUND_LIFETIME: Duration = Duration::from_secs(1);

/// Deleted counters are not noticed, so there is a limit. A forgotten counter continues at its bound.
const COUNTERS_MAX: usize = 65_536;

/// The part of a counter that only its leaseholder knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Reserve {
    /// The timestamp of the version that holds the bound.
    pub version: Timestamp,
    pub bound: i64,
    /// The last position that was returned.
    pub position: i64,
    /// The number of positions that the bound was to cover.
    pub size: i64,
    /// A locking read has returned the position.
    pub is_read: bool,
}

impl Reserve {
    /// Replaces `former` by a bound that starts at `position`, and covers at most `size_max` positions.
    pub fn after(former: Option<Reserve>, position: i64, size_max: i64, version: Timestamp) -> Self {
        let size = match former.filter(|former| version < former.version.plus(BOUND_LIFETIME)) {
            Some(former) if position > former.bound => former.size.saturating_mul(2),
            Some(former) => former.size,
            None => 0,
        };
        let size = size.max(RESERVE_MIN).min(size_max.max(1));
        Reserve { version, bound: position.saturating_add(size - 1), position, size, is_read: false }
    }

    /// Whether the counter can advance to `position` without a write.
    pub fn covers(&self, position: i64) -> bool {
        !self.is_read && position <= self.bound
    }
}

/// The reserves of one replica, by key. REQUIRES: a latch on the key, from [`Counters::get`] until [`Counters::update`].
#[derive(Debug, Default)]
pub(crate) struct Counters(Mutex<BTreeMap<Bytes, Reserve>>);

impl Counters {
    /// The reserve that belongs to a version of a key.
    pub fn get(&self, key: &[u8], version: Timestamp, value: Option<&[u8]>) -> Option<Reserve> {
        let bound = i64::from_be_bytes(value?.try_into().ok()?);
        let reserve = *self.0.lock().get(key)?;
        let is_current = (reserve.version, reserve.bound) == (version, bound);
        (is_current || mutation::is(Mutant::CounterIgnoresVersion)).then_some(reserve)
    }

    /// Records what a batch has done. If its command is then rejected, the reserve matches no version.
    pub fn update(&self, key: Bytes, reserve: Reserve) {
        assert!(
            reserve.position <= reserve.bound,
            "counter_below_bound: position {} is beyond the replicated bound {}",
            reserve.position,
            reserve.bound
        );

        let mut counters = self.0.lock();
        if counters.len() >= COUNTERS_MAX && !counters.contains_key(&key) {
            counters.pop_first();
        }
        counters.insert(key, reserve);
    }

    /// Whether a key may have a reserve.
    pub fn contains(&self, key: &[u8]) -> bool {
        self.0.lock().contains_key(key)
    }

    /// The keys and versions of the bounds that have unused positions.
    pub fn unused(&self) -> Vec<(Bytes, Timestamp)> {
        let counters = self.0.lock();
        let unused = counters.iter().filter(|(_, reserve)| reserve.position < reserve.bound);
        unused.map(|(key, reserve)| (key.clone(), reserve.version)).collect()
    }
}
