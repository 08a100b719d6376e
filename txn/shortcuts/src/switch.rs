//! The questions that code asks of a shortcut.
//!
//! A positive answer from an `is_taken` method counts as reaching the shortcut, so ask after all preconditions. Asking for
//! a size does not count: call [`Shortcut::reached_if`] where a batch has several rows, or a page is not the only one.

use crate::coverage;
use crate::list::Shortcut;
use crate::selection::{Mode, Selection};

/// The size of a forced batch or threshold. With two rows, a small table has both a full batch and a boundary.
const FORCED_ROWS: usize = 2;

/// The stored size of about two short rows.
const FORCED_BYTES: usize = 32;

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

    /// Whether to prepare for a shortcut that may be taken later.
    #[inline]
    pub fn is_enabled(self) -> bool {
        self.mode() != Mode::Off
    }

    /// The threshold that [`Shortcut::is_taken_at`] applies.
    #[inline]
    pub fn threshold(self, rows: usize) -> usize {
        self.select(usize::MAX, rows, FORCED_ROWS.min(rows))
    }

    /// The rows of a batch that only saves time. If the shortcut is off, that is one.
    #[inline]
    pub fn batch_rows(self, rows: usize) -> usize {
        self.select(1, rows, FORCED_ROWS.min(rows))
    }

    /// The limit on the next page, after pages of `earlier_rows` in all. A limit can be forced down, but not turned off.
    #[inline]
    pub fn page_rows(self, rows: usize, earlier_rows: usize) -> usize {
        self.limit(rows, FORCED_ROWS, earlier_rows)
    }

    /// As [`Shortcut::page_rows`], in bytes.
    #[inline]
    pub fn page_bytes(self, bytes: usize, earlier_bytes: usize) -> usize {
        self.limit(bytes, FORCED_BYTES, earlier_bytes)
    }

    /// The limit on a scan's next page, which is added to `requested_bytes`. A second page counts as reaching the shortcut.
    #[inline]
    pub fn next_page_bytes(self, bytes: usize, requested_bytes: &mut usize) -> u64 {
        let limit = self.page_bytes(bytes, *requested_bytes);
        self.reached_if(*requested_bytes > 0);
        *requested_bytes += limit;
        limit as u64
    }

    /// The limit on each part of some work whose `total` size is known. Several parts count as reaching the shortcut.
    #[inline]
    pub fn part_size(self, size: usize, total: usize) -> usize {
        let size = self.limit(size, 1, total.saturating_sub(1));
        self.reached_if(total > size);
        size
    }

    /// A forced limit grows with the work, so that a large test has only logarithmically many pages.
    #[inline]
    fn limit(self, default: usize, first: usize, work: usize) -> usize {
        self.select(default, default, default.min(first + work / 2))
    }

    /// Its mode in this process.
    #[inline]
    fn mode(self) -> Mode {
        if cfg!(debug_assertions) { Selection::current().mode(self) } else { Mode::Default }
    }

    /// One value for each mode.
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
