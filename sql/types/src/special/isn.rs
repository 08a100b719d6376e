//! The types of the isn extension: EAN-13 product numbers, and the ISBNs, ISMNs, ISSNs and UPCs among them.
//!
//! Every type stores a big-endian integer: twice the EAN-13, plus 1 if the input marked the number as invalid with `!`.

use std::sync::LazyLock;

use sql_error::{SqlError, checkpoint, code};

use super::base_type::{BaseType, Result};
use crate::PgType::{self, Ean13, Isbn, Isbn13, Ismn, Ismn13, Issn, Issn13, Upc};
use crate::input::fixed;
use crate::{CastContext, Datum, Special, TextStyle, TypeSettings};

/// Sorted pairs: the lowest number of a range, and the lengths of its leading groups of digits.
static GROUPS: LazyLock<Vec<(&str, &str)>> = LazyLock::new(|| {
    let lines = include_str!("isn_groups.txt").lines().filter(|line| !line.starts_with('#'));
    lines.flat_map(str::split_whitespace).filter_map(|entry| entry.split_once(':')).collect()
});

impl PgType {
    /// Whether this is a type of the isn extension.
    pub const fn is_product_number(self) -> bool {
        matches!(self, Ean13 | Isbn | Isbn13 | Ismn | Ismn13 | Issn | Issn13 | Upc)
    }
}

/// Whether a number lacks the invalid mark.
pub fn is_valid(value: &Datum) -> bool {
    !Number::decode(value.encoded_bytes()).is_marked
}

/// The number without its invalid mark.
pub fn make_valid(value: &Datum, ty: PgType) -> Datum {
    Number { is_marked: false, ..Number::decode(value.encoded_bytes()) }.encode(ty).into()
}

struct Number {
    /// The first 12 digits of the EAN-13.
    digits: String,
    is_marked: bool,
}

impl Number {
    fn decode(bytes: &[u8]) -> Number {
        let stored = bytes.try_into().map_or(0, u64::from_be_bytes);
        Number { digits: format!("{:012}", stored / 20 % 1_000_000_000_000), is_marked: stored % 2 == 1 }
    }

    fn encode(&self, ty: PgType) -> Special {
        let ean =
            values(&self.digits).chain([ean_check(&self.digits)]).fold(0, |sum, digit| sum * 10 + u64::from(digit));
        Special::Encoded(ty, (ean * 2 + u64::from(self.is_marked)).to_be_bytes().to_vec())
    }

    /// The narrowest standard that contains the number.
    fn standard(&self) -> PgType {
        let prefixes = [("0", Upc), ("977", Issn), ("9790", Ismn), ("978", Isbn), ("979", Isbn)];
        prefixes.into_iter().find(|(prefix, _)| self.digits.starts_with(prefix)).map_or(Ean13, |(_, ty)| ty)
    }

    fn fits(&self, ty: PgType) -> bool {
        ty == Ean13 || standard(ty) == self.standard()
    }

    fn wrong_type(&self, ty: PgType, text: &str) -> SqlError {
        invalid(format!("cannot cast {} to {} for number: \"{text}\"", label(self.standard()), label(ty)))
    }

    /// The check character of the form that `ty` prints.
    fn check(&self, ty: PgType) -> char {
        let check = match ty {
            Isbn if self.digits.starts_with("978") => modulo_11_check(&self.digits[3..]),
            Issn => modulo_11_check(&self.digits[3..10]),
            _ => ean_check(&self.digits),
        };
        char::from_digit(check, 10).unwrap_or('X')
    }

    /// The 12 digits, with a hyphen after each group.
    fn grouped(&self) -> String {
        let (_, lengths) = GROUPS[GROUPS.partition_point(|(lowest, _)| *lowest <= self.digits.as_str()) - 1];
        let mut text = format!("{}-", self.digits);
        let mut start = 0;
        for length in values(lengths) {
            text.insert(start + length as usize, '-');
            start += length as usize + 1;
        }
        text
    }
}

fn values(digits: &str) -> impl DoubleEndedIterator<Item = u32> {
    digits.chars().filter_map(|digit| digit.to_digit(10))
}

fn ean_check(digits: &str) -> u32 {
    let sum: u32 = values(digits).zip([1, 3].into_iter().cycle()).map(|(digit, weight)| digit * weight).sum();
    (10 - sum % 10) % 10
}

fn modulo_11_check(digits: &str) -> u32 {
    let sum: u32 = values(digits).rev().zip(2_u32..).map(|(digit, weight)| digit * weight).sum();
    (11 - sum % 11) % 11
}

/// The type that has the same numbers, and prints their short form.
fn standard(ty: PgType) -> PgType {
    match ty {
        Isbn13 => Isbn,
        Ismn13 => Ismn,
        Issn13 => Issn,
        other => other,
    }
}

fn invalid(message: String) -> SqlError {
    SqlError::new(code::INVALID_TEXT_REPRESENTATION, message)
}

fn label(ty: PgType) -> String {
    standard(ty).typname().to_ascii_uppercase()
}

/// The form of a number without separators and check character, and its 12 digits.
fn expand(body: &str) -> Option<(PgType, String)> {
    let (form, digits) = match body.len() {
        7 => (Issn, format!("977{body}00")),
        9 if body.starts_with('M') => (Ismn, format!("9790{}", &body[1..])),
        9 => (Isbn, format!("978{body}")),
        11 => (Upc, format!("0{body}")),
        12 => (Ean13, body.to_owned()),
        _ => return None,
    };
    digits.bytes().all(|byte| byte.is_ascii_digit()).then_some((form, digits))
}

pub(super) struct Methods;

impl BaseType for Methods {
    /// `?` stands for the right check character. A final `!` accepts a wrong one, and marks the number.
    fn parse(&self, text: &str, ty: PgType, _: &TypeSettings) -> Result<Special> {
        let name = label(ty);
        let characters = checkpoint::each(text.strip_suffix('!').unwrap_or(text).chars());
        let mut body = String::from_iter(characters.filter(|c| !matches!(c, '-' | ' ')).take(14)).to_ascii_uppercase();
        if values(&body).count() > 13 {
            let message = format!("value \"{text}\" is out of range for {name} type");
            return Err(SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, message));
        }

        let (check, form, digits) = match (body.pop(), expand(&body)) {
            (Some(check @ ('0'..='9' | '?')), Some((form, digits)))
            | (Some(check @ 'X'), Some((form @ (Isbn | Issn), digits))) => (check, form, digits),
            _ => return Err(invalid(format!("invalid input syntax for {name} number: \"{text}\""))),
        };
        let number = Number { digits, is_marked: text.ends_with('!') && check != '?' };
        if !number.fits(ty) || (ty == Ean13 && form != Ean13) {
            return Err(number.wrong_type(ty, text));
        }

        let expected = number.check(form);
        if check != expected && check != '?' && !number.is_marked {
            return Err(invalid(format!("invalid check digit for {name} number: \"{text}\", should be {expected}")));
        }
        Ok(number.encode(ty))
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        let number = Number::decode(value.encoded_bytes());
        let grouped = number.grouped();
        let body = match value.ty() {
            Isbn => grouped.strip_prefix("978-").unwrap_or(&grouped).to_owned(),
            Ismn => grouped.replacen("979-0", "M", 1),
            Issn => format!("{}-{}", &number.digits[3..7], &number.digits[7..10]),
            Upc => number.digits[1..].to_owned(),
            _ => grouped,
        };

        // As in PostgreSQL, two of the short forms omit the mark.
        let mark = if number.is_marked && !matches!(value.ty(), Issn | Upc) { "!" } else { "" };
        format!("{body}{}{mark}", number.check(value.ty()))
    }

    fn receive(&self, bytes: &[u8], ty: PgType, _: &TypeSettings) -> Result<Special> {
        let number = Number::decode(&fixed::<8>(bytes)?);
        Some(number.encode(ty))
            .filter(|value| number.fits(ty) && value.encoded_bytes() == bytes)
            .ok_or_else(|| SqlError::new("22P03", format!("invalid binary {} number", label(ty))))
    }

    fn has_exact_key(&self) -> bool {
        true
    }

    fn cast_context(&self, from: PgType, to: PgType) -> Option<CastContext> {
        match from {
            _ if !from.is_product_number() || !to.is_product_number() => None,
            Ean13 => Some(CastContext::Explicit),
            _ => (to == Ean13 || standard(from) == standard(to)).then_some(CastContext::Assignment),
        }
    }

    fn cast(&self, value: &Datum, to: PgType, _: &TypeSettings) -> Result<Datum> {
        let number = Number::decode(value.encoded_bytes());
        if !number.fits(to) {
            return Err(number.wrong_type(to, &format!("{}{}", number.digits, number.check(Ean13))));
        }
        Ok(number.encode(to).into())
    }
}
