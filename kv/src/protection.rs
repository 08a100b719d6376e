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
//! A long query may move from its node's heartbeat to a record at any age. The cache therefore also keeps to the heartbeats
//! that were known before it was read (`reader_stays_protected`).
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
    /// What the heartbeats protected before the records were read.
    readers: Timestamp,
    records: Vec<ProtectionRecord>,
}

impl Protections {
    /// Replaces the records by those of a read that began at `read_at`, unless a later read came first.
    pub fn update(&mut self, read_at: Timestamp, readers: Timestamp, mut records: Vec<ProtectionRecord>) {
        if read_at >= self.read_at {
            records.retain(|record| record.expiration > read_at);
            *self = Protections { read_at, readers, records };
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
        self.oldest_in(range).min(self.read_at.minus(ttl)).min(self.readers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_is_protected_until_its_record_has_been_read() {
        let at = |seconds: u64| Timestamp::new(seconds * 1_000_000_000, 0);
        let range = |start: &'static str| RangeDescriptor { start: start.into(), ..RangeDescriptor::default() };
        let limits = |cache: &Protections| ["a", "x"].map(|start| cache.threshold_limit(&range(start), Duration::ZERO));

        let mut cache = Protections::default();
        cache.update(at(100), at(10), Vec::new());
        assert_eq!(limits(&cache), [at(10), at(10)], "reader_stays_protected: its record is still unknown");

        let spans = vec![Span { start: "a".into(), end: "b".into() }];
        cache.update(at(101), at(100), vec![ProtectionRecord { spans, read_timestamp: at(10), expiration: at(700) }]);
        assert_eq!(limits(&cache), [at(10), at(100)]);
    }
}
