//! A node's cache of the durable protected timestamps.
//!
//! ```text
//!   a job commits a record ─▶ every node reads it with the zones ─▶ no overlapping range raises its threshold above it
//! ```
//!
//! Invariant (`protection_is_durable`): garbage collection, clearing a dropped neighbour and merging never raise a
//! range's threshold above an unexpired record that overlaps the range.
//!
//! The cache may be stale, so a node measures `gc.ttlseconds` from the time of its last read, not from the present. A
//! record that commits within the TTL of its timestamp is therefore never missed. An older one can lose a race with
//! garbage collection, and its owner's reads are then refused.
//!
//! Sources: CockroachDB's protected timestamps.

use std::time::Duration;

use clock::Timestamp;
pub use kv_types::protection::ProtectionRecord;

use crate::api::Span;
use crate::descriptor::RangeDescriptor;
use crate::keys;

/// The unexpired protection records as of one read.
#[derive(Debug, Default)]
pub(crate) struct Protections {
    /// Includes every record that was committed before this time. `MIN` before the first read.
    read_at: Timestamp,
    records: Vec<ProtectionRecord>,
}

impl Protections {
    /// Replaces the records by those of a read that began at `read_at`, unless a later read came first.
    pub fn update(&mut self, read_at: Timestamp, mut records: Vec<ProtectionRecord>) {
        if read_at >= self.read_at {
            records.retain(|record| record.expiration > read_at);
            *self = Protections { read_at, records };
        }
    }

    /// The oldest timestamp that a known record protects in a range; `MAX` if there is none.
    pub fn oldest_in(&self, range: &RangeDescriptor) -> Timestamp {
        let overlaps = |span: &Span| {
            let (start, end) = keys::bounds(span);
            range.start < end && (range.end.is_empty() || start < range.end)
        };
        let overlapping = self.records.iter().filter(|record| record.spans.iter().any(overlaps));
        overlapping.map(|record| record.read_timestamp).min().unwrap_or(Timestamp::MAX)
    }

    /// The highest threshold for a range with this TTL that also respects records committed since the last read.
    pub fn threshold_limit(&self, range: &RangeDescriptor, ttl: Duration) -> Timestamp {
        self.oldest_in(range).min(self.read_at.minus(ttl))
    }
}
