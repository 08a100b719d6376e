//! Encodes entries as frames, and decodes them from a stream of chunks.

use bytes::{Buf, BytesMut};
use prost::encoding::{decode_varint, encode_varint};
use sql_error::SqlError;

use crate::entry::Entry;
use crate::unreadable;

/// The longest encoding of a frame's offset and length.
const HEADER_BYTES_MAX: usize = 20;

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Frame {
    #[prost(oneof = "Entry", tags = "1, 2, 3")]
    pub entry: Option<Entry>,
}

pub(crate) fn encode(offset: u64, entry: &Entry) -> Vec<u8> {
    let length = entry.encoded_len();
    let mut frame = Vec::with_capacity(HEADER_BYTES_MAX + length);
    encode_varint(offset, &mut frame);
    encode_varint(length as u64, &mut frame);
    entry.encode(&mut frame);
    frame
}

/// The part of a stream that has been fetched, but not yet decoded.
#[derive(Default)]
pub struct Frames(BytesMut);

impl Frames {
    /// Adds the next chunk.
    pub fn push(&mut self, chunk: &[u8]) {
        self.0.extend_from_slice(chunk);
    }

    /// Whether nothing is left.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The offset of the next entry, if all of it has been fetched.
    pub fn next_offset(&self) -> Option<u64> {
        self.header().map(|(offset, ..)| offset)
    }

    /// Decodes the next entry.
    ///
    /// # Errors
    /// XX001 if it is malformed or incomplete.
    pub fn take(&mut self) -> Result<Entry, SqlError> {
        let (_, header_bytes, length) = self.header().ok_or_else(|| unreadable("it ends inside an entry"))?;
        self.0.advance(header_bytes);
        let frame = <Frame as prost::Message>::decode(self.0.split_to(length).freeze()).map_err(unreadable)?;
        frame.entry.ok_or_else(|| unreadable("an entry is of an unknown kind"))
    }

    /// The offset of a complete frame, and the lengths of its header and its entry.
    fn header(&self) -> Option<(u64, usize, usize)> {
        let mut rest = &self.0[..];
        let (offset, length) = (decode_varint(&mut rest).ok()?, decode_varint(&mut rest).ok()?);
        (length <= rest.len() as u64).then(|| (offset, self.0.len() - rest.len(), length as usize))
    }
}
