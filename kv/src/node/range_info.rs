//! The description of a range in administrative reports.

use std::time::Duration;

use crate::api::Span;
use crate::descriptor::RangeDescriptor;
use crate::keys;

/// How long to wait for one node's word on how large its replica is.
pub(super) const MEASURE_TIMEOUT: Duration = Duration::from_millis(500);

/// One range as the directory and its leaseholder describe it.
#[derive(Clone, Debug, PartialEq)]
pub struct RangeInfo {
    /// Bounds and replicas.
    pub descriptor: RangeDescriptor,
    /// The node that holds the lease, as far as is known.
    pub leaseholder: Option<u64>,
    /// The node that leads the range, or looks after it while it hibernates, if that answered.
    pub leader: Option<u64>,
    /// The nodes whose replicas have not received the range's data yet, according to the leader.
    pub catching_up: Vec<u64>,
    /// The nodes of the voters that answer the range's leader; `None` when it did not say.
    pub live_voters: Option<Vec<u64>>,
    /// Bytes of keys and values, live and not; `None` when the leaseholder did not answer.
    pub bytes: Option<u64>,
    /// Live keys; `None` when the leaseholder did not answer.
    pub keys: Option<u64>,
    /// Requests a second that the leaseholder serves; `None` when it did not answer.
    pub requests: Option<f64>,
}

/// Whether ranges lie next to each other over the whole span.
pub(super) fn covers(ranges: &[RangeInfo], span: &Span) -> bool {
    let (_, end) = keys::bounds(span);
    let whole = ranges.last().is_some_and(|last| last.descriptor.end.is_empty() || last.descriptor.end >= end);
    whole && ranges.windows(2).all(|pair| pair[0].descriptor.end == pair[1].descriptor.start)
}
