//! The patterns of dates and times, and a template as a list of them.

use sql_error::checkpoint;

use super::{take_literal, take_word};

pub const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
pub const WEEKDAYS: [&str; 7] = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];
/// The Julian day of 1970-01-01.
pub const JULIAN_EPOCH: i64 = 2_440_588;

/// The patterns, longer ones before their beginnings.
const PATTERNS: [&str; 54] = [
    "A.D.", "A.M.", "AD", "AM", "B.C.", "BC", "CC", "DAY", "DDD", "DD", "DY", "D", "FF1", "FF2", "FF3", "FF4", "FF5",
    "FF6", "FX", "HH24", "HH12", "HH", "IDDD", "ID", "IW", "IYYY", "IYY", "IY", "I", "J", "MI", "MM", "MONTH", "MON",
    "MS", "OF", "P.M.", "PM", "Q", "RM", "SSSSS", "SSSS", "SS", "TZH", "TZM", "TZ", "US", "WW", "W", "Y,YYY", "YYYY",
    "YYY", "YY", "Y",
];

/// A part of a template.
pub enum Item<'a> {
    Field(Field<'a>),
    /// A blank or a mark of punctuation.
    Separator(char),
    /// Any other character, or one in quotes.
    Literal(char),
}

/// A pattern with its modifiers.
pub struct Field<'a> {
    /// In upper case.
    pub pattern: &'static str,
    pub written: &'a str,
    /// `FM`: neither zeros nor blanks pad it.
    pub is_compact: bool,
    /// `TM`: no blanks pad a name.
    pub is_translated: bool,
    /// `TH` or `th`.
    pub ordinal: Option<&'a str>,
}

pub fn is_separator(c: char) -> bool {
    c.is_ascii_punctuation() || c.is_ascii_whitespace()
}

pub fn parse(mut template: &str) -> Vec<Item<'_>> {
    let (mut items, rest) = (Vec::new(), &mut template);
    while !rest.is_empty() {
        checkpoint::step();
        let is_compact = take_word(rest, "FM").is_some();
        let is_translated = !is_compact && take_word(rest, "TM").is_some();
        if let Some((pattern, written)) = take_pattern(rest) {
            let ordinal = take_word(rest, "TH");
            // PostgreSQL takes the suffix for spelling a number out, and does nothing about it.
            *rest = rest.strip_prefix("SP").filter(|_| ordinal.is_none()).unwrap_or(rest);
            items.push(Item::Field(Field { pattern, written, is_compact, is_translated, ordinal }));
        } else {
            let (text, is_quoted) = take_literal(rest);
            items.extend(
                text.chars().map(|c| if !is_quoted && is_separator(c) { Item::Separator(c) } else { Item::Literal(c) }),
            );
        }
    }
    items
}

fn take_pattern<'a>(template: &mut &'a str) -> Option<(&'static str, &'a str)> {
    for (written, pattern) in [("Day", "DAY"), ("Dy", "DY"), ("Month", "MONTH"), ("Mon", "MON")] {
        if let Some(rest) = template.strip_prefix(written) {
            *template = rest;
            return Some((pattern, written));
        }
    }
    let initial = template.bytes().next().filter(u8::is_ascii_alphabetic)?.to_ascii_uppercase();
    let mut candidates = PATTERNS.iter().copied().filter(|pattern| pattern.as_bytes()[0] == initial);
    candidates.find_map(|pattern| Some((pattern, take_word(template, pattern)?)))
}
