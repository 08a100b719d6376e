//! Which keys are written while a long count of them is under way.
//!
//! ```text
//!   watch and snapshot ─▶ count it, under no latch ─▶ latch ─▶ count once more what was touched since, before and now
//!      └───────── each command that applies notes its keys ──────────┘
//! ```
//!
//! So the count is exact at the latch, and the latch is short. A command notes its keys before the engine has them, so the watch
//! begins under a latch too, when no write is under way. Otherwise:
//!
//! ```text
//!   a command finds no watch ─▶ watch and snapshot ─▶ the engine has the command ─▶ its bytes count for the left side for ever
//! ```
//!
//! The latch is short only if few keys were touched, so large writes wait until the watch has ended. Otherwise:
//!
//! ```text
//!   a load touches a million keys ─▶ each is sought twice under the latch ─▶ all writers of the range time out
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::api::{BatchRequest, Request, RequestKind};
use crate::command::Command;
use crate::engine::{EngineError, Reader};
use crate::mvcc::{self, MvccStats};

/// A batch of no more keys never waits for a watch.
const SMALL_BATCH_KEYS: usize = 64;

/// How many keys larger ones may write during a watch, all together.
const ADMITTED_KEYS_MAX: usize = 5_000;

/// The watches of a replica.
#[derive(Debug, Default)]
pub(super) struct Touched {
    watches: Mutex<Vec<Arc<Watch>>>,
    count: AtomicUsize,
    /// The keys of the large batches that have come since the newest watch began.
    asked: AtomicUsize,
    ended: Notify,
}

/// The keys in `[start, end)` that were written since it began.
#[derive(Debug)]
pub(super) struct Watch {
    start: Bytes,
    end: Bytes,
    keys: Mutex<BTreeSet<Bytes>>,
}

impl Touched {
    /// Begins to watch a span; an empty end is the end of the keyspace. REQUIRES: [`Touched::end`] is called some time.
    pub fn watch(&self, start: Bytes, end: Bytes) -> Arc<Watch> {
        let watch = Arc::new(Watch { start, end, keys: Mutex::default() });
        let mut watches = self.watches.lock();
        watches.push(watch.clone());
        self.asked.store(0, Ordering::Relaxed);
        self.count.store(watches.len(), Ordering::Release);
        watch
    }

    /// Ends a watch.
    pub fn end(&self, watch: &Arc<Watch>) {
        let mut watches = self.watches.lock();
        watches.retain(|other| !Arc::ptr_eq(other, watch));
        self.count.store(watches.len(), Ordering::Release);
        self.ended.notify_waiters();
    }

    /// Whether a batch that writes may go on now, rather than wait until the range is [`Touched::unwatched`].
    pub fn admits(&self, batch: &BatchRequest) -> bool {
        if self.count.load(Ordering::Acquire) == 0 {
            return true;
        }
        let keys_of = |request: &Request| match &request.kind {
            _ if let Some(run) = request.run() => run.entries().take(ADMITTED_KEYS_MAX + 1).count(),
            Some(RequestKind::ClearSpan(_)) => ADMITTED_KEYS_MAX + 1,
            _ if request.span_resolution().is_some() => ADMITTED_KEYS_MAX + 1,
            _ => 1,
        };
        let keys: usize = batch.requests.iter().map(keys_of).sum();
        keys <= SMALL_BATCH_KEYS
            || (keys <= ADMITTED_KEYS_MAX && self.asked.fetch_add(keys, Ordering::Relaxed) + keys <= ADMITTED_KEYS_MAX)
    }

    /// Returns when there is no watch.
    pub async fn unwatched(&self) {
        while let ended = self.ended.notified()
            && self.count.load(Ordering::Acquire) > 0
        {
            ended.await;
        }
    }

    /// A command is about to apply.
    pub fn note(&self, Command { batch, ingested, .. }: &Command) {
        if self.count.load(Ordering::Acquire) == 0 {
            return;
        }
        let written = batch.ops.iter().filter_map(|op| mvcc::key::decode(&op.key).ok()).map(|(key, _)| key);
        let ingested = ingested.iter().flat_map(|rows| rows.entries()).map(|(key, _)| Bytes::copy_from_slice(key));
        let keys = Vec::from_iter(written.chain(ingested));
        for watch in self.watches.lock().iter() {
            watch.keys.lock().extend(keys.iter().filter(|key| watch.contains(key)).cloned());
        }
    }
}

impl Watch {
    fn contains(&self, key: &[u8]) -> bool {
        self.start <= key && (self.end.is_empty() || key < &self.end[..])
    }

    /// How many keys were touched.
    pub fn len(&self) -> usize {
        self.keys.lock().len()
    }

    /// How the statistics of the span have changed between two snapshots. REQUIRES: the watch began before the first one, and
    /// nothing is applied that is not in the second.
    pub fn change(&self, before: &dyn Reader, now: &dyn Reader) -> Result<MvccStats, EngineError> {
        let mut change = MvccStats::default();
        for key in self.keys.lock().iter() {
            let end = crate::keys::next(key);
            change.add(&mvcc::compute_stats(now, key, &end)?);
            change.subtract(&mvcc::compute_stats(before, key, &end)?);
        }
        Ok(change)
    }
}
