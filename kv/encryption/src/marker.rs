//! The file that says that a store is encrypted, and under which key.
//!
//! ```text
//!   magic 8 │ version 4 │ key ID 8 │ previous key's ID 8, during a rotation only │ crc32c 4
//! ```
//!
//! It holds no keys: it only lets a node refuse a wrong key before it touches any other file.

use std::io;

use raft_groups::disk::Dir;

use crate::error::EncryptionError;
use crate::key::{KeyId, StoreKey};

/// The marker's name in the data directory.
pub const MARKER_FILE: &str = "encryption";

const TEMPORARY_FILE: &str = "encryption.tmp";
const MAGIC: [u8; 8] = *b"MeriEnc\n";
const VERSION: u32 = 1;
/// A longer file is damaged, and is not read whole.
const MAX_BYTES: u64 = 4096;

/// The key of an encrypted store, and the state of its rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker {
    pub(crate) key: KeyId,
    /// During a rotation, the key that some files may still have.
    pub(crate) previous: Option<KeyId>,
}

/// What must happen before a store is opened with keys that fit it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Nothing: the key opens every file.
    Ready,
    /// [`rotate`](crate::rotate) must run first.
    NeedsRotation,
}

impl Marker {
    /// The marker in a data directory; `None` if the store is not encrypted. Writes nothing.
    ///
    /// # Errors
    /// [`EncryptionError::MarkerDamaged`], [`EncryptionError::FormatVersion`] or [`EncryptionError::Io`].
    pub fn read(data: &dyn Dir) -> Result<Option<Marker>, EncryptionError> {
        let read = || -> io::Result<Vec<u8>> {
            let file = data.open(MARKER_FILE)?;
            let mut bytes = vec![0; file.len()?.min(MAX_BYTES) as usize];
            file.read_at(0, &mut bytes)?;
            Ok(bytes)
        };

        match read() {
            Ok(bytes) => Marker::decode(&bytes).map(Some),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(EncryptionError::io("read the file", MARKER_FILE)(error)),
        }
    }

    /// Marks the store as encrypted with `key`, atomically and durably. May be repeated with the same key.
    ///
    /// # Errors
    /// Those of [`Marker::read`], and of [`Marker::check`] if the store has a marker that `key` alone does not fit.
    pub fn create(data: &dyn Dir, key: &StoreKey) -> Result<(), EncryptionError> {
        if let Some(existing) = Marker::read(data)? {
            existing.check(Some(key), None)?;
        }
        Marker { key: key.id(), previous: None }.write(data)
    }

    /// Whether these keys open the store. A previous key that is no longer needed is accepted. An unfinished rotation
    /// takes its two keys in either order, so it can be reversed.
    ///
    /// # Errors
    /// [`EncryptionError::KeyRequired`], [`EncryptionError::WrongKey`] or [`EncryptionError::RotationUnfinished`].
    pub fn check(&self, key: Option<&StoreKey>, previous: Option<&StoreKey>) -> Result<Access, EncryptionError> {
        let (key, previous) = (key.map(StoreKey::id), previous.map(StoreKey::id));

        if let Some(from) = self.previous {
            let has_both = [from, self.key].into_iter().all(|needed| [key, previous].contains(&Some(needed)));
            let unfinished = EncryptionError::RotationUnfinished { from, to: self.key };
            return if has_both { Ok(Access::NeedsRotation) } else { Err(unfinished) };
        }

        match key {
            None => Err(EncryptionError::KeyRequired { expected: self.key }),
            Some(found) if found == self.key => Ok(Access::Ready),
            Some(_) if previous == Some(self.key) => Ok(Access::NeedsRotation),
            Some(found) => Err(EncryptionError::WrongKey { expected: self.key, found, previous }),
        }
    }

    /// Replaces the marker, atomically and durably.
    pub(crate) fn write(&self, data: &dyn Dir) -> Result<(), EncryptionError> {
        let write = || {
            match data.remove(TEMPORARY_FILE) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }

            let file = data.create(TEMPORARY_FILE)?;
            file.write_at(0, &self.encode())?;
            file.sync_all()?;

            data.rename(TEMPORARY_FILE, MARKER_FILE)?;
            data.sync()
        };
        write().map_err(EncryptionError::io("write the file", MARKER_FILE))
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = [&MAGIC[..], &VERSION.to_le_bytes(), &self.key.0].concat();
        bytes.extend(self.previous.iter().flat_map(|previous| previous.0));

        let crc = crc32c::crc32c(&bytes);
        bytes.extend(crc.to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Result<Marker, EncryptionError> {
        let checked = bytes.split_last_chunk().filter(|(body, crc)| crc32c::crc32c(body) == u32::from_le_bytes(**crc));
        let fields = checked.and_then(|(body, _)| body.strip_prefix(&MAGIC)?.split_first_chunk());
        let (version, ids) = fields.ok_or(EncryptionError::MarkerDamaged)?;

        let found = u32::from_le_bytes(*version);
        if found != VERSION {
            return Err(EncryptionError::FormatVersion { found, expected: VERSION });
        }

        match ids.as_chunks() {
            ([key], []) => Ok(Marker { key: KeyId(*key), previous: None }),
            ([key, previous], []) => Ok(Marker { key: KeyId(*key), previous: Some(KeyId(*previous)) }),
            _ => Err(EncryptionError::MarkerDamaged),
        }
    }
}
