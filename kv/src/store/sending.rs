//! Snapshots on their way out: a few at a time, at a pace that all of them share, and read where they delay no Raft message.
//!
//! A snapshot waits for its turn before its receiver hears of it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use parking_lot::Mutex;
use raft_groups::{AppliedState, SnapshotSource, StateMachineError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::Store;
use super::snapshot::RangeSource;
use crate::pace::{Pace, now};

/// How many snapshots a store sends at a time.
const SENT_AT_ONCE: usize = 8;

/// The snapshot of a range up to this size is not paced, and needs no turn.
const SMALL_BYTES: usize = 64 << 10;

/// In which steps waiting is counted.
const WAIT_STEP: Duration = Duration::from_millis(100);

/// What the snapshots that a store sends share.
pub(super) struct Sending {
    turns: Arc<Semaphore>,
    pace: Pace,
    /// For how long those of each range have waited for both.
    waited: Mutex<BTreeMap<u64, Duration>>,
}

impl Sending {
    pub fn new() -> Self {
        Sending { turns: Arc::new(Semaphore::new(SENT_AT_ONCE)), pace: Pace::default(), waited: Mutex::default() }
    }

    /// Waits for something, and counts that while it lasts.
    async fn wait<T>(&self, range_id: u64, until: impl Future<Output = T>) -> T {
        let mut until = std::pin::pin!(until);
        loop {
            let begun = now();
            let done = tokio::time::timeout(WAIT_STEP, &mut until).await;
            *self.waited.lock().entry(range_id).or_default() += begun.elapsed();
            if let Ok(done) = done {
                return done;
            }
        }
    }
}

impl Store {
    /// For how long this store has held a range's snapshots back since it was last asked: no fault of those who wait for them.
    pub(crate) fn take_snapshot_delay(&self, range_id: u64) -> Duration {
        self.sending.waited.lock().remove(&range_id).unwrap_or_default()
    }
}

/// A snapshot that a store sends.
pub(super) struct Outgoing {
    pub store: Arc<Store>,
    pub range_id: u64,
    pub source: RangeSource,
    pub turn: Option<OwnedSemaphorePermit>,
}

#[async_methods]
impl SnapshotSource for Outgoing {
    fn applied_state(&self) -> AppliedState {
        self.source.applied_state()
    }

    async fn next_chunk(&mut self) -> Result<Option<Bytes>, StateMachineError> {
        let (Store { parts, sending, .. }, range_id) = (&*self.store, self.range_id);
        if self.turn.is_none() && self.source.bytes() > SMALL_BYTES {
            self.turn = sending.wait(range_id, sending.turns.clone().acquire_owned()).await.ok();
        }
        let mut source = self.source.clone();
        let (chunk, source) = parts.tasks.blocking(move || (source.next_chunk(), source)).await;
        self.source = source;
        if let (Ok(Some(chunk)), Some(_)) = (&chunk, &self.turn) {
            let rate = parts.cluster.get().snapshot_bytes_a_second;
            sending.wait(range_id, sending.pace.take(chunk.len() as u64, rate)).await;
        }
        chunk
    }
}
