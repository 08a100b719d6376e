//! The scan of a flow, which may end early and says where.

use bytes::Bytes;
use txn::{OwnWrites, ScanRequest, Span};

use super::source::ColumnPage;

/// What a scan is to read, in place of what its plan says, and how far it has come.
#[derive(Default)]
pub(in crate::executor) struct Assignment {
    pub rest: Span,
    pub pages_left: u32,
    pub rows_read: u64,
    pub rows_cached: u64,
}

impl Assignment {
    pub fn new(span: Span, pages: u32) -> Self {
        Assignment { rest: span, pages_left: pages, ..Assignment::default() }
    }

    /// The request for a span, as a statement reads it.
    pub fn request(Span { start, end }: Span) -> ScanRequest {
        ScanRequest { own_writes: OwnWrites::BeforeStatement, ..ScanRequest::over(start, end) }
    }

    pub(super) fn is_over(&self) -> bool {
        self.pages_left == 0
    }

    pub(super) fn advance(&mut self, page: &ColumnPage, next: &[u8]) {
        self.rest.start = Bytes::copy_from_slice(next);
        self.pages_left = self.pages_left.saturating_sub(1);
        self.rows_read += page.rows as u64;
        self.rows_cached += if page.was_cached { page.rows as u64 } else { 0 };
    }
}
