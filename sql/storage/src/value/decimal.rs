//! Numerics of up to 18 digits, straight from and to their packed form: most are that short, and need no integer of any length.

use sql_types::numeric::MAX_SCALE;
use sql_types::{BinaryOperator, PgType};

use super::{BYTES, put_varint, take_varint};

/// What is added to a scale as it is stored. The numbers below stand for NaN and the infinities.
pub(super) const SCALE_OFFSET: u64 = 3;

/// The varint that each packed numeric begins with. Its length follows, then its scale and its digits.
const HEADER: [u8; 2] = {
    let header = (PgType::Numeric.oid() as u64) << 3 | BYTES;
    [header as u8 | 0x80, (header >> 7) as u8]
};

/// `unscaled / 10^scale`, as a [`sql_types::Numeric`] is.
#[derive(Clone, Copy, Debug)]
pub struct Decimal {
    /// All digits.
    pub unscaled: i64,
    /// How many of them follow the point.
    pub scale: u32,
}

impl Decimal {
    /// Of all that [`super::pack`] has made of one value; `None` unless that is such a numeric.
    #[inline]
    pub fn unpack(packed: &[u8]) -> Option<Decimal> {
        let (scale, digits) = match *packed.strip_prefix(&HEADER)? {
            [0..0x80, scale @ 0..0x80, ref digits @ ..] => (u64::from(scale), digits),
            [0..0x80, ref rest @ ..] => {
                let mut digits = rest;
                (take_varint(&mut digits).ok()?, digits)
            }
            _ => return None,
        };
        Some(Decimal { unscaled: small_integer(digits)?, scale: scale.checked_sub(SCALE_OFFSET)? as u32 })
    }

    /// Of a numeric column's [`super::RawValue::Bytes`]; `None` unless it is such a numeric.
    #[inline]
    pub fn from_stored(mut bytes: &[u8]) -> Option<Decimal> {
        let scale = take_varint(&mut bytes).ok()?.checked_sub(SCALE_OFFSET)? as u32;
        Some(Decimal { unscaled: small_integer(bytes)?, scale })
    }

    /// The bytes that make a packed numeric of this scale when a little-endian `i64` follows. `None` for large scales.
    #[inline]
    pub fn fixed_prefix(scale: u32) -> Option<[u8; 4]> {
        let scale = u64::from(scale) + SCALE_OFFSET;
        (scale < 0x80).then_some([HEADER[0], HEADER[1], 1 + size_of::<i64>() as u8, scale as u8])
    }

    /// Appends what [`super::pack`] does for its value.
    #[inline]
    pub fn pack(self, out: &mut Vec<u8>) {
        let sign_bits = (self.unscaled ^ (self.unscaled >> 63)).leading_zeros() as usize;
        out.extend_from_slice(&[HEADER[0], HEADER[1], 0]);
        let start = out.len();
        put_varint(out, u64::from(self.scale) + SCALE_OFFSET);
        out.extend_from_slice(&self.unscaled.to_le_bytes());
        out.truncate(out.len() - (sign_bits - 1) / 8);
        out[start - 1] = (out.len() - start) as u8;
    }

    /// The sum, difference or product, with PostgreSQL's scale; `None` for another operator, and where it does not fit.
    #[inline]
    pub fn checked(self, operator: BinaryOperator, other: Decimal) -> Option<Decimal> {
        let wider = self.scale.max(other.scale);
        let widened = |value: Decimal| value.unscaled.checked_mul(10_i64.checked_pow(wider - value.scale)?);
        let (unscaled, scale) = match operator {
            BinaryOperator::Add => (widened(self)?.checked_add(widened(other)?)?, wider),
            BinaryOperator::Subtract => (widened(self)?.checked_sub(widened(other)?)?, wider),
            BinaryOperator::Multiply => (self.unscaled.checked_mul(other.unscaled)?, self.scale + other.scale),
            _ => return None,
        };
        (scale <= MAX_SCALE).then_some(Decimal { unscaled, scale })
    }
}

impl From<i64> for Decimal {
    fn from(unscaled: i64) -> Self {
        Decimal { unscaled, scale: 0 }
    }
}

/// Of one to eight bytes in two's complement, the lowest first.
#[inline]
pub(super) fn small_integer(bytes: &[u8]) -> Option<i64> {
    let (highest, lower) = bytes.split_last().filter(|_| bytes.len() <= size_of::<i64>())?;
    Some(lower.iter().rfold(i64::from(highest.cast_signed()), |value, byte| value << 8 | i64::from(*byte)))
}

#[cfg(test)]
mod tests {
    use sql_types::{Datum, Numeric, arithmetic};

    use super::*;

    fn packed(value: &Datum) -> Vec<u8> {
        let mut bytes = Vec::new();
        crate::pack(&mut bytes, value);
        bytes
    }

    #[test]
    fn what_fits_is_computed_and_packed_as_a_numeric_is() {
        let edges = [0, 7, 8, 15, 31, 32, 55, 62, 63].map(|bits| 1_i128 << bits);
        let digits = edges.into_iter().flat_map(|edge| [edge - 1, edge, -edge, -edge - 1]);
        let finite = digits.flat_map(|digits| [0, 2, 19, 125].map(|scale| Numeric::new(digits, scale)));
        let others = [Numeric::NaN, Numeric::NegativeInfinity, Numeric::new(5, MAX_SCALE)];
        let (values, mut fitting) = (Vec::from_iter(finite.chain(others).map(Datum::Numeric)), 0);
        for (one, other) in values.iter().flat_map(|one| std::iter::repeat(one).zip(&values)) {
            for operator in [BinaryOperator::Add, BinaryOperator::Subtract, BinaryOperator::Multiply] {
                let pair = Decimal::unpack(&packed(one)).zip(Decimal::unpack(&packed(other)));
                let Some(result) = pair.and_then(|(one, other)| one.checked(operator, other)) else { continue };
                let mut bytes = Vec::new();
                result.pack(&mut bytes);
                assert_eq!(
                    bytes,
                    packed(&arithmetic(operator, one, other).expect("fits")),
                    "{one:?} {operator:?} {other:?}"
                );
                fitting += 1;
            }
        }
        assert!(fitting > 10_000, "{fitting}");
    }
}
