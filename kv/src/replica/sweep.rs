//! Enters a range's deleted keys in the live-key index before a statement has to step over them.
//!
//! Every replica does this, so the index is ready after a lease transfer, and is rebuilt after a restart or a snapshot.

use std::sync::atomic::{AtomicI64, Ordering};

use bytes::Bytes;

use super::Replica;
use crate::api::{KvError, MvccStats};
use crate::{keys, mvcc, pace};

/// A reader steps over fewer deleted keys in about a millisecond.
const DEAD_KEYS_MIN: i64 = 2_048;

/// A sweep reads the live keys too, so it waits for one deletion per this many of them.
const LIVE_KEYS_PER_DELETION: i64 = 4;

/// Keys read from one snapshot.
const STEP_KEYS: usize = 20_000;

/// The lowest number of deleted keys that the range has had since its last sweep.
#[derive(Debug, Default)]
pub(super) struct SweptKeys(AtomicI64);

impl SweptKeys {
    /// The replica's data was replaced.
    pub fn reset(&self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

/// A lower bound: a live key may have an intent too.
fn dead_keys(stats: &MvccStats) -> i64 {
    (stats.key_count - stats.live_count - stats.intent_count).max(0)
}

impl Replica {
    pub(crate) fn is_sweep_due(&self) -> bool {
        let stats = self.stats();
        let dead = dead_keys(&stats);
        let swept = self.swept.0.fetch_min(dead, Ordering::Relaxed);
        dead - swept >= DEAD_KEYS_MIN.max(stats.live_count / LIVE_KEYS_PER_DELETION)
    }

    /// Walks the range, resting for a third of the time.
    pub(crate) async fn sweep(&self) -> Result<(), KvError> {
        self.swept.0.store(dead_keys(&self.stats()), Ordering::Relaxed);
        let mut rest = Some(self.descriptor().start.clone().max(Bytes::from_static(keys::MIN)));
        while let Some(start) = rest {
            let begun = pace::now();
            let replica = self.handle();
            rest = self.tasks.blocking(move || replica.sweep_step(&start)).await?;
            tokio::time::sleep(begun.elapsed() / 2).await;
        }
        Ok(())
    }

    fn sweep_step(&self, start: &[u8]) -> Result<Option<Bytes>, KvError> {
        let (view, reader) = self.read_view()?;
        let end = if view.descriptor.end.is_empty() { keys::MAX } else { &view.descriptor.end };
        mvcc::index_history(&*reader, (start, end), STEP_KEYS).map_err(|error| self.engine_failed(&error))
    }
}
