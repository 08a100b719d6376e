//! `crypt` and `gen_salt`. The start of a salt selects the algorithm:
//!
//! | Start | Algorithm |
//! |---|---|
//! | `$2a$`, `$2x$` | bcrypt |
//! | `$1$` | MD5 crypt |
//! | `$5$`, `$6$` | SHA-256 and SHA-512 crypt |
//! | `_` | Extended DES |
//! | Anything else | DES. As in PostgreSQL, that includes `$2b$` and `$2y$`. |
//!
//! Sources: Provos and Mazières, "A Future-Adaptable Password Scheme"; Drepper, "Unix crypt using SHA-256 and SHA-512".

use base64::Engine;
use base64::alphabet::BCRYPT;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD};
use blowfish::Blowfish;
use sql_error::{SqlError, checkpoint, code};
use sql_types::Datum;

use super::des_crypt::{self, DIGITS, encode_number};
use super::hash::Hash;
use super::random::secret_bytes;
use crate::Call;
use crate::function::{Result, bytes, external_error, integer, text};

const BCRYPT_BASE64: GeneralPurpose = GeneralPurpose::new(&BCRYPT, NO_PAD.with_decode_allow_trailing_bits(true));
/// The work of two key schedules, which each fill 4 KiB of tables.
const BCRYPT_ROUND_BYTES: usize = 32 << 10;

const SHA_ROUNDS: std::ops::RangeInclusive<i64> = 1_000..=999_999_999;
const SHA_DEFAULT_ROUNDS: i64 = 5_000;

/// The order in which the bytes of each hash are written, three at a time.
const MD5_ORDER: &[usize] = &[0, 6, 12, 1, 7, 13, 2, 8, 14, 3, 9, 15, 4, 10, 5, 11];
const SHA256_ORDER: &[usize] = &[
    0, 10, 20, 21, 1, 11, 12, 22, 2, 3, 13, 23, 24, 4, 14, 15, 25, 5, 6, 16, 26, 27, 7, 17, 18, 28, 8, 9, 19, 29, 31,
    30,
];
const SHA512_ORDER: &[usize] = &[
    0, 21, 42, 22, 43, 1, 44, 2, 23, 3, 24, 45, 25, 46, 4, 47, 5, 26, 6, 27, 48, 28, 49, 7, 50, 8, 29, 9, 30, 51, 31,
    52, 10, 53, 11, 32, 12, 33, 54, 34, 55, 13, 56, 14, 35, 15, 36, 57, 37, 58, 16, 59, 17, 38, 18, 39, 60, 40, 61, 19,
    62, 20, 41, 63,
];

pub(super) fn crypt(_: &Call<'_>, a: &[Datum]) -> Result {
    let (password, setting) = (bytes(&a[0]), text(&a[1]));
    let hashed = match setting.as_bytes() {
        [b'$', b'2', b'a' | b'x', b'$', ..] => bcrypt(password, setting),
        [b'$', b'2', b'$', ..] | [b'_', b'.', b'.', b'.', b'.', _, _, _, _, ..] => {
            return Err(external_error("crypt(3) returned NULL"));
        }
        [b'$', b'1', b'$', ..] => md5_crypt(password, &setting[3..]),
        [b'$', b'5', b'$', ..] => Some(sha_crypt(password, setting, Hash::Sha256, SHA256_ORDER)?),
        [b'$', b'6', b'$', ..] => Some(sha_crypt(password, setting, Hash::Sha512, SHA512_ORDER)?),
        _ => des_crypt::crypt(password, setting),
    };
    hashed.map(Datum::Text).ok_or_else(|| invalid("invalid salt"))
}

/// `gen_salt`. Zero rounds stand for the default.
pub(super) fn new_salt(_: &Call<'_>, a: &[Datum]) -> Result {
    let refused = |reason: &str| invalid(["gen_salt", reason].join(": "));
    let random = secret_bytes(16)?;
    let digits =
        |count: usize| String::from_iter(random[..count].iter().map(|byte| char::from(DIGITS[usize::from(byte % 64)])));
    let rounds = |default: i64, allowed: std::ops::RangeInclusive<i64>, must_be_odd: bool| {
        let rounds = a.get(1).map(integer).filter(|rounds| *rounds != 0).unwrap_or(default);
        let is_allowed = allowed.contains(&rounds) && !(must_be_odd && rounds % 2 == 0);
        is_allowed.then_some(rounds).ok_or_else(|| refused("Incorrect number of rounds"))
    };

    Ok(Datum::Text(match &*text(&a[0]).to_ascii_lowercase() {
        "des" => rounds(25, 25..=25, false).map(|_| digits(2))?,
        "xdes" => format!("_{}{}", encode_number(rounds(725, 1..=0xff_ffff, true)? as u32, 4), digits(4)),
        "md5" => rounds(1_000, 1_000..=1_000, false).map(|_| format!("$1${}", digits(8)))?,
        "bf" => format!("$2a${:02}${}", rounds(6, 4..=31, false)?, BCRYPT_BASE64.encode(&random)),
        "sha256crypt" => format!("$5$rounds={}${}", rounds(SHA_DEFAULT_ROUNDS, SHA_ROUNDS, false)?, digits(16)),
        "sha512crypt" => format!("$6$rounds={}${}", rounds(SHA_DEFAULT_ROUNDS, SHA_ROUNDS, false)?, digits(16)),
        _ => return Err(refused("Unknown salt algorithm")),
    }))
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, message)
}

/// `None` for an invalid setting.
fn bcrypt(password: &[u8], setting: &str) -> Option<String> {
    let [_, _, variant, _, tens @ b'0'..=b'9', ones @ b'0'..=b'9', b'$', ..] = *setting.as_bytes() else { return None };
    let cost = Some((tens - b'0') * 10 + (ones - b'0')).filter(|cost| (4..=31).contains(cost))?;
    let salt = BCRYPT_BASE64.decode(setting.get(7..29)?).ok()?;

    // `$2x$` marks the hashes of an implementation that extended the sign of each byte.
    let widened = |byte: u8| if variant == b'x' { i32::from(byte.cast_signed()).cast_unsigned() } else { byte.into() };
    let repeated = Vec::from_iter(password.iter().copied().chain([0]).cycle().take(72));
    let words = repeated.chunks(4).map(|four| four.iter().fold(0_u32, |word, byte| word << 8 | widened(*byte)));
    let key = Vec::from_iter(words.flat_map(u32::to_be_bytes));

    let mut state = Blowfish::bc_init_state();
    state.salted_expand_key(&salt, &key);
    for _ in 0..1_u64 << cost {
        checkpoint::work(BCRYPT_ROUND_BYTES);
        state.bc_expand_key(&key);
        state.bc_expand_key(&salt);
    }

    let mut hash = Vec::new();
    for block in [b"OrpheanB", b"eholderS", b"cryDoubt"].map(|block| u64::from_be_bytes(*block)) {
        let halves = (0..64).fold([(block >> 32) as u32, block as u32], |halves, _| state.bc_encrypt(halves));
        hash.extend(halves.into_iter().flat_map(u32::to_be_bytes));
    }
    Some(format!("{}{}{}", &setting[..7], BCRYPT_BASE64.encode(salt), BCRYPT_BASE64.encode(&hash[..23])))
}

fn md5_crypt(password: &[u8], setting: &str) -> Option<String> {
    let salt = setting.split('$').next()?;
    let salt = salt.get(..salt.len().min(8))?;

    let alternate = repeated(&Hash::Md5.of([password, salt.as_bytes(), password]), password.len());
    let by_bits = length_bits(password).map(|is_set| if is_set { &[0][..] } else { &password[..1] });
    let first = Hash::Md5.of([password, b"$1$", salt.as_bytes(), &alternate].into_iter().chain(by_bits));

    let hash = stretch(Hash::Md5, first, password, salt.as_bytes(), 1_000);
    Some(format!("$1${salt}${}", encode_hash(&hash, MD5_ORDER)))
}

fn sha_crypt(password: &[u8], setting: &str, hash: Hash, order: &[usize]) -> Result<String> {
    let (prefix, mut rest) = setting.split_at(3);
    let mut rounds = None;
    if let Some(option) = rest.strip_prefix("rounds=") {
        let parsed = option.split_once('$').and_then(|(count, after)| Some((count.parse::<i64>().ok()?, after)));
        let (count, after) = parsed.ok_or_else(|| SqlError::syntax("could not parse salt options"))?;
        (rounds, rest) = (Some(count.clamp(*SHA_ROUNDS.start(), *SHA_ROUNDS.end())), after);
    }

    let written = String::from_iter(rest.chars().take_while(|c| *c != '$').take(16));
    if let Some(wrong) = written.chars().find(|c| !c.is_ascii_alphanumeric() && !matches!(c, '.' | '/')) {
        return Err(invalid(format!("invalid character in salt string: \"{wrong}\"")));
    }
    let salt = written.as_bytes();

    let alternate = hash.of([password, salt, password]);
    let by_bits = length_bits(password).map(|is_set| if is_set { &alternate[..] } else { password });
    let first = hash.of([password, salt, &repeated(&alternate, password.len())].into_iter().chain(by_bits));
    let mixed_password = repeated(&hash.of(std::iter::repeat_n(password, password.len())), password.len());
    let mixed_salt = repeated(&hash.of(std::iter::repeat_n(salt, 16 + usize::from(first[0]))), salt.len());

    let last = stretch(hash, first, &mixed_password, &mixed_salt, rounds.unwrap_or(SHA_DEFAULT_ROUNDS));
    let option = rounds.map(|rounds| format!("rounds={rounds}$")).unwrap_or_default();
    Ok(format!("{prefix}{option}{written}${}", encode_hash(&last, order)))
}

/// The rounds that MD5 and SHA crypt share.
fn stretch(hash: Hash, first: Vec<u8>, password: &[u8], salt: &[u8], rounds: i64) -> Vec<u8> {
    (0..rounds).fold(first, |last, round| {
        let (before, after) = if round % 2 == 1 { (password, &last[..]) } else { (&last[..], password) };
        let salt = if round % 3 == 0 { &[][..] } else { salt };
        hash.of([before, salt, if round % 7 == 0 { &[][..] } else { password }, after])
    })
}

/// The bits of a password's length, from the lowest to the highest that is set.
fn length_bits(password: &[u8]) -> impl Iterator<Item = bool> {
    (0..usize::BITS - password.len().leading_zeros()).map(|bit| password.len() >> bit & 1 == 1)
}

fn repeated(bytes: &[u8], length: usize) -> Vec<u8> {
    checkpoint::allocate(length);
    bytes.iter().copied().cycle().take(length).collect()
}

fn encode_hash(hash: &[u8], order: &[usize]) -> String {
    let number = |group: &[usize]| group.iter().fold(0, |number, at| number << 8 | u32::from(hash[*at]));
    order.chunks(3).map(|group| encode_number(number(group), group.len() + 1)).collect()
}
