//! How much of a node checks may take.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::pace::Pace;
use crate::settings::{ClusterSettings, Settings};

/// How many snapshots a node keeps for checks at a time.
const VIEWS_MAX: usize = 8;

/// Bounds of what is read at a time, in bytes.
const STEP_BYTES: (u64, u64) = (1 << 10, 256 << 10);

/// Bounds of the rate that is derived from the store's size, in bytes a second. The upper one checks 5 TiB a day.
const DERIVED_RATE: (u64, u64) = (8 << 20, 64 << 20);

/// What a node's checks share: a bound on the snapshots they keep, and on the bytes they read a second.
#[derive(Debug)]
pub struct CheckLimits {
    cluster: Arc<ClusterSettings>,
    views: Arc<Semaphore>,
    pace: Pace,
    store_bytes: AtomicU64,
}

impl CheckLimits {
    /// As the cluster's settings say.
    pub fn new(cluster: Arc<ClusterSettings>) -> Self {
        CheckLimits {
            cluster,
            views: Arc::new(Semaphore::new(VIEWS_MAX)),
            pace: Pace::default(),
            store_bytes: 0.into(),
        }
    }

    /// As a node's own settings say.
    pub fn of(settings: &Settings) -> Self {
        CheckLimits::new(Arc::new(ClusterSettings::new(settings)))
    }

    /// Leave to keep one more snapshot; `None` when there are too many.
    pub fn take_view(&self) -> Option<OwnedSemaphorePermit> {
        self.views.clone().try_acquire_owned().ok()
    }

    /// Says how much the node's replicas hold.
    pub fn set_store_bytes(&self, bytes: u64) {
        self.store_bytes.store(bytes, Ordering::Relaxed);
    }

    /// The cluster's setting, or else the rate that reads the store in half an interval.
    pub fn bytes_a_second(&self) -> u64 {
        let settings = self.cluster.get();
        if settings.check_bytes_a_second > 0 {
            return settings.check_bytes_a_second;
        }
        let needed =
            self.store_bytes.load(Ordering::Relaxed).saturating_mul(2_000).checked_div(settings.check_interval_ms);
        needed.unwrap_or(0).clamp(DERIVED_RATE.0, DERIVED_RATE.1)
    }

    /// The lowest rate of any node.
    pub fn slowest_rate(&self) -> u64 {
        Some(self.cluster.get().check_bytes_a_second).filter(|rate| *rate > 0).unwrap_or(DERIVED_RATE.0)
    }

    /// How many bytes to read at a time: so few that the next pause is short, and that a changed bound counts soon.
    pub fn step_bytes(&self) -> u64 {
        (self.bytes_a_second() / 4).clamp(STEP_BYTES.0, STEP_BYTES.1)
    }

    /// Waits for as long as these bytes, just read, take at the bound.
    pub async fn read(&self, bytes: u64) {
        self.pace.take(bytes, self.bytes_a_second()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn all_checks_of_a_node_together_keep_to_the_bound() {
        let settings = Settings { check_bytes_a_second: 1_000, ..Settings::default() };
        let limits = CheckLimits::of(&settings);
        let begun = crate::pace::now();
        futures::future::join_all((0..4).map(|_| async {
            for _ in 0..5 {
                limits.read(100).await;
            }
        }))
        .await;
        assert_eq!(begun.elapsed().as_secs(), 2, "2,000 bytes at 1,000 a second");
    }

    #[test]
    fn the_default_rate_reads_a_large_store_within_the_interval() {
        let limits = CheckLimits::of(&Settings::default());
        let rates_mib = [1 << 30, 1 << 40, 100 << 40].map(|store_bytes| {
            limits.set_store_bytes(store_bytes);
            limits.bytes_a_second() >> 20
        });
        assert_eq!(rates_mib, [8, 24, 64]);
    }

    #[test]
    fn snapshots_are_given_back() {
        let limits = CheckLimits::of(&Settings::default());
        let taken: Vec<_> = (0..VIEWS_MAX).map(|_| limits.take_view().expect("there is room")).collect();
        assert!(limits.take_view().is_none());
        drop(taken);
        assert!(limits.take_view().is_some());
    }
}
