//! Numbers as people write them: `1,234.5`, `1.234,5`, `1 234,5`, `1'234.5`, `(12)` and `12-`.

use clap::ValueEnum;
use tokio_postgres::types::Type;

const GROUP_SEPARATORS: [char; 8] = [',', '.', ' ', '\'', '’', '\u{a0}', '\u{2009}', '\u{202f}'];

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum DecimalMark {
    Point,
    Comma,
}

/// The SQL spelling of a number with this decimal mark, if it is one.
pub(super) fn read(text: &str, mark: DecimalMark, ty: &Type) -> Option<String> {
    let negated = text
        .strip_prefix(['-', '−'])
        .or_else(|| text.strip_suffix('-'))
        .or_else(|| text.strip_prefix('(')?.strip_suffix(')'));
    let sign = if negated.is_some() { "-" } else { "" };
    let unsigned = negated.or_else(|| text.strip_prefix('+')).unwrap_or(text);

    let (mantissa, exponent) = unsigned.split_at(unsigned.find(['e', 'E']).unwrap_or(unsigned.len()));
    let mark = if mark == DecimalMark::Point { '.' } else { ',' };
    let (whole, fraction) = mantissa.split_once(mark).unwrap_or((mantissa, ""));
    let is_valid = are_digits(fraction)
        && !(whole.is_empty() && fraction.is_empty())
        && (are_digits(whole) || (exponent.is_empty() && is_grouped(whole)))
        && (exponent.is_empty() || exponent[1..].parse::<i32>().is_ok());
    if !is_valid {
        return None;
    }

    // Data frames write 12.0 in an integer column that has gaps.
    let fraction = if is_integer(ty) { fraction.trim_end_matches('0') } else { fraction };
    let point = if fraction.is_empty() { "" } else { "." };
    Some([sign, &whole.replace(GROUP_SEPARATORS, ""), point, fraction, exponent].concat())
}

/// NaN and the infinities.
pub(super) fn is_special(text: &str) -> bool {
    let word = text.trim_start_matches(['+', '-']);
    ["nan", "inf", "infinity"].iter().any(|special| word.eq_ignore_ascii_case(special))
}

pub(super) fn is_integer(ty: &Type) -> bool {
    matches!(*ty, Type::INT2 | Type::INT4 | Type::INT8)
}

/// Whether digits are in groups of three, or of two before the last three as in India.
fn is_grouped(whole: &str) -> bool {
    let Some(separator) = whole.chars().find(|c| GROUP_SEPARATORS.contains(c)) else { return false };
    let groups = Vec::from_iter(whole.split(separator));
    let [first, middle @ .., last] = &groups[..] else { return false };

    let has_width = |width| (1..=width).contains(&first.len()) && middle.iter().all(|group| group.len() == width);
    groups.iter().all(|group| are_digits(group))
        && !first.starts_with('0')
        && last.len() == 3
        && (has_width(3) || (separator == ',' && has_width(2)))
}

fn are_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}
