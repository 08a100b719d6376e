//! money as the locale C has it: dollars with two digits of cents.

use sql_error::{SqlError, code};

use crate::Numeric;
use crate::input::invalid_syntax;

/// 22003 for a sum that does not fit.
pub fn out_of_range() -> SqlError {
    SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, "money out of range")
}

/// The cents of an amount, rounded.
pub(crate) fn of_amount(amount: &Numeric) -> Result<i64, SqlError> {
    if !amount.is_finite() {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("cannot convert {amount} to money")));
    }
    amount.multiply(&100.into())?.to_i64().ok_or_else(out_of_range)
}

/// Commas count for nothing. A minus before or behind the number, or a parenthesis before it, makes it negative.
pub(super) fn parse(text: &str) -> Result<i64, SqlError> {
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

pub(super) fn format(cents: i64) -> String {
    let (mut whole, sign) = ((cents.unsigned_abs() / 100).to_string(), if cents < 0 { "-" } else { "" });
    for at in (1..whole.len()).rev().skip(2).step_by(3) {
        whole.insert(at, ',');
    }
    format!("{sign}${whole}.{:02}", cents.unsigned_abs() % 100)
}
