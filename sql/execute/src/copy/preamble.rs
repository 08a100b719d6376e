//! The first bytes of text or CSV input: skips a UTF-8 byte order mark, and rejects UTF-16 and UTF-32 by name.

use bytes::Bytes;
use sql_error::SqlError;

const UTF8_MARK: &[u8] = "\u{feff}".as_bytes();
/// Enough to tell UTF-16 from UTF-32.
const EXAMINED_BYTES: usize = 4;

/// Buffers the start of the input, which may span messages, until it can be examined.
pub(super) struct Preamble {
    /// In a single-byte encoding, the bytes of a byte order mark are ordinary characters.
    expects_utf8: bool,
    /// `None` once the start has been examined.
    buffered: Option<Vec<u8>>,
}

impl Preamble {
    pub fn new(expects_utf8: bool) -> Self {
        Preamble { expects_utf8, buffered: Some(Vec::new()) }
    }

    /// Takes a chunk, and returns the bytes that are ready to be parsed, in two parts.
    pub fn push(&mut self, mut data: Bytes) -> Result<[Bytes; 2], SqlError> {
        let Some(buffered) = &mut self.buffered else { return Ok([Bytes::new(), data]) };
        let wanted = data.len().min(EXAMINED_BYTES - buffered.len());
        buffered.extend_from_slice(&data.split_to(wanted));

        let start = if buffered.len() == EXAMINED_BYTES { self.finish()? } else { Bytes::new() };
        Ok([start, data])
    }

    /// Examines and returns the buffered bytes, if there are any.
    ///
    /// # Errors
    /// 22021 for UTF-16 and UTF-32.
    pub fn finish(&mut self) -> Result<Bytes, SqlError> {
        let start = Bytes::from(self.buffered.take().unwrap_or_default());
        if let Some(name) = wide_encoding(&start).filter(|_| self.expects_utf8 || start.contains(&0)) {
            let message = format!("COPY data appears to be encoded in {name}, which is not supported");
            return Err(SqlError::new("22021", message)
                .hint(format!("Convert the file to UTF-8, for example with iconv -f {name} -t UTF-8.")));
        }

        let has_mark = self.expects_utf8 && start.starts_with(UTF8_MARK);
        Ok(if has_mark { start.slice(UTF8_MARK.len()..) } else { start })
    }
}

/// Recognizes an encoding by its byte order mark, or by the zero bytes that pad Latin characters.
fn wide_encoding(start: &[u8]) -> Option<&'static str> {
    match start {
        [0xff, 0xfe, 0, 0] | [1..=0xff, 0, 0, 0] => Some("UTF-32LE"),
        [0, 0, 0xfe, 0xff] | [0, 0, 0, 1..=0xff] => Some("UTF-32BE"),
        [0xff, 0xfe, ..] | [1..=0xff, 0, _, 0] => Some("UTF-16LE"),
        [0xfe, 0xff, ..] | [0, 1..=0xff, 0, _] => Some("UTF-16BE"),
        _ => None,
    }
}
