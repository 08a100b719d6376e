//! The export of a span's versions, for backups. Requires cluster version 5.

use bytes::Bytes;
use clock::Timestamp;
use prost::encoding::{decode_varint, encode_varint};

/// Makes a historical [`Scan`](super::Scan) return the versions in `(since, read timestamp]`, tombstones included.
/// The batch has no other request, and a limit in bytes.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Export {
    /// Exclusive. It must not be below the garbage collection threshold.
    #[prost(message, required, tag = "1")]
    pub since: Timestamp,
    /// Also return the value that each key had at `since`.
    #[prost(bool, tag = "2")]
    pub includes_base: bool,
    /// Return every version with its timestamp, instead of each key's newest version without one.
    #[prost(bool, tag = "3")]
    pub all_versions: bool,
    /// [`ExportPosition::newest`] of the scan's first key.
    #[prost(message, optional, tag = "4")]
    pub resume_at: Option<Timestamp>,
}

/// A point in an export, which is ordered by key and then from the newest version to the oldest.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ExportPosition {
    /// The next key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// If set, the key's intent and its versions above this timestamp come before the position.
    #[prost(message, optional, tag = "2")]
    pub newest: Option<Timestamp>,
}

/// One page of an export. It ends with its range at the latest, and may be empty.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Exported {
    /// Encoded [`ExportedVersion`]s.
    #[prost(bytes = "bytes", tag = "1")]
    pub versions: Bytes,
    /// Their number.
    #[prost(uint64, tag = "2")]
    pub count: u64,
    /// Where the next page starts: the end of the span once the export is complete.
    #[prost(message, required, tag = "3")]
    pub next: ExportPosition,
    /// Bytes that were read to find them.
    #[prost(uint64, tag = "4")]
    pub examined_bytes: u64,
}

/// A version of a key. Backup files store this encoding unchanged.
///
/// ```text
///   varint key length · key · varint (value length << 2 | has timestamp << 1 | has value) · [timestamp] · value
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExportedVersion<'a> {
    /// The key.
    pub key: &'a [u8],
    /// Present if all versions were requested.
    pub timestamp: Option<Timestamp>,
    /// `None` for a tombstone.
    pub value: Option<&'a [u8]>,
}

impl ExportPosition {
    /// The position before everything of a key.
    pub fn before(key: Bytes) -> Self {
        ExportPosition { key, newest: None }
    }
}

impl Ord for ExportPosition {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (&self.key, self.newest.map(std::cmp::Reverse)).cmp(&(&other.key, other.newest.map(std::cmp::Reverse)))
    }
}

impl PartialOrd for ExportPosition {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl<'a> ExportedVersion<'a> {
    /// Appends its encoding.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let value = self.value.unwrap_or_default();
        let flags = u64::from(self.timestamp.is_some()) << 1 | u64::from(self.value.is_some());

        encode_varint(self.key.len() as u64, out);
        out.extend_from_slice(self.key);
        encode_varint((value.len() as u64) << 2 | flags, out);
        if let Some(timestamp) = self.timestamp {
            out.extend_from_slice(&timestamp.to_bytes());
        }
        out.extend_from_slice(value);
    }

    /// Decodes the version at the front of `input` and advances past it; `None` if that is empty or malformed.
    pub fn take(input: &mut &'a [u8]) -> Option<Self> {
        let key_bytes = usize::try_from(decode_varint(input).ok()?).ok()?;
        let key = input.split_off(..key_bytes)?;
        let header = usize::try_from(decode_varint(input).ok()?).ok()?;
        let timestamp = match header & 2 {
            0 => None,
            _ => Some(Timestamp::from_bytes(input.split_off(..Timestamp::ENCODED_LEN)?.try_into().ok()?)),
        };
        let value = input.split_off(..header >> 2)?;
        Some(ExportedVersion { key, timestamp, value: (header & 1 == 1).then_some(value) })
    }
}
