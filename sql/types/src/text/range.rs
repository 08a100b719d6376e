//! Ranges and multiranges in text: `[1,5)`, `("2024-01-01 00:00:00",)`, `empty`; `{[1,2),[4,5)}`.

use sql_error::{SqlError, checkpoint, code};

use super::{parse_text, to_text};
use crate::range::{span, union};
use crate::{Cut, Datum, PgType, RangeValue, Span, TypeSettings};

/// Reads a literal of a range type or a multirange type, whose bounds are of the subtype.
pub(super) fn parse(text: &str, ty: PgType, subtype: PgType, settings: &TypeSettings) -> Result<Datum, SqlError> {
    let mut reader = Reader { text, rest: text, ty, subtype, settings };
    let spans = if ty.is_multirange() { union(reader.multirange()?) } else { Vec::from_iter(reader.range()?) };
    reader.skip_blanks();
    match (reader.rest, ty.is_multirange()) {
        ("", _) => Ok(Datum::range(ty, spans)),
        (_, true) => Err(reader.malformed("Junk after closing right brace.")),
        (_, false) => Err(reader.malformed("Junk after right parenthesis or bracket.")),
    }
}

struct Reader<'a> {
    text: &'a str,
    rest: &'a str,
    ty: PgType,
    subtype: PgType,
    settings: &'a TypeSettings,
}

impl Reader<'_> {
    fn malformed(&self, detail: &str) -> SqlError {
        let kind = if self.ty.is_multirange() { "multirange" } else { "range" };
        SqlError::new(code::INVALID_TEXT_REPRESENTATION, format!("malformed {kind} literal: \"{}\"", self.text))
            .detail(detail)
    }

    fn skip_blanks(&mut self) {
        self.rest = self.rest.trim_start_matches(|c: char| c.is_ascii_whitespace() || c == '\x0b');
    }

    /// Moves past blanks, and past these characters, in either case, if they are the next.
    fn take(&mut self, wanted: &str) -> bool {
        self.skip_blanks();
        let found = self.rest.split_at_checked(wanted.len()).filter(|(next, _)| next.eq_ignore_ascii_case(wanted));
        found.map(|(_, rest)| self.rest = rest).is_some()
    }

    fn multirange(&mut self) -> Result<Vec<Span>, SqlError> {
        if !self.take("{") {
            return Err(self.malformed("Missing left brace."));
        }
        let (mut spans, mut is_first) = (Vec::new(), true);
        while !self.take("}") {
            if !std::mem::take(&mut is_first) && !self.take(",") {
                return Err(self.malformed("Expected comma or end of multirange."));
            }
            spans.extend(self.range()?);
        }
        Ok(spans)
    }

    fn range(&mut self) -> Result<Option<Span>, SqlError> {
        checkpoint::step();
        if self.take("empty") {
            return Ok(None);
        }
        let includes_lower = self.take("[");
        if !includes_lower && !self.take("(") {
            return Err(self.malformed("Missing left parenthesis or bracket."));
        }
        let (lower, ',') = self.bound()? else { return Err(self.malformed("Missing comma after lower bound.")) };
        let (upper, closing @ (']' | ')')) = self.bound()? else { return Err(self.malformed("Too many commas.")) };
        let value = |text: Option<String>| {
            text.map_or(Ok(Datum::Null), |text| parse_text(&text, self.subtype, -1, self.settings))
        };
        span(self.ty, Cut::lower(value(lower)?, includes_lower), Cut::upper(value(upper)?, closing == ']'))
    }

    /// The text of a bound, none if nothing is written; and the character that ends it.
    fn bound(&mut self) -> Result<(Option<String>, char), SqlError> {
        let (mut characters, mut bound, mut is_quoted) = (self.rest.chars(), None::<String>, false);
        loop {
            match characters.next().ok_or_else(|| self.malformed("Unexpected end of input."))? {
                end @ (',' | ')' | ']') if !is_quoted => {
                    self.rest = characters.as_str();
                    return Ok((bound, end));
                }
                '\\' => bound.get_or_insert_default().extend(characters.next()),
                '"' if is_quoted && characters.as_str().starts_with('"') => {
                    bound.get_or_insert_default().extend(characters.next());
                }
                '"' => (bound, is_quoted) = (bound.or(Some(String::new())), !is_quoted),
                other => bound.get_or_insert_default().push(other),
            }
        }
    }
}

/// Appends the text of a range or a multirange.
pub(super) fn format(range: &RangeValue, settings: &TypeSettings, out: &mut String) {
    let (subtype, is_multirange) = (range.ty.subtype().unwrap_or(PgType::Text), range.ty.is_multirange());
    let needs_quotes = |one: char| one.is_ascii_whitespace() || "\"\\()[],\x0b".contains(one);
    let bound = |cut: &Cut| match cut.value().map(|value| to_text(value, subtype, -1, settings)) {
        Some(text) if text.is_empty() || text.contains(needs_quotes) => {
            format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\"\""))
        }
        text => text.unwrap_or_default(),
    };
    out.extend(is_multirange.then_some('{'));
    for (place, span) in range.spans.iter().enumerate() {
        out.extend((place > 0).then_some(','));
        out.push(if span.includes_lower() { '[' } else { '(' });
        out.extend([&*bound(&span.lower), ",", &*bound(&span.upper)]);
        out.push(if span.includes_upper() { ']' } else { ')' });
    }
    if is_multirange {
        out.push('}');
    } else if range.spans.is_empty() {
        out.push_str("empty");
    }
}
