//! Encrypts files with a key that is derived from a passphrase.
//!
//! ```text
//!   "MRDNENC1" │ salt (16) │ key check (16) │ file salt (32) │ AES-256-GCM ciphertext │ tag (16)
//!
//!   secret    = PBKDF2-HMAC-SHA256(passphrase, salt, 600,000 rounds)
//!   key check = HMAC-SHA256(secret, "check"), truncated
//!   file key  = HMAC-SHA256(secret, file salt)
//! ```
//!
//! Every write draws a new file salt, so no key is used twice and the nonce can be zero. The file's name is
//! authenticated, so files cannot be swapped. Salts come from the operating system, since `clock::Random` is predictable.

use std::num::NonZeroU32;

use bytes::Bytes;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::rand::{SecureRandom, SystemRandom};
use ring::{hmac, pbkdf2};
use sql_error::{SqlError, code};

const MAGIC: &[u8] = b"MRDNENC1";
const ROUNDS: NonZeroU32 = NonZeroU32::new(600_000).expect("it is not zero");
const SALT_BYTES: usize = 16;
const CHECK_BYTES: usize = 16;
const FILE_SALT_BYTES: usize = 32;
const TAG_BYTES: usize = 16;
const HEADER_BYTES: usize = MAGIC.len() + SALT_BYTES + CHECK_BYTES + FILE_SALT_BYTES;

/// The number of bytes that [`Key::seal`] adds.
pub const SEAL_OVERHEAD: usize = HEADER_BYTES + TAG_BYTES;

/// Whether a file is encrypted.
pub fn is_sealed(file: &[u8]) -> bool {
    file.starts_with(MAGIC)
}

/// The key of a backup. Deriving one is slow by design, so do it on a blocking thread.
#[derive(Clone)]
pub struct Key {
    salt: [u8; SALT_BYTES],
    secret: [u8; 32],
}

impl Key {
    /// Derives a key with a new salt.
    ///
    /// # Errors
    /// 22023 for an empty passphrase.
    pub fn create(passphrase: &str) -> Result<Key, SqlError> {
        if passphrase.is_empty() {
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "the encryption passphrase must not be empty"));
        }
        Ok(Key::derive(passphrase, random_bytes()?))
    }

    /// Derives the key of an encrypted file.
    ///
    /// # Errors
    /// 28P01 for a wrong passphrase; XX001 if the file has no complete header.
    pub fn unlock(passphrase: &str, sealed: &[u8]) -> Result<Key, SqlError> {
        let salt = sealed.strip_prefix(MAGIC).filter(|_| sealed.len() >= SEAL_OVERHEAD).and_then(<[u8]>::first_chunk);
        let salt = salt.ok_or_else(|| SqlError::new(code::DATA_CORRUPTED, "the encryption header is damaged"))?;

        let key = Key::derive(passphrase, *salt);
        if !sealed.starts_with(&key.identity()) {
            return Err(SqlError::new(code::INVALID_PASSWORD, "the encryption passphrase does not match the backup"));
        }
        Ok(key)
    }

    /// The key for a job's payload or another node. It decrypts the backup, so it must never be shown.
    pub fn to_bytes(&self) -> Vec<u8> {
        [&self.salt[..], &self.secret[..]].concat()
    }

    /// The inverse of [`Key::to_bytes`].
    ///
    /// # Errors
    /// XX000 for a wrong length.
    pub fn from_bytes(bytes: &[u8]) -> Result<Key, SqlError> {
        let key =
            bytes.split_first_chunk().and_then(|(salt, rest)| Some(Key { salt: *salt, secret: rest.try_into().ok()? }));
        key.ok_or_else(|| SqlError::internal("an encryption key has the wrong length"))
    }

    /// Encrypts a file. The result differs each time.
    ///
    /// # Errors
    /// XX000 if the operating system provides no randomness.
    pub fn seal(&self, name: &str, plain: &[u8]) -> Result<Bytes, SqlError> {
        let file_salt = random_bytes()?;
        let mut file = Vec::with_capacity(plain.len() + SEAL_OVERHEAD);
        let (cipher, nonce) = self.cipher(&file_salt);
        for part in [&self.identity()[..], &file_salt[..], plain] {
            file.extend_from_slice(part);
        }

        let tag = cipher.seal_in_place_separate_tag(nonce, Aad::from(name), &mut file[HEADER_BYTES..]);
        file.extend_from_slice(tag.map_err(|_| SqlError::internal("a file is too large to encrypt"))?.as_ref());
        Ok(file.into())
    }

    /// Decrypts a file that was sealed under the same name.
    ///
    /// # Errors
    /// XX001 if it was changed, renamed or sealed with another key.
    pub fn open(&self, name: &str, sealed: &[u8]) -> Result<Bytes, SqlError> {
        let damaged = || SqlError::new(code::DATA_CORRUPTED, format!("encrypted file \"{name}\" is damaged"));
        let rest = sealed.strip_prefix(self.identity().as_slice()).ok_or_else(damaged)?;
        let (file_salt, body) = rest.split_first_chunk().ok_or_else(damaged)?;

        let mut body = body.to_vec();
        let (cipher, nonce) = self.cipher(file_salt);
        let length = cipher.open_in_place(nonce, Aad::from(name), &mut body).map_err(|_| damaged())?.len();
        body.truncate(length);
        Ok(body.into())
    }

    fn derive(passphrase: &str, salt: [u8; SALT_BYTES]) -> Key {
        let mut secret = [0; 32];
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, ROUNDS, &salt, passphrase.as_bytes(), &mut secret);
        Key { salt, secret }
    }

    /// The part of the header that all files of this key share.
    fn identity(&self) -> Vec<u8> {
        [MAGIC, &self.salt[..], &self.sign(b"check").as_ref()[..CHECK_BYTES]].concat()
    }

    fn cipher(&self, file_salt: &[u8; FILE_SALT_BYTES]) -> (LessSafeKey, Nonce) {
        let key = UnboundKey::new(&AES_256_GCM, self.sign(file_salt).as_ref()).expect("SHA-256 yields 256 bits");
        (LessSafeKey::new(key), Nonce::assume_unique_for_key([0; 12]))
    }

    fn sign(&self, data: &[u8]) -> hmac::Tag {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.secret), data)
    }
}

fn random_bytes<const N: usize>() -> Result<[u8; N], SqlError> {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).map_err(|_| SqlError::internal("the system's random source failed"))?;
    Ok(bytes)
}
