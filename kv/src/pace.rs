//! A bound on bytes a second that many tasks share.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Gives out turns in the order in which they are asked for.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    /// When all turns so far are over.
    free_at: Mutex<Option<Instant>>,
}

impl Pace {
    /// Waits for as long as these bytes take at the rate, after those of others.
    pub async fn take(&self, bytes: u64, bytes_a_second: u64) {
        let takes = Duration::from_secs_f64(bytes as f64 / bytes_a_second.max(1) as f64);
        let until = {
            let mut free_at = self.free_at.lock();
            let until = free_at.map_or_else(now, |at| at.max(now())) + takes;
            *free_at.insert(until)
        };
        tokio::time::sleep_until(until).await;
    }
}

/// The time by which work is paced, measured and given up.
#[allow(clippy::disallowed_methods, reason = "measures what has elapsed; virtual under simulation")]
pub(crate) fn now() -> Instant {
    Instant::now()
}
