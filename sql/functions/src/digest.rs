//! Hash functions, and those of the extension `pgcrypto` that need no cipher.
//!
//! Source: RFC 2104 for HMAC.

use md5::Md5;
use ring::rand::{SecureRandom, SystemRandom};
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};
use sql_error::{SqlError, code};
use sql_types::Datum;
use sql_types::PgType::{Bytea, Int4, Text};

use super::registry::{Registry, text};

type Hash = fn(&[u8]) -> Vec<u8>;

/// The most bytes that `gen_random_bytes` gives, as in PostgreSQL.
const RANDOM_BYTES_MAX: i64 = 1024;

pub(super) fn bytes(value: &Datum) -> &[u8] {
    if let Datum::Bytea(bytes) = value { bytes } else { text(value).as_bytes() }
}

fn digest<D: Digest>(bytes: &[u8]) -> Vec<u8> {
    D::digest(bytes).to_vec()
}

/// The hash function of this name, and how many bytes its blocks have.
fn algorithm(name: &Datum) -> Result<(Hash, usize), SqlError> {
    Ok(match &*text(name).to_lowercase() {
        "md5" => (digest::<Md5>, 64),
        "sha1" => (|bytes| ring::digest::digest(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY, bytes).as_ref().to_vec(), 64),
        "sha224" => (digest::<Sha224>, 64),
        "sha256" => (digest::<Sha256>, 64),
        "sha384" => (digest::<Sha384>, 128),
        "sha512" => (digest::<Sha512>, 128),
        other => {
            return Err(SqlError::new(
                code::INVALID_PARAMETER_VALUE,
                format!("Cannot use \"{other}\": No such hash algorithm"),
            ));
        }
    })
}

fn hmac(data: &[u8], key: &[u8], (hash, block): (Hash, usize)) -> Vec<u8> {
    let mut key = if key.len() > block { hash(key) } else { key.to_vec() };
    key.resize(block, 0);
    let keyed =
        |pad: u8, rest: &[u8]| hash(&key.iter().map(|byte| byte ^ pad).chain(rest.iter().copied()).collect::<Vec<_>>());
    keyed(0x5c, &keyed(0x36, data))
}

pub(super) fn register(r: &mut Registry) {
    for ty in [Text, Bytea] {
        r.strict("md5", &[ty], Text, |_, a| {
            let mut hex = String::with_capacity(32);
            for byte in digest::<Md5>(bytes(&a[0])) {
                hex.extend([byte >> 4, byte & 0xf].map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)])));
            }
            Ok(Datum::Text(hex))
        });
        r.strict("digest", &[ty, Text], Bytea, |_, a| Ok(Datum::Bytea(algorithm(&a[1])?.0(bytes(&a[0])))));
        r.strict("hmac", &[ty, ty, Text], Bytea, |_, a| {
            Ok(Datum::Bytea(hmac(bytes(&a[0]), bytes(&a[1]), algorithm(&a[2])?)))
        });
    }
    r.strict("sha224", &[Bytea], Bytea, |_, a| Ok(Datum::Bytea(digest::<Sha224>(bytes(&a[0])))));
    r.strict("sha256", &[Bytea], Bytea, |_, a| Ok(Datum::Bytea(digest::<Sha256>(bytes(&a[0])))));
    r.strict("sha384", &[Bytea], Bytea, |_, a| Ok(Datum::Bytea(digest::<Sha384>(bytes(&a[0])))));
    r.strict("sha512", &[Bytea], Bytea, |_, a| Ok(Datum::Bytea(digest::<Sha512>(bytes(&a[0])))));
    r.strict("gen_random_bytes", &[Int4], Bytea, |_, a| {
        let length = a[0].as_i64().filter(|length| (1..=RANDOM_BYTES_MAX).contains(length));
        let mut random = vec![0; length.ok_or_else(|| SqlError::new("39000", "Length not in range"))? as usize];
        SystemRandom::new().fill(&mut random).map_err(|_| SqlError::internal("could not generate a random number"))?;
        Ok(Datum::Bytea(random))
    })
    .volatile();
}
