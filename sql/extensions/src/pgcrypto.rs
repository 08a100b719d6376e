//! pgcrypto: hashes, HMAC and random bytes. The functions that need a cipher are refused by name.

use hmac::digest::block_api::BlockSizeUser;
use hmac::{KeyInit, Mac, SimpleHmac};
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

/// A hash function and its HMAC.
struct Algorithm {
    digest: fn(data: &[u8]) -> Vec<u8>,
    hmac: fn(data: &[u8], key: &[u8]) -> Vec<u8>,
}

impl Algorithm {
    const SHA1: Algorithm = Algorithm {
        digest: |data| ring::digest::digest(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY, data).as_ref().to_vec(),
        hmac: |data, key| {
            let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, key);
            ring::hmac::sign(&key, data).as_ref().to_vec()
        },
    };

    fn of<D: Digest + BlockSizeUser>() -> Algorithm {
        Algorithm {
            digest: |data| D::digest(data).to_vec(),
            hmac: |data, key| {
                let mut mac = <SimpleHmac<D> as KeyInit>::new_from_slice(key).expect("HMAC takes keys of any length");
                Mac::update(&mut mac, data);
                Mac::finalize(mac).into_bytes().to_vec()
            },
        }
    }
}

/// The most bytes that `gen_random_bytes` gives, as in PostgreSQL.
const RANDOM_BYTES_MAX: i64 = 1024;

fn bytes(value: &Datum) -> &[u8] {
    if let Datum::Bytea(bytes) = value { bytes } else { text(value).as_bytes() }
}

fn algorithm(name: &Datum) -> Result<Algorithm> {
    Ok(match &*text(name).to_ascii_lowercase() {
        "md5" => Algorithm::of::<Md5>(),
        "sha1" => Algorithm::SHA1,
        "sha224" => Algorithm::of::<Sha224>(),
        "sha256" => Algorithm::of::<Sha256>(),
        "sha384" => Algorithm::of::<Sha384>(),
        "sha512" => Algorithm::of::<Sha512>(),
        other => {
            return Err(SqlError::new(
                code::INVALID_PARAMETER_VALUE,
                format!("Cannot use \"{other}\": No such hash algorithm"),
            ));
        }
    })
}

fn hash(_: &Call<'_>, a: &[Datum]) -> Result {
    Ok(Datum::Bytea((algorithm(&a[1])?.digest)(bytes(&a[0]))))
}

fn keyed_hash(_: &Call<'_>, a: &[Datum]) -> Result {
    Ok(Datum::Bytea((algorithm(&a[2])?.hmac)(bytes(&a[0]), bytes(&a[1]))))
}

fn random_bytes(_: &Call<'_>, a: &[Datum]) -> Result {
    let length = a[0].as_i64().filter(|length| (1..=RANDOM_BYTES_MAX).contains(length));
    let mut random = vec![0; length.ok_or_else(|| SqlError::new("39000", "Length not in range"))? as usize];
    SystemRandom::new().fill(&mut random).map_err(|_| SqlError::internal("could not generate a random number"))?;
    Ok(Datum::Bytea(random))
}
