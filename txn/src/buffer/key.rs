//! A key that is mostly compared without following its pointer. Source: PostgreSQL's abbreviated keys.

use std::borrow::Borrow;

use bytes::Bytes;

/// Sorts as its bytes do.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AbbreviatedKey {
    /// The first bytes, padded with zeros.
    head: u128,
    pub bytes: Bytes,
}

impl From<Bytes> for AbbreviatedKey {
    fn from(bytes: Bytes) -> Self {
        let mut head = [0; size_of::<u128>()];
        let length = bytes.len().min(head.len());
        head[..length].copy_from_slice(&bytes[..length]);
        AbbreviatedKey { head: u128::from_be_bytes(head), bytes }
    }
}

impl Borrow<[u8]> for AbbreviatedKey {
    fn borrow(&self) -> &[u8] {
        &self.bytes
    }
}
