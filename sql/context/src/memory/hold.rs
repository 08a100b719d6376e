//! What clients hold: counted by whoever keeps it, in the node's pool.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use sql_error::SqlError;

use super::{FREE_BYTES, Pool, Reservation};

/// What one client holds, be it its session or its connection. Clones are the same.
#[derive(Clone)]
pub struct ClientMemory(Arc<Client>);

struct Client {
    sum: Mutex<Sum>,
}

struct Sum {
    /// Of all holds.
    bytes: usize,
    /// What of it is beyond [`FREE_BYTES`].
    reservation: Reservation,
}

/// Memory that somebody keeps. Given back when it is dropped.
pub struct Hold {
    client: Arc<Client>,
    bytes: usize,
}

impl ClientMemory {
    /// Of a client that holds nothing yet.
    pub fn new(pool: &Arc<Pool>) -> Self {
        ClientMemory(Arc::new(Client { sum: Mutex::new(Sum { bytes: 0, reservation: Reservation::new(pool) }) }))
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
        sum.reservation.try_resize(bytes.saturating_sub(FREE_BYTES), 0)?;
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
