//! The DES password hashes of Unix and BSDi. Their salt changes the cipher itself, so a library's DES cannot compute them.
//!
//! Source: FIPS 46-3, whose tables count bits from 1 at the most significant one.

use sql_error::checkpoint;

use super::cipher::Algorithm;

/// The digits of all hashes but bcrypt.
pub(super) const DIGITS: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

const KEY_CHOICE: [u8; 56] = [
    57, 49, 41, 33, 25, 17, 9, 1, 58, 50, 42, 34, 26, 18, 10, 2, 59, 51, 43, 35, 27, 19, 11, 3, 60, 52, 44, 36, 63, 55,
    47, 39, 31, 23, 15, 7, 62, 54, 46, 38, 30, 22, 14, 6, 61, 53, 45, 37, 29, 21, 13, 5, 28, 20, 12, 4,
];
const KEY_SHIFTS: [u32; 16] = [1, 1, 2, 2, 2, 2, 2, 2, 1, 2, 2, 2, 2, 2, 2, 1];
const ROUND_KEY_CHOICE: [u8; 48] = [
    14, 17, 11, 24, 1, 5, 3, 28, 15, 6, 21, 10, 23, 19, 12, 4, 26, 8, 16, 7, 27, 20, 13, 2, 41, 52, 31, 37, 47, 55, 30,
    40, 51, 45, 33, 48, 44, 49, 39, 56, 34, 53, 46, 42, 50, 36, 29, 32,
];
const ROUND_PERMUTATION: [u8; 32] = [
    16, 7, 20, 21, 29, 12, 28, 17, 1, 15, 23, 26, 5, 18, 31, 10, 2, 8, 24, 14, 32, 27, 3, 9, 19, 13, 30, 6, 22, 11, 4,
    25,
];
const FINAL_PERMUTATION: [u8; 64] = [
    40, 8, 48, 16, 56, 24, 64, 32, 39, 7, 47, 15, 55, 23, 63, 31, 38, 6, 46, 14, 54, 22, 62, 30, 37, 5, 45, 13, 53, 21,
    61, 29, 36, 4, 44, 12, 52, 20, 60, 28, 35, 3, 43, 11, 51, 19, 59, 27, 34, 2, 42, 10, 50, 18, 58, 26, 33, 1, 41, 9,
    49, 17, 57, 25,
];
/// The four rows of each S-box, with one hexadecimal digit for each column.
const S_BOXES: [[u64; 4]; 8] = [
    [0xe4d12fb83a6c5907, 0x0f74e2d1a6cb9538, 0x41e8d62bfc973a50, 0xfc8249175b3ea06d],
    [0xf18e6b34972dc05a, 0x3d47f28ec01a69b5, 0x0e7ba4d158c6932f, 0xd8a13f42b67c05e9],
    [0xa09e63f51dc7b428, 0xd709346a285ecbf1, 0xd6498f30b12c5ae7, 0x1ad069874fe3b52c],
    [0x7de3069a1285bc4f, 0xd8b56f03472c1ae9, 0xa690cb7df13e5284, 0x3f06a1d8945bc72e],
    [0x2c417ab6853fd0e9, 0xeb2c47d150fa3986, 0x421bad78f9c5630e, 0xb8c71e2d6f09a453],
    [0xc1af92680d34e75b, 0xaf427c9561de0b38, 0x9ef528c3704a1db6, 0x432c95fabe17608d],
    [0x4b2ef08d3c975a61, 0xd0b7491ae35c2f86, 0x14bdc37eaf680592, 0x6bd814a7950fe23c],
    [0xd2846fb1a93e50c7, 0x1fd8a374c56b0e92, 0x7b419ce206adf358, 0x21e74a8dfc90356b],
];

/// The hash with its setting; `None` for a setting that is too short.
pub(super) fn crypt(password: &[u8], setting: &str) -> Option<String> {
    let mut pieces = password.chunks(8);
    let mut key = [0; 8];
    mix(&mut key, pieces.next().unwrap_or_default());

    let (setting, count, salt) = if setting.starts_with('_') {
        let setting = setting.get(..9)?;
        for piece in pieces {
            Algorithm::Des.with_key(&key).encrypt(&mut key);
            mix(&mut key, piece);
        }
        (setting, decode_number(&setting.as_bytes()[1..5]), decode_number(&setting.as_bytes()[5..]))
    } else {
        let setting = setting.get(..2)?;
        (setting, 25, decode_number(setting.as_bytes()))
    };

    let hash = u128::from(encrypt_zeros(u64::from_be_bytes(key), salt, count)) << 2;
    let digits = (0..11).rev().map(|place| char::from(DIGITS[(hash >> (6 * place)) as usize % 64]));
    Some(setting.chars().chain(digits).collect())
}

/// Writes so many digits of a number, the lowest first.
pub(super) fn encode_number(number: u32, digits: usize) -> String {
    (0..digits).map(|place| char::from(DIGITS[(number >> (6 * place)) as usize % 64])).collect()
}

/// A character that is no digit counts as zero.
fn decode_number(digits: &[u8]) -> u32 {
    let value = |digit: &u8| DIGITS.iter().position(|known| known == digit).unwrap_or(0) as u32;
    digits.iter().rev().fold(0, |number, digit| number << 6 | value(digit))
}

fn mix(key: &mut [u8; 8], piece: &[u8]) {
    key.iter_mut().zip(piece).for_each(|(byte, character)| *byte ^= character << 1);
}

fn permute(input: u64, input_bits: u8, table: &[u8]) -> u64 {
    table.iter().fold(0, |output, bit| output << 1 | (input >> (input_bits - bit) & 1))
}

/// Encrypts a block of zeros `count` times. Between two encryptions, the final and the initial permutation cancel.
fn encrypt_zeros(key: u64, salt: u32, count: u32) -> u64 {
    let chosen = permute(key, 64, &KEY_CHOICE);
    let mut halves = [chosen >> 28, chosen & 0xfff_ffff];
    let round_keys = KEY_SHIFTS.map(|shift| {
        halves = halves.map(|half| (half << shift | half >> (28 - shift)) & 0xfff_ffff);
        permute(halves[0] << 28 | halves[1], 56, &ROUND_KEY_CHOICE)
    });

    let swapped_bits = u64::from(salt.reverse_bits() >> 8);
    let (mut left, mut right) = (0, 0);
    for _ in 0..count {
        checkpoint::work(4 << 10);
        for round_key in round_keys {
            (left, right) = (right, left ^ round(right, round_key, swapped_bits));
        }
        (left, right) = (right, left);
    }
    permute(u64::from(left) << 32 | u64::from(right), 64, &FINAL_PERMUTATION)
}

/// Each bit of the salt swaps two bits of the expanded half.
fn round(half: u32, key: u64, swapped_bits: u64) -> u32 {
    let expanded = (0..8).fold(0, |all, group| all << 6 | u64::from(half.rotate_left(4 * group + 5) & 63));
    let difference = (expanded >> 24 ^ expanded) & swapped_bits;
    let input = expanded ^ (difference << 24 | difference) ^ key;

    let substituted = (0..8).zip(S_BOXES).fold(0, |all, (group, rows)| {
        let bits = input >> (42 - 6 * group) & 63;
        let (row, column) = ((bits >> 4 & 2) | (bits & 1), bits >> 1 & 15);
        all << 4 | (rows[row as usize] >> (60 - 4 * column) & 15)
    });
    permute(substituted, 32, &ROUND_PERMUTATION) as u32
}
