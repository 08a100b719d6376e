//! Transactions on GLOBAL ranges, whose writes land in the future.
//!
//! ```text
//!   snapshot ──── statements ──── aim ─▶ refresh ─▶ commit at T ──── commit wait ────▶ answer
//!   never ahead of the clock       └ T = now + lead + time to get there            T is past
//! ```
//!
//! Only a commit reads in the future. A statement that must see a future version waits until the clock reaches it, so
//! the SQL layer never meets a snapshot or a row from the future.
//!
//! Invariants: `future_is_waited_out`, `definitions_cover_future`. See `docs/internals/global-tables.md`.

use std::time::Duration;

use clock::Timestamp;
use kv_types::api::{GlobalRange, LEAD_MAX};

use super::{Phase, State, Transaction};
use crate::Error;
use crate::mutation::{self, Mutant};

/// Time for evaluation and scheduling on a commit's way to its range.
const TRAVEL_MARGIN: Duration = Duration::from_millis(20);

/// How much of a commit's first delay is expected to recur.
const FIRST_DELAY_MAX: Duration = Duration::from_millis(50);

/// The delay to allow for after an attempt to commit came late. A long first one is usually a failover or a lock wait.
/// Allowing for it would only make the client wait for as long again.
pub(super) fn expected_delay(is_first: bool, late_by: Duration) -> Duration {
    if is_first { late_by.min(FIRST_DELAY_MAX) } else { late_by }
}

impl Transaction {
    /// Whether a key is known to lie in a GLOBAL range.
    pub(super) fn is_global(&self, key: &[u8]) -> bool {
        self.gateway.sender.global_range(key).is_some()
    }

    /// If the buffer writes to GLOBAL ranges, picks a commit timestamp that they will not have closed when the commit
    /// arrives. `late_by` is how far the previous attempt fell short.
    pub(super) fn aim_ahead(&self, late_by: Duration) -> Result<(), Error> {
        let mut state = self.state.lock();
        let ranges = self.written_global_ranges(&mut state);
        let ahead = |range: &GlobalRange| {
            let lead = range.descriptor.lead().unwrap_or_default();
            lead + (state.travel_time(range) + 2 * late_by).min(LEAD_MAX)
        };
        let Some(ahead) = ranges.iter().map(ahead).max() else { return Ok(()) };

        let now = self.gateway.hlc.now()?;
        state.meta.write_timestamp = state.meta.write_timestamp.max(now.plus(ahead));
        Ok(())
    }

    /// The GLOBAL ranges that the buffer writes to. If there are any, the transaction becomes strict: it has to wait
    /// anyway, and marked versions would be uncertain to readers before they are due.
    pub(super) fn written_global_ranges(&self, state: &mut State) -> Vec<GlobalRange> {
        let mut ranges: Vec<GlobalRange> = Vec::new();
        for key in state.buffer.keys() {
            if ranges.last().is_none_or(|range| !range.descriptor.contains(key)) {
                ranges.extend(self.gateway.sender.global_range(key));
            }
        }
        state.meta.relaxed &= ranges.is_empty();
        ranges
    }

    /// Waits until a statement may read at a timestamp. A commit need not wait, because its client sees no rows.
    pub(super) async fn wait_to_read_at(&self, timestamp: Timestamp) -> Result<(), Error> {
        if self.state.lock().phase == Phase::Active && !mutation::is(Mutant::FutureSnapshotUnwaited) {
            self.gateway.hlc.reach(timestamp).await?;
        }
        Ok(())
    }

    /// Panics if a statement is about to read in the future.
    pub(super) fn assert_present(&self, state: &State) {
        let snapshot = state.meta.read_timestamp;
        assert!(
            state.moves == 0 || !self.gateway.hlc.is_future(snapshot),
            "future_is_waited_out: a statement reads at {snapshot}, ahead of the clock"
        );
    }

    /// Keeps a restart of this node from hiding a future commit: schema changes wait for its next life, whose clock
    /// then starts above that commit.
    pub(super) async fn reserve_commit_timestamp(&self) -> Result<(), Error> {
        let timestamp = self.read_timestamp();
        if self.gateway.hlc.is_future(timestamp) && !mutation::is(Mutant::BackfillBelowFuture) {
            Box::pin(self.gateway.hlc.reserve(timestamp, &self.gateway.tasks)).await?;
        }
        Ok(())
    }
}

impl State {
    /// How long it takes until a commit that begins now leaves no intent in a range.
    fn travel_time(&self, range: &GlobalRange) -> Duration {
        let refresh = if self.has_read_nothing() { Duration::ZERO } else { range.round_trip };
        let is_one_phase = self.intents.is_empty() && self.buffer.keys().all(|key| range.descriptor.contains(key));
        // An intent that is still there when it comes due sends readers to the leaseholder.
        let resolution = if is_one_phase { Duration::ZERO } else { 2 * range.round_trip + range.longest_round_trip };

        // Half of the round trip is the way there. The other half is how far the leaseholder's clock may be ahead of
        // the last reading that arrived from it.
        refresh + range.round_trip + resolution + TRAVEL_MARGIN
    }
}
