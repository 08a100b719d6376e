//! OpenPGP messages, as pgcrypto reads and writes them.
//!
//! ```text
//!   session key, by a password or a public key ─ encrypted data ─┬─ [compressed] ─ literal data
//!                                                                └─ modification detection code
//! ```
//!
//! Invariant: nothing of a message's content is parsed before its modification detection code is checked, and all
//! faults of decrypted data give the same error.
//!
//! Source: RFC 4880.

mod algorithms;
mod content;
mod key;
mod options;
mod packet;
mod password;

use sql_types::{Datum, PgType};

use super::random::secret_bytes;
use crate::Call;
use crate::function::{Result, bytes, external_error, text};
use algorithms::SessionKey;
use key::Key;
use options::Options;
use packet::{Packets, Tag, corrupt};
use password::KeyDerivation;

/// `pgp_sym_encrypt` and `pgp_sym_encrypt_bytea`.
pub(super) fn encrypt_with_password(call: &Call<'_>, a: &[Datum]) -> Result {
    let options = Options::parse(a.get(2).map_or("", text))?;
    if bytes(&a[1]).is_empty() {
        return Err(options::illegal());
    }

    let derivation = KeyDerivation::new(options.s2k_mode, options.s2k_digest, options.s2k_count)?;
    let cipher = options.s2k_cipher.filter(|_| options.has_session_key).unwrap_or(options.cipher);
    let mut key = derivation.derive(cipher, bytes(&a[1]))?;
    let mut body = [&[4, cipher][..], &derivation.encode()].concat();
    if options.has_session_key {
        let inner = SessionKey::random(options.cipher)?;
        body.extend(key.wrap(&inner)?);
        key = inner;
    }
    message(call, packet::encode(Tag::PASSWORD_SESSION_KEY, &body), &key, &a[0], &options)
}

/// `pgp_pub_encrypt` and `pgp_pub_encrypt_bytea`.
pub(super) fn encrypt_with_key(call: &Call<'_>, a: &[Datum]) -> Result {
    let options = Options::parse(a.get(2).map_or("", text))?;
    let key = SessionKey::random(options.cipher)?;
    let body = Key::public(bytes(&a[1]))?.wrap(&key)?;
    message(call, packet::encode(Tag::PUBLIC_SESSION_KEY, &body), &key, &a[0], &options)
}

/// `pgp_sym_decrypt` and `pgp_sym_decrypt_bytea`.
pub(super) fn decrypt_with_password(call: &Call<'_>, a: &[Datum]) -> Result {
    decrypt(call, bytes(&a[0]), a.get(2), Tag::PASSWORD_SESSION_KEY, |body| {
        let [4, cipher, rest @ ..] = body else { return Err(corrupt()) };
        let mut rest = rest;
        let key = KeyDerivation::decode(&mut rest)?.derive(*cipher, bytes(&a[1]))?;
        if rest.is_empty() { Ok(key) } else { key.unwrap_key(rest) }
    })
}

/// `pgp_pub_decrypt` and `pgp_pub_decrypt_bytea`.
pub(super) fn decrypt_with_key(call: &Call<'_>, a: &[Datum]) -> Result {
    let key = Key::secret(bytes(&a[1]), a.get(2).map(bytes))?;
    decrypt(call, bytes(&a[0]), a.get(3), Tag::PUBLIC_SESSION_KEY, |body| key.unwrap_key(body))
}

/// `pgp_key_id`, of a message or a key.
pub(super) fn key_id(_: &Call<'_>, a: &[Datum]) -> Result {
    let hexadecimal = |id: &[u8]| Datum::Text(id.iter().map(|byte| format!("{byte:02X}")).collect());
    for packet in Packets(bytes(&a[0])) {
        match packet? {
            (Tag::PASSWORD_SESSION_KEY, _) => return Ok("SYMKEY".into()),
            (Tag::PUBLIC_SESSION_KEY, body) => {
                let id = body.get(1..9).ok_or_else(corrupt)?;
                return Ok(if id == [0; 8] { "ANYKEY".into() } else { hexadecimal(id) });
            }
            (Tag::PUBLIC_KEY | Tag::SECRET_KEY, _) => return Ok(hexadecimal(&Key::id_in(bytes(&a[0]))?)),
            (Tag::MARKER, _) => {}
            _ => return Err(corrupt()),
        }
    }
    Err(external_error("No encryption key found"))
}

fn message(call: &Call<'_>, mut out: Vec<u8>, key: &SessionKey, data: &Datum, options: &Options) -> Result {
    let seconds = (call.session.types.transaction_micros / 1_000_000) as u32;
    let plain = content::encode(bytes(data), data.as_str().is_some(), seconds, options)?;
    let prefix = secret_bytes(key.cipher()?.block_bytes())?;
    out.extend(content::encrypt(key, &prefix, &plain, options.has_mdc)?);
    Ok(Datum::Bytea(out))
}

/// `read_key` gets the body of the first packet with the tag `key_tag`.
fn decrypt(
    call: &Call<'_>,
    message: &[u8],
    options: Option<&Datum>,
    key_tag: Tag,
    read_key: impl Fn(&[u8]) -> Result<SessionKey>,
) -> Result {
    let options = Options::parse(options.map_or("", text))?;
    let (mut key, mut plain) = (None, None);
    for packet in Packets(message) {
        match (packet?, &key) {
            ((tag, body), None) if tag == key_tag => key = Some(read_key(&body)?),
            ((Tag::MARKER | Tag::PASSWORD_SESSION_KEY | Tag::PUBLIC_SESSION_KEY, _), _) => {}
            ((tag @ (Tag::ENCRYPTED | Tag::PROTECTED), body), Some(key)) if plain.is_none() => {
                plain = Some(content::decrypt(key, body, tag == Tag::PROTECTED)?);
            }
            _ => return Err(corrupt()),
        }
    }

    let (data, is_text) = content::decode(&plain.ok_or_else(corrupt)?)?;
    if call.result == PgType::Bytea {
        return Ok(Datum::Bytea(data));
    }
    if !is_text {
        return Err(external_error("Not text data"));
    }
    let text = sql_types::utf8(&data)?;
    Ok(Datum::Text(if options.converts_crlf { text.replace("\r\n", "\n") } else { text.to_owned() }))
}
