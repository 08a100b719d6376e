//! Rows that refer to values which are stored elsewhere.
//!
//! ```text
//!   0x04 length (column ID · bytes · digest)…   the other columns…
//! ```
//!
//! The references are encoded as a column with the ID 0, which no table has. A value is *missing* while its column is absent
//! from the row, and decoding that column fails. [`with_values`] puts values back and leaves their references in place.

use sql_error::SqlError;

use super::{BYTES, corrupt, put_varint, skip, take, take_varint};

/// The header of column 0.
const MARKER: u8 = BYTES as u8;

/// The size of a [`Reference::digest`].
pub const DIGEST_BYTES: usize = 16;

/// Stands for one value of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reference {
    /// The value's column.
    pub column_id: u32,
    /// The size of the encoded value.
    pub bytes: usize,
    /// A collision-resistant hash of the encoded value.
    pub digest: [u8; DIGEST_BYTES],
}

/// Whether a stored row has any references.
#[inline]
pub fn has_references(row: &[u8]) -> bool {
    row.first() == Some(&MARKER)
}

/// A row's references, by ascending column ID.
///
/// # Errors
/// XX001 if the bytes are not a row, as for all functions of this module.
pub fn references(row: &[u8]) -> Result<Vec<Reference>, SqlError> {
    let Some(mut input) = row.strip_prefix(&[MARKER]) else { return Ok(Vec::new()) };
    let mut list = take_bytes(&mut input)?;

    let mut references = Vec::new();
    while !list.is_empty() {
        let column_id = u32::try_from(take_varint(&mut list)?).map_err(|_| corrupt())?;
        let bytes = usize::try_from(take_varint(&mut list)?).map_err(|_| corrupt())?;
        let digest = take(&mut list, DIGEST_BYTES)?.try_into().map_err(|_| corrupt())?;
        references.push(Reference { column_id, bytes, digest });
    }
    Ok(references)
}

/// The references to the wanted columns whose values the row does not contain.
pub fn missing_values(row: &[u8], is_wanted: impl Fn(u32) -> bool) -> Result<Vec<Reference>, SqlError> {
    let mut missing = references(row)?;
    missing.retain(|reference| is_wanted(reference.column_id));
    if !missing.is_empty() {
        let present = columns(row)?;
        missing.retain(|reference| present.iter().all(|column| column.id != reference.column_id));
    }
    Ok(missing)
}

/// The size of a row together with its missing values.
pub fn whole_bytes(row: &[u8]) -> Result<usize, SqlError> {
    Ok(row.len() + missing_values(row, |_| true)?.iter().map(|value| value.bytes).sum::<usize>())
}

/// A row's encoded values of variable length, with their column IDs.
pub fn variable_length_values(row: &[u8]) -> Result<Vec<(u32, &[u8])>, SqlError> {
    let variable = columns(row)?.into_iter().filter(|column| column.kind == BYTES && column.id != 0);
    variable.map(|Column { id, mut payload, .. }| Ok((id, take_bytes(&mut payload)?))).collect()
}

/// Replaces columns of a row by references. REQUIRES: it has none, and they are sorted by column ID.
pub fn with_references(row: &[u8], references: &[Reference]) -> Result<Vec<u8>, SqlError> {
    let mut list = Vec::new();
    for Reference { column_id, bytes, digest } in references {
        put_varint(&mut list, u64::from(*column_id));
        put_varint(&mut list, *bytes as u64);
        list.extend_from_slice(digest);
    }

    let mut kept = columns(row)?;
    kept.retain(|column| references.iter().all(|reference| reference.column_id != column.id));
    Ok(encode(&kept, if references.is_empty() { Vec::new() } else { vec![(0, &list[..])] }))
}

/// Adds missing values to a row. REQUIRES: they are sorted by column ID.
pub fn with_values(row: &[u8], values: Vec<(u32, &[u8])>) -> Result<Vec<u8>, SqlError> {
    Ok(encode(&columns(row)?, values))
}

/// Fails if a column is absent from a row because its value is missing, and not because the row is older than the column.
#[cold]
pub(super) fn check_not_missing(row: &[u8], column_id: u32) -> Result<(), SqlError> {
    if references(row)?.iter().any(|reference| reference.column_id == column_id) {
        return Err(SqlError::internal(format!("the out-of-line value of column {column_id} was not loaded")));
    }
    Ok(())
}

struct Column<'a> {
    id: u32,
    kind: u64,
    payload: &'a [u8],
}

fn columns(mut input: &[u8]) -> Result<Vec<Column<'_>>, SqlError> {
    let mut columns = Vec::new();
    let mut id = 0_u32;
    while !input.is_empty() {
        let header = take_varint(&mut input)?;
        id = u32::try_from(u64::from(id) + (header >> 3)).map_err(|_| corrupt())?;

        let start = input;
        skip(&mut input, header & 7)?;
        columns.push(Column { id, kind: header & 7, payload: &start[..start.len() - input.len()] });
    }
    Ok(columns)
}

/// Merges encoded columns with further values of variable length.
fn encode(columns: &[Column<'_>], values: Vec<(u32, &[u8])>) -> Vec<u8> {
    const OVERHEAD_BYTES: usize = 16;
    let sizes = columns.iter().map(|column| column.payload.len()).chain(values.iter().map(|(_, value)| value.len()));
    let mut out = Vec::with_capacity(sizes.map(|bytes| bytes + OVERHEAD_BYTES).sum());

    let mut previous = 0;
    let mut put_header = |out: &mut Vec<u8>, id: u32, kind: u64| {
        put_varint(out, u64::from(id - previous) << 3 | kind);
        previous = id;
    };
    let mut values = values.into_iter().peekable();
    for column in columns.iter().map(Some).chain([None]) {
        while let Some((id, value)) = values.next_if(|(id, _)| column.is_none_or(|column| *id < column.id)) {
            put_header(&mut out, id, BYTES);
            put_varint(&mut out, value.len() as u64);
            out.extend_from_slice(value);
        }
        if let Some(Column { id, kind, payload }) = column {
            put_header(&mut out, *id, *kind);
            out.extend_from_slice(payload);
        }
    }
    out
}

fn take_bytes<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], SqlError> {
    let length = usize::try_from(take_varint(input)?).map_err(|_| corrupt())?;
    take(input, length)
}
