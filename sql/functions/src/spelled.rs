//! `unistr`, which reads Unicode escapes, and `cash_words`, which spells out an amount.

use sql_error::{SqlError, checkpoint, code};
use sql_types::{Datum, PgType, Special};

use super::registry::{Registry, text};

const UNITS: &str = "zero one two three four five six seven eight nine ten eleven twelve thirteen fourteen fifteen \
    sixteen seventeen eighteen nineteen";
const TENS: [&str; 8] = ["twenty", "thirty", "forty", "fifty", "sixty", "seventy", "eighty", "ninety"];
const THOUSANDS: [&str; 6] = ["", " thousand ", " million ", " billion ", " trillion ", " quadrillion "];

pub(super) fn register(r: &mut Registry) {
    r.strict("unistr", &[PgType::Text], PgType::Text, |_, a| unescape(text(&a[0])).map(Datum::Text));
    r.strict("cash_words", &[PgType::Money], PgType::Text, |_, a| match a[0].as_special() {
        Some(Special::Money(cents)) => Ok(Datum::Text(amount_in_words(*cents))),
        _ => Err(SqlError::internal("cash_words received no money")),
    });
}

/// Replaces `\XXXX`, `\+XXXXXX`, `\uXXXX`, `\UXXXXXXXX` and `\\`.
fn unescape(mut rest: &str) -> Result<String, SqlError> {
    // The text is collected in UTF-16, which pairs up the surrogates.
    checkpoint::allocate(2 * rest.len());
    let mut units = Vec::<u16>::new();

    while let Some((plain, escape)) = rest.split_once('\\') {
        checkpoint::step();
        units.extend(plain.encode_utf16());
        let (start, end) = match escape.bytes().next() {
            Some(b'\\') => {
                units.push(b'\\'.into());
                rest = &escape[1..];
                continue;
            }
            Some(b'u') => (1, 5),
            Some(b'+') => (1, 7),
            Some(b'U') => (1, 9),
            _ => (0, 4),
        };

        let digits = escape.get(start..end).filter(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let point = digits.and_then(|digits| u32::from_str_radix(digits, 16).ok()).ok_or_else(|| {
            SqlError::syntax("invalid Unicode escape")
                .hint("Unicode escapes must be \\XXXX, \\+XXXXXX, \\uXXXX, or \\UXXXXXXXX.")
        })?;
        match (u16::try_from(point), char::from_u32(point)) {
            (Ok(unit @ 1..), _) => units.push(unit),
            (Err(_), Some(wide)) => units.extend_from_slice(wide.encode_utf16(&mut [0; 2])),
            _ => {
                let message = format!("invalid Unicode code point: {point:04X}");
                return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
            }
        }
        rest = &escape[end..];
    }

    units.extend(rest.encode_utf16());
    String::from_utf16(&units).map_err(|_| SqlError::syntax("invalid Unicode surrogate pair"))
}

/// The spacing is PostgreSQL's: a round thousand is followed by two spaces.
fn amount_in_words(amount: i64) -> String {
    let (dollars, cents) = (amount.unsigned_abs() / 100, amount.unsigned_abs() % 100);
    let mut words = String::from(if amount < 0 { "minus " } else { "" });

    for (power, name) in THOUSANDS.iter().enumerate().rev() {
        let group = dollars / 1000_u64.pow(power as u32) % 1000;
        if group > 0 {
            words += &below_thousand(group);
            words += name;
        }
    }
    if dollars == 0 {
        words += "zero";
    }

    let plural = |count: u64| if count == 1 { "" } else { "s" };
    words += &format!(" dollar{} and {} cent{}", plural(dollars), below_thousand(cents), plural(cents));
    words[..1].make_ascii_uppercase();
    words
}

fn below_thousand(number: u64) -> String {
    let (hundreds, rest) = (number / 100, number % 100);
    match (hundreds, rest) {
        (0, ..20) => UNITS.split(' ').nth(rest as usize).unwrap_or_default().to_owned(),
        (0, _) if rest % 10 == 0 => TENS[rest as usize / 10 - 2].to_owned(),
        (0, _) => format!("{} {}", below_thousand(rest / 10 * 10), below_thousand(rest % 10)),
        (_, 0) => format!("{} hundred", below_thousand(hundreds)),
        (_, ..20) => format!("{} hundred and {}", below_thousand(hundreds), below_thousand(rest)),
        _ => format!("{} hundred {}", below_thousand(hundreds), below_thousand(rest)),
    }
}
