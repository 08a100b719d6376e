//! The hash functions, behind one interface.

use hmac::digest::block_api::BlockSizeUser;
use hmac::{KeyInit, Mac, SimpleHmac};
use md5::Md5;
use ripemd::Ripemd160;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512, Sha512_224, Sha512_256};
use sha3::{Sha3_224, Sha3_256, Sha3_384, Sha3_512};
use sql_error::{SqlError, checkpoint, code};
use sql_types::Datum;

use crate::function::{Result, text};

/// The bytes that are hashed between two checkpoints.
const CHUNK_BYTES: usize = 64 << 10;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Hash {
    Md5,
    Sha1,
    Sha224,
    Sha256,
    Sha384,
    Sha512,
    Sha512_224,
    Sha512_256,
    Sha3_224,
    Sha3_256,
    Sha3_384,
    Sha3_512,
    Ripemd160,
}

impl Hash {
    pub fn named(name: &Datum) -> Result<Hash> {
        Ok(match &*text(name).to_ascii_lowercase() {
            "md5" => Hash::Md5,
            "sha1" | "sha-1" => Hash::Sha1,
            "sha224" | "sha-224" | "sha2-224" => Hash::Sha224,
            "sha256" | "sha-256" | "sha2-256" => Hash::Sha256,
            "sha384" | "sha-384" | "sha2-384" => Hash::Sha384,
            "sha512" | "sha-512" | "sha2-512" => Hash::Sha512,
            "sha512-224" | "sha-512/224" | "sha2-512/224" => Hash::Sha512_224,
            "sha512-256" | "sha-512/256" | "sha2-512/256" => Hash::Sha512_256,
            "sha3-224" => Hash::Sha3_224,
            "sha3-256" => Hash::Sha3_256,
            "sha3-384" => Hash::Sha3_384,
            "sha3-512" => Hash::Sha3_512,
            "ripemd160" | "ripemd-160" | "rmd160" => Hash::Ripemd160,
            other => {
                let message = format!("Cannot use \"{other}\": No such hash algorithm");
                return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
            }
        })
    }

    /// The hash of the concatenation of these parts.
    pub fn of<'p>(self, parts: impl IntoIterator<Item = &'p [u8]>) -> Vec<u8> {
        fn digest<D: Digest>(chunks: &mut dyn Iterator<Item = &[u8]>) -> Vec<u8> {
            chunks.fold(D::new(), |state, chunk| state.chain_update(chunk)).finalize().to_vec()
        }

        checkpoint::step();
        let chunks = parts.into_iter().flat_map(|part| part.chunks(CHUNK_BYTES));
        let chunks = &mut chunks.inspect(|chunk| checkpoint::work(chunk.len()));
        match self {
            Hash::Md5 => digest::<Md5>(chunks),
            Hash::Sha224 => digest::<Sha224>(chunks),
            Hash::Sha256 => digest::<Sha256>(chunks),
            Hash::Sha384 => digest::<Sha384>(chunks),
            Hash::Sha512 => digest::<Sha512>(chunks),
            Hash::Sha512_224 => digest::<Sha512_224>(chunks),
            Hash::Sha512_256 => digest::<Sha512_256>(chunks),
            Hash::Sha3_224 => digest::<Sha3_224>(chunks),
            Hash::Sha3_256 => digest::<Sha3_256>(chunks),
            Hash::Sha3_384 => digest::<Sha3_384>(chunks),
            Hash::Sha3_512 => digest::<Sha3_512>(chunks),
            Hash::Ripemd160 => digest::<Ripemd160>(chunks),
            Hash::Sha1 => {
                let mut state = ring::digest::Context::new(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY);
                chunks.for_each(|chunk| state.update(chunk));
                state.finish().as_ref().to_vec()
            }
        }
    }

    pub fn hmac(self, data: &[u8], key: &[u8]) -> Vec<u8> {
        fn hmac<D: Digest + BlockSizeUser>(data: &[u8], key: &[u8]) -> Vec<u8> {
            let mut mac = <SimpleHmac<D> as KeyInit>::new_from_slice(key).expect("HMAC takes keys of any length");
            Mac::update(&mut mac, data);
            Mac::finalize(mac).into_bytes().to_vec()
        }

        match self {
            Hash::Md5 => hmac::<Md5>(data, key),
            Hash::Sha224 => hmac::<Sha224>(data, key),
            Hash::Sha256 => hmac::<Sha256>(data, key),
            Hash::Sha384 => hmac::<Sha384>(data, key),
            Hash::Sha512 => hmac::<Sha512>(data, key),
            Hash::Sha512_224 => hmac::<Sha512_224>(data, key),
            Hash::Sha512_256 => hmac::<Sha512_256>(data, key),
            Hash::Sha3_224 => hmac::<Sha3_224>(data, key),
            Hash::Sha3_256 => hmac::<Sha3_256>(data, key),
            Hash::Sha3_384 => hmac::<Sha3_384>(data, key),
            Hash::Sha3_512 => hmac::<Sha3_512>(data, key),
            Hash::Ripemd160 => hmac::<Ripemd160>(data, key),
            Hash::Sha1 => {
                let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, key);
                ring::hmac::sign(&key, data).as_ref().to_vec()
            }
        }
    }
}
