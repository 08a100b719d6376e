//! Stored passwords: SCRAM-SHA-256 verifiers, which reveal neither the password nor a proof of it.
//!
//! Source: RFC 5802, section 3, and RFC 7677; the text form is that of PostgreSQL's `pg_authid`.

use std::fmt;
use std::num::NonZeroU32;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use ring::rand::{SecureRandom, SystemRandom};
use ring::{digest, hmac, pbkdf2};
use sql_error::SqlError;

/// PostgreSQL's iteration count.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).unwrap();
/// The maximum iteration count of a client's verifier. The server pays it for each cleartext log-in.
const ITERATIONS_MAX: u32 = 1 << 20;
const SALT_BYTES: usize = 16;

type Key = [u8; digest::SHA256_OUTPUT_LEN];

/// The stored form of a password.
#[derive(Clone)]
pub struct Verifier {
    iterations: NonZeroU32,
    salt: Vec<u8>,
    stored_key: Key,
    server_key: Key,
}

/// Cryptographically random bytes.
///
/// # Errors
/// XX000 when the operating system has none.
pub fn random_bytes<const N: usize>() -> Result<[u8; N], SqlError> {
    let mut bytes = [0; N];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| SqlError::internal("the operating system gives no random bytes"))?;
    Ok(bytes)
}

impl Verifier {
    /// Hashes a password with a new salt.
    pub fn new(password: &str) -> Result<Verifier, SqlError> {
        Ok(Verifier::derive(password.as_bytes(), ITERATIONS, random_bytes::<SALT_BYTES>()?.to_vec()))
    }

    /// A verifier that matches no password, for a missing role or password. Its salt is derived from a secret and the
    /// name, so repeated attempts cannot tell it from a real one.
    pub fn unmatchable(secret: &[u8], user: &str) -> Verifier {
        let salt = sign(secret, user.as_bytes())[..SALT_BYTES].to_vec();
        Verifier { iterations: ITERATIONS, salt, stored_key: Key::default(), server_key: Key::default() }
    }

    /// Reads `SCRAM-SHA-256$iterations:salt$stored key:server key`.
    pub fn parse(text: &str) -> Option<Verifier> {
        let (hashing, keys) = text.strip_prefix("SCRAM-SHA-256$")?.split_once('$')?;
        let ((iterations, salt), (stored, server)) = (hashing.split_once(':')?, keys.split_once(':')?);
        let key = |text: &str| Key::try_from(BASE64.decode(text).ok()?).ok();
        let iterations = iterations.parse().ok().filter(|count: &NonZeroU32| count.get() <= ITERATIONS_MAX)?;
        Some(Verifier {
            iterations,
            salt: BASE64.decode(salt).ok()?,
            stored_key: key(stored)?,
            server_key: key(server)?,
        })
    }

    fn derive(password: &[u8], iterations: NonZeroU32, salt: Vec<u8>) -> Verifier {
        // As in PostgreSQL, what SASLprep refuses is taken as it is.
        let prepared = str::from_utf8(password).ok().and_then(|text| stringprep::saslprep(text).ok());
        let (password, mut salted) = (prepared.as_deref().map_or(password, str::as_bytes), Key::default());
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, &salt, password, &mut salted);
        Verifier {
            iterations,
            salt,
            stored_key: hash(&sign(&salted, b"Client Key")),
            server_key: sign(&salted, b"Server Key"),
        }
    }

    /// Whether the password matches.
    pub fn matches(&self, password: &[u8]) -> bool {
        self.has_stored_key(&Verifier::derive(password, self.iterations, self.salt.clone()).stored_key)
    }

    /// The server's first message, for the nonces of both sides.
    pub fn challenge(&self, nonce: &str) -> String {
        format!("r={nonce},s={},i={}", BASE64.encode(&self.salt), self.iterations)
    }

    /// The server's last message, if a client's proof, in base 64, shows that it knows the password. `exchange` is the AuthMessage.
    pub fn answer(&self, exchange: &str, proof: &str) -> Option<String> {
        let mut client_key = Key::try_from(BASE64.decode(proof).ok()?).ok()?;
        client_key.iter_mut().zip(sign(&self.stored_key, exchange.as_bytes())).for_each(|(byte, mask)| *byte ^= mask);
        let signature = || format!("v={}", BASE64.encode(sign(&self.server_key, exchange.as_bytes())));
        self.has_stored_key(&hash(&client_key)).then(signature)
    }

    /// Compares in constant time.
    fn has_stored_key(&self, key: &Key) -> bool {
        hmac::verify(&hmac::Key::new(hmac::HMAC_SHA256, &self.stored_key), &[], &sign(key, &[])).is_ok()
    }
}

impl fmt::Display for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [salt, stored, server] =
            [&self.salt[..], &self.stored_key, &self.server_key].map(|bytes| BASE64.encode(bytes));
        write!(f, "SCRAM-SHA-256${}:{salt}${stored}:{server}", self.iterations)
    }
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").finish_non_exhaustive()
    }
}

fn sign(key: &[u8], message: &[u8]) -> Key {
    key_of(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message).as_ref())
}

fn hash(bytes: &[u8]) -> Key {
    key_of(digest::digest(&digest::SHA256, bytes).as_ref())
}

fn key_of(digest: &[u8]) -> Key {
    std::array::from_fn(|at| digest[at])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exchange_of_rfc_7677_succeeds_and_no_other() {
        let made = Verifier::derive(b"pencil", ITERATIONS, BASE64.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap());
        let verifier = Verifier::parse(&made.to_string()).unwrap();
        let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let exchange = format!("n=user,r=rOprNGfwEbeRWgbNEkqO,{},c=biws,r={nonce}", verifier.challenge(nonce));
        let proof = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        assert_eq!(verifier.answer(&exchange, proof).unwrap(), "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        assert_eq!(verifier.answer(&exchange.replace("biws", "eSws"), proof), None);
        assert_eq!(Verifier::unmatchable(b"secret", "user").answer(&exchange, proof), None);
        assert!(verifier.matches(b"pencil") && !verifier.matches(b"pencil "));
    }
}
