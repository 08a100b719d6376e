//! bit and bit varying: strings of bits, the first of which is the most significant. The typmod is the length itself.
//!
//! Source: PostgreSQL 15 manual, 8.10 (bit string types).

use sql_error::{SqlError, checkpoint};

use super::input::{invalid, take_word};
use super::{Datum, PgType, format_type};

/// Reads binary digits, perhaps behind a `b`, or hexadecimal ones behind an `x`.
///
/// # Errors
/// 22P02 for any other character.
pub fn parse(text: &str) -> Result<Vec<bool>, SqlError> {
    let (digits, width, kind) = match text.strip_prefix(['x', 'X']) {
        Some(digits) => (digits, 4, "hexadecimal"),
        None => (text.strip_prefix(['b', 'B']).unwrap_or(text), 1, "binary"),
    };
    checkpoint::allocate(digits.len() * width);
    let mut bits = Vec::with_capacity(digits.len() * width);
    for digit in digits.chars() {
        let wrong = || SqlError::new("22P02", format!("\"{digit}\" is not a valid {kind} digit"));
        bits.extend(of_integer(digit.to_digit(1 << width).ok_or_else(wrong)?.into(), width));
    }
    Ok(bits)
}

/// The bits in octets, the last of which is filled with zeros. With the length behind them, they sort as the bits do.
pub fn to_octets(bits: &[bool]) -> Vec<u8> {
    checkpoint::each(bits.chunks(8)).map(|octet| (to_integer(octet) << (8 - octet.len())) as u8).collect()
}

/// The bits of [`to_octets`]; none if they are not as many as these octets hold.
pub fn from_octets(octets: &[u8], length: i64) -> Option<Vec<bool>> {
    let length = usize::try_from(length).ok().filter(|length| length.div_ceil(8) == octets.len())?;
    Some(octets.iter().flat_map(|octet| of_integer((*octet).into(), 8)).take(length).collect())
}

/// The binary form, on the wire and on disk: the length in 32 bits, then the octets.
pub fn to_bytes(bits: &[bool]) -> Vec<u8> {
    [&(bits.len() as u32).to_be_bytes()[..], &to_octets(bits)].concat()
}

/// Reads the binary form.
///
/// # Errors
/// 22P03 when the length is not that of the octets, 08P01 when there is none.
pub fn from_bytes(mut bytes: &[u8]) -> Result<Vec<bool>, SqlError> {
    let length = take_word(&mut bytes)?;
    from_octets(bytes, length.into()).ok_or_else(|| invalid("invalid length in external bit string"))
}

/// A value of the type with this modifier. Only an explicit cast cuts what is too long and pads what is too short.
pub(super) fn fit(mut bits: Vec<bool>, ty: PgType, typmod: i32, is_explicit: bool) -> Result<Datum, SqlError> {
    let length = usize::try_from(typmod).unwrap_or(bits.len());
    if bits.len() == length || (ty == PgType::Varbit && bits.len() < length) {
        return Ok(Datum::Bits(bits));
    }
    if is_explicit {
        checkpoint::allocate(length);
        let mut fitted = vec![false; length];
        let kept = length.min(bits.len());
        fitted[..kept].copy_from_slice(&bits[..kept]);
        bits = fitted;
        return Ok(Datum::Bits(bits));
    }
    let name = format_type(ty, typmod);
    Err(match ty {
        PgType::Bit => SqlError::new("22026", format!("bit string length {} does not match type {name}", bits.len())),
        _ => SqlError::new("22001", format!("bit string too long for type {name}")),
    })
}

/// The lowest bits of an integer, whose sign goes on to the left for ever.
pub(super) fn of_integer(value: i64, length: usize) -> impl Iterator<Item = bool> {
    checkpoint::each((0..length).rev()).map(move |place| value >> place.min(63) & 1 == 1)
}

/// REQUIRES: at most 64 bits.
pub(super) fn to_integer(bits: &[bool]) -> i64 {
    bits.iter().fold(0, |value, bit| value << 1 | i64::from(*bit))
}
