//! Whether the blocks that begin with one table should take turns: a pure function of how and when they have ended.
//!
//! ```text
//!              16 conflicts among at most 64, and few succeed side by side
//!   watching ──────────────────────────────────────────────────────────────▶ queueing
//!      ▲ ◀──────────── its term is over: is there contention still? ──────────── │
//!      └─ resting ◀─── it commits far fewer a second than were without it ───────┘
//! ```
//!
//! A queue hides the conflicts that it prevents, so their share cannot say when to let it go. It is let go after a fixed term instead,
//! and comes back after 16 conflicts: where contention lasts, looking costs some three failures in a hundred.
//!
//! Taking turns commits one block at a time. That loses nothing where most of what runs side by side is thrown away, and nearly all
//! where a hundred clients fail one time in four. So it is tried only where few succeed side by side, and kept only while its
//! throughput bears comparison; each time that it does not, the rest before the next trial is four times as long.

use std::time::Duration;

use tokio::time::Instant;

use super::Ending;

/// So many conflicts within a window of so many blocks are contention. A few sessions interleaved by hand do not get there.
const CONFLICTS: u32 = 16;
const WINDOW: u32 = 64;
/// How many blocks a queue lasts, and after how many its throughput is first judged.
const TERM: u32 = 512;
const TRIAL: u32 = 32;
/// Bounds of the rest after a queue that was too slow, in blocks.
const REST_MIN: u32 = 64;
const REST_MAX: u32 = 8_192;
/// No queue is tried where on average more blocks than this are running that are going to commit.
const USEFUL_CONCURRENCY_MAX: f64 = 2.25;
/// The share of the throughput without a queue that one must reach.
const THROUGHPUT_SHARE_MIN: f64 = 0.75;
/// A turn lasts so many times what a block takes on average, within bounds. Blocks that take longer than the upper one do not queue.
const TURN_FACTOR: f64 = 4.0;
const TURN_MIN: Duration = Duration::from_millis(20);
const TURN_MAX: Duration = Duration::from_millis(500);
/// What is known of a table no longer holds when no block has ended for so long.
const STALE_AFTER: Duration = Duration::from_secs(5);

/// A block that has ended. `arrived <= admitted <= at`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ended {
    pub ending: Ending,
    pub arrived: Instant,
    pub admitted: Instant,
    pub at: Instant,
}

/// What is known of the blocks that begin with one table.
#[derive(Debug)]
pub(super) struct Contention {
    mode: Mode,
    /// Of the blocks that ended while there was no queue; halved with each window.
    unqueued: Tally,
    /// How long the next rest is, in blocks.
    rest: u32,
    last_end: Instant,
}

#[derive(Debug)]
enum Mode {
    Watching { blocks: u32, conflicts: u32 },
    Queueing(Tally),
    Resting { blocks_left: u32 },
}

const WATCHING: Mode = Mode::Watching { blocks: 0, conflicts: 0 };

#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    blocks: f64,
    commits: f64,
    /// Time in which any block was waiting or running: a pause of the load is no fall in throughput.
    busy_seconds: f64,
    /// Sums of the times that all blocks ran, and those that committed.
    run_seconds: f64,
    useful_seconds: f64,
}

impl Contention {
    /// Nothing is known yet.
    pub fn since(start: Instant) -> Self {
        Contention { mode: WATCHING, unqueued: Tally::default(), rest: REST_MIN, last_end: start }
    }

    pub fn is_queueing(&self) -> bool {
        matches!(self.mode, Mode::Queueing(_))
    }

    /// Whether all this is too old to go by.
    pub fn is_stale(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.last_end) > STALE_AFTER
    }

    /// How long a block may keep the others waiting.
    pub fn turn_length(&self) -> Duration {
        let seconds = TURN_FACTOR * self.unqueued.mean_run_seconds();
        Duration::from_secs_f64(seconds.clamp(TURN_MIN.as_secs_f64(), TURN_MAX.as_secs_f64()))
    }

    pub fn count(&mut self, ended: Ended) {
        let busy = ended.at.saturating_duration_since(self.last_end.max(ended.arrived));
        self.last_end = self.last_end.max(ended.at);
        match &mut self.mode {
            Mode::Watching { blocks, conflicts } => {
                self.unqueued.add(ended, busy);
                *blocks += 1;
                *conflicts += u32::from(ended.ending == Ending::Conflicted);
                if *conflicts == CONFLICTS && self.unqueued.could_take_turns() {
                    self.mode = Mode::Queueing(Tally::default());
                } else if *conflicts == CONFLICTS || *blocks == WINDOW {
                    self.watch_anew();
                }
            }
            Mode::Queueing(queued) => {
                queued.add(ended, busy);
                if queued.blocks >= f64::from(TRIAL) && queued.is_far_slower_than(&self.unqueued) {
                    self.mode = Mode::Resting { blocks_left: self.rest };
                    self.rest = (4 * self.rest).min(REST_MAX);
                    self.unqueued.halve();
                } else if queued.blocks >= f64::from(TERM) {
                    self.rest = REST_MIN;
                    self.watch_anew();
                }
            }
            Mode::Resting { blocks_left } => {
                self.unqueued.add(ended, busy);
                *blocks_left -= 1;
                if *blocks_left == 0 {
                    self.watch_anew();
                }
            }
        }
    }

    fn watch_anew(&mut self) {
        self.mode = WATCHING;
        self.unqueued.halve();
    }
}

impl Tally {
    fn add(&mut self, ended: Ended, busy: Duration) {
        let run_seconds = ended.at.saturating_duration_since(ended.admitted).as_secs_f64();
        self.blocks += 1.0;
        self.busy_seconds += busy.as_secs_f64();
        self.run_seconds += run_seconds;
        if ended.ending == Ending::Committed {
            self.commits += 1.0;
            self.useful_seconds += run_seconds;
        }
    }

    fn halve(&mut self) {
        let Tally { blocks, commits, busy_seconds, run_seconds, useful_seconds } = self;
        for sum in [blocks, commits, busy_seconds, run_seconds, useful_seconds] {
            *sum /= 2.0;
        }
    }

    fn mean_run_seconds(&self) -> f64 {
        self.run_seconds / self.blocks.max(1.0)
    }

    fn could_take_turns(&self) -> bool {
        self.useful_seconds <= USEFUL_CONCURRENCY_MAX * self.busy_seconds
            && self.mean_run_seconds() <= TURN_MAX.as_secs_f64()
    }

    /// Compares commits a second. The other's are few where contention is high, so a standard deviation is taken off their count.
    fn is_far_slower_than(&self, other: &Tally) -> bool {
        let at_least = other.commits - other.commits.sqrt();
        self.commits * other.busy_seconds < THROUGHPUT_SHARE_MIN * at_least * self.busy_seconds
    }
}

#[cfg(test)]
mod tests;
