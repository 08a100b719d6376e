//! pg_lsn: a 64-bit number, written as two hexadecimal halves.

use super::base_type::{BaseType, Result, mismatch};
use crate::input::{fixed, invalid_syntax};
use crate::{PgType, Special, TextStyle, TypeSettings};

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, _: PgType, _: &TypeSettings) -> Result<Special> {
        let half = |digits: &str| {
            let is_plain = digits.len() <= 8 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
            u64::from_str_radix(digits, 16).ok().filter(|_| is_plain)
        };
        let halves = text.split_once('/').and_then(|(high, low)| half(high).zip(half(low)));
        halves.map(|(high, low)| Special::Lsn(high << 32 | low)).ok_or_else(|| invalid_syntax("pg_lsn", text))
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        let Special::Lsn(position) = value else { mismatch() };
        format!("{:X}/{:X}", position >> 32, *position as u32)
    }

    fn receive(&self, bytes: &[u8], ty: PgType, _: &TypeSettings) -> Result<Special> {
        self.load(bytes, ty)
    }

    fn store(&self, value: &Special) -> Vec<u8> {
        let Special::Lsn(position) = value else { mismatch() };
        position.to_be_bytes().into()
    }

    fn load(&self, bytes: &[u8], _: PgType) -> Result<Special> {
        Ok(Special::Lsn(u64::from_be_bytes(fixed(bytes)?)))
    }
}
