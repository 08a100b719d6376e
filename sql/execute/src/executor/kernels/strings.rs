//! Kernels for strings.

use arrow::array::{BooleanArray, StringArray};
use memchr::memmem::Finder;
use sql_bind::tree::Comparison;
use sql_types::{Datum, PgType};

fn trim(text: &str) -> &str {
    &text[..text.bytes().rposition(|byte| byte != b' ').map_or(0, |last| last + 1)]
}

/// Casts `bpchar` to text.
pub(super) fn unpad(values: &StringArray) -> StringArray {
    values.iter().map(|value| value.map(trim)).collect()
}

/// Compares values of type `ty` with a constant.
pub(super) fn compare(by: Comparison, values: &StringArray, ty: PgType, other: &Datum) -> Option<BooleanArray> {
    let other = match other {
        Datum::Text(text) => text,
        Datum::Padded(text) => trim(text),
        _ => return None,
    };
    let is_padded = ty == PgType::Bpchar;
    Some(BooleanArray::from_unary(values, |value| by.holds(if is_padded { trim(value) } else { value }.cmp(other))))
}

/// LIKE, for patterns whose only special character is `%`.
pub(super) fn like(values: &StringArray, pattern: &str) -> Option<BooleanArray> {
    if pattern.contains(['_', '\\']) {
        return None;
    }
    let Some((prefix, rest)) = pattern.split_once('%') else {
        return Some(BooleanArray::from_unary(values, |value| value == pattern));
    };
    let (middle, suffix) = rest.rsplit_once('%').unwrap_or(("", rest));
    let parts = Vec::from_iter(middle.split('%').filter(|part| !part.is_empty()).map(Finder::new));

    let find = |value: &str| {
        let rest = if prefix.is_empty() { value } else { value.strip_prefix(prefix)? };
        let rest = if suffix.is_empty() { rest } else { rest.strip_suffix(suffix)? };
        parts.iter().try_fold(0, |from, part| Some(from + part.find(&rest.as_bytes()[from..])? + part.needle().len()))
    };
    Some(BooleanArray::from_unary(values, |value| find(value).is_some()))
}
