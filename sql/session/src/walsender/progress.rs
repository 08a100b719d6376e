//! Tracks how far a consumer has come, for `pg_stat_replication`.

use std::collections::VecDeque;
use std::sync::Arc;

use sql_context::activity::{Activity, WalSender};

/// Beyond this many unacknowledged samples, the newest is replaced.
const SAMPLES_MAX: usize = 1024;

/// A consumer's status update.
#[derive(Clone, Copy, Debug)]
pub struct Feedback {
    /// The positions that it has written, flushed and applied; 0 where it does not say.
    pub positions: [u64; 3],
    /// Its clock, in microseconds since the Unix epoch.
    pub sent_micros: i64,
}

/// The end of a sent transaction, and its commit time in microseconds since the Unix epoch.
pub(super) type Sample = (u64, i64);

/// Publishes a stream's state in its session's activity, until it is dropped.
pub(super) struct Progress {
    activity: Arc<Activity>,
    status: WalSender,
    samples: VecDeque<Sample>,
}

impl Progress {
    pub fn start(activity: Arc<Activity>, position: u64) -> Self {
        let status = WalSender { state: Some("catchup"), sent: position, ..WalSender::default() };
        let progress = Progress { activity, status, samples: VecDeque::new() };
        progress.publish();
        progress
    }

    pub fn position(&self) -> u64 {
        self.status.sent
    }

    pub fn sent(&mut self, position: u64, is_caught_up: bool, sample: Option<Sample>) {
        self.status.sent = position;
        if is_caught_up {
            self.status.state = Some("streaming");
        }
        if sample.is_some() {
            self.samples.truncate(SAMPLES_MAX - 1);
            self.samples.extend(sample);
        }
        self.publish();
    }

    /// A lag is the age of the newest commit that the update acknowledges, or else of the oldest that it does not.
    pub fn received(&mut self, feedback: Feedback, now_micros: i64) {
        self.status.lag_micros = std::array::from_fn(|index| {
            let (before, after) = (self.status.acknowledged[index], feedback.positions[index]);
            let acknowledged = self.samples.iter().rev().find(|(end, _)| before < *end && *end <= after);
            let sample = acknowledged.or_else(|| self.samples.iter().find(|(end, _)| 0 < after && after < *end));
            sample.map(|(_, committed_micros)| (now_micros - committed_micros).max(0))
        });
        self.status.acknowledged = feedback.positions;
        self.status.reply_micros = Some(feedback.sent_micros);

        let slowest = feedback.positions.into_iter().filter(|position| *position > 0).min().unwrap_or(0);
        self.samples.drain(..self.samples.partition_point(|(end, _)| *end <= slowest));
        self.publish();
    }

    fn publish(&self) {
        if let Some(shown) = &mut self.activity.state.lock().wal_sender {
            **shown = self.status;
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.status = WalSender::default();
        self.publish();
    }
}
