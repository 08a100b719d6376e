//! money as the locale C has it: dollars with two digits of cents.

use sql_error::{SqlError, code};

use super::base_type::{BaseType, Result, integer_key, key_integer, mismatch};
use crate::input::{fixed, invalid_syntax};
use crate::{CastContext, Datum, Numeric, PgType, Special, TextStyle, TypeSettings};

/// 22003 for a sum that does not fit.
pub fn out_of_range() -> SqlError {
    SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, "money out of range")
}

/// The cents of an amount, rounded.
fn of_amount(amount: &Numeric) -> Result<i64> {
    if !amount.is_finite() {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("cannot convert {amount} to money")));
    }
    amount.multiply(&100.into())?.to_i64().ok_or_else(out_of_range)
}

/// Commas count for nothing. A minus before or behind the number, or a parenthesis before it, makes it negative.
fn parse(text: &str) -> Result<i64> {
    fn without_symbol(text: &str) -> &str {
        let text = text.trim_ascii_start();
        text.strip_prefix('$').unwrap_or(text).trim_ascii_start()
    }
    let signed = without_symbol(text);
    let number = without_symbol(signed.strip_prefix(['-', '(', '+']).unwrap_or(signed));
    let (number, behind) =
        number.split_at(number.find(|c| !matches!(c, '0'..='9' | ',' | '.')).unwrap_or(number.len()));
    let digits = number.replace(',', "");
    let (whole, fraction) = digits.split_once('.').unwrap_or((&digits, ""));
    if fraction.contains('.') || behind.contains(|c: char| !c.is_ascii_whitespace() && !"$)-+".contains(c)) {
        return Err(invalid_syntax("money", text));
    }
    let sign = if signed.starts_with(['-', '(']) || behind.contains('-') { "-" } else { "" };
    let amount = format!("{sign}0{whole}.{fraction:.3}0").parse::<Numeric>();
    amount.and_then(|amount| of_amount(&amount)).map_err(|_| {
        SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, format!("value \"{text}\" is out of range for type money"))
    })
}

fn format(cents: i64) -> String {
    let (mut whole, sign) = ((cents.unsigned_abs() / 100).to_string(), if cents < 0 { "-" } else { "" });
    for at in (1..whole.len()).rev().skip(2).step_by(3) {
        whole.insert(at, ',');
    }
    format!("{sign}${whole}.{:02}", cents.unsigned_abs() % 100)
}

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, _: PgType, _: &TypeSettings) -> Result<Special> {
        parse(text).map(Special::Money)
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        let Special::Money(cents) = value else { mismatch() };
        format(*cents)
    }

    fn receive(&self, bytes: &[u8], ty: PgType, _: &TypeSettings) -> Result<Special> {
        self.load(bytes, ty)
    }

    fn store(&self, value: &Special) -> Vec<u8> {
        let Special::Money(cents) = value else { mismatch() };
        cents.to_be_bytes().into()
    }

    fn load(&self, bytes: &[u8], _: PgType) -> Result<Special> {
        Ok(Special::Money(i64::from_be_bytes(fixed(bytes)?)))
    }

    fn key(&self, value: &Special) -> Vec<u8> {
        let Special::Money(cents) = value else { mismatch() };
        integer_key(*cents).into()
    }

    fn load_key(&self, key: &[u8], _: PgType) -> Option<Special> {
        key_integer(key).map(Special::Money)
    }

    fn cast_context(&self, from: PgType, to: PgType) -> Option<CastContext> {
        (matches!(from, PgType::Int4 | PgType::Int8 | PgType::Numeric) || to == PgType::Numeric)
            .then_some(CastContext::Assignment)
    }

    fn cast(&self, value: &Datum, _: PgType, _: &TypeSettings) -> Result<Datum> {
        Ok(match (value, value.as_special()) {
            (_, Some(Special::Money(cents))) => Datum::Numeric(Numeric::new(*cents, 2)),
            (Datum::Numeric(amount), _) => Special::Money(of_amount(amount)?).into(),
            (whole, _) => Special::Money(of_amount(&whole.as_i64().unwrap_or(0).into())?).into(),
        })
    }
}
