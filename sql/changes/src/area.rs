//! The keys of the records that one node writes for one database and region.

use bytes::Bytes;
use kv_types::{encoding, keys};
use sql_catalog::change_records_prefix;

const HEADS: u8 = b'h';
const CHUNKS: u8 = b'i';

/// The prefix of those keys.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Area(Bytes);

/// What a key in an area holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AreaPart {
    /// A head.
    Heads,
    /// A chunk.
    Chunks,
}

impl Area {
    pub(crate) fn new(database: u32, region: &str, node: u64) -> Area {
        let mut prefix = change_records_prefix(database, Some(region));
        encoding::put_u64(&mut prefix, node);
        Area(prefix.into())
    }

    /// The area and the part of it that a key lies in.
    pub fn of(key: &[u8]) -> Option<(Area, AreaPart)> {
        let (_, _, mut rest) = keys::decode_index_prefix(key)?;
        encoding::take_bytes_raw(&mut rest).ok()?;
        encoding::take_u64(&mut rest).ok()?;

        let part = match *rest.first()? {
            HEADS => AreaPart::Heads,
            CHUNKS => AreaPart::Chunks,
            _ => return None,
        };
        Some((Area(Bytes::copy_from_slice(&key[..key.len() - rest.len()])), part))
    }

    /// The OID of its database.
    pub fn database(&self) -> Option<u32> {
        keys::decode_index_prefix(&self.0)?.1.try_into().ok()
    }

    /// The first key after its heads.
    pub fn heads_end(&self) -> Bytes {
        [&self.0[..], &[CHUNKS]].concat().into()
    }

    /// The first key after all of it.
    pub fn end(&self) -> Bytes {
        keys::prefix_end(&self.0)
    }

    /// The key of a lane, or of a prepared transaction's head.
    pub(crate) fn head_key(&self, name: &[u8]) -> Bytes {
        [&self.0[..], &[HEADS], name].concat().into()
    }

    pub(crate) fn chunk_key(&self, record: &[u8], number: u32) -> Bytes {
        [&self.0[..], &[CHUNKS], record, &number.to_be_bytes()].concat().into()
    }
}
