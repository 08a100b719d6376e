//! The head of a record, which locates its chunks and holds no row data.

use bytes::Bytes;
use txn::Timestamp;

use crate::area::Area;

/// Locates a committed record. The change log keeps a copy.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Head {
    /// The OID of its database.
    #[prost(uint32, tag = "1")]
    pub database: u32,
    /// The gateway of its transaction.
    #[prost(uint64, tag = "2")]
    pub node: u64,
    /// Its name in keys.
    #[prost(bytes = "bytes", tag = "3")]
    pub record: Bytes,
    /// Its streams. The head is in the area of the first.
    #[prost(message, repeated, tag = "4")]
    pub streams: Vec<Stream>,
    /// The offset after its last entry.
    #[prost(uint64, tag = "5")]
    pub bytes: u64,
    /// Where the transaction was replicated from.
    #[prost(message, optional, tag = "6")]
    pub origin: Option<Origin>,
    /// The transaction was prepared. It could have blocked a lane for long, so its head has a key of its own.
    #[prost(bool, tag = "7")]
    pub was_prepared: bool,
    /// Its gateway's clock when the commit began. Messages carry clocks, so this is later than that of any record whose
    /// rows the transaction has read. It orders records with equal commit timestamps, and the log does not keep it.
    #[prost(message, optional, tag = "8")]
    pub sealed_at: Option<Timestamp>,
}

/// The frames of a record in one region.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Stream {
    /// The region; empty for the database's default placement.
    #[prost(string, tag = "1")]
    pub region: String,
    /// The number after that of its last chunk. Chunks that were rolled back are absent.
    #[prost(uint32, tag = "2")]
    pub chunks: u32,
}

/// The source of a replicated transaction.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Origin {
    /// The name of the replication origin.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The transaction's commit position at the source.
    #[prost(uint64, tag = "2")]
    pub lsn: u64,
}

impl Head {
    /// The key of a chunk of one of its streams.
    pub fn chunk_key(&self, stream: &Stream, number: u32) -> Bytes {
        self.area(stream).chunk_key(&self.record, number)
    }

    /// The keys of all its chunks.
    pub fn chunk_keys(&self) -> impl Iterator<Item = Bytes> {
        self.streams.iter().flat_map(move |stream| (0..stream.chunks).map(move |number| self.chunk_key(stream, number)))
    }

    /// The key of the head itself, unless that is a lane.
    pub fn own_key(&self) -> Option<Bytes> {
        let stream = self.streams.first().filter(|_| self.was_prepared)?;
        Some(self.area(stream).head_key(&self.record))
    }

    pub(crate) fn area(&self, stream: &Stream) -> Area {
        Area::new(self.database, &stream.region, self.node)
    }
}
