//! Measures a span beside nodes of release 0.3 and earlier, which cannot estimate part of a range.
//!
//! This can be deleted when the oldest supported cluster version is 6.

use sql_error::SqlError;
use txn::Span;

use super::Size;
use crate::Running;

impl Size {
    /// Before cluster version 6, only whole ranges know their size, and the parts of others are scanned.
    pub(super) async fn measure_ranges(&mut self, running: &Running, mut rest: Span) -> Result<(), SqlError> {
        for (range, bytes) in running.resources.peers.network.range_sizes(rest.clone()).await? {
            if rest.start <= range.start && !range.end.is_empty() && range.end <= rest.end {
                self.scan(running, Span { start: rest.start, end: range.start }, u64::MAX).await?;
                self.add_estimate(bytes);
                rest.start = range.end;
            }
        }
        self.scan(running, rest, u64::MAX).await.map(drop)
    }
}
