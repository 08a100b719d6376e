//! OpenPGP's numbers for ciphers and hash functions, and the keys of those ciphers.

use super::packet::corrupt;
use crate::function::{Result, external_error};
use crate::pgcrypto::cipher::{Algorithm, Cipher, Direction, cfb};
use crate::pgcrypto::hash::Hash;
use crate::pgcrypto::random::secret_bytes;

/// Number, name in options, algorithm, and the bytes of a key.
const CIPHERS: [(u8, &str, Algorithm, usize); 8] = [
    (2, "3des", Algorithm::TripleDes, 24),
    (3, "cast5", Algorithm::Cast5, 16),
    (4, "bf", Algorithm::Blowfish, 16),
    (4, "blowfish", Algorithm::Blowfish, 16),
    (7, "aes", Algorithm::Aes, 16),
    (7, "aes128", Algorithm::Aes, 16),
    (8, "aes192", Algorithm::Aes, 24),
    (9, "aes256", Algorithm::Aes, 32),
];

const DIGESTS: [(u8, &str, Hash); 6] = [
    (1, "md5", Hash::Md5),
    (2, "sha1", Hash::Sha1),
    (2, "sha-1", Hash::Sha1),
    (8, "sha256", Hash::Sha256),
    (9, "sha384", Hash::Sha384),
    (10, "sha512", Hash::Sha512),
];

pub fn cipher_named(name: &str) -> Result<u8> {
    let found = CIPHERS.into_iter().find(|(_, own, ..)| *own == name);
    found.map(|(number, ..)| number).ok_or_else(|| external_error("Unsupported cipher algorithm"))
}

pub fn digest_named(name: &str) -> Result<u8> {
    let found = DIGESTS.into_iter().find(|(_, own, _)| *own == name);
    found.map(|(number, ..)| number).ok_or_else(|| external_error("Unsupported digest algorithm"))
}

pub(in crate::pgcrypto) fn digest(number: u8) -> Result<Hash> {
    let found = DIGESTS.into_iter().find(|(own, ..)| *own == number);
    found.map(|(.., hash)| hash).ok_or_else(|| external_error("Unsupported digest algorithm"))
}

/// The length of a cipher's keys.
pub fn key_bytes(cipher: u8) -> Result<usize> {
    CIPHERS.into_iter().find(|(own, ..)| *own == cipher).map(|(.., length)| length).ok_or_else(corrupt)
}

/// The number of a cipher, and a key for it.
pub struct SessionKey {
    pub algorithm: u8,
    pub key: Vec<u8>,
}

impl SessionKey {
    pub fn random(algorithm: u8) -> Result<SessionKey> {
        Ok(SessionKey { algorithm, key: secret_bytes(key_bytes(algorithm)?)? })
    }

    /// Reads the number and the key after it.
    pub fn decode(bytes: &[u8]) -> Result<SessionKey> {
        match bytes {
            [algorithm, key @ ..] if key.len() == key_bytes(*algorithm)? => {
                Ok(SessionKey { algorithm: *algorithm, key: key.to_vec() })
            }
            _ => Err(corrupt()),
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        [&[self.algorithm][..], &self.key].concat()
    }

    pub(in crate::pgcrypto) fn cipher(&self) -> Result<Box<dyn Cipher>> {
        let found = CIPHERS.into_iter().find(|(own, ..)| *own == self.algorithm);
        found.map(|(_, _, algorithm, _)| algorithm.with_key(&self.key)).ok_or_else(corrupt)
    }

    /// Encrypts another key.
    pub fn wrap(&self, inner: &SessionKey) -> Result<Vec<u8>> {
        let mut bytes = inner.encode();
        cfb(&*self.cipher()?, Direction::Encrypt, &[], &mut bytes);
        Ok(bytes)
    }

    /// Undoes [`SessionKey::wrap`].
    pub fn unwrap_key(&self, wrapped: &[u8]) -> Result<SessionKey> {
        let mut bytes = wrapped.to_vec();
        cfb(&*self.cipher()?, Direction::Decrypt, &[], &mut bytes);
        SessionKey::decode(&bytes)
    }
}
