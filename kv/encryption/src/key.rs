//! The store key, its ID, and the keys of files.
//!
//! Neither key encrypts anything in this crate directly: each use has its own key, derived with HMAC-SHA-256.

use std::fmt;

use ring::aead::{AES_256_GCM, LessSafeKey, UnboundKey};
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};

/// Length of every key.
pub(crate) const KEY_BYTES: usize = 32;

/// The operator's 256-bit key, which wraps the key of every file of a store.
#[derive(Clone)]
pub struct StoreKey {
    bytes: [u8; KEY_BYTES],
    id: KeyId,
}

impl StoreKey {
    /// A new key, from the operating system's randomness.
    pub fn generate() -> StoreKey {
        StoreKey::from_bytes(random_bytes())
    }

    /// The secret itself as 64 hexadecimal digits, the form in which a key file holds it.
    pub fn to_hex(&self) -> String {
        hex(&self.bytes)
    }

    /// The key's public name.
    pub fn id(&self) -> KeyId {
        self.id
    }

    pub(crate) fn from_bytes(bytes: [u8; KEY_BYTES]) -> StoreKey {
        let digest = derive(&bytes, b"meridian key id");
        let id = KeyId(*digest.as_ref().first_chunk().expect("a digest is longer than an ID"));
        StoreKey { bytes, id }
    }

    /// The cipher that wraps file keys.
    pub(crate) fn wrapping_cipher(&self) -> LessSafeKey {
        derive_cipher(&self.bytes, b"meridian key wrapping")
    }
}

impl fmt::Debug for StoreKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StoreKey({})", self.id)
    }
}

/// Names a [`StoreKey`] in files and messages. It is derived one-way, so it is no secret.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct KeyId(pub(crate) [u8; 8]);

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex(&self.0))
    }
}

impl fmt::Debug for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyId({self})")
    }
}

/// The random 256-bit key of one file.
#[derive(Clone)]
pub struct FileKey(pub(crate) [u8; KEY_BYTES]);

impl FileKey {
    /// The secret itself.
    pub fn as_bytes(&self) -> &[u8; KEY_BYTES] {
        &self.0
    }
}

impl fmt::Debug for FileKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("FileKey").finish_non_exhaustive()
    }
}

/// AES-256-GCM under a key that is derived from `secret` for this `context` alone.
pub(crate) fn derive_cipher(secret: &[u8; KEY_BYTES], context: &[u8]) -> LessSafeKey {
    let key = UnboundKey::new(&AES_256_GCM, derive(secret, context).as_ref());
    LessSafeKey::new(key.expect("a SHA-256 digest is as long as an AES-256 key"))
}

/// Bytes from the operating system. They bypass `clock::Random`, whose seed would make keys predictable.
pub(crate) fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).expect("the operating system provides randomness");
    bytes
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn derive(secret: &[u8; KEY_BYTES], context: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), context)
}
