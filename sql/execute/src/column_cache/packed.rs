//! Integers as their distances from the least of them, in as few bits each as the greatest distance needs.

use std::ops::RangeInclusive;

use bytes::Bytes;

/// A wider value that begins at the end of a byte would not lie within eight of them.
const PACKED_BITS_MAX: u32 = 57;

#[derive(Clone, prost::Message)]
pub(crate) struct Packed {
    #[prost(sint64, tag = "1")]
    least: i64,
    #[prost(uint32, tag = "2")]
    bits: u32,
    #[prost(uint64, tag = "3")]
    mask: u64,
    /// The lowest bit first. Eight can be read wherever a value begins.
    #[prost(bytes = "bytes", tag = "4")]
    bytes: Bytes,
    #[prost(sint64, tag = "5")]
    greatest: i64,
}

impl Packed {
    /// Where a value is missing, the least one stands.
    pub fn of(values: impl ExactSizeIterator<Item = Option<i64>> + Clone) -> Self {
        let (least, greatest) =
            (values.clone().flatten().min().unwrap_or(0), values.clone().flatten().max().unwrap_or(0));
        let needed = u64::BITS - greatest.abs_diff(least).leading_zeros();
        let bits = if needed > PACKED_BITS_MAX { u64::BITS } else { needed };
        let mut bytes = Vec::with_capacity((values.len() * bits as usize / 64 + 2) * 8);
        let (mut rest, mut filled) = (0_u128, 0);
        for value in values {
            rest |= u128::from(value.map_or(0, |value| value.abs_diff(least))) << filled;
            filled += bits;
            if filled >= u64::BITS {
                bytes.extend_from_slice(&(rest as u64).to_le_bytes());
                (rest, filled) = (rest >> u64::BITS, filled - u64::BITS);
            }
        }
        bytes.extend_from_slice(&rest.to_le_bytes());
        Packed { least, greatest, bits, mask: u64::MAX.unbounded_shr(u64::BITS - bits), bytes: bytes.into() }
    }

    #[inline]
    pub fn get(&self, at: usize) -> i64 {
        self.reader()(at as u32)
    }

    /// No distance is greater.
    pub fn distance_max(&self) -> u64 {
        self.greatest.abs_diff(self.least)
    }

    /// The least and the greatest value.
    pub fn range(&self) -> RangeInclusive<i64> {
        self.least..=self.greatest
    }

    /// [`Packed::get`] for loops: it has copies of the fields, which can stay in registers.
    #[inline]
    pub fn reader(&self) -> impl Fn(u32) -> i64 {
        let Packed { least, bits, mask, .. } = *self;
        let bytes = &self.bytes[..];
        move |at| {
            let bit = at as usize * bits as usize;
            let word = bytes[bit / 8..bit / 8 + 8].try_into().expect("the slice has eight bytes");
            least.wrapping_add_unsigned(u64::from_le_bytes(word) >> (bit % 8) & mask)
        }
    }

    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }
}
