//! Functions of what people write: keywords, qualified names, and sizes with their units.
//!
//! Source: PostgreSQL 15 manual, 9.4 (`parse_ident`), 9.26 (`pg_get_keywords`) and 9.27.7 (`pg_size_bytes`).

use PgType::{Bool, Int8, Text, TextArray};
use sql_context::names::{Category, category, is_bare_label};
use sql_error::{SqlError, checkpoint, code};
use sql_types::{Datum, Numeric, PgType};

use super::registry::{Registry, Ret, fields_of, text};

/// PostgreSQL's: a word a line.
const KEYWORDS: &str = include_str!("keywords.txt");
const KEYWORD: &[(&str, PgType)] =
    &[("word", Text), ("catcode", PgType::QChar), ("barelabel", Bool), ("catdesc", Text), ("baredesc", Text)];

const UNITS: [&str; 6] = ["bytes", "kb", "mb", "gb", "tb", "pb"];

pub(super) fn register(r: &mut Registry) {
    r.set("pg_get_keywords", &[], Ret::Columns(KEYWORD), |_, _| {
        let fields = fields_of(KEYWORD);
        Ok(Box::new(KEYWORDS.lines().map(move |word| Datum::record(fields.clone(), keyword(word)))))
    });
    for args in [&[Text][..], &[Text, Bool]] {
        r.strict("parse_ident", args, TextArray, |_, a| {
            let parts =
                name_parts(text(&a[0])).filter(|(_, rest)| rest.is_empty() || a.get(1) == Some(&Datum::Bool(false)));
            let (parts, _) = parts.ok_or_else(|| invalid("string is not a valid identifier", &a[0]))?;
            Ok(Datum::array(Text, parts))
        });
    }
    r.strict("pg_size_bytes", &[Text], Int8, |_, a| {
        let size = text(&a[0]).trim_ascii().to_ascii_lowercase();
        let unit = UNITS.iter().enumerate().find_map(|(power, unit)| Some((power, size.strip_suffix(unit)?)));
        let (power, number) = unit.unwrap_or((0, &size));
        let number = match number.parse::<Numeric>() {
            Ok(number) if number.is_finite() => number,
            Err(error) if error.code == code::NUMERIC_VALUE_OUT_OF_RANGE => return Err(error),
            _ => return Err(invalid("invalid size", &a[0])),
        };
        let bytes = number.multiply(&(1_i64 << (10 * power)).into())?.to_i64();
        bytes.map(Datum::Int8).ok_or_else(|| SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, "bigint out of range"))
    });
}

fn keyword(word: &str) -> Vec<Datum> {
    let (letter, meaning) = match category(word) {
        Category::Unreserved => ("U", "unreserved"),
        Category::ColumnName => ("C", "unreserved (cannot be function or type name)"),
        Category::TypeOrFunctionName => ("T", "reserved (can be function or type name)"),
        Category::Reserved => ("R", "reserved"),
    };
    let as_label = if is_bare_label(word) { "can be bare label" } else { "requires AS" };
    vec![word.into(), letter.into(), Datum::Bool(is_bare_label(word)), meaning.into(), as_label.into()]
}

fn invalid(what: &str, given: &Datum) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, format!("{what}: \"{}\"", text(given)))
}

/// The parts of the name that a text begins with, and what follows it.
fn name_parts(mut rest: &str) -> Option<(Vec<Datum>, &str)> {
    let (mut parts, is_letter) = (Vec::new(), |c: char| c.is_ascii_alphabetic() || c == '_' || !c.is_ascii());
    loop {
        rest = rest.trim_ascii_start();
        if !rest.starts_with(|c| is_letter(c) || c == '"') {
            return None;
        }

        checkpoint::step();
        let part;
        (part, rest) = sql_types::identifiers::leading_name(rest, |c| is_letter(c) || c.is_ascii_digit() || c == '$')?;
        parts.push(Datum::Text(Some(part).filter(|part| !part.is_empty())?));
        match rest.trim_ascii_start().strip_prefix('.') {
            Some(more) => rest = more,
            None => return Some((parts, rest.trim_ascii_start())),
        }
    }
}
