//! The memory that a node's statements and sessions may hold together.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use sql_error::{SqlError, code};

/// How many times what is left somebody may hold who asks for more.
const SHARE: usize = 3;

/// Counts what is reserved, and refuses what is too much.
#[derive(Debug)]
pub struct Pool {
    limit_bytes: usize,
    reserved_bytes: AtomicUsize,
}

impl Pool {
    /// One of so many bytes, all free.
    pub fn new(limit_bytes: usize) -> Arc<Pool> {
        Arc::new(Pool { limit_bytes, reserved_bytes: AtomicUsize::new(0) })
    }

    /// The size of the pool.
    pub fn limit_bytes(&self) -> usize {
        self.limit_bytes
    }

    /// What all reservations come to.
    pub fn reserved_bytes(&self) -> usize {
        self.reserved_bytes.load(Ordering::Relaxed)
    }
}

/// Bytes of a pool, given back when it is dropped.
pub struct Reservation {
    pool: Arc<Pool>,
    bytes: usize,
}

impl Reservation {
    /// An empty reservation.
    pub fn new(pool: &Arc<Pool>) -> Self {
        Reservation { pool: pool.clone(), bytes: 0 }
    }

    /// Its current size.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Has so many bytes instead, whether or not there is room.
    pub fn resize(&mut self, bytes: usize) {
        // The difference wraps around where it is negative, and so does the sum.
        self.pool.reserved_bytes.fetch_add(bytes.wrapping_sub(self.bytes), Ordering::Relaxed);
        self.bytes = bytes;
    }

    /// The same if others still find room then. Its owner has `beside` more bytes in other reservations.
    pub(super) fn try_resize(&mut self, bytes: usize, beside: usize) -> Result<(), SqlError> {
        let Some(more @ 1..) = bytes.checked_sub(self.bytes) else {
            self.resize(bytes);
            return Ok(());
        };
        let grown = |reserved: usize| {
            let left = self.pool.limit_bytes.checked_sub(reserved.checked_add(more)?)?;
            (bytes.saturating_add(beside) <= left.saturating_mul(SHARE)).then_some(reserved + more)
        };
        if self.pool.reserved_bytes.fetch_update(Ordering::Relaxed, Ordering::Relaxed, grown).is_err() {
            return Err(SqlError::new(code::OUT_OF_MEMORY, "out of memory").detail(format!(
                "Failed on request of {more} bytes: statements and sessions of this node hold as much together as they may."
            )));
        }
        self.bytes = bytes;
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}
