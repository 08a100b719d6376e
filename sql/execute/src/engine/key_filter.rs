//! The integer keys of a hash join's build side, with which a scan on its probe side drops rows early.

use std::sync::OnceLock;

use arrow::array::Int64Array;
use arrow::compute::{max, min};

/// A bitmap has one bit for each value of the key range, unless that exceeds both of these limits.
const EXACT_BITS_MAX: u64 = 1 << 23;
const BITS_PER_KEY_MAX: u64 = 16;

/// Empty until the build side has been read, and for good if that spills.
pub(crate) type KeyFilter = OnceLock<KeySet>;

/// A superset of some integers.
pub(crate) struct KeySet {
    least: i64,
    /// A key's bit is the top of the product of this and the key's distance from `least`: the distance itself, or a hash.
    multiplier: u64,
    shift: u32,
    distance_max: u64,
    words: Vec<u64>,
}

impl KeySet {
    pub(super) fn of(keys: &Int64Array) -> Self {
        const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
        let least = min(keys).unwrap_or(0);
        let distance_max = max(keys).unwrap_or(0).abs_diff(least);
        let hashed_bits = BITS_PER_KEY_MAX * keys.len() as u64;
        let is_exact = distance_max < EXACT_BITS_MAX.max(hashed_bits);
        let bits = if is_exact { distance_max + 1 } else { hashed_bits }.max(64).next_power_of_two();

        let shift = u64::BITS - bits.ilog2();
        let multiplier = if is_exact { 1 << shift } else { GOLDEN_RATIO };
        let mut words = vec![0; bits as usize / 64];
        for key in keys.iter().flatten() {
            let bit = key.abs_diff(least).wrapping_mul(multiplier) >> shift;
            words[bit as usize / 64] |= 1 << (bit % 64);
        }
        KeySet { least, multiplier, shift, distance_max, words }
    }

    #[inline]
    pub fn may_contain(&self, key: i64) -> bool {
        let distance = key.wrapping_sub(self.least).cast_unsigned();
        let bit = distance.wrapping_mul(self.multiplier) >> self.shift;
        (distance <= self.distance_max) & (self.words[bit as usize / 64] >> (bit % 64) & 1 == 1)
    }
}
