//! The time in version 7 UUIDs.

use std::sync::atomic::{AtomicU64, Ordering};

use sql_error::SqlError;

/// Just over the 1/4096 ms that a UUID resolves.
const STEP_NS: u64 = 245;

/// A node's clock, changed so that every reading gives a larger UUID than the one before, in any session.
pub struct AscendingClock {
    read_ns: Box<dyn Fn() -> Result<u64, SqlError> + Send + Sync>,
    newest_ns: AtomicU64,
}

impl AscendingClock {
    /// `read_ns` gives nanoseconds since the Unix epoch.
    pub fn new(read_ns: impl Fn() -> Result<u64, SqlError> + Send + Sync + 'static) -> Self {
        AscendingClock { read_ns: Box::new(read_ns), newest_ns: AtomicU64::new(0) }
    }

    /// The next reading.
    ///
    /// # Errors
    /// Those of the node's clock.
    pub fn next_ns(&self) -> Result<u64, SqlError> {
        self.newest_ns.fetch_max((self.read_ns)()?, Ordering::Relaxed);
        Ok(self.newest_ns.fetch_add(STEP_NS, Ordering::Relaxed))
    }
}

impl std::fmt::Debug for AscendingClock {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AscendingClock").field("newest_ns", &self.newest_ns).finish_non_exhaustive()
    }
}
