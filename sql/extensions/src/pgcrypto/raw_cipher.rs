//! `encrypt` and `decrypt`, with and without an initialization vector.

use sql_error::{SqlError, checkpoint, code};
use sql_types::Datum;

use super::cipher::{Algorithm, Cipher, Direction, cfb};
use crate::Call;
use crate::function::{Result, bytes, external_error, text};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Cbc,
    Cfb,
    Ecb,
}

/// The arguments after the data.
struct Scheme {
    cipher: Box<dyn Cipher>,
    mode: Mode,
    is_padded: bool,
    /// One block.
    iv: Vec<u8>,
    /// The end of the function's name.
    suffix: &'static str,
}

impl Scheme {
    /// The last argument is `algorithm[-mode][/pad:pkcs|none]`.
    fn of(a: &[Datum]) -> Result<Scheme> {
        let written = text(&a[a.len() - 1]);
        let refused =
            |why: &str| SqlError::new(code::INVALID_PARAMETER_VALUE, format!("Cannot use \"{written}\": {why}"));
        let unknown = || refused("No such cipher algorithm");

        let lower = written.to_ascii_lowercase();
        let mut parts = lower.split('/');
        let name = parts.next().unwrap_or_default();
        let mut is_padded = true;
        for option in parts.filter(|option| !option.is_empty()) {
            is_padded = match option.split_once(':') {
                Some(("pad", "pkcs")) => true,
                Some(("pad", "none")) => false,
                Some(("pad", _)) => return Err(unknown()),
                Some(_) => return Err(refused("Unknown option")),
                None => return Err(refused("Badly formatted type")),
            };
        }

        let (algorithm, mode) = name.split_once('-').unwrap_or((name, "cbc"));
        let algorithm = match algorithm {
            "aes" | "rijndael" => Algorithm::Aes,
            "bf" | "blowfish" => Algorithm::Blowfish,
            "cast5" => Algorithm::Cast5,
            "des" => Algorithm::Des,
            "3des" | "des3" => Algorithm::TripleDes,
            _ => return Err(unknown()),
        };
        let mode = match (mode, algorithm) {
            ("cbc", _) => Mode::Cbc,
            ("ecb", _) => Mode::Ecb,
            ("cfb", Algorithm::Aes | Algorithm::Blowfish) => Mode::Cfb,
            _ => return Err(unknown()),
        };

        let cipher = algorithm.with_key(bytes(&a[1]));
        let (mut iv, suffix) = if a.len() == 4 { (bytes(&a[2]).to_vec(), "_iv") } else { (Vec::new(), "") };
        iv.resize(cipher.block_bytes(), 0);
        Ok(Scheme { cipher, mode, is_padded, iv, suffix })
    }

    /// REQUIRES: the data is whole blocks, unless the mode is CFB.
    fn apply(&self, direction: Direction, data: &mut [u8]) {
        if self.mode == Mode::Cfb {
            return cfb(&*self.cipher, direction, &self.iv, data);
        }

        let mask = |block: &mut [u8], previous: &[u8]| {
            if self.mode == Mode::Cbc {
                block.iter_mut().zip(previous).for_each(|(byte, other)| *byte ^= other);
            }
        };
        let (mut previous, mut current) = (self.iv.clone(), self.iv.clone());
        for block in data.chunks_exact_mut(self.iv.len()) {
            if direction == Direction::Encrypt {
                mask(block, &previous);
                self.cipher.encrypt(block);
                previous.copy_from_slice(block);
            } else {
                current.copy_from_slice(block);
                self.cipher.decrypt(block);
                mask(block, &previous);
                previous.copy_from_slice(&current);
            }
        }
    }
}

pub(super) fn encrypt(_: &Call<'_>, a: &[Datum]) -> Result {
    let scheme = Scheme::of(a)?;
    checkpoint::allocate(bytes(&a[0]).len());
    let mut data = bytes(&a[0]).to_vec();

    let missing = scheme.iv.len() - data.len() % scheme.iv.len();
    match (scheme.mode, scheme.is_padded) {
        (Mode::Cfb, _) => {}
        (_, true) => data.resize(data.len() + missing, missing as u8),
        (_, false) if missing == scheme.iv.len() => {}
        (_, false) => return Err(external_error(format!("encrypt{} error: Encryption failed", scheme.suffix))),
    }
    scheme.apply(Direction::Encrypt, &mut data);
    Ok(Datum::Bytea(data))
}

pub(super) fn decrypt(_: &Call<'_>, a: &[Datum]) -> Result {
    let scheme = Scheme::of(a)?;
    let failed = || external_error(format!("decrypt{} error: Decryption failed", scheme.suffix));
    checkpoint::allocate(bytes(&a[0]).len());
    let mut data = bytes(&a[0]).to_vec();

    if scheme.mode != Mode::Cfb && !data.len().is_multiple_of(scheme.iv.len()) {
        return Err(failed());
    }
    scheme.apply(Direction::Decrypt, &mut data);

    if scheme.is_padded && scheme.mode != Mode::Cfb {
        let count = data.last().copied().filter(|count| (1..=scheme.iv.len()).contains(&usize::from(*count)));
        let count = count.ok_or_else(failed)?;
        if data.drain(data.len() - usize::from(count)..).any(|byte| byte != count) {
            return Err(failed());
        }
    }
    Ok(Datum::Bytea(data))
}
