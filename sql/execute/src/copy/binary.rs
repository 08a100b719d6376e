//! COPY's binary format. All numbers are signed, with the highest byte first.
//!
//! ```text
//!   signature  flags:32  length:32 extension     count:16 (length:32 value)… for each row; -1 for NULL     -1:16
//! ```

use bytes::Buf;
use sql_context::Column;
use sql_error::{SqlError, code};
use sql_types::{Datum, Encoding, encode_binary};

const SIGNATURE: &[u8] = b"PGCOPY\n\xff\r\n\0";

/// What stands before the rows: no flags, no extension.
pub(super) fn header() -> Vec<u8> {
    [SIGNATURE, &[0; 8]].concat()
}

/// What stands behind them.
pub(super) const TRAILER: &[u8] = &[0xff; 2];

/// Appends a row.
pub(super) fn put_row(
    row: &[Datum],
    columns: &[Column],
    encoding: Encoding,
    out: &mut Vec<u8>,
) -> Result<(), SqlError> {
    out.extend((columns.len() as i16).to_be_bytes());
    for (value, column) in row.iter().zip(columns) {
        out.extend((-1i32).to_be_bytes());
        if !value.is_null() {
            let start = out.len();
            encode_binary(value, column.ty, column.typmod, encoding, out)?;
            let length = (out.len() - start) as i32;
            out[start - 4..start].copy_from_slice(&length.to_be_bytes());
        }
    }
    Ok(())
}

/// The values of a row: `None` for NULL.
pub(super) type Tuple = Vec<Option<Vec<u8>>>;

/// Cuts data that comes in chunks into rows. What is not a whole row yet is kept.
#[derive(Default)]
pub(super) struct BinaryCutter {
    /// How many values a row has.
    columns: usize,
    kept: Vec<u8>,
    /// Where what is not read yet begins in `kept`.
    start: usize,
    has_header: bool,
    has_trailer: bool,
}

fn malformed(message: impl Into<String>) -> SqlError {
    SqlError::new(code::BAD_COPY_FILE_FORMAT, message.into())
}

impl BinaryCutter {
    pub fn new(columns: usize) -> Self {
        BinaryCutter { columns, ..BinaryCutter::default() }
    }

    /// Takes a chunk.
    pub fn push(&mut self, data: &[u8]) {
        self.kept.drain(..std::mem::take(&mut self.start));
        self.kept.extend_from_slice(data);
    }

    /// Bytes that are kept.
    pub fn kept_bytes(&self) -> usize {
        self.kept.capacity()
    }

    /// The next row that is complete.
    pub fn next_row(&mut self) -> Result<Option<Tuple>, SqlError> {
        if !self.has_header && !self.take_header()? {
            return Ok(None);
        }
        let mut rest = &self.kept[self.start..];
        match rest.try_get_i16() {
            _ if self.has_trailer && self.start < self.kept.len() => {
                return Err(malformed("received copy data after EOF marker"));
            }
            Err(_) => return Ok(None),
            Ok(-1) => {
                (self.start, self.has_trailer) = (self.start + TRAILER.len(), true);
                return self.next_row();
            }
            Ok(count) if usize::try_from(count) == Ok(self.columns) => {}
            Ok(count) => return Err(malformed(format!("row field count is {count}, expected {}", self.columns))),
        }
        let mut values = Vec::with_capacity(self.columns);
        while values.len() < self.columns {
            match rest.try_get_i32() {
                Ok(-1) => values.push(None),
                Ok(..0) => return Err(malformed("invalid field size")),
                Ok(length) if let Some(value) = rest.split_off(..length as usize) => values.push(Some(value)),
                _ => return Ok(None),
            }
        }
        self.start = self.kept.len() - rest.len();
        Ok(Some(values.into_iter().map(|value| value.map(<[u8]>::to_vec)).collect()))
    }

    /// No more data comes.
    pub fn finish(&self) -> Result<(), SqlError> {
        match self.has_header {
            false => Err(malformed("COPY file signature not recognized")),
            true if self.start < self.kept.len() => Err(malformed("unexpected EOF in COPY data")),
            true => Ok(()),
        }
    }

    /// Passes the header, if all of it is there.
    fn take_header(&mut self) -> Result<bool, SqlError> {
        let Some((signature, mut rest)) = self.kept.split_at_checked(SIGNATURE.len()) else { return Ok(false) };
        match (rest.try_get_u32(), rest.try_get_i32()) {
            _ if signature != SIGNATURE => return Err(malformed("COPY file signature not recognized")),
            (Ok(0x1_0000..), _) => return Err(malformed("unrecognized critical flags in COPY file header")),
            (_, Ok(..0)) => return Err(malformed("invalid COPY file header (missing length)")),
            (_, Ok(length)) if let Some(rows) = rest.get(length as usize..) => {
                (self.start, self.has_header) = (self.kept.len() - rows.len(), true);
            }
            _ => {}
        }
        Ok(self.has_header)
    }
}
