//! Bytes cut into lines and fields.
//!
//! The first line end decides whether lines end in CR, or in LF with or without a CR before it. Any other line break must be quoted
//! or escaped.

use memchr::{memchr2, memchr3};
use sql_error::{SqlError, checkpoint, code};

use super::options::{CopyFormat, CopyOptions};

/// A field of text or CSV.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Field {
    Null,
    /// The string of the option DEFAULT.
    Default,
    Text(String),
}

impl Field {
    pub fn text(&self) -> Option<&str> {
        if let Field::Text(text) = self { Some(text) } else { None }
    }
}

/// A buffer that is larger than this does not outlive what is in it.
const KEPT_CAPACITY_BYTES: usize = 64 << 10;

/// Cuts data that comes in chunks into rows of fields. What is not a whole row yet is kept.
pub(super) struct Cutter {
    options: CopyOptions,
    kept: Vec<u8>,
    /// Where the line in hand begins in `kept`.
    start: usize,
    /// How far `kept` was looked through, and whether inside quotes there (CSV).
    seen: usize,
    quoted: bool,
    /// Whether lines end in a bare CR; `None` until the first line ends.
    ends_in_return: Option<bool>,
    header_due: bool,
    /// What a header must say that has to match.
    names: Vec<String>,
    /// The end-of-data marker was met: whatever follows is ignored.
    ended: bool,
    /// A line had the marker after its data. More data is an error; PostgreSQL 15 would silently drop it.
    must_end: bool,
}

impl Cutter {
    pub fn new(options: CopyOptions, names: Vec<String>) -> Self {
        let header_due = options.header;
        Cutter {
            options,
            kept: Vec::new(),
            start: 0,
            seen: 0,
            quoted: false,
            ends_in_return: None,
            header_due,
            names,
            ended: false,
            must_end: false,
        }
    }

    /// Takes a chunk.
    pub fn push(&mut self, data: &[u8]) {
        if self.ended {
            return;
        }
        self.kept.drain(..self.start);
        self.seen -= self.start;
        self.start = 0;
        self.kept.extend_from_slice(data);
    }

    /// Bytes that are kept.
    pub fn kept_bytes(&self) -> usize {
        self.kept.capacity()
    }

    /// Whether the current line is the header.
    pub fn is_at_header(&self) -> bool {
        self.header_due
    }

    /// The next row that is complete.
    pub fn next_row(&mut self) -> Result<Option<Vec<Field>>, SqlError> {
        while !self.ended {
            let Some(end) = self.line_end(false)? else { break };
            let start = std::mem::replace(&mut self.start, self.seen);
            if let Some(row) = self.line(start, end)? {
                return Ok(Some(row));
            }
        }
        if self.kept.len() == self.start && self.kept.capacity() > KEPT_CAPACITY_BYTES {
            (self.kept, self.start, self.seen) = (Vec::new(), 0, 0);
        }
        Ok(None)
    }

    /// The data is over: the last line may lack its end.
    pub fn finish(&mut self) -> Result<Option<Vec<Field>>, SqlError> {
        if self.ended || self.start == self.kept.len() {
            return Ok(None);
        }
        let end = self.line_end(true)?.unwrap_or(self.kept.len());
        if self.quoted {
            return Err(malformed("unterminated CSV quoted field"));
        }
        self.line(self.start, end)
    }

    /// Finds the next line end at or after `seen`, and moves `seen` past it. `is_final`: no more data follows.
    fn line_end(&mut self, is_final: bool) -> Result<Option<usize>, SqlError> {
        let CopyOptions { format, quote, escape, .. } = self.options;
        let csv = format == CopyFormat::Csv;
        loop {
            let rest = &self.kept[self.seen..];
            let found = match self.quoted {
                true => memchr2(quote, escape, rest),
                false => memchr3(b'\n', b'\r', if csv { quote } else { b'\\' }, rest),
            };
            let Some(at) = found.map(|skipped| self.seen + skipped) else {
                self.seen = self.kept.len();
                return Ok(None);
            };

            let next = self.kept.get(at + 1).copied();
            self.seen = at + 1;
            match self.kept[at] {
                // A doubled quote closes and opens in turn, which comes to the same.
                byte if csv && byte == quote => self.quoted = !self.quoted,
                b'\n' if !self.quoted => return self.check_line_end(false).map(|()| Some(at)),
                // The meaning of a CR or an escape depends on the next byte, which comes with the next chunk.
                _ if next.is_none() && !is_final => {
                    self.seen = at;
                    return Ok(None);
                }
                b'\r' if !self.quoted => {
                    let is_bare = next != Some(b'\n');
                    self.seen += usize::from(!is_bare);
                    return if next.is_none() { Ok(Some(at)) } else { self.check_line_end(is_bare).map(|()| Some(at)) };
                }
                _ => self.seen += usize::from(next.is_some()),
            }
        }
    }

    /// Rejects a line end of another kind than the first one.
    fn check_line_end(&mut self, is_return: bool) -> Result<(), SqlError> {
        if *self.ends_in_return.get_or_insert(is_return) == is_return {
            return Ok(());
        }
        let (name, escaped) = if is_return { ("carriage return", "\\r") } else { ("newline", "\\n") };
        let (kind, remedy) = match self.options.format {
            CopyFormat::Csv => ("unquoted", "quoted CSV field".to_owned()),
            _ => ("literal", format!("\"{escaped}\"")),
        };
        Err(malformed(&format!("{kind} {name} found in data")).hint(format!("Use {remedy} to represent {name}.")))
    }

    /// A line of `kept`, unless it is a header or the end.
    fn line(&mut self, start: usize, end: usize) -> Result<Option<Vec<Field>>, SqlError> {
        let mut line = &self.kept[start..end];
        if line == b"\\." {
            self.ended = true;
            return Ok(None);
        }
        if self.must_end {
            return Err(malformed("data after end-of-copy marker"));
        }
        if self.options.format != CopyFormat::Csv && ends_in_marker(line) {
            line = &line[..line.len() - 2];
            self.must_end = true;
        }

        let fields = || if self.options.format == CopyFormat::Csv { self.csv(line) } else { self.text(line) };
        if !self.header_due {
            return fields().map(Some);
        }

        // A file that is not text must not pass for one long header.
        sql_types::utf8(line)?;
        if self.options.matches_header {
            self.check_header(&fields()?)?;
        }
        self.header_due = false;
        Ok(None)
    }

    fn check_header(&self, fields: &[Field]) -> Result<(), SqlError> {
        let (got, expected) = (fields.len(), self.names.len());
        if got != expected {
            return Err(malformed(&format!("wrong number of fields in header line: got {got}, expected {expected}")));
        }
        let mut pairs = (1..).zip(fields.iter().zip(&self.names));
        pairs.find(|(_, (field, name))| field.text() != Some(name.as_str())).map_or(
            Ok(()),
            |(number, (field, name))| {
                let got = field.text().map_or("null value".to_owned(), |field| format!("\"{field}\""));
                Err(malformed(&format!(
                    "column name mismatch in header line field {number}: got {got}, expected \"{name}\""
                )))
            },
        )
    }

    fn is_default(&self, raw: &[u8]) -> bool {
        !self.header_due && self.options.default.as_ref().is_some_and(|marker| marker.as_bytes() == raw)
    }

    fn text(&self, line: &[u8]) -> Result<Vec<Field>, SqlError> {
        let mut fields = Vec::new();
        let mut start = 0;
        let mut at = 0;
        loop {
            match line.get(at) {
                // A backslash keeps the next byte from ending the field.
                Some(b'\\') => at += 2,
                Some(byte) if *byte != self.options.delimiter => {
                    at += memchr2(b'\\', self.options.delimiter, &line[at..]).unwrap_or(line.len() - at);
                }
                end => {
                    let raw = &line[start..at.min(line.len())];
                    checkpoint::step();
                    fields.push(match raw {
                        _ if raw == self.options.null.as_bytes() => Field::Null,
                        _ if self.is_default(raw) => Field::Default,
                        _ => Field::Text(unescape(raw)?),
                    });
                    if end.is_none() {
                        return Ok(fields);
                    }
                    at += 1;
                    start = at;
                }
            }
        }
    }

    fn csv(&self, line: &[u8]) -> Result<Vec<Field>, SqlError> {
        let CopyOptions { delimiter, quote, escape, .. } = self.options;
        let mut fields = Vec::new();
        let (mut value, mut was_quoted, mut quoted) = (Vec::new(), false, false);
        let mut at = 0;
        loop {
            let plain = memchr3(delimiter, quote, escape, &line[at..]).unwrap_or(line.len() - at);
            value.extend_from_slice(&line[at..at + plain]);
            let byte = line.get(at + plain).copied();
            at += plain + 1;
            match byte {
                Some(byte)
                    if quoted
                        && byte == escape
                        && matches!(line.get(at), Some(next) if *next == quote || *next == escape) =>
                {
                    value.push(line[at]);
                    at += 1;
                }
                Some(byte) if byte == quote => {
                    quoted = !quoted;
                    was_quoted = true;
                }
                Some(byte) if quoted || byte != delimiter => value.push(byte),
                end => {
                    if quoted {
                        return Err(malformed("unterminated CSV quoted field"));
                    }
                    let forced = self.options.forced_on(fields.len());
                    let may_be_null = if was_quoted { forced.null } else { !forced.not_null };
                    let is_null = may_be_null && value == self.options.null.as_bytes();
                    let bytes = std::mem::take(&mut value);
                    checkpoint::step();
                    fields.push(match bytes {
                        _ if is_null => Field::Null,
                        _ if !was_quoted && self.is_default(&bytes) => Field::Default,
                        _ => Field::Text(utf8(bytes)?),
                    });
                    was_quoted = false;
                    if end.is_none() {
                        return Ok(fields);
                    }
                }
            }
        }
    }
}

/// Whether a text line ends in `\.` whose backslash is not itself escaped.
fn ends_in_marker(line: &[u8]) -> bool {
    line.strip_suffix(b".").is_some_and(|rest| rest.iter().rev().take_while(|byte| **byte == b'\\').count() % 2 == 1)
}

fn unescape(raw: &[u8]) -> Result<String, SqlError> {
    if !raw.contains(&b'\\') {
        return utf8(raw.to_vec());
    }
    let mut out = Vec::with_capacity(raw.len());
    let mut rest = raw;
    while let Some((byte, after)) = rest.split_first() {
        rest = after;
        if *byte != b'\\' {
            out.push(*byte);
            continue;
        }
        let Some((escaped, after)) = rest.split_first() else {
            out.push(b'\\');
            break;
        };
        rest = after;
        match escaped {
            b'.' => return Err(malformed("end-of-copy marker corrupt")),
            b'b' => out.push(0x08),
            b'f' => out.push(0x0c),
            b'n' => out.push(b'\n'),
            b'r' => out.push(b'\r'),
            b't' => out.push(b'\t'),
            b'v' => out.push(0x0b),
            b'0'..=b'7' => {
                let mut value = u32::from(escaped - b'0');
                for _ in 0..2 {
                    let Some((digit @ b'0'..=b'7', after)) = rest.split_first() else { break };
                    value = value * 8 + u32::from(digit - b'0');
                    rest = after;
                }
                out.push(value as u8);
            }
            b'x' if rest.first().is_some_and(u8::is_ascii_hexdigit) => {
                let mut value = 0u32;
                for _ in 0..2 {
                    let Some(digit) = rest.first().and_then(|digit| char::from(*digit).to_digit(16)) else { break };
                    value = value * 16 + digit;
                    rest = &rest[1..];
                }
                out.push(value as u8);
            }
            other => out.push(*other),
        }
    }
    utf8(out)
}

fn utf8(bytes: Vec<u8>) -> Result<String, SqlError> {
    sql_types::utf8(&bytes)?;
    String::from_utf8(bytes).map_err(SqlError::internal)
}

fn malformed(message: &str) -> SqlError {
    SqlError::new(code::BAD_COPY_FILE_FORMAT, message)
}
