//! A row's columns as they are stored, for decoders that know their types and process many rows.

use sql_error::SqlError;

use super::{BYTES, NULL, RowCodec, VARINT, corrupt, skip, take_varint, unzigzag};

/// A stored value, without regard to its column's type.
#[derive(Clone, Copy, Debug)]
pub enum RawValue<'a> {
    /// NULL.
    Null,
    /// An integer, a date or a time.
    Integer(i64),
    /// A value of variable length. Text is neither validated nor padded.
    Bytes(&'a [u8]),
    /// A value of another kind.
    Other,
}

impl RowCodec {
    /// Gives those of its columns that a row has, each with its place.
    ///
    /// # Errors
    /// XX001 if the bytes are not a row.
    #[inline]
    pub fn read_raw<'a>(&self, mut input: &'a [u8], mut give: impl FnMut(usize, RawValue<'a>)) -> Result<(), SqlError> {
        let mut wanted = &self.columns[..];
        let mut id = 0_u64;
        while !input.is_empty() && !wanted.is_empty() {
            let header = take_short_varint(&mut input)?;
            id = id.saturating_add(header >> 3);
            let value = match header & 7 {
                VARINT => RawValue::Integer(unzigzag(take_varint(&mut input)?)),
                BYTES => {
                    let length = take_short_varint(&mut input)? as usize;
                    RawValue::Bytes(input.split_off(..length).ok_or_else(corrupt)?)
                }
                NULL => RawValue::Null,
                kind => skip(&mut input, kind).map(|()| RawValue::Other)?,
            };

            while let [(column, place), rest @ ..] = wanted
                && u64::from(column.id) <= id
            {
                if u64::from(column.id) == id {
                    give(*place, value);
                }
                wanted = rest;
            }
        }
        Ok(())
    }
}

#[inline]
fn take_short_varint(input: &mut &[u8]) -> Result<u64, SqlError> {
    let [byte @ 0..0x80, rest @ ..] = *input else { return take_varint(input) };
    *input = rest;
    Ok(u64::from(*byte))
}
