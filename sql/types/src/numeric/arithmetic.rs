//! Arithmetic on finite and special numerics, with PostgreSQL's scales.
//!
//! | operation | digits after the point |
//! |---|---|
//! | `+ -` | the larger of both |
//! | `*` | the sum of both |
//! | `/` | at least 16 significant digits, and no fewer than either operand's |
//! | `%` | the larger of both |
//!
//! Sources: `numeric.c` of PostgreSQL 15 for the rules (`select_div_scale`), whose digits come in groups of four.

use bigdecimal::num_traits::{Signed, ToPrimitive, Zero};
use sql_error::{SqlError, checkpoint};

use super::{BigInt, MAX_INTEGER_DIGITS, MAX_SCALE, Numeric, digit_count, divide_rounding, pow10, rescale};

/// Significant digits that a quotient has at least.
const MIN_SIGNIFICANT_DIGITS: i64 = 16;
/// The largest scale that arithmetic chooses by itself.
const MAX_DISPLAY_SCALE: i64 = 1000;

pub(super) fn overflow() -> SqlError {
    SqlError::new("22003", "value overflows numeric format")
}

/// The sign of a value that is not NaN.
fn sign(value: &Numeric) -> i32 {
    match value {
        Numeric::Infinity => 1,
        Numeric::NegativeInfinity => -1,
        Numeric::NaN => 0,
        Numeric::Finite { unscaled, .. } => unscaled.signum().to_i32().unwrap_or(0),
    }
}

fn infinity_of(sign: i32) -> Numeric {
    match sign {
        0 => Numeric::NaN,
        1.. => Numeric::Infinity,
        _ => Numeric::NegativeInfinity,
    }
}

pub(super) fn checked(unscaled: BigInt, scale: u32) -> Result<Numeric, SqlError> {
    // bits * log10(2) bounds the digits without printing them.
    let digits_at_most = unscaled.bits() as usize * 31 / 100 + 1;
    checkpoint::work(digits_at_most);
    if digits_at_most > MAX_INTEGER_DIGITS + scale as usize
        && digit_count(&unscaled) > MAX_INTEGER_DIGITS + scale as usize
    {
        return Err(overflow());
    }
    Ok(Numeric::Finite { unscaled, scale })
}

impl Numeric {
    /// Sum.
    pub fn add(&self, other: &Numeric) -> Result<Numeric, SqlError> {
        match (self, other) {
            (Numeric::Finite { unscaled: a, scale: s }, Numeric::Finite { unscaled: b, scale: t }) => {
                let scale = (*s).max(*t);
                checked(if s == t { a + b } else { rescale(a, *s, scale) + rescale(b, *t, scale) }, scale)
            }
            (Numeric::NaN, _) | (_, Numeric::NaN) => Ok(Numeric::NaN),
            (Numeric::Finite { .. }, special) | (special, Numeric::Finite { .. }) => Ok(special.clone()),
            (a, b) => Ok(if a == b { a.clone() } else { Numeric::NaN }),
        }
    }

    /// Difference.
    pub fn subtract(&self, other: &Numeric) -> Result<Numeric, SqlError> {
        self.add(&other.negate())
    }

    /// Product.
    pub fn multiply(&self, other: &Numeric) -> Result<Numeric, SqlError> {
        match (self, other) {
            (Numeric::Finite { unscaled: a, scale: s }, Numeric::Finite { unscaled: b, scale: t }) => {
                let scale = s + t;
                let product = a * b;
                match scale > MAX_SCALE {
                    true => checked(rescale(&product, scale, MAX_SCALE), MAX_SCALE),
                    false => checked(product, scale),
                }
            }
            (Numeric::NaN, _) | (_, Numeric::NaN) => Ok(Numeric::NaN),
            (a, b) => Ok(infinity_of(sign(a) * sign(b))),
        }
    }

    /// Quotient; 22012 on zero.
    pub fn divide(&self, other: &Numeric) -> Result<Numeric, SqlError> {
        if matches!(self, Numeric::NaN) || matches!(other, Numeric::NaN) {
            return Ok(Numeric::NaN);
        }
        if other.is_zero() {
            return Err(SqlError::division_by_zero());
        }
        match (self, other) {
            (Numeric::Finite { unscaled: a, scale: s }, Numeric::Finite { unscaled: b, scale: t }) => {
                let scale = division_scale(a, *s, b, *t);
                // a/10^s / (b/10^t) at `scale` digits: a * 10^(scale + t - s) / b.
                let shift = i64::from(scale) + i64::from(*t) - i64::from(*s);
                let quotient = match shift >= 0 {
                    true => divide_rounding(&(a * pow10(shift as u32)), b),
                    false => divide_rounding(a, &(b * pow10(shift.unsigned_abs() as u32))),
                };
                checked(quotient, scale)
            }
            (Numeric::Finite { .. }, _) => Ok(Numeric::zero()),
            (a, b @ Numeric::Finite { .. }) => Ok(infinity_of(sign(a) * sign(b))),
            _ => Ok(Numeric::NaN),
        }
    }

    /// Remainder, with the dividend's sign; 22012 on zero.
    pub fn remainder(&self, other: &Numeric) -> Result<Numeric, SqlError> {
        if matches!(self, Numeric::NaN) || matches!(other, Numeric::NaN) {
            return Ok(Numeric::NaN);
        }
        if other.is_zero() {
            return Err(SqlError::division_by_zero());
        }
        match (self, other) {
            (Numeric::Finite { unscaled: a, scale: s }, Numeric::Finite { unscaled: b, scale: t }) => {
                let scale = (*s).max(*t);
                checked(rescale(a, *s, scale) % rescale(b, *t, scale), scale)
            }
            (Numeric::Finite { .. }, _) => Ok(self.clone()),
            _ => Ok(Numeric::NaN),
        }
    }

    /// The value with its sign turned.
    pub fn negate(&self) -> Numeric {
        match self {
            Numeric::Finite { unscaled, scale } => Numeric::Finite { unscaled: -unscaled, scale: *scale },
            Numeric::Infinity => Numeric::NegativeInfinity,
            Numeric::NegativeInfinity => Numeric::Infinity,
            Numeric::NaN => Numeric::NaN,
        }
    }

    /// The absolute value.
    pub fn abs(&self) -> Numeric {
        if self.is_negative() { self.negate() } else { self.clone() }
    }

    /// -1, 0 or 1; NaN for NaN.
    pub fn signum(&self) -> Numeric {
        match self {
            Numeric::NaN => Numeric::NaN,
            other => Numeric::from(i64::from(sign(other))),
        }
    }

    /// Rounded half away from zero to `digits` after the point (before it, if negative).
    pub fn round(&self, digits: i32) -> Numeric {
        self.cut(digits, divide_rounding)
    }

    /// Cut off toward zero after `digits`.
    pub fn trunc(&self, digits: i32) -> Numeric {
        self.cut(digits, |dividend, divisor| dividend / divisor)
    }

    fn cut(&self, digits: i32, divide: impl Fn(&BigInt, &BigInt) -> BigInt) -> Numeric {
        let Numeric::Finite { unscaled, scale } = self else { return self.clone() };
        let digits = digits.clamp(-(MAX_INTEGER_DIGITS as i32) - 1, MAX_SCALE as i32);
        let drop = i64::from(*scale) - i64::from(digits);
        if drop <= 0 {
            return self.rescale(digits as u32);
        }
        let kept = divide(unscaled, &pow10(drop as u32));
        if digits >= 0 {
            Numeric::Finite { unscaled: kept, scale: digits as u32 }
        } else {
            Numeric::Finite { unscaled: kept * pow10(digits.unsigned_abs()), scale: 0 }
        }
    }

    /// The largest integer not above.
    pub fn floor(&self) -> Numeric {
        let cut = self.trunc(0);
        match self.is_finite() && cut > *self {
            true => cut.subtract(&Numeric::from(1)).unwrap_or(cut),
            false => cut,
        }
    }

    /// The smallest integer not below.
    pub fn ceil(&self) -> Numeric {
        self.negate().floor().negate()
    }

    /// The square root, with at least 16 significant digits; 2201F below zero.
    pub fn sqrt(&self) -> Result<Numeric, SqlError> {
        if self.is_negative() {
            return Err(SqlError::new("2201F", "cannot take square root of a negative number"));
        }
        let Numeric::Finite { unscaled, scale } = self else { return Ok(self.clone()) };
        // Half the argument's digits before the point, its digits coming in groups of four.
        let (weight, _) = leading_group(unscaled, *scale);
        let result_digits = (weight + 1) * 2 - 1;
        let wanted = (MIN_SIGNIFICANT_DIGITS - result_digits).max(i64::from(*scale)).clamp(0, MAX_DISPLAY_SCALE) as u32;
        Ok(self.sqrt_at(wanted))
    }

    /// The square root with so many digits after the point. REQUIRES: it is not negative.
    pub fn sqrt_at(&self, wanted: u32) -> Numeric {
        let Numeric::Finite { unscaled, scale } = self else { return self.clone() };
        let radicand = unscaled * pow10(2 * wanted + 2) / pow10(*scale);
        Numeric::Finite { unscaled: divide_rounding(&radicand.sqrt(), &BigInt::from(10)), scale: wanted }
    }

    /// The quotient cut off toward zero (`div`); 22012 on zero.
    pub fn divide_whole(&self, other: &Numeric) -> Result<Numeric, SqlError> {
        match (self, other) {
            (Numeric::Finite { unscaled: a, scale: s }, Numeric::Finite { unscaled: b, scale: t }) if !b.is_zero() => {
                checked(a * pow10(*t) / (b * pow10(*s)), 0)
            }
            _ => self.divide(other),
        }
    }
}

/// The scale at which a result of about 10 to this power shows 16 significant digits.
pub(super) fn result_scale(magnitude: i64, at_least: u32) -> u32 {
    (MIN_SIGNIFICANT_DIGITS - magnitude).max(i64::from(at_least)).clamp(0, MAX_DISPLAY_SCALE) as u32
}

/// The weight and value of the first non-zero group of four decimal digits, counted from the point.
fn leading_group(unscaled: &BigInt, scale: u32) -> (i64, i64) {
    if unscaled.is_zero() {
        return (0, 0);
    }
    let exponent = digit_count(unscaled) as i64 - 1 - i64::from(scale);
    let weight = exponent.div_euclid(4);
    let shift = weight * 4 + i64::from(scale);
    let group = match shift >= 0 {
        true => unscaled.abs() / pow10(shift as u32),
        false => unscaled.abs() * pow10(shift.unsigned_abs() as u32),
    };
    (weight, group.to_i64().unwrap_or(0))
}

fn division_scale(a: &BigInt, s: u32, b: &BigInt, t: u32) -> u32 {
    let (weight1, first1) = leading_group(a, s);
    let (weight2, first2) = leading_group(b, t);
    let quotient_weight = weight1 - weight2 - i64::from(first1 <= first2);
    let scale = MIN_SIGNIFICANT_DIGITS - quotient_weight * 4;
    scale.max(i64::from(s)).max(i64::from(t)).clamp(0, MAX_DISPLAY_SCALE) as u32
}
