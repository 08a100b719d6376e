//! How long a job rests between its batches.

use std::time::Duration;

use shortcuts::Shortcut;
use tokio::time::{Instant, sleep};

use crate::host::Host;

/// While clients are active, a job rests this many times as long as it has worked.
const REST_FACTOR: u32 = 7;

/// A batch that took longer has mostly waited.
const WORK_MAX: Duration = Duration::from_secs(1);

/// How often a job asks whether clients are active.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Pace {
    /// When the nodes were last asked, and whether they had active clients.
    sample: Option<(Instant, bool)>,
}

impl Pace {
    /// Rests after a batch that began at `begun`, and that its rate limits allow no less than `allowed` for.
    pub async fn rest(&mut self, host: &dyn Host, begun: Instant, allowed: Duration) {
        let worked = begun.elapsed();
        let yielded = if self.must_yield(host).await { worked.min(WORK_MAX) * REST_FACTOR } else { Duration::ZERO };
        sleep(yielded.max(allowed.saturating_sub(worked))).await;
    }

    async fn must_yield(&mut self, host: &dyn Host) -> bool {
        if self.sample.is_none_or(|(taken, _)| taken.elapsed() >= SAMPLE_INTERVAL) {
            let is_busy = host.has_served_clients(SAMPLE_INTERVAL).await;
            self.sample = Some((Instant::now(), is_busy));
        }
        Shortcut::HousekeepingRest.is_taken_if(self.sample.is_some_and(|(_, is_busy)| is_busy))
    }
}
