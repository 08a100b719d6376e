//! Carries a wait for a lock from one request to the next.
//!
//! A request times out after some seconds, and its coordinator sends it again. The new request takes over the place
//! in the queue and the age of the old one.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::lock_state::{Turn, Waiter};
use crate::api::TxnId;

/// No request is sent again after a shorter wait.
const WAIT_MIN: Duration = Duration::from_millis(250);

/// How long a place is kept for the next request. It blocks nobody meanwhile.
const RETENTION: Duration = Duration::from_secs(2);

/// The place of a request that ended while it was blocked.
#[derive(Debug)]
pub(super) struct Place {
    pub sequence: u64,
    pub since: Instant,
    left_at: Instant,
}

/// The latest interrupted wait of each transaction at each key.
#[derive(Debug, Default)]
pub(super) struct InterruptedWaits(BTreeMap<(TxnId, Bytes), Place>);

impl InterruptedWaits {
    /// Remembers the place of a waiter that leaves its queue, if it may come back. Returns whether it did.
    pub fn keep(&mut self, key: &Bytes, waiter: &Waiter) -> bool {
        let Some(txn) = &waiter.txn else { return false };
        if waiter.turn == Turn::Go || waiter.since.elapsed() < WAIT_MIN {
            return false;
        }

        self.0.retain(|_, place| place.left_at.elapsed() < RETENTION);
        let place = Place { sequence: waiter.sequence, since: waiter.since, left_at: crate::pace::now() };
        self.0.insert((txn.id, key.clone()), place);
        true
    }

    /// The place that a transaction has just left at a key.
    pub fn take(&mut self, txn: TxnId, key: &Bytes) -> Option<Place> {
        self.0.remove(&(txn, key.clone())).filter(|place| place.left_at.elapsed() < RETENTION)
    }
}
