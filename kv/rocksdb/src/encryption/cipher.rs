//! The stream cipher of one file.

use std::sync::atomic::{AtomicU64, Ordering};

use aes::Aes256Enc;
use aes::cipher::{InnerIvInit, KeyInit, StreamCipher, StreamCipherSeek};
use ctr::{Ctr64BE, CtrCore};
use kv_encryption::{HEADER_BYTES, HeaderError, StoreKey};

/// AES-256-CTR whose counter is the offset in the file, header included, divided by 16. It needs no nonce, because no
/// other file has its key. Any number of threads may decrypt at once.
pub(crate) struct FileCipher {
    round_keys: Aes256Enc,
    /// The end (exclusive) of the bytes encrypted so far.
    encrypted_end: AtomicU64,
}

impl FileCipher {
    /// Unwraps the file's key from its header.
    pub(crate) fn open(key: &StoreKey, header: &[u8]) -> Result<Self, HeaderError> {
        // The key lies at the header's start, so a file that was cut off behind it would read as empty.
        if header.len() != HEADER_BYTES {
            return Err(HeaderError::Damaged);
        }
        Ok(Self::new(key.open_header(header)?.as_bytes()))
    }

    pub(super) fn new(key: &[u8; 32]) -> Self {
        Self { round_keys: Aes256Enc::new(key.into()), encrypted_end: AtomicU64::new(0) }
    }

    /// Encrypts `data` in place, unless that would break `nonce_once`: RocksDB returns to an earlier offset after a
    /// truncation, and after a failed write of which a part may be on disk.
    #[must_use]
    pub(super) fn encrypt(&self, offset: u64, data: &mut [u8]) -> bool {
        let is_fresh = self.encrypted_end.fetch_max(offset + data.len() as u64, Ordering::Relaxed) <= offset;
        if is_fresh {
            self.apply_keystream(offset, data);
        }
        is_fresh
    }

    pub(crate) fn decrypt(&self, offset: u64, data: &mut [u8]) {
        self.apply_keystream(offset, data);
    }

    fn apply_keystream(&self, offset: u64, data: &mut [u8]) {
        let mut stream = Ctr64BE::from_core(CtrCore::inner_iv_init(&self.round_keys, &[0; 16].into()));
        stream.seek(offset);
        stream.apply_keystream(data);
    }
}
