//! The memory that a node's statements and sessions may hold together.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use sql_error::{SqlError, code};

use crate::share::{Charge, Limit, Share, reserve_left};

/// How many times what is left somebody may hold who asks for more.
const SHARE: usize = 3;

/// Counts what is reserved, and refuses what is too much.
#[derive(Debug)]
pub struct Pool {
    limit_bytes: usize,
    reserved_bytes: Arc<AtomicUsize>,
    share: Option<Arc<Share>>,
}

impl Pool {
    /// One of so many bytes, all free.
    pub fn new(limit_bytes: usize) -> Arc<Pool> {
        Arc::new(Pool { limit_bytes, reserved_bytes: Arc::default(), share: None })
    }

    /// The same pool for one role: its reservations also count against the role's limit, and may use the role's reserve.
    pub fn for_share(&self, share: Arc<Share>) -> Arc<Pool> {
        Arc::new(Pool {
            limit_bytes: self.limit_bytes,
            reserved_bytes: self.reserved_bytes.clone(),
            share: Some(share),
        })
    }

    /// The share that it charges; `None` for the node's own work.
    pub fn share(&self) -> Option<&Arc<Share>> {
        self.share.as_ref()
    }

    /// The size of the pool.
    pub fn limit_bytes(&self) -> usize {
        self.limit_bytes
    }

    /// What all reservations come to.
    pub fn reserved_bytes(&self) -> usize {
        self.reserved_bytes.load(Ordering::Relaxed)
    }

    /// The bytes that are left for the role.
    pub fn free_bytes(&self) -> usize {
        let reserved = self.reserved_bytes();
        let free = self.limit_bytes.saturating_sub(reserved).max(self.reserve_left(reserved));
        self.share()
            .map_or(free, |share| free.min(share.limit(Limit::Memory).saturating_sub(share.used(Limit::Memory))))
    }

    fn reserve_left(&self, reserved: usize) -> usize {
        let Some(share) = self.share() else { return 0 };
        reserve_left(share, self.limit_bytes, share.pooled_bytes.load(Ordering::Relaxed), reserved)
    }

    fn add_to_share(&self, difference: usize) {
        if let Some(share) = self.share() {
            share.pooled_bytes.fetch_add(difference, Ordering::Relaxed);
        }
    }
}

/// Bytes of a pool, given back when it is dropped.
pub struct Reservation {
    pool: Arc<Pool>,
    charge: Charge,
}

impl Reservation {
    /// An empty reservation.
    pub fn new(pool: &Arc<Pool>) -> Self {
        Reservation { pool: pool.clone(), charge: Charge::new(pool.share(), Limit::Memory) }
    }

    /// Its current size.
    pub fn bytes(&self) -> usize {
        self.charge.amount()
    }

    /// Has so many bytes instead, whether or not there is room.
    pub fn resize(&mut self, bytes: usize) {
        // The difference wraps around where it is negative, and so does the sum.
        let difference = bytes.wrapping_sub(self.bytes());
        if difference != 0 {
            self.pool.reserved_bytes.fetch_add(difference, Ordering::Relaxed);
            self.pool.add_to_share(difference);
            self.charge.resize(bytes);
        }
    }

    /// The same if others still find room then. Its owner has `beside` more bytes in other reservations.
    pub(super) fn try_resize(&mut self, bytes: usize, beside: usize) -> Result<(), SqlError> {
        let Some(more @ 1..) = bytes.checked_sub(self.bytes()) else {
            self.resize(bytes);
            return Ok(());
        };

        let pool = &self.pool;
        let grown = |reserved: usize| {
            let total = reserved.checked_add(more)?;
            let left = pool.limit_bytes.saturating_sub(total);
            let fits = bytes.saturating_add(beside) <= left.saturating_mul(SHARE);
            (fits || more <= pool.reserve_left(reserved)).then_some(total)
        };
        if pool.reserved_bytes.fetch_update(Ordering::Relaxed, Ordering::Relaxed, grown).is_err() {
            return Err(SqlError::new(code::OUT_OF_MEMORY, "out of memory").detail(format!(
                "Failed on request of {more} bytes: statements and sessions of this node have reached --max-sql-memory-mib."
            )));
        }

        if let Err(error) = self.charge.try_resize(bytes) {
            pool.reserved_bytes.fetch_sub(more, Ordering::Relaxed);
            return Err(error);
        }
        pool.add_to_share(more);
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}
