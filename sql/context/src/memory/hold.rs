//! What clients hold: counted by whoever keeps it, in the node's pool.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use sql_error::SqlError;

use super::{FREE_BYTES, Pool, Reservation};
use crate::share::{Charge, Limit};

/// What a client may hold without touching its role's counter, which all the role's sessions would contend for.
const UNCOUNTED_BYTES: usize = 64 << 10;

/// What one client holds, be it its session or its connection. Clones are the same.
#[derive(Clone)]
pub struct ClientMemory(Arc<Client>);

struct Client {
    pool: Arc<Pool>,
    sum: Mutex<Sum>,
    pending_definitions: Mutex<Charge>,
}

struct Sum {
    /// Of all holds.
    bytes: usize,
    /// What of it is beyond [`FREE_BYTES`].
    reservation: Reservation,
    /// The rest, which only the role's limit counts.
    unreserved: Charge,
}

/// Memory that somebody keeps. Given back when it is dropped.
pub struct Hold {
    client: Arc<Client>,
    bytes: usize,
}

impl ClientMemory {
    /// Of a client that holds nothing yet.
    pub fn new(pool: &Arc<Pool>) -> Self {
        let unreserved = Charge::new(pool.share(), Limit::Memory);
        ClientMemory(Arc::new(Client {
            pool: pool.clone(),
            sum: Mutex::new(Sum { bytes: 0, reservation: Reservation::new(pool), unreserved }),
            pending_definitions: Mutex::new(Charge::new(pool.share(), Limit::Definitions)),
        }))
    }

    /// The node's pool, as the client's role uses it.
    pub fn pool(&self) -> &Arc<Pool> {
        &self.0.pool
    }

    /// Sets the size of the client's uncommitted and private definitions. Returns that of its role's other clients.
    pub fn set_pending_definitions(&self, bytes: usize) -> usize {
        self.0.pending_definitions.lock().resize(bytes);
        self.pool().share().map_or(0, |share| share.used(Limit::Definitions).saturating_sub(bytes))
    }

    /// Holds so much.
    ///
    /// # Errors
    /// 53200 when there is not so much left.
    pub fn hold(&self, bytes: usize) -> Result<Hold, SqlError> {
        let mut hold = self.nothing();
        hold.resize(bytes)?;
        Ok(hold)
    }

    /// Holds nothing yet.
    pub fn nothing(&self) -> Hold {
        Hold { client: self.0.clone(), bytes: 0 }
    }

    /// What all holds come to.
    pub fn held_bytes(&self) -> usize {
        self.0.sum.lock().bytes
    }
}

impl Client {
    fn change(&self, from: usize, to: usize) -> Result<(), SqlError> {
        if from == to {
            return Ok(());
        }
        let mut sum = self.sum.lock();
        let bytes = (sum.bytes - from).saturating_add(to);
        if bytes.max(sum.bytes) > UNCOUNTED_BYTES {
            let before = sum.unreserved.amount();
            // In steps, so that the small holds of a session with many prepared statements rarely change it.
            sum.unreserved
                .try_resize(bytes.min(FREE_BYTES).saturating_sub(UNCOUNTED_BYTES).next_multiple_of(16 << 10))?;
            if let Err(error) = sum.reservation.try_resize(bytes.saturating_sub(FREE_BYTES), 0) {
                sum.unreserved.resize(before);
                return Err(error);
            }
        }
        sum.bytes = bytes;
        Ok(())
    }
}

impl Hold {
    /// How much.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Holds so much instead.
    ///
    /// # Errors
    /// 53200 when it is more, and there is not so much left; it holds what it held then.
    pub fn resize(&mut self, bytes: usize) -> Result<(), SqlError> {
        self.client.change(self.bytes, bytes)?;
        self.bytes = bytes;
        Ok(())
    }

    /// Holds so much more.
    ///
    /// # Errors
    /// As [`Hold::resize`].
    pub fn grow(&mut self, bytes: usize) -> Result<(), SqlError> {
        self.resize(self.bytes.saturating_add(bytes))
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        let _ = self.client.change(self.bytes, 0);
    }
}

impl fmt::Debug for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Hold").field(&self.bytes).finish()
    }
}

impl fmt::Debug for ClientMemory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ClientMemory").field(&self.held_bytes()).finish()
    }
}

#[cfg(test)]
mod tests;
