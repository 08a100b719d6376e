//! Why a key could not be loaded, or a store not be opened or rotated.

use std::io;
use std::process::ExitStatus;

use crate::key::KeyId;

const KEY_FLAGS: &str = "--encryption-key-file or --encryption-key-command";
const PREVIOUS_KEY_FLAGS: &str = "--previous-encryption-key-file or --previous-encryption-key-command";

/// An error of encryption at rest. None holds key material, or a key command, which may contain a secret.
#[derive(Debug, thiserror::Error)]
pub enum EncryptionError {
    /// The key file could not be read, or the key command not be run.
    #[error("cannot read the encryption key from {origin}")]
    KeyUnreadable {
        /// Where the key was to come from.
        origin: String,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// The key command did not exit with success.
    #[error("the encryption key command failed ({0})")]
    KeyCommandFailed(ExitStatus),
    /// The file or the command's output is not a key.
    #[error(
        "expected an encryption key of 64 hexadecimal digits or 32 raw bytes from {origin}, found {found}: \
         `openssl rand -hex 32` generates one"
    )]
    KeyMalformed {
        /// Where it came from.
        origin: String,
        /// Its length and kind.
        found: String,
    },
    /// The store is encrypted, and no key was given.
    #[error("the store is encrypted with key {expected}, and no key was given: pass it with {KEY_FLAGS}")]
    KeyRequired {
        /// The store's key.
        expected: KeyId,
    },
    /// No given key is the store's.
    #[error(
        "the store is encrypted with key {expected}, but key {found} was given{}: pass key {expected} with \
         {KEY_FLAGS}, or, to rotate to key {found}, with {PREVIOUS_KEY_FLAGS}",
        previous.map(|id| format!(", with previous key {id}")).unwrap_or_default()
    )]
    WrongKey {
        /// The store's key.
        expected: KeyId,
        /// The key that was given.
        found: KeyId,
        /// The previous key that was given.
        previous: Option<KeyId>,
    },
    /// A rotation was interrupted, and not both of its keys were given.
    #[error(
        "the store's rotation from key {from} to key {to} is unfinished and needs both keys: pass key {to} with \
         {KEY_FLAGS}, and key {from} with {PREVIOUS_KEY_FLAGS}"
    )]
    RotationUnfinished {
        /// The key that is being replaced.
        from: KeyId,
        /// The key that replaces it.
        to: KeyId,
    },
    /// A rotation was asked of a store without a marker.
    #[error("the store is not encrypted, so it has no key to rotate")]
    NotEncrypted,
    /// The marker file fails its checksum.
    #[error(
        "the file \"encryption\" in the data directory is damaged: delete it, and start the node with the store's key"
    )]
    MarkerDamaged,
    /// The marker was written by a release with another format.
    #[error("the store has encryption format version {found}, and this release reads version {expected}")]
    FormatVersion {
        /// The store's version.
        found: u32,
        /// The version that this release reads.
        expected: u32,
    },
    /// The disk failed, or a file's header does not open.
    #[error("cannot {operation} {file}")]
    Io {
        /// What was tried.
        operation: &'static str,
        /// The file or directory.
        file: String,
        /// The disk's error, or `InvalidData` around a [`HeaderError`](crate::HeaderError).
        #[source]
        source: io::Error,
    },
}

impl EncryptionError {
    /// An argument for `map_err`.
    pub(crate) fn io(operation: &'static str, file: &str) -> impl FnOnce(io::Error) -> EncryptionError {
        move |source| EncryptionError::Io { operation, file: file.to_owned(), source }
    }
}
