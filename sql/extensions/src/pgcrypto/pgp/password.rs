//! Derives a key from a password: OpenPGP's string-to-key specifiers.

use super::algorithms::{SessionKey, digest, key_bytes};
use super::packet::{take, take_byte};
use crate::function::{Result, external_error};
use crate::pgcrypto::random::secret_bytes;

const SALT_BYTES: usize = 8;
/// The salt and password are repeated to about this length, so that the hash function gets long pieces.
const PIECE_BYTES: usize = 4 << 10;

pub struct KeyDerivation {
    /// 0 for a plain hash, 1 with a salt, 3 with a salt and repetition.
    mode: u8,
    digest: u8,
    salt: Vec<u8>,
    /// See [`hashed_bytes`].
    coded_count: Option<u8>,
}

/// The number of bytes that are hashed, from its one-byte form.
fn hashed_bytes(coded: u8) -> usize {
    (16 + usize::from(coded & 15)) << ((coded >> 4) + 6)
}

impl KeyDerivation {
    /// Without a count, between 65,536 and 253,952 bytes are hashed, as in PostgreSQL.
    pub fn new(mode: u8, digest: u8, count: Option<usize>) -> Result<KeyDerivation> {
        let coded = match count {
            Some(count) => (0..=u8::MAX).find(|coded| hashed_bytes(*coded) >= count).unwrap_or(u8::MAX),
            None => 96 + secret_bytes(1)?[0] % 32,
        };
        let salt = secret_bytes(if mode == 0 { 0 } else { SALT_BYTES })?;
        Ok(KeyDerivation { mode, digest, salt, coded_count: (mode == 3).then_some(coded) })
    }

    pub fn decode(input: &mut &[u8]) -> Result<KeyDerivation> {
        let (mode, digest) = (take_byte(input)?, take_byte(input)?);
        if !matches!(mode, 0 | 1 | 3) {
            return Err(external_error("Bad S2K mode"));
        }

        let salt = take(input, if mode == 0 { 0 } else { SALT_BYTES })?.to_vec();
        let coded_count = (mode == 3).then(|| take_byte(input)).transpose()?;
        Ok(KeyDerivation { mode, digest, salt, coded_count })
    }

    pub fn encode(&self) -> Vec<u8> {
        [&[self.mode, self.digest][..], &self.salt, self.coded_count.as_slice()].concat()
    }

    pub fn derive(&self, algorithm: u8, password: &[u8]) -> Result<SessionKey> {
        let (hash, length) = (digest(self.digest)?, key_bytes(algorithm)?);
        let unit = [&self.salt[..], password].concat();
        let total = self.coded_count.map_or(0, hashed_bytes).max(unit.len());
        let piece = unit.repeat(PIECE_BYTES.div_ceil(unit.len().max(1)));

        // A key longer than one hash continues with others, each of which starts with one more zero.
        let (mut key, mut zeros) = (Vec::new(), Vec::new());
        while key.len() < length {
            let whole = std::iter::repeat_n(&piece[..], total.checked_div(piece.len()).unwrap_or(0));
            let rest = &piece[..total.checked_rem(piece.len()).unwrap_or(0)];
            key.extend(hash.of([&zeros[..]].into_iter().chain(whole).chain([rest])));
            zeros.push(0);
        }
        key.truncate(length);
        Ok(SessionKey { algorithm, key })
    }
}
