//! Splits UTF-8 text into CSV records.
//!
//! The `csv` crate does not fit here: it cannot tell `""` from an empty field, which is NULL, and it accepts an unclosed
//! quote, which would turn the rest of the file into one value.

use std::io::{self, BufRead};

use anyhow::{Context, Result, bail, ensure};

/// Bounds the memory of a record. It is twice the server's largest row, as hexadecimal `bytea` needs.
const RECORD_BYTES_MAX: u64 = 96 << 20;
const FIELDS_MAX: usize = 1 << 16;
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

#[derive(Default)]
pub(super) struct Field {
    pub text: String,
    pub is_quoted: bool,
    /// Whether a space came first, also before a quote.
    pub is_indented: bool,
}

impl Field {
    pub fn is_blank(&self) -> bool {
        !self.is_quoted && self.text.trim().is_empty()
    }
}

/// Lines may end in LF, CRLF or CR.
#[derive(Clone)]
pub(super) struct Records<R> {
    input: R,
    pub delimiter: u8,
    /// The number of the next line, from 1.
    pub line: u64,
    /// The bytes read so far.
    pub offset: u64,
    record_offset: u64,
}

impl<R: BufRead> Records<R> {
    pub fn new(mut input: R, delimiter: u8) -> io::Result<Self> {
        if input.fill_buf()?.starts_with(BYTE_ORDER_MARK) {
            input.consume(BYTE_ORDER_MARK.len());
        }
        Ok(Records { input, delimiter, line: 1, offset: 0, record_offset: 0 })
    }

    /// Reads a line without regard to quotes; `None` at the end.
    pub fn next_line(&mut self) -> Result<Option<Vec<u8>>> {
        let mut text = Vec::new();
        self.record_offset = self.offset;
        let end = self.read_until([b'\n'; 2], &mut text)?;
        if end == Some(b'\r') {
            self.skip(b'\n')?;
        }
        Ok((end.is_some() || !text.is_empty()).then_some(text))
    }

    /// Reads a record; `None` at the end.
    pub fn next_record(&mut self) -> Result<Option<Vec<Field>>> {
        if self.input.fill_buf()?.is_empty() {
            return Ok(None);
        }

        self.record_offset = self.offset;
        let mut fields = Vec::new();
        loop {
            let line = self.line;
            let (field, end) = self.field().with_context(|| format!("line {line}"))?;
            fields.push(field);
            ensure!(fields.len() <= FIELDS_MAX, "line {line}: there are more than {FIELDS_MAX} fields");
            if end == Some(b'\r') {
                self.skip(b'\n')?;
            }
            if end != Some(self.delimiter) {
                return Ok(Some(fields));
            }
        }
    }

    /// Reads a field, and the byte that ends it.
    fn field(&mut self) -> Result<(Field, Option<u8>)> {
        let mut text = Vec::new();
        let mut end = self.read_until([self.delimiter, b'"'], &mut text)?;
        let is_indented = text.starts_with(b" ");
        let is_quoted = end == Some(b'"') && text.trim_ascii().is_empty();

        if is_quoted {
            text = self.quoted()?;
            let mut rest = Vec::new();
            end = self.read_until([self.delimiter; 2], &mut rest)?;
            ensure!(rest.trim_ascii().is_empty(), "text follows a closing quote; write a quote inside quotes as \"\"");
        } else if end == Some(b'"') {
            text.push(b'"');
            end = self.read_until([self.delimiter; 2], &mut text)?;
        }

        let text = String::from_utf8(text).ok().context("the text is not valid UTF-8; check --encoding")?;
        Ok((Field { text, is_quoted, is_indented }, end))
    }

    /// Reads from after an opening quote through the closing one.
    fn quoted(&mut self) -> Result<Vec<u8>> {
        let mut text = Vec::new();
        loop {
            match self.read_until([b'"'; 2], &mut text)? {
                None => bail!("a quote is never closed; the file may be incomplete"),
                Some(b'"') if !self.skip(b'"')? => return Ok(text),
                Some(b'\r') if self.skip(b'\n')? => text.extend_from_slice(b"\r\n"),
                Some(byte) => text.push(byte),
            }
        }
    }

    /// Appends the bytes before the next stop, CR or LF. Consumes and returns that byte, unless the input ends.
    fn read_until(&mut self, stops: [u8; 2], text: &mut Vec<u8>) -> Result<Option<u8>> {
        loop {
            let bytes = self.input.fill_buf()?;
            let found =
                bytes.iter().position(|&byte| byte == stops[0] || byte == stops[1] || matches!(byte, b'\r' | b'\n'));
            let end = found.map(|at| bytes[at]);
            let length = found.map_or(bytes.len(), |at| at + 1);
            text.extend_from_slice(&bytes[..found.unwrap_or(length)]);

            self.input.consume(length);
            self.offset += length as u64;
            self.line += u64::from(matches!(end, Some(b'\r' | b'\n')));
            ensure!(
                self.offset - self.record_offset <= RECORD_BYTES_MAX,
                "the row is longer than {} MiB; a closing quote may be missing",
                RECORD_BYTES_MAX >> 20
            );
            if end.is_some() || length == 0 {
                return Ok(end);
            }
        }
    }

    /// Consumes the next byte if it is this one.
    fn skip(&mut self, byte: u8) -> io::Result<bool> {
        let is_next = self.input.fill_buf()?.first() == Some(&byte);
        self.input.consume(usize::from(is_next));
        self.offset += u64::from(is_next);
        Ok(is_next)
    }
}
