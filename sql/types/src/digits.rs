//! The notations of numbers that PostgreSQL 16 added: `1_000`, `0x1F`, `0o17` and `0b11`.

use sql_error::checkpoint;

use crate::numeric::BigInt;

/// More digits in any base overflow `numeric`.
const DIGITS_MAX: usize = 435_412;

/// Rewrites a number in one of those notations with plain decimal digits. `None` for any other text.
pub fn decimal_notation(text: &str) -> Option<String> {
    let text = text.trim_ascii();
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let radix = match unsigned.as_bytes() {
        [b'0', b'x' | b'X', ..] => 16,
        [b'0', b'o' | b'O', ..] => 8,
        [b'0', b'b' | b'B', ..] => 2,
        _ => return (text.contains('_') && separates_digits(text, 10)).then(|| text.replace('_', "")),
    };

    // An underscore may also follow the prefix.
    let digits = unsigned[2..].strip_prefix('_').unwrap_or(&unsigned[2..]);
    if !separates_digits(digits, radix) || !digits.chars().all(|c| c == '_' || c.is_digit(radix)) {
        return None;
    }
    if digits.trim_start_matches(['0', '_']).len() > DIGITS_MAX {
        return None;
    }

    checkpoint::work(8 * digits.len());
    let value = BigInt::parse_bytes(digits.as_bytes(), radix)?;
    Some(format!("{}{value}", &text[..text.len() - unsigned.len()]))
}

/// Whether every underscore stands between two digits.
fn separates_digits(text: &str, radix: u32) -> bool {
    let is_digit = |c: char| c.is_digit(radix);
    text.match_indices('_').all(|(at, _)| text[..at].ends_with(is_digit) && text[at + 1..].starts_with(is_digit))
}
