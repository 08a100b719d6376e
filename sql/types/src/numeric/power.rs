//! Powers of numerics.
//!
//! A power with an exponent of 32 bits has 16 digits after the point, or as many as its base. It is computed exactly where that is short,
//! and otherwise by squaring with just the bits that the result shows. Any other exponent goes by way of the logarithm.
//!
//! Sources: PostgreSQL 15 for the scales of results; POSIX's `pow` for the values that are not finite.

use std::cmp::Ordering;
use std::f64::consts::{LOG2_10, LOG10_E};

use sql_error::{SqlError, checkpoint};

use super::arithmetic::{checked, overflow, result_scale};
use super::transcendental::roughly_ln;
use super::{BigInt, MAX_INTEGER_DIGITS, Numeric, divide_rounding, pow10};

/// The longest power that is computed exactly, and so is rounded rightly even where it ends in a half.
const EXACT_BITS_MAX: u64 = 40_000;
/// Each of 31 squarings doubles what is wrong; these bits absorb that.
const GUARD_BITS: u64 = 128;

impl Numeric {
    /// `self ^ exponent`.
    ///
    /// # Errors
    /// 2201F where that is no real number, 22003 where it is too large.
    pub fn power(&self, exponent: &Numeric) -> Result<Numeric, SqlError> {
        if matches!(self, Numeric::NaN) || matches!(exponent, Numeric::NaN) {
            let is_one = exponent.is_zero() || self.is_equal(&Numeric::from(1));
            return Ok(if is_one { Numeric::from(1) } else { Numeric::NaN });
        }
        if self.is_zero() && exponent.is_negative() {
            return Err(SqlError::new("2201F", "zero raised to a negative power is undefined"));
        }
        let whole = exponent.unscaled_at(0);
        if self.is_negative() && exponent.is_finite() && whole.is_none() {
            let message = "a negative number raised to a non-integer power yields a complex result";
            return Err(SqlError::new("2201F", message));
        }
        let base = self.abs();
        let magnitude = match whole.as_ref().and_then(|whole| i32::try_from(whole).ok()) {
            _ if !base.is_finite() || !exponent.is_finite() => base.limit_of_power(exponent),
            Some(whole) => base.integer_power(whole)?,
            None if base.is_zero() => base.rescale(result_scale(0, 0)),
            None => base.power_by_logarithm(exponent)?,
        };
        Ok(if self.is_negative() && whole.is_some_and(|whole| whole.bit(0)) { magnitude.negate() } else { magnitude })
    }

    /// REQUIRES: it is not negative.
    fn limit_of_power(&self, exponent: &Numeric) -> Numeric {
        match (self.cmp(&Numeric::from(1)), exponent.cmp(&Numeric::zero())) {
            (Ordering::Equal, _) | (_, Ordering::Equal) => Numeric::from(1),
            (base, exponent) if base == exponent => Numeric::Infinity,
            _ => Numeric::zero(),
        }
    }

    /// REQUIRES: it is finite and not negative.
    fn integer_power(&self, exponent: i32) -> Result<Numeric, SqlError> {
        let wanted = result_scale(0, self.scale());
        let (Numeric::Finite { unscaled, scale }, false) = (self.trim_scale(), self.is_zero()) else {
            return Ok(Numeric::from(i64::from(exponent == 0)).rescale(wanted));
        };
        let digits = roughly_ln(&unscaled, scale) * LOG10_E * f64::from(exponent);
        if digits > MAX_INTEGER_DIGITS as f64 + 1.0 {
            return Err(overflow());
        }
        if digits < -f64::from(wanted) - 2.0 {
            return Ok(Numeric::zero().rescale(wanted));
        }
        let (above, below) = if exponent < 0 { (pow10(scale), unscaled) } else { (unscaled, pow10(scale)) };
        let count = exponent.unsigned_abs();
        let (above, below) = if above.bits().max(below.bits()) * u64::from(count) <= EXACT_BITS_MAX {
            (above.pow(count), below.pow(count))
        } else {
            let bits = ((digits + f64::from(wanted) + 2.0) * LOG2_10) as u64 + GUARD_BITS;
            rounded_power(&above, &below, count, bits)
        };
        checked(divide_rounding(&(above * pow10(wanted)), &below), wanted)
    }
}

/// A fraction to a power, as a fraction that is right in about so many leading bits.
fn rounded_power(above: &BigInt, below: &BigInt, count: u32, bits: u64) -> (BigInt, BigInt) {
    // Numbers are held as mantissa times two to an exponent.
    let product = |(a, a_exponent): &(BigInt, i64), (b, b_exponent): &(BigInt, i64)| {
        checkpoint::work(a.bits() as usize);
        let whole = a * b;
        let excess = whole.bits().saturating_sub(bits);
        (whole >> excess, a_exponent + b_exponent + excess as i64)
    };
    let shift = bits + below.bits();
    let base = ((above << shift) / below, -(shift as i64));
    let mut power = (BigInt::from(1), 0);
    for bit in (0..u32::BITS - count.leading_zeros()).rev() {
        power = product(&power, &power);
        if count >> bit & 1 == 1 {
            power = product(&power, &base);
        }
    }
    let (mantissa, exponent) = power;
    (mantissa << exponent.max(0), BigInt::from(1) << (-exponent).max(0))
}
