//! The scan of a fragment of a distributed query, which ends early and says where.

use bytes::Bytes;
use txn::{OwnWrites, ScanRequest, Span};

use super::source::ColumnPage;
use crate::Running;

/// What a scan is to read, in place of what its plan says, and how far it has come.
#[derive(Default)]
pub(in crate::executor) struct Assignment {
    pub rest: Span,
    pub pages_left: u32,
    pub rows_read: u64,
    pub rows_cached: u64,
    /// After its first page it does not go on to keys that another node serves.
    stays_local: bool,
    has_begun: bool,
}

impl Assignment {
    pub fn new(span: Span, pages: u32, stays_local: bool) -> Self {
        Assignment { rest: span, pages_left: pages, stays_local, ..Assignment::default() }
    }

    /// The request for a span, as a statement reads it.
    pub fn request(Span { start, end }: Span) -> ScanRequest {
        ScanRequest { own_writes: OwnWrites::BeforeStatement, ..ScanRequest::over(start, end) }
    }

    pub(super) fn is_over(&self, Running { resources, .. }: &Running) -> bool {
        let holder = resources.peers.believed_leaseholder(&self.rest.start);
        let is_elsewhere = holder.is_some_and(|(node, _)| node != resources.database.gateway());
        self.has_begun && (self.pages_left == 0 || (self.stays_local && is_elsewhere))
    }

    pub(super) fn advance(&mut self, page: &ColumnPage, next: &[u8]) {
        (self.rest.start, self.has_begun) = (Bytes::copy_from_slice(next), true);
        self.pages_left = self.pages_left.saturating_sub(1);
        self.rows_read += page.rows as u64;
        self.rows_cached += if page.was_cached { page.rows as u64 } else { 0 };
    }
}
