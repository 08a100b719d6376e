//! `to_number`: each place of the template takes one character of the text, and keeps it if it belongs to a number.

use sql_error::SqlError;
use sql_types::numeric::numeric_typmod;
use sql_types::{Datum, Numeric};

use super::number::{Item, Shape};
use super::roman;

/// NULL for an empty template.
pub fn read(text: &str, template: &str) -> Result<Datum, SqlError> {
    let shape = Shape::parse(template)?;
    if template.is_empty() {
        return Ok(Datum::Null);
    }
    if shape.is_scientific {
        return Err(SqlError::new("0A000", "\"EEEE\" not supported for input"));
    }
    if shape.is_roman && !text.is_empty() {
        return read_roman(text);
    }
    let mut reader = Reader { shape: &shape, rest: text, sign: None, digits: String::new(), fraction: None };
    for item in &shape.items {
        match *item {
            Item::Literal(_) => drop(reader.take(|_| true)),
            Item::Pattern(pattern @ ("9" | "0" | "." | "D"), _) => reader.place(matches!(pattern, "9" | "0")),
            Item::Pattern("," | "G", _) if !shape.is_compact => drop(reader.take(|c| c == ',')),
            Item::Pattern("L", _) => reader.skip_other(1),
            Item::Pattern("TH", _) if !shape.has_point => reader.skip_other(2),
            Item::Pattern(pattern @ ("MI" | "PL" | "SG"), _) => {
                match reader.take(|c| (c == '-' && pattern != "PL") || (c == '+' && pattern != "MI")) {
                    None => reader.skip_other(1),
                    sign => reader.sign = sign,
                }
            }
            Item::Pattern(..) => {}
        }
    }
    let value: Numeric = format!("{}{}", reader.sign.unwrap_or(' '), reader.digits.trim_end_matches('.')).parse()?;
    let scale = reader.fraction.unwrap_or(0);
    let value = match shape.whole + shape.shifted + scale {
        precision @ ..=1000 => value.with_typmod(numeric_typmod(precision as i32, scale as i32))?,
        _ => value,
    };
    if !shape.has_shift {
        return Ok(Datum::Numeric(value));
    }
    value.multiply(&Numeric::from(10).power(&Numeric::from(-(shape.shifted as i64)))?).map(Datum::Numeric)
}

/// Reads the Roman numeral at the start of a text. Only the form that `to_char` writes is valid.
fn read_roman(text: &str) -> Result<Datum, SqlError> {
    const LETTERS_MAX: usize = 15;
    let letters = text.trim_ascii_start().chars().map(|c| c.to_ascii_uppercase());
    let numeral = String::from_iter(letters.take_while(|c| "IVXLCDM".contains(*c)).take(LETTERS_MAX));

    let (mut rest, mut value) = (numeral.as_str(), 0);
    for unit in [1000, 100, 10, 1] {
        // Of two numerals that start alike, the longer one has the larger value.
        let mut parts = (1..=9).rev().map(|digit| digit * unit).filter(|part| *part < 4000);
        if let Some((part, after)) = parts.find_map(|part| Some((part, rest.strip_prefix(&roman(part))?))) {
            (rest, value) = (after, value + part);
        }
    }
    if value == 0 || !rest.is_empty() {
        return Err(SqlError::new("22P02", "invalid Roman numeral"));
    }
    Ok(Datum::Numeric(Numeric::from(value as i64)))
}

struct Reader<'a> {
    shape: &'a Shape<'a>,
    rest: &'a str,
    sign: Option<char>,
    /// With the point.
    digits: String,
    /// How many digits were read after the point, once that was.
    fraction: Option<usize>,
}

impl Reader<'_> {
    fn take(&mut self, is_wanted: impl Fn(char) -> bool) -> Option<char> {
        let next = self.rest.chars().next().filter(|next| is_wanted(*next))?;
        self.rest = &self.rest[next.len_utf8()..];
        Some(next)
    }

    /// Passes over at most so many characters that are no part of a number.
    fn skip_other(&mut self, count: usize) {
        for _ in 0..count {
            self.take(|c| !c.is_ascii_digit() && !".,+-".contains(c));
        }
    }

    fn has_digits(&self) -> bool {
        !matches!(self.digits.as_str(), "" | ".")
    }

    /// Reads for a digit's place or the point's, along with a blank and a sign before it, or a sign behind it.
    fn place(&mut self, is_digit: bool) {
        let (shape, is_sign) = (self.shape, |c| matches!(c, '+' | '-'));
        self.take(|c| c == ' ');
        if self.sign.is_none() && is_digit && !self.has_digits() {
            let sign = self.take(|c| is_sign(c) || (c == '<' && shape.has_brackets));
            self.sign = sign.map(|sign| if sign == '<' { '-' } else { sign });
        }
        let Some(next) = self.take(|_| true) else { return };
        let is_kept = match (next, &mut self.fraction) {
            ('0'..='9', Some(count)) if *count == shape.fraction => return,
            ('0'..='9', count) => {
                *count = count.map(|count| count + 1);
                true
            }
            ('.', count @ None) if shape.has_point => {
                *count = Some(0);
                true
            }
            _ => false,
        };
        self.digits.extend(is_kept.then_some(next));
        if self.sign.is_none() && self.has_digits() {
            self.sign = match shape.anchored_sign {
                Some(_) if is_kept => self.take(is_sign),
                None if shape.has_plus || shape.has_minus => Some(next).filter(|next| is_sign(*next)),
                _ => None,
            };
        }
    }
}
