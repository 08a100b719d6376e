//! `to_char` of numbers.
//!
//! The number is rounded to the template's places and set flush with its point; then each place writes a blank, a zero or a digit. The
//! sign goes before the first digit unless the template gives it a place.

use sql_error::{SqlError, checkpoint};
use sql_types::numeric::digit_count;
use sql_types::{Datum, Numeric};

use super::number::{Item, Shape};
use super::{cased, ordinal, roman};

pub fn write(value: &Datum, template: &str) -> Result<String, SqlError> {
    let mut shape = Shape::parse(template)?;
    if shape.is_scientific {
        return scientific(value, &shape);
    }
    let text = if shape.is_roman { in_roman(value) } else { decimal(value, &mut shape)? };
    let (is_negative, mut digits) = (text.starts_with('-'), text.trim_start_matches('-').to_owned());
    let whole_digits = digits.find('.').unwrap_or(digits.len());
    if whole_digits > shape.whole && !shape.is_roman {
        digits = overflown(shape.whole, shape.fraction);
    }
    let mut places = Places::new(&shape, &digits, shape.whole.saturating_sub(whole_digits), is_negative);
    let (mut out, blank) = (String::new(), if shape.is_compact { "" } else { " " });
    for item in &shape.items {
        checkpoint::work(digits.len());
        match *item {
            Item::Literal(c) => out.push(c),
            Item::Pattern("9" | "0" | "." | "D", _) if shape.is_roman => {}
            Item::Pattern(pattern @ ("9" | "0" | "." | "D"), _) => {
                if !places.write(pattern == "0", &mut out) {
                    break;
                }
            }
            Item::Pattern("," | "G", _) => out += if places.is_in_number { "," } else { blank },
            Item::Pattern("L", _) => out.push(' '),
            Item::Pattern("RN", written) => {
                out += &format!("{:>1$}", cased(&digits, written), if shape.is_compact { 0 } else { 15 });
            }
            Item::Pattern("TH", _) if shape.is_roman || shape.has_point || is_negative || digits.starts_with('#') => {}
            Item::Pattern("TH", written) => out += &cased(ordinal(&digits)?, written),
            Item::Pattern("MI" | "SG", _) if is_negative => out.push('-'),
            Item::Pattern("PL" | "SG", _) if !is_negative && !shape.is_roman => out.push('+'),
            Item::Pattern("MI" | "PL", _) => out += blank,
            Item::Pattern(..) => {}
        }
    }
    Ok(out)
}

/// What stands for a number that does not fit.
fn overflown(whole: usize, fraction: usize) -> String {
    format!("{}.{}", "#".repeat(whole), "#".repeat(fraction))
}

/// A float as a double, with the digits that its type is good for.
fn float(value: &Datum) -> Option<(f64, usize)> {
    match *value {
        Datum::Float4(value) => Some((f64::from(value), f32::DIGITS as usize)),
        Datum::Float8(value) => Some((value, f64::DIGITS as usize)),
        _ => None,
    }
}

fn exact(value: &Datum) -> Numeric {
    if let Datum::Numeric(value) = value { value.clone() } else { value.as_i64().unwrap_or(0).into() }
}

fn in_roman(value: &Datum) -> String {
    let whole = float(value).map_or_else(|| exact(value).to_i64(), |(value, _)| Some(value.round_ties_even() as i64));
    whole.filter(|whole| (1..4000).contains(whole)).map_or_else(|| "#".repeat(15), |whole| roman(whole as usize))
}

/// The number with as many digits after the point as the shape has places, which are cut to what a float is good for.
fn decimal(value: &Datum, shape: &mut Shape<'_>) -> Result<String, SqlError> {
    shape.whole += shape.shifted;
    let shift = shape.shifted.min(i32::MAX as usize) as i32;
    let Some((float, digits)) = float(value) else {
        let factor: Numeric = format!("1e{shift}").parse()?;
        return Ok(exact(value).multiply(&factor)?.round(shape.fraction.min(i32::MAX as usize) as i32).to_string());
    };
    let shifted = match *value {
        Datum::Float4(real) => f64::from(real * 10_f32.powi(shift)),
        _ => float * 10_f64.powi(shift),
    };
    let whole = if shifted.is_finite() {
        format!("{:.0}", shifted.abs())
    } else {
        Numeric::from_f64(shifted.abs()).to_string()
    };
    shape.fraction = shape.fraction.min(digits.saturating_sub(whole.len()));
    Ok(if shifted.is_finite() {
        format!("{shifted:.0$}", shape.fraction)
    } else {
        Numeric::from_f64(shifted).to_string()
    })
}

/// `EEEE`: of the template, only the places after the point count.
fn scientific(value: &Datum, shape: &Shape<'_>) -> Result<String, SqlError> {
    /// PostgreSQL prints no more digits of a float.
    const FLOAT_DIGITS_MAX: usize = 350;
    let as_float =
        float(value).map(|(value, _)| value).or(matches!(value, Datum::Int4(_)).then(|| exact(value).to_f64()));
    let (mantissa, exponent) = match (as_float, exact(value)) {
        (Some(float), _) if float.is_finite() => {
            let text = format!("{float:.0$e}", shape.fraction.min(FLOAT_DIGITS_MAX));
            let (mantissa, exponent) = text.split_once('e').unwrap_or_default();
            (mantissa.to_owned(), exponent.parse().unwrap_or(0))
        }
        (None, Numeric::Finite { unscaled, scale }) => {
            let behind_first = digit_count(&unscaled).saturating_sub(1) as u32;
            let exponent = if unscaled.bits() == 0 { 0 } else { i64::from(behind_first) - i64::from(scale) };
            let places = shape.fraction.min(i32::MAX as usize) as i32;
            (Numeric::new(unscaled, behind_first).round(places).to_string(), exponent)
        }
        _ => return Ok(format!(" {}", overflown(shape.whole, shape.fraction + 4))),
    };
    Ok(format!("{}{mantissa}e{exponent:+03}", if mantissa.starts_with('-') { "" } else { " " }))
}

/// The places of a template for digits and for the point, while they are written from left to right.
struct Places<'a> {
    shape: &'a Shape<'a>,
    digits: &'a [u8],
    /// How many places come before the first digit.
    padding: usize,
    /// What goes before the first digit, until it is written; and what goes behind the last one.
    opening: Option<&'static str>,
    closing: &'static str,
    /// How many places are written when the closing is due.
    end: usize,
    /// Under `FM`, the last of `digits` that is shown.
    last_shown: Option<usize>,
    written: usize,
    taken: usize,
    /// Whether the last place showed a digit, so that a separator of thousands may follow.
    is_in_number: bool,
}

impl<'a> Places<'a> {
    fn new(shape: &'a Shape<'a>, digits: &'a str, padding: usize, is_negative: bool) -> Places<'a> {
        let sign = if is_negative { "-" } else { "+" };
        let is_placed = shape.has_minus || shape.has_plus;
        let (opening, closing) = match shape.anchored_sign {
            Some(Some(before)) if before != shape.whole => (Some(sign), ""),
            Some(_) => (Some(""), sign),
            None if shape.has_minus => (None, ""),
            None if shape.is_compact && !is_negative && !is_placed => (None, ""),
            None if shape.has_brackets && is_negative => (Some("<"), ">"),
            None if is_negative => (Some("-"), ""),
            None if shape.is_compact => (Some(""), ""),
            None => (Some(" "), if shape.has_brackets { " " } else { "" }),
        };
        let last_shown = digits.find('.').filter(|_| shape.is_compact && shape.has_point).map(|_| {
            let insisted = shape.zeros_end.saturating_sub(padding).min(digits.len() - 1);
            (digits.trim_end_matches('0').len() - 1).max(insisted)
        });
        let end = shape.whole + shape.fraction + usize::from(shape.has_point);
        let digits = digits.as_bytes();
        Places { shape, digits, padding, opening, closing, end, last_shown, written: 0, taken: 0, is_in_number: false }
    }

    /// Writes the next place, which is a `0` or not. False if the digits have run out, where PostgreSQL's text ends.
    fn write(&mut self, is_zero: bool, out: &mut String) -> bool {
        let (shape, is_padding) = (self.shape, self.written < self.padding);
        let pads_with_zero = shape.first_zero.is_some_and(|first| first <= self.written);
        // The zero of 0.5 is left out, unless nothing else would be shown.
        let is_lone_zero =
            shape.first_zero.is_none() && self.taken == 0 && self.digits[0] == b'0' && shape.fraction > 0;
        let ends_at_point = self.last_shown.is_some_and(|last| self.digits[last] == b'.');
        if (!is_padding || pads_with_zero) && (!is_lone_zero || ends_at_point) {
            out.extend(self.opening.take());
        }
        let blank = (!shape.is_compact).then_some(' ');
        self.is_in_number = is_padding && pads_with_zero;
        match self.digits.get(self.taken) {
            _ if is_padding => out.extend(if pads_with_zero { Some('0') } else { blank }),
            Some(b'.') => out.push('.'),
            _ if !is_zero && self.last_shown.is_some_and(|last| self.taken > last) => {}
            _ if is_lone_zero => out.extend(blank.or(ends_at_point.then_some('0'))),
            Some(digit) => {
                out.push(char::from(*digit));
                self.is_in_number = true;
            }
            None => return false,
        }
        self.taken += usize::from(!is_padding && self.taken < self.digits.len());
        self.written += 1;
        if self.written == self.end
            && self.last_shown != Some(self.taken)
            && (self.opening.is_none() || !shape.has_brackets)
        {
            out.push_str(self.closing);
        }
        true
    }
}
