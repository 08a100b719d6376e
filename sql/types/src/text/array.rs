//! Arrays in text: `{1,2,NULL,"a b"}`, `[0:1][1:1]={{1},{2}}`; and the vectors of the catalogs: `1 2 3`.

use sql_error::{SqlError, checkpoint, code};

use super::{format_text, parse_text};
use crate::{ArrayValue, Datum, Dimension, PgType, TypeSettings};

/// Reads an array literal.
pub fn parse(text: &str, element: PgType, typmod: i32, settings: &TypeSettings) -> Result<Datum, SqlError> {
    let mut reader = Reader { text, rest: text, delimiter: delimiter(element), items: Vec::new() };
    let declared = reader.dimensions()?;
    if !reader.take('{') {
        return Err(reader.malformed(match declared.is_empty() {
            true => "Array value must start with \"{\" or dimension information.",
            false => "Array contents must start with \"{\".",
        }));
    }
    let lengths = reader.level(1)?;
    if !reader.rest.chars().all(is_blank) {
        return Err(reader.malformed("Junk after closing right brace."));
    }
    if !declared.is_empty() && !declared.iter().map(|dimension| &dimension.length).eq(&lengths) {
        return Err(reader.malformed("Specified array dimensions do not match array contents."));
    }
    let counted = || lengths.iter().map(|&length| Dimension { lower: 1, length }).collect();
    let dimensions = if declared.is_empty() { counted() } else { declared };
    let value =
        |item: Option<String>| item.map_or(Ok(Datum::Null), |item| parse_text(&item, element, typmod, settings));
    Datum::shaped_array(element, reader.items.into_iter().map(value).collect::<Result<_, _>>()?, &dimensions)
}

/// What stands between elements. A box has commas outside its parentheses.
fn delimiter(element: PgType) -> char {
    if element == PgType::Box { ';' } else { ',' }
}

fn is_blank(character: char) -> bool {
    character.is_ascii_whitespace() || character == '\x0b'
}

struct Reader<'a> {
    text: &'a str,
    rest: &'a str,
    delimiter: char,
    /// The texts of the elements so far; none for NULL.
    items: Vec<Option<String>>,
}

impl Reader<'_> {
    fn malformed(&self, detail: impl Into<String>) -> SqlError {
        SqlError::new(code::INVALID_TEXT_REPRESENTATION, format!("malformed array literal: \"{}\"", self.text))
            .detail(detail.into())
    }

    /// The error for what comes next.
    fn unexpected(&self) -> SqlError {
        match self.rest.chars().next() {
            None => self.malformed("Unexpected end of input."),
            Some(mark @ ('{' | '}' | ',' | '\\')) => self.malformed(format!("Unexpected \"{mark}\" character.")),
            Some(_) => self.malformed("Unexpected array element."),
        }
    }

    /// Moves past blanks, and past this character if it is the next.
    fn take(&mut self, wanted: char) -> bool {
        self.rest = self.rest.trim_start_matches(is_blank);
        self.rest.strip_prefix(wanted).map(|rest| self.rest = rest).is_some()
    }

    /// `[0:1][3]=`, if the literal begins so.
    fn dimensions(&mut self) -> Result<Vec<Dimension>, SqlError> {
        let mut dimensions = Vec::new();
        while self.take('[') {
            Dimension::check_count(dimensions.len() + 1)?;
            let first = self.bound("\"[\" must introduce explicitly-specified array dimensions.")?;
            let (lower, upper) =
                if self.take(':') { (first, self.bound("Missing array dimension value.")?) } else { (1, first) };
            if !self.take(']') {
                return Err(self.malformed("Missing \"]\" after array dimensions."));
            }
            if upper < lower {
                return Err(SqlError::new(code::ARRAY_SUBSCRIPT_ERROR, "upper bound cannot be less than lower bound"));
            }
            dimensions.push(Dimension::between(lower, upper)?);
        }
        if !dimensions.is_empty() && !self.take('=') {
            return Err(self.malformed("Missing \"=\" after array dimensions."));
        }
        Ok(dimensions)
    }

    fn bound(&mut self, missing: &str) -> Result<i32, SqlError> {
        let rest = self.rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == '-' || c == '+');
        let number = &self.rest[..self.rest.len() - rest.len()];
        self.rest = rest;
        number.parse().map_err(|_| self.malformed(missing))
    }

    /// Reads from behind an opening brace past its closing one. Gives the lengths of this dimension and of those within.
    fn level(&mut self, depth: usize) -> Result<Vec<i32>, SqlError> {
        Dimension::check_count(depth)?;
        if self.take('}') {
            return if depth == 1 { Ok(vec![0]) } else { Err(self.malformed("Unexpected \"}\" character.")) };
        }
        let (is_nested, mut lengths) = (self.rest.starts_with('{'), vec![0_i32]);
        loop {
            if !is_nested {
                self.item()?;
            } else if !self.take('{') {
                return Err(self.unexpected());
            } else if lengths[0] == 0 {
                lengths.append(&mut self.level(depth + 1)?);
            } else if self.level(depth + 1)? != lengths[1..] {
                return Err(self.malformed("Multidimensional arrays must have sub-arrays with matching dimensions."));
            }
            lengths[0] = lengths[0].saturating_add(1);
            if self.take('}') {
                return Ok(lengths);
            }
            if !self.take(self.delimiter) {
                return Err(self.unexpected());
            }
        }
    }

    /// Reads an element, up to what ends it.
    fn item(&mut self) -> Result<(), SqlError> {
        checkpoint::step();
        let is_quoted = self.take('"');
        // Blanks at the end count only within quotes, or behind a backslash.
        let (mut item, mut kept, mut has_escape) = (String::new(), 0, false);
        let mut characters = self.rest.chars();
        loop {
            self.rest = characters.as_str();
            match characters.next().ok_or_else(|| self.unexpected())? {
                '\\' => {
                    item.extend(characters.next());
                    (kept, has_escape) = (item.len(), true);
                }
                '"' if is_quoted => {
                    self.rest = characters.as_str();
                    break;
                }
                end if !is_quoted && kept > 0 && (end == self.delimiter || end == '}') => break,
                mark if !is_quoted && [self.delimiter, '}', '{', '"'].contains(&mark) => return Err(self.unexpected()),
                other => {
                    item.push(other);
                    if is_quoted || !is_blank(other) {
                        kept = item.len();
                    }
                }
            }
        }
        item.truncate(kept);
        self.items.push((is_quoted || has_escape || !item.eq_ignore_ascii_case("null")).then_some(item));
        Ok(())
    }
}

/// Appends an array's text: a vector's plain, otherwise a literal.
pub fn format(array: &ArrayValue, ty: PgType, typmod: i32, settings: &TypeSettings, out: &mut String) {
    let (element, mut item) = (ty.element().unwrap_or(array.element), String::new());
    let mut write = |value: &Datum, out: &mut String| {
        if value.is_null() {
            return out.push_str("NULL");
        }
        item.clear();
        format_text(value, element, typmod, settings, &mut item);
        push_item(&item, delimiter(element), out);
    };
    if ty.is_vector() {
        for (place, value) in array.values.iter().enumerate() {
            out.extend((place > 0).then_some(' '));
            write(value, out);
        }
        return;
    }
    if array.shape().iter().any(|dimension| dimension.lower != 1) {
        out.extend(array.shape().iter().map(Dimension::to_string));
        out.push('=');
    }
    format_level(&array.values, array.shape(), delimiter(element), &mut write, out);
}

fn format_level(
    values: &[Datum],
    shape: &[Dimension],
    delimiter: char,
    write: &mut impl FnMut(&Datum, &mut String),
    out: &mut String,
) {
    let stride = shape.first().map_or(1, |outermost| values.len() / outermost.length as usize);
    out.push('{');
    for (place, part) in values.chunks(stride).enumerate() {
        out.extend((place > 0).then_some(delimiter));
        if shape.len() > 1 { format_level(part, &shape[1..], delimiter, write, out) } else { write(&part[0], out) }
    }
    out.push('}');
}

fn push_item(item: &str, delimiter: char, out: &mut String) {
    checkpoint::allocate(item.len());
    let special = |c: char| matches!(c, '{' | '}' | '"' | '\\') || c == delimiter || is_blank(c);
    if !item.is_empty() && !item.eq_ignore_ascii_case("null") && !item.contains(special) {
        out.push_str(item);
        return;
    }
    out.push('"');
    for character in checkpoint::each(item.chars()) {
        if matches!(character, '"' | '\\') {
            out.push('\\');
        }
        out.push(character);
    }
    out.push('"');
}

/// Reads an int2vector or oidvector: elements between blanks.
pub fn parse_vector(text: &str, ty: PgType, settings: &TypeSettings) -> Result<Datum, SqlError> {
    let element = ty.element().unwrap_or(PgType::Int2);
    let values: Result<Vec<Datum>, SqlError> =
        text.split_ascii_whitespace().map(|item| parse_text(item, element, -1, settings)).collect();
    Ok(Datum::vector(element, values?))
}
