//! Encryption at rest for RocksDB: an environment that encrypts every file under a key of its own.
//!
//! ```text
//! RocksDB ─▶ GuardedFileSystem ─▶ RocksDB's encrypted file system ─▶ disk:  │ header │ AES-256-CTR … │
//!            (environment.cc)       │                                           │
//!                                   └─▶ callbacks ─▶ FileCipher                 └ the file's key, under the store's
//! ```
//!
//! - `no_plaintext_on_disk`: RocksDB's info log quotes keys and bypasses the encryption, so it is not written.
//! - `nonce_once`: a file is written once, from front to back. It cannot be reopened for writing, recycled or
//!   overwritten, which also rules out WAL recycling and direct writes.
//! - `key_before_data`: the header is synced before any data is appended. So an unreadable header with data after it
//!   is an error, and never the trace of a crash. With `paranoid_checks` off, RocksDB would skip such a WAL.
//!
//! The cipher does not authenticate data: RocksDB's checksums detect damage, but not deliberate changes. The header's
//! format belongs to [`kv_encryption`].

mod callbacks;
mod cipher;
mod repair;
#[cfg(test)]
mod tests;

use kv_encryption::StoreKey;
use kv_engine::EngineError;

pub(crate) use cipher::FileCipher;
pub(crate) use repair::repair_unfinished_files;

/// Returns an environment that encrypts under `key`. Files to ingest must be written through it too.
///
/// # Errors
///
/// If a shared RocksDB library is not the release that this crate was compiled for.
pub(crate) fn environment(key: &StoreKey) -> Result<rocksdb::Env, EngineError> {
    let raw = callbacks::new_environment(key.clone());
    if raw.is_null() {
        let message = "cannot encrypt the store: the RocksDB library is not the release that this binary was built for";
        return Err(EngineError::Storage(message.into()));
    }

    // SAFETY: `raw` was allocated as RocksDB's C interface allocates an environment, and has no other owner.
    Ok(unsafe { rocksdb::Env::from_raw(raw) })
}
