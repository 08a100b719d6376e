//! The rows of COPY FROM before their values are parsed, in any format.

use sql_context::interrupt::guarded;
use sql_error::SqlError;

use super::binary::{BinaryCutter, Tuple};
use super::fields::{Cutter, Field};

/// What cuts the data into rows.
pub(super) enum AnyCutter {
    Text(Cutter),
    Binary(BinaryCutter),
}

/// A row as it came.
pub(super) enum Fields {
    Text(Vec<Field>),
    Binary(Tuple),
}

impl AnyCutter {
    pub fn push(&mut self, data: &[u8]) {
        match self {
            AnyCutter::Text(cutter) => cutter.push(data),
            AnyCutter::Binary(cutter) => cutter.push(data),
        }
    }

    pub fn kept_bytes(&self) -> usize {
        match self {
            AnyCutter::Text(cutter) => cutter.kept_bytes(),
            AnyCutter::Binary(cutter) => cutter.kept_bytes(),
        }
    }

    pub fn next_row(&mut self) -> Result<Option<Fields>, SqlError> {
        Ok(match self {
            AnyCutter::Text(cutter) => guarded(|| cutter.next_row())?.map(Fields::Text),
            AnyCutter::Binary(cutter) => cutter.next_row()?.map(Fields::Binary),
        })
    }

    /// The last row, if it had no end of its own.
    pub fn finish(&mut self) -> Result<Option<Fields>, SqlError> {
        match self {
            AnyCutter::Text(cutter) => Ok(guarded(|| cutter.finish())?.map(Fields::Text)),
            AnyCutter::Binary(cutter) => cutter.finish().map(|()| None),
        }
    }
}

impl Fields {
    pub fn count(&self) -> usize {
        match self {
            Fields::Text(fields) => fields.len(),
            Fields::Binary(values) => values.len(),
        }
    }

    pub fn is_default(&self, place: usize) -> bool {
        matches!(self, Fields::Text(fields) if fields[place] == Field::Default)
    }

    pub fn text(&self, place: usize) -> Option<&str> {
        if let Fields::Text(fields) = self { fields[place].text() } else { None }
    }

    pub fn bytes(&self) -> usize {
        match self {
            Fields::Text(fields) => fields.iter().filter_map(Field::text).map(str::len).sum(),
            Fields::Binary(values) => values.iter().flatten().map(Vec::len).sum(),
        }
    }
}
