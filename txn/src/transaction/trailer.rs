//! The trailer: one more write, which is computed when a transaction with writes begins to commit or to prepare.

use std::any::Any;
use std::sync::Arc;

use bytes::Bytes;
use clock::Timestamp;

use super::Transaction;
use crate::Error;
use crate::buffer::Condition;

/// State that lives as long as its transaction. No savepoint undoes it.
pub trait Trailer: Any + Send + Sync {
    /// The key and value to write. The write never conflicts: a newer version of the key only moves the commit above it.
    fn write(&self, snapshot: Timestamp, is_prepared: bool) -> Option<(Bytes, Bytes)>;
}

impl Transaction {
    /// The transaction's trailer, created at the first call.
    ///
    /// # Panics
    /// If it has one of another type.
    pub fn trailer<T: Trailer>(&self, create: impl FnOnce() -> T) -> &T {
        let trailer: &dyn Any = &**self.trailer.get_or_init(|| Arc::new(create()));
        trailer.downcast_ref().expect("a transaction has one trailer")
    }

    /// The value that the write buffer holds for a key; `None` if the write was undone or has become an intent.
    pub fn buffered(&self, key: &[u8]) -> Option<Bytes> {
        self.state.lock().buffer.get(key).flatten()
    }

    pub(super) fn buffer_trailer(&self, is_prepared: bool) -> Result<(), Error> {
        let write = self.trailer.get().and_then(|trailer| trailer.write(self.read_timestamp(), is_prepared));
        let Some((key, value)) = write else { return Ok(()) };
        self.check_size(&key, Some(&value))?;

        let mut state = self.state.lock();
        let sequence = state.next_sequence();
        state.buffer.write(key, Some(value), sequence, Condition::default());
        Ok(())
    }
}
