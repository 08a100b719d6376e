//! A directory whose files are encrypted and authenticated. It lies below the Raft log, so a log position is the same
//! with and without encryption.
//!
//! ```text
//!   plaintext            │ sector 0 │ sector 1 │ …
//!   stored      header   │  unit 0   │  unit 1   │ …      unit: salt 16 │ ciphertext 512 │ tag 16
//! ```
//!
//! A unit that fails authentication reads as zeros, like one that was never written. Only the log can tell a torn
//! write from damage to synced data, and its checksums reject the zeros.
//!
//! After power loss, a unit that was being written holds its old contents, its new ones, or zeros. All other units are
//! intact, because no write touches their bytes. The log never changes part of a sector, so it loses no synced data.
//!
//! Knows nothing of what the files hold. Names and lengths are not hidden.

mod file;
pub(crate) mod unit;

use std::io;
use std::sync::Arc;

use raft_groups::disk::{Dir, File};

use crate::key::StoreKey;
use file::EncryptedFile;
use unit::{STORED_UNIT_BYTES, UNIT_BYTES};

/// A [`Dir`] whose files are encrypted and authenticated.
pub struct EncryptedDir {
    inner: Arc<dyn Dir>,
    key: StoreKey,
}

impl EncryptedDir {
    /// The plaintext view of `inner`. Opening a file writes nothing. It fails with `InvalidData`, around a
    /// [`HeaderError`](crate::HeaderError), if the file has another key, or has data behind a damaged header.
    pub fn wrap(inner: Arc<dyn Dir>, key: StoreKey) -> Arc<dyn Dir> {
        Arc::new(EncryptedDir { inner, key })
    }
}

impl Dir for EncryptedDir {
    fn open(&self, name: &str) -> io::Result<Arc<dyn File>> {
        EncryptedFile::open(self.inner.open(name)?, self.key.clone())
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn File>> {
        Ok(EncryptedFile::empty(self.inner.create(name)?, self.key.clone()))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.inner.remove(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn sync(&self) -> io::Result<()> {
        self.inner.sync()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        Ok(self.inner.free_bytes()? / STORED_UNIT_BYTES as u64 * UNIT_BYTES as u64)
    }

    fn capacity_bytes(&self) -> io::Result<u64> {
        Ok(self.inner.capacity_bytes()? / STORED_UNIT_BYTES as u64 * UNIT_BYTES as u64)
    }
}
