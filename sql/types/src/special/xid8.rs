//! xid8: a 64-bit transaction ID, held in big-endian order.

use super::base_type::{BaseType, Result};
use crate::input::{fixed, invalid_syntax};
use crate::{CastContext, Datum, PgType, Special, TextStyle, TypeSettings};

/// The xid8 with this number.
pub fn datum(id: u64) -> Datum {
    Datum::encoded(PgType::Xid8, id.to_be_bytes())
}

/// The number of an xid8.
pub fn value(datum: &Datum) -> u64 {
    decode(datum.encoded_bytes())
}

fn decode(bytes: &[u8]) -> u64 {
    bytes.try_into().map_or(0, u64::from_be_bytes)
}

pub(super) struct Methods;

impl BaseType for Methods {
    /// Accepts C's integer notations. A negative number wraps around.
    fn parse(&self, text: &str, ty: PgType, _: &TypeSettings) -> Result<Special> {
        let signed = text.trim_ascii();
        let number = match signed.strip_prefix('-').unwrap_or(signed) {
            digits if digits.starts_with("0x") => u64::from_str_radix(&digits[2..], 16),
            digits if digits.starts_with('0') => u64::from_str_radix(digits, 8),
            digits => digits.parse(),
        };

        let number = number.map_err(|_| invalid_syntax("xid8", text))?;
        self.load(&if signed.starts_with('-') { number.wrapping_neg() } else { number }.to_be_bytes(), ty)
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        decode(value.encoded_bytes()).to_string()
    }

    fn receive(&self, bytes: &[u8], ty: PgType, _: &TypeSettings) -> Result<Special> {
        self.load(&fixed::<8>(bytes)?, ty)
    }

    fn cast_context(&self, _: PgType, to: PgType) -> Option<CastContext> {
        (to == PgType::Xid).then_some(CastContext::Explicit)
    }

    fn cast(&self, value: &Datum, _: PgType, _: &TypeSettings) -> Result<Datum> {
        Ok(Datum::Oid(decode(value.encoded_bytes()) as u32))
    }
}
