//! The questions that code asks of a shortcut. Ask after all preconditions, since a positive answer counts as reaching it.

use crate::coverage;
use crate::list::Shortcut;
use crate::selection::{Mode, Selection};

/// The size of a forced batch or threshold. With two rows, a small table has both a full batch and a boundary.
const FORCED_ROWS: usize = 2;

impl Shortcut {
    /// Whether to take a shortcut that always pays.
    #[inline]
    pub fn is_taken(self) -> bool {
        self.is_taken_if(true)
    }

    /// Whether to take a shortcut, given whether it is expected to pay.
    #[inline]
    pub fn is_taken_if(self, pays: bool) -> bool {
        self.reached_if(self.select(false, pays, true))
    }

    /// Whether to take a shortcut that pays from `threshold` rows on.
    #[inline]
    pub fn is_taken_at(self, rows: usize, threshold: usize) -> bool {
        self.reached_if(rows >= self.threshold(threshold))
    }

    /// The threshold that [`Shortcut::is_taken_at`] applies. This does not count as reaching it.
    #[inline]
    pub fn threshold(self, rows: usize) -> usize {
        self.select(usize::MAX, rows, FORCED_ROWS.min(rows))
    }

    /// The rows of a batch that is about to be processed. If the shortcut is off, that is one.
    #[inline]
    pub fn batch_rows(self, rows: usize) -> usize {
        self.reached_if(self.is_enabled());
        self.select(1, rows, FORCED_ROWS.min(rows))
    }

    /// A limit that bounds memory or the size of a request. It can be forced down, but not turned off.
    #[inline]
    pub fn limit<T: Ord>(self, default: T, forced: T) -> T {
        if self.is_taken_if(false) { forced.min(default) } else { default }
    }

    /// Whether to prepare for a shortcut that may be taken later. This does not count as reaching it.
    #[inline]
    pub fn is_enabled(self) -> bool {
        self.mode() != Mode::Off
    }

    /// Its mode in this process.
    #[inline]
    pub fn mode(self) -> Mode {
        if cfg!(debug_assertions) { Selection::current().mode(self) } else { Mode::Default }
    }

    /// One value for each mode. Use it with [`Shortcut::reached_if`].
    #[inline]
    pub fn select<T>(self, off: T, default: T, forced: T) -> T {
        match self.mode() {
            Mode::Off => off,
            Mode::Default => default,
            Mode::Forced => forced,
        }
    }

    /// Records whether the shortcut is being taken, and returns that.
    #[inline]
    pub fn reached_if(self, is_taken: bool) -> bool {
        if is_taken {
            coverage::record(self);
        }
        is_taken
    }
}
