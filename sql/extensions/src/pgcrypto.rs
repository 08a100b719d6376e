//! pgcrypto: hashes, HMAC and random bytes. The functions that need a cipher are refused by name.
//!
//! Source: RFC 2104 for HMAC.

use md5::Md5;
use ring::rand::{SecureRandom, SystemRandom};
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};
use sql_error::{SqlError, code};
use sql_types::Datum;
use sql_types::PgType::{Bytea, Int4, Text};

use crate::function::{Result, function, text};
use crate::{Call, Extension, Function};

pub(crate) const EXTENSION: Extension = Extension {
    needs_version_5: false,
    other_functions: "gen_random_uuid crypt gen_salt encrypt decrypt encrypt_iv decrypt_iv armor dearmor \
        pgp_sym_encrypt pgp_sym_decrypt pgp_sym_encrypt_bytea pgp_sym_decrypt_bytea pgp_pub_encrypt pgp_pub_decrypt \
        pgp_pub_encrypt_bytea pgp_pub_decrypt_bytea pgp_key_id pgp_armor_headers",
    function_groups: &[FUNCTIONS],
    first_oid: 15_700,
    ..Extension::new("pgcrypto", "1.3", "cryptographic functions")
};

const FUNCTIONS: &[Function] = &[
    function("digest", &[Text, Text], Bytea, hash),
    function("digest", &[Bytea, Text], Bytea, hash),
    function("hmac", &[Text, Text, Text], Bytea, keyed_hash),
    function("hmac", &[Bytea, Bytea, Text], Bytea, keyed_hash),
    function("gen_random_bytes", &[Int4], Bytea, random_bytes).volatile(),
];

type Hash = fn(&[u8]) -> Vec<u8>;

/// The most bytes that `gen_random_bytes` gives, as in PostgreSQL.
const RANDOM_BYTES_MAX: i64 = 1024;

fn bytes(value: &Datum) -> &[u8] {
    if let Datum::Bytea(bytes) = value { bytes } else { text(value).as_bytes() }
}

fn digest<D: Digest>(bytes: &[u8]) -> Vec<u8> {
    D::digest(bytes).to_vec()
}

/// The hash function of this name, and how many bytes its blocks have.
fn algorithm(name: &Datum) -> Result<(Hash, usize)> {
    Ok(match &*text(name).to_ascii_lowercase() {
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

fn hash(_: &Call<'_>, a: &[Datum]) -> Result {
    Ok(Datum::Bytea(algorithm(&a[1])?.0(bytes(&a[0]))))
}

fn keyed_hash(_: &Call<'_>, a: &[Datum]) -> Result {
    Ok(Datum::Bytea(hmac(bytes(&a[0]), bytes(&a[1]), algorithm(&a[2])?)))
}

fn random_bytes(_: &Call<'_>, a: &[Datum]) -> Result {
    let length = a[0].as_i64().filter(|length| (1..=RANDOM_BYTES_MAX).contains(length));
    let mut random = vec![0; length.ok_or_else(|| SqlError::new("39000", "Length not in range"))? as usize];
    SystemRandom::new().fill(&mut random).map_err(|_| SqlError::internal("could not generate a random number"))?;
    Ok(Datum::Bytea(random))
}
