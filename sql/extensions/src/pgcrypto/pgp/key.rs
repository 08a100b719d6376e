//! RSA and ElGamal keys, which encrypt the session key of a message.
//!
//! As in PostgreSQL, the key must have exactly one encryption subkey, and the arithmetic does not run in constant time.

use sql_error::{SqlError, checkpoint};
use sql_types::numeric::BigInt;

use super::algorithms::SessionKey;
use super::packet::{Packets, Tag, corrupt, take, take_byte, take_number};
use super::password::KeyDerivation;
use crate::function::{Result, external_error};
use crate::pgcrypto::cipher::{Direction, cfb};
use crate::pgcrypto::hash::Hash;
use crate::pgcrypto::random::secret_bytes;

const RSA: u8 = 1;
const RSA_FOR_ENCRYPTION: u8 = 2;
const RSA_FOR_SIGNING: u8 = 3;
const ELGAMAL: u8 = 16;
const DSA: u8 = 17;

/// An exponentiation cannot be interrupted, so its operands are bounded.
const NUMBER_BITS_MAX: usize = 8192;
const PADDING_BYTES_MIN: usize = 8;

pub struct Key {
    algorithm: u8,
    id: Vec<u8>,
    /// `n` and `e`, or `p`, `g` and `y`.
    public: Vec<BigInt>,
    /// The rest of its packet, which only a secret key has.
    secret_part: Vec<u8>,
    /// `d` or `x`, once that part is read.
    exponent: BigInt,
}

impl Key {
    pub fn public(bytes: &[u8]) -> Result<Key> {
        let key = Key::find(bytes)?;
        if key.secret_part.is_empty() { Ok(key) } else { Err(external_error("Refusing to encrypt with secret key")) }
    }

    pub fn secret(bytes: &[u8], password: Option<&[u8]>) -> Result<Key> {
        let key = Key::find(bytes)?;
        let Some((&protection, mut rest)) = key.secret_part.split_first() else {
            return Err(external_error("Cannot decrypt with public key"));
        };

        let mut numbers = rest.to_vec();
        if protection >= 254 {
            let password = password.ok_or_else(|| external_error("Need password for secret key"))?;
            let algorithm = take_byte(&mut rest)?;
            let cipher = KeyDerivation::decode(&mut rest)?.derive(algorithm, password)?.cipher()?;
            let iv = take(&mut rest, cipher.block_bytes())?;
            numbers = rest.to_vec();
            cfb(&*cipher, Direction::Decrypt, iv, &mut numbers);
        } else if protection != 0 {
            return Err(external_error("Corrupt key packet"));
        }

        let end = numbers.len().saturating_sub(if protection == 254 { 20 } else { 2 });
        let (mut numbers, found) = numbers.split_at(end);
        let expected = if protection == 254 { Hash::Sha1.of([numbers]) } else { checksum(numbers).to_vec() };
        if found != expected {
            return Err(corrupt());
        }
        Ok(Key { exponent: take_integer(&mut numbers)?, ..key })
    }

    /// The ID of the encryption subkey.
    pub fn id_in(bytes: &[u8]) -> Result<Vec<u8>> {
        Key::find(bytes).map(|key| key.id)
    }

    /// The body of the packet that gives a session key to this key's owner.
    pub fn wrap(&self, session: &SessionKey) -> Result<Vec<u8>> {
        let modulus = &self.public[0];
        let payload = [&session.encode()[..], &checksum(&session.key)].concat();

        // The padding of PKCS #1: 0, 2, random bytes other than zero, 0.
        let count = (modulus.bits().div_ceil(8) as usize).saturating_sub(payload.len() + 3);
        if count < PADDING_BYTES_MIN {
            return Err(external_error("Public key too short"));
        }
        let mut padding = Vec::new();
        while padding.len() < count {
            padding.extend(secret_bytes(count - padding.len())?.into_iter().filter(|byte| *byte != 0));
        }
        let message = integer_of(&[&[2], &padding[..], &[0], &payload].concat());

        let numbers = match &self.public[1..] {
            [generator, public] => {
                let random = integer_of(&secret_bytes(modulus.bits() as usize / 8)?);
                vec![power(generator, &random, modulus), power(public, &random, modulus) * message % modulus]
            }
            others => vec![power(&message, &others[0], modulus)],
        };

        let mut body = [&[3], &self.id[..], &[self.algorithm]].concat();
        for number in numbers {
            body.extend((number.bits() as u16).to_be_bytes());
            body.extend(number.to_bytes_be().1);
        }
        Ok(body)
    }

    /// Undoes [`Key::wrap`]. REQUIRES: the key is from [`Key::secret`].
    pub fn unwrap_key(&self, mut body: &[u8]) -> Result<SessionKey> {
        let (input, modulus) = (&mut body, &self.public[0]);
        let (version, id, algorithm) = (take_byte(input)?, take(input, 8)?, take_byte(input)?);
        if version != 3 {
            return Err(corrupt());
        }
        if (id != self.id && id != [0; 8]) || (algorithm == ELGAMAL) != (self.algorithm == ELGAMAL) {
            return Err(external_error("Wrong key"));
        }

        let mut message = power(&take_integer(input)?, &self.exponent, modulus);
        if algorithm == ELGAMAL {
            message = message.modinv(modulus).ok_or_else(corrupt)? * take_integer(input)? % modulus;
        }

        // One error for all faults, so that it tells nothing about the padding.
        let (_, padded) = message.to_bytes_be();
        let end = padded.iter().position(|byte| *byte == 0).filter(|end| padded[0] == 2 && *end > PADDING_BYTES_MIN);
        let (payload, sum) = end.and_then(|end| padded[end + 1..].split_last_chunk::<2>()).ok_or_else(corrupt)?;
        Some(SessionKey::decode(payload)?).filter(|session| checksum(&session.key) == *sum).ok_or_else(corrupt)
    }

    /// The one subkey that can encrypt.
    fn find(bytes: &[u8]) -> Result<Key> {
        let (mut found, mut has_main_key) = (None, false);
        for packet in Packets(bytes) {
            match packet? {
                (Tag::PUBLIC_KEY | Tag::SECRET_KEY, _) if has_main_key => {
                    return Err(external_error("Several keys given - pgcrypto does not handle keyring"));
                }
                (Tag::PUBLIC_KEY | Tag::SECRET_KEY, _) => has_main_key = true,
                (Tag::PUBLIC_SUBKEY | Tag::SECRET_SUBKEY, body) => {
                    let Some(key) = Key::read(&body)? else { continue };
                    if found.replace(key).is_some() {
                        return Err(external_error("Several subkeys not supported"));
                    }
                }
                _ => {}
            }
        }
        found.ok_or_else(|| external_error("No encryption key found"))
    }

    /// `None` for a key that only signs.
    fn read(body: &[u8]) -> Result<Option<Key>> {
        let [4, _, _, _, _, algorithm, rest @ ..] = body else {
            return Err(external_error("Only V4 key packets are supported"));
        };
        let count = match *algorithm {
            RSA | RSA_FOR_ENCRYPTION => 2,
            ELGAMAL => 3,
            RSA_FOR_SIGNING | DSA => return Ok(None),
            _ => return Err(external_error("Unknown public-key encryption algorithm")),
        };

        let mut rest = rest;
        let public = (0..count).map(|_| take_integer(&mut rest)).collect::<Result<Vec<_>>>()?;
        if public[0].bits() < 2 {
            return Err(corrupt());
        }
        let hashed = &body[..body.len() - rest.len()];
        let fingerprint = Hash::Sha1.of([&[0x99][..], &(hashed.len() as u16).to_be_bytes(), hashed]);
        let id = fingerprint[12..].to_vec();
        Ok(Some(Key { algorithm: *algorithm, id, public, secret_part: rest.to_vec(), exponent: BigInt::ZERO }))
    }
}

/// REQUIRES: the modulus is not zero.
fn power(base: &BigInt, exponent: &BigInt, modulus: &BigInt) -> BigInt {
    checkpoint::work(1 << 20);
    base.modpow(exponent, modulus)
}

fn integer_of(bytes: &[u8]) -> BigInt {
    BigInt::from_signed_bytes_be(&[&[0], bytes].concat())
}

/// Takes a number that follows its length in bits.
fn take_integer(input: &mut &[u8]) -> Result<BigInt> {
    let bits = take_number(input, 2)?;
    let bytes = take(input, bits.div_ceil(8))?;
    if bits > NUMBER_BITS_MAX {
        return Err(SqlError::unsupported(format!("an OpenPGP key of more than {NUMBER_BITS_MAX} bits")));
    }
    Ok(integer_of(bytes))
}

fn checksum(bytes: &[u8]) -> [u8; 2] {
    bytes.iter().fold(0_u16, |sum, byte| sum.wrapping_add((*byte).into())).to_be_bytes()
}
