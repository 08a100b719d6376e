//! Encryption at rest: the keys of a store, the header of its files, and the encrypted directory of its Raft log.
//!
//! ```text
//!   KeySource ─▶ StoreKey ─ wraps, in each file's header ─▶ FileKey ─┬─▶ EncryptedDir: AES-256-GCM, for the log
//!                   │                                                └─▶ the storage engine's own cipher
//!                   └─▶ KeyId, in each header and in the Marker
//! ```
//!
//! Invariants:
//! - `no_plaintext_on_disk`: no file holds user data or a key in the clear.
//! - `nonce_once`: no key and nonce encrypt two different plaintexts, although file offsets are reused.
//! - `key_before_data`: a file's wrapped key is durable before its data, and throughout a rotation. A wrong key or a
//!   damaged header is an error, never an empty file.
//!
//! Knows nothing of what the files hold. `docs/internals/encryption.md` describes the formats.

mod copy;
mod encrypted_dir;
mod error;
mod header;
mod key;
mod key_source;
mod marker;
pub mod mutation;
mod rotation;

#[cfg(test)]
mod tests;

pub use copy::copy_files;
pub use encrypted_dir::EncryptedDir;
pub use error::EncryptionError;
pub use header::{HEADER_BYTES, HeaderError};
pub use key::{FileKey, KeyId, StoreKey};
pub use key_source::KeySource;
pub use marker::{Access, MARKER_FILE, Marker};
pub use rotation::rotate;
