//! Decides how many of a transaction's pipelined statements to execute at once.

use shortcuts::Shortcut;

/// Bounds on the statements of a group. Fewer would not repay a failed attempt.
const GROUP_MIN: usize = 3;
const GROUP_MAX: usize = 256;

/// A statement with more sequential requests than this is too large to run many times at once.
const ROUNDS_MAX: u32 = 16;

/// Groups grow while they succeed. After useless attempts, ever more statements run one at a time.
#[derive(Debug, Default)]
pub(crate) struct Lookahead {
    /// The transaction's counters after the previous statement.
    previous: Waits,
    /// A limit below [`GROUP_MAX`], after a group was cut short.
    limit: Option<usize>,
    /// The slow statements to pass before the next attempt.
    pause: usize,
    /// The length of the last pause.
    last_pause: usize,
}

/// Counters of what a transaction has waited for.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Waits {
    /// Sequential requests to ranges.
    pub rounds: u32,
    /// Round trips to other nodes.
    pub remote: u32,
}

impl Lookahead {
    /// The size of the next group. It is 0 if the last statement did not wait for another node.
    pub fn group_size(&mut self, waits: Waits) -> usize {
        let previous = std::mem::replace(&mut self.previous, waits);
        let pays = waits.remote != previous.remote && waits.rounds.saturating_sub(previous.rounds) <= ROUNDS_MAX;
        if !Shortcut::PipelineGroups.select(false, pays, true) {
            return 0;
        }
        if self.pause > 0 {
            self.pause -= 1;
            return 0;
        }
        self.limit.unwrap_or(GROUP_MAX)
    }

    /// Whether so many statements are worth an attempt.
    pub fn is_worthwhile(count: usize) -> bool {
        Shortcut::PipelineGroups.is_taken_at(count, GROUP_MIN)
    }

    /// Records how many of a group's statements were executed.
    pub fn record(&mut self, offered: usize, executed: usize, waits: Waits) {
        self.previous.rounds = waits.rounds;
        if executed == offered {
            self.limit = self.limit.map(|limit| 2 * limit).filter(|limit| *limit < GROUP_MAX);
            self.last_pause = 0;
            return;
        }

        // The next statement may be about to fail or to wait for a lock, so it runs alone.
        self.previous = waits;
        self.limit = Some((2 * executed).clamp(4 * GROUP_MIN, GROUP_MAX));
        self.last_pause = if executed > GROUP_MIN { 0 } else { (2 * self.last_pause).clamp(GROUP_MIN, GROUP_MAX) };
        self.pause = self.last_pause;
    }
}
