//! Protected timestamps: garbage collection keeps what a running reader needs, whatever `gc.ttlseconds` says.
//!
//! ```text
//!   a node's oldest reader, or else its clock ─▶ its heartbeat ─▶ every node: the lowest of all ─▶ no threshold rises above it
//! ```
//!
//! A node without readers protects the present, so one that begins is covered before anybody hears of it. One that begins in the past
//! (`AS OF SYSTEM TIME`) is covered from the next heartbeat on. Protection ends with a node that is taken for dead, and at
//! `kv.protected_timestamp.max_age`. No answer depends on it: a read below a threshold is refused in any case.
//!
//! Jobs outlive their nodes, so they use [durable records](crate::protection) instead. So does a long query whose tables are known.
//!
//! Sources: TiDB's minimum start timestamp; PostgreSQL's `xmin` horizon.

use std::time::Duration;

use clock::Timestamp;

use super::Shared;
use crate::api::{KeyValue, KvError, Span};
use crate::descriptor::RangeDescriptor;
use crate::keys;
use crate::protection::ProtectionRecord;

impl Shared {
    /// What is needed to read at this timestamp, or later, stays.
    pub(super) fn protected_timestamp(&self) -> Timestamp {
        self.registry.oldest_protected().max(self.oldest_protectable())
    }

    /// No running reader protects anything older.
    fn oldest_protectable(&self) -> Timestamp {
        self.wall_now().minus(Duration::from_millis(self.registry.cluster().get().protection_ms_max))
    }

    /// Decodes a stored record. That of a node's queries is limited in age, like its heartbeat.
    pub(super) fn protection_record(&self, row: KeyValue) -> Option<ProtectionRecord> {
        let mut record = ProtectionRecord::from_value(row.value)?;
        if keys::is_reader_protection(&row.key) {
            record.read_timestamp = record.read_timestamp.max(self.oldest_protectable());
        }
        Some(record)
    }

    /// The highest threshold that running readers and durable records allow for a range with this TTL.
    pub(super) fn threshold_limit(&self, range: &RangeDescriptor, ttl: Duration) -> Timestamp {
        self.protected_timestamp().min(self.store.protections.read().threshold_limit(range, ttl))
    }

    /// Whether the thresholds of the ranges that overlap a span may rise to a timestamp.
    pub(super) async fn may_raise_thresholds(&self, span: &Span, to: Timestamp) -> Result<bool, KvError> {
        let Some(zones) = self.zones.get() else { return Ok(false) };
        let has_expired = |key: &[u8]| to.plus(zones.at(key).gc_ttl) <= self.wall_now();
        if to > self.protected_timestamp() || !has_expired(&span.start) {
            return Ok(false);
        }
        Ok(self.descriptors(span).await?.iter().all(|range| {
            zones.boundary_in(range).is_none() && to <= self.threshold_limit(range, zones.at(&range.start).gc_ttl)
        }))
    }
}
