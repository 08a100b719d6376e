//! The unit of encryption: one sector of plaintext, sealed on its own. Only a file's last unit may be shorter.
//!
//! ```text
//!   unit    salt 16 │ AES-256-GCM ciphertext │ tag 16
//!   key     HMAC-SHA-256(file key, salt)
//!   nonce   the unit's index, little-endian
//! ```
//!
//! `nonce_once`: a [`Sealer`] draws a random salt, and so has a key of its own, and it only moves forward. The salt is
//! in every unit, so a fresh key costs no write or sync. A unit that is moved to another index or file does not open.

use raft_groups::disk::SECTOR_BYTES;
use ring::aead::{Aad, LessSafeKey, NONCE_LEN, Nonce};

use crate::header::HEADER_BYTES;
use crate::key::{FileKey, derive_cipher};

/// Plaintext bytes in a unit. The log's batches are whole sectors, so no two share a unit.
pub(crate) const UNIT_BYTES: usize = SECTOR_BYTES;
/// Length of a unit on disk.
pub(crate) const STORED_UNIT_BYTES: usize = UNIT_BYTES + OVERHEAD_BYTES;
pub(crate) const SALT_BYTES: usize = 16;

const OVERHEAD_BYTES: usize = SALT_BYTES + 16;

/// The stored length of a file with `len` bytes of plaintext. At a unit's boundary, that is also the unit's offset.
pub(super) fn stored_len(len: u64) -> u64 {
    HEADER_BYTES as u64 + len + len.div_ceil(UNIT_BYTES as u64) * OVERHEAD_BYTES as u64
}

/// The inverse of [`stored_len`], for any length that a torn write can leave.
pub(super) fn plaintext_len(stored_len: u64) -> u64 {
    let units = stored_len.saturating_sub(HEADER_BYTES as u64);
    let (whole, rest) = (units / STORED_UNIT_BYTES as u64, units % STORED_UNIT_BYTES as u64);
    whole * UNIT_BYTES as u64 + rest.saturating_sub(OVERHEAD_BYTES as u64)
}

/// Encrypts units in ascending order, under one key.
pub(crate) struct Sealer {
    salt: [u8; SALT_BYTES],
    cipher: LessSafeKey,
    /// Above the index of every unit that this key has sealed.
    pub(super) next_index: u64,
}

impl Sealer {
    /// REQUIRES: `salt` is random.
    pub(crate) fn new(key: &FileKey, salt: [u8; SALT_BYTES]) -> Sealer {
        Sealer { salt, cipher: derive_cipher(key.as_bytes(), &salt), next_index: 0 }
    }

    /// Appends the stored form of a unit to `out`.
    pub(crate) fn seal(&mut self, index: u64, plaintext: &[u8], out: &mut Vec<u8>) {
        assert!(index >= self.next_index, "nonce_once: unit {index} was to be sealed twice under one key");
        self.next_index = index + 1;

        out.extend_from_slice(&self.salt);
        let start = out.len();
        out.extend_from_slice(plaintext);

        let tag = self.cipher.seal_in_place_separate_tag(nonce(index), Aad::empty(), &mut out[start..]);
        out.extend_from_slice(tag.expect("a unit is within GCM's length limit").as_ref());
    }
}

/// Decrypts units. Neighbours mostly share their salt, so the last derived key is cached.
pub(super) struct Opener<'a> {
    key: &'a FileKey,
    cached: Option<([u8; SALT_BYTES], LessSafeKey)>,
}

impl<'a> Opener<'a> {
    pub(super) fn new(key: &'a FileKey) -> Opener<'a> {
        Opener { key, cached: None }
    }

    /// Decrypts a stored unit in place; `None` if it was never written, or is torn or damaged.
    pub(super) fn open<'b>(&mut self, index: u64, stored: &'b mut [u8]) -> Option<&'b [u8]> {
        let (salt, sealed) = stored.split_first_chunk_mut::<SALT_BYTES>()?;
        if *salt == [0; SALT_BYTES] {
            return None;
        }

        self.cached.take_if(|(cached, _)| cached != salt);
        let (_, cipher) = self.cached.get_or_insert_with(|| (*salt, derive_cipher(self.key.as_bytes(), salt)));
        Some(cipher.open_in_place(nonce(index), Aad::empty(), sealed).ok()?)
    }
}

fn nonce(index: u64) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[..8].copy_from_slice(&index.to_le_bytes());
    Nonce::assume_unique_for_key(nonce)
}
