//! The stored form of a durable protected timestamp. `kv::protection` enforces it.

use bytes::Bytes;
use clock::Timestamp;
use prost::Message;

use crate::api::Span;

/// Keeps spans readable at a timestamp, whatever their `gc.ttlseconds`. Stored at [`crate::keys::protection`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ProtectionRecord {
    /// The protected spans.
    #[prost(message, repeated, tag = "1")]
    pub spans: Vec<Span>,
    /// The oldest timestamp at which they stay readable.
    #[prost(message, required, tag = "2")]
    pub read_timestamp: Timestamp,
    /// When the record stops protecting, so that a forgotten owner cannot fill the disks.
    #[prost(message, required, tag = "3")]
    pub expiration: Timestamp,
}

impl ProtectionRecord {
    /// Encodes the record.
    pub fn to_value(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    /// Decodes a record; `None` if the value is malformed.
    pub fn from_value(value: Bytes) -> Option<Self> {
        Self::decode(value).ok()
    }
}
