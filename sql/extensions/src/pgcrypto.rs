//! pgcrypto: hashes, password hashes, ciphers and OpenPGP messages.
//!
//! The block ciphers and hash functions come from libraries. The loops around them are here, so that a call with a high
//! cost passes checkpoints and can be cancelled.

mod armor;
mod cipher;
mod crypt;
mod des_crypt;
mod hash;
mod pgp;
mod random;
mod raw_cipher;

use sql_types::Datum;
use sql_types::PgType::{Bytea, Int4, Record, Text, TextArray};

use crate::function::{Result, bytes, function, integer};
use crate::{Call, Extension, Function};

pub(crate) const EXTENSION: Extension = Extension {
    needs_version_5: false,
    other_functions: "gen_random_uuid",
    function_groups: &[FUNCTIONS, MESSAGES],
    first_oid: 15_700,
    ..Extension::new("pgcrypto", "1.3", "cryptographic functions")
};

const FUNCTIONS: &[Function] = &[
    function("digest", &[Text, Text], Bytea, digest),
    function("digest", &[Bytea, Text], Bytea, digest),
    function("hmac", &[Text, Text, Text], Bytea, hmac),
    function("hmac", &[Bytea, Bytea, Text], Bytea, hmac),
    function("gen_random_bytes", &[Int4], Bytea, random_bytes).volatile(),
    function("crypt", &[Text, Text], Text, crypt::crypt),
    function("gen_salt", &[Text], Text, crypt::new_salt).volatile(),
    function("gen_salt", &[Text, Int4], Text, crypt::new_salt).volatile(),
    function("encrypt", &[Bytea, Bytea, Text], Bytea, raw_cipher::encrypt),
    function("decrypt", &[Bytea, Bytea, Text], Bytea, raw_cipher::decrypt),
    function("encrypt_iv", &[Bytea, Bytea, Bytea, Text], Bytea, raw_cipher::encrypt),
    function("decrypt_iv", &[Bytea, Bytea, Bytea, Text], Bytea, raw_cipher::decrypt),
];

const MESSAGES: &[Function] = &[
    function("pgp_sym_encrypt", &[Text, Text], Bytea, pgp::encrypt_with_password).volatile(),
    function("pgp_sym_encrypt", &[Text, Text, Text], Bytea, pgp::encrypt_with_password).volatile(),
    function("pgp_sym_encrypt_bytea", &[Bytea, Text], Bytea, pgp::encrypt_with_password).volatile(),
    function("pgp_sym_encrypt_bytea", &[Bytea, Text, Text], Bytea, pgp::encrypt_with_password).volatile(),
    function("pgp_sym_decrypt", &[Bytea, Text], Text, pgp::decrypt_with_password),
    function("pgp_sym_decrypt", &[Bytea, Text, Text], Text, pgp::decrypt_with_password),
    function("pgp_sym_decrypt_bytea", &[Bytea, Text], Bytea, pgp::decrypt_with_password),
    function("pgp_sym_decrypt_bytea", &[Bytea, Text, Text], Bytea, pgp::decrypt_with_password),
    function("pgp_pub_encrypt", &[Text, Bytea], Bytea, pgp::encrypt_with_key).volatile(),
    function("pgp_pub_encrypt", &[Text, Bytea, Text], Bytea, pgp::encrypt_with_key).volatile(),
    function("pgp_pub_encrypt_bytea", &[Bytea, Bytea], Bytea, pgp::encrypt_with_key).volatile(),
    function("pgp_pub_encrypt_bytea", &[Bytea, Bytea, Text], Bytea, pgp::encrypt_with_key).volatile(),
    function("pgp_pub_decrypt", &[Bytea, Bytea], Text, pgp::decrypt_with_key),
    function("pgp_pub_decrypt", &[Bytea, Bytea, Text], Text, pgp::decrypt_with_key),
    function("pgp_pub_decrypt", &[Bytea, Bytea, Text, Text], Text, pgp::decrypt_with_key),
    function("pgp_pub_decrypt_bytea", &[Bytea, Bytea], Bytea, pgp::decrypt_with_key),
    function("pgp_pub_decrypt_bytea", &[Bytea, Bytea, Text], Bytea, pgp::decrypt_with_key),
    function("pgp_pub_decrypt_bytea", &[Bytea, Bytea, Text, Text], Bytea, pgp::decrypt_with_key),
    function("pgp_key_id", &[Bytea], Text, pgp::key_id),
    function("armor", &[Bytea], Text, armor::armor),
    function("armor", &[Bytea, TextArray, TextArray], Text, armor::armor),
    function("dearmor", &[Text], Bytea, armor::dearmor),
    Function { columns: armor::HEADER, ..function("pgp_armor_headers", &[Text], Record, armor::headers).set() },
];

/// The most bytes that `gen_random_bytes` gives, as in PostgreSQL.
const RANDOM_BYTES_MAX: i64 = 1024;

fn digest(_: &Call<'_>, a: &[Datum]) -> Result {
    Ok(Datum::Bytea(hash::Hash::named(&a[1])?.of([bytes(&a[0])])))
}

fn hmac(_: &Call<'_>, a: &[Datum]) -> Result {
    Ok(Datum::Bytea(hash::Hash::named(&a[2])?.hmac(bytes(&a[0]), bytes(&a[1]))))
}

fn random_bytes(_: &Call<'_>, a: &[Datum]) -> Result {
    match integer(&a[0]) {
        length @ 1..=RANDOM_BYTES_MAX => random::secret_bytes(length as usize).map(Datum::Bytea),
        _ => Err(crate::function::external_error("Length not in range")),
    }
}
