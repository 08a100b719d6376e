//! Measures data for `pg_relation_size` and the other size functions.
//!
//! ```text
//!   index    ├────────────────────────────────────────┤
//!   ranges ────────┬──────────────┬──────────────┬───────────
//!            scan     statistics     statistics    scan
//! ```
//!
//! Ranges that lie wholly inside an index report their own size. The parts in ranges shared with other data are scanned.
//! Those reads are never refreshed, so asking for a size does not make a transaction conflict with writers.

use sql_catalog::pg_catalog::{Counted, SizeFunction};
use sql_error::SqlError;
use sql_types::Datum;
use txn::{ReadKind, ScanRequest, Span};

use crate::Running;

/// The size of a page. An index below this size is scanned without asking the range directory.
const PAGE_BYTES: u64 = 256 << 10;

#[derive(Default)]
struct Size {
    key_bytes: u64,
    value_bytes: u64,
}

/// Calls a size function.
pub(crate) async fn call(running: &Running, function: SizeFunction, args: &[Datum]) -> Result<Datum, SqlError> {
    let Some(extent) = function.extent(&running.functions().to_owned(), args)? else { return Ok(Datum::Null) };

    let mut bytes = extent.catalog_bytes;
    for ((start, end), counted) in extent.spans {
        let size = Size::of(running, Span { start, end }).await?;
        bytes += match counted {
            Counted::Keys => size.key_bytes,
            Counted::Values => size.value_bytes,
            Counted::Both => size.total(),
        };
    }
    Ok(Datum::Int8(bytes as i64))
}

impl Size {
    async fn of(running: &Running, span: Span) -> Result<Size, SqlError> {
        let mut size = Size::default();
        let Some(mut rest) = size.scan(running, span, PAGE_BYTES).await? else { return Ok(size) };

        for (range, bytes) in running.resources.peers.network.range_sizes(rest.clone()).await? {
            if rest.start <= range.start && !range.end.is_empty() && range.end <= rest.end {
                size.scan(running, Span { start: rest.start, end: range.start }, u64::MAX).await?;
                size.add_range(bytes);
                rest.start = range.end;
            }
        }
        size.scan(running, rest, u64::MAX).await?;
        Ok(size)
    }

    fn total(&self) -> u64 {
        self.key_bytes + self.value_bytes
    }

    /// A range reports one figure, which is divided between keys and values like the rows scanned so far.
    fn add_range(&mut self, bytes: u64) {
        let key_bytes = (bytes as f64 * (self.key_bytes as f64 / self.total() as f64)) as u64;
        self.key_bytes += key_bytes;
        self.value_bytes += bytes - key_bytes;
    }

    /// Adds the rows of a span until the total reaches `limit_bytes`. Returns the unread rest.
    async fn scan(&mut self, running: &Running, span: Span, limit_bytes: u64) -> Result<Option<Span>, SqlError> {
        let mut rest = (span.start < span.end).then_some(span);
        while let Some(Span { start, end }) = rest.take_if(|_| self.total() < limit_bytes) {
            sql_context::interrupt::check()?;
            let request =
                ScanRequest { max_bytes: PAGE_BYTES, kind: ReadKind::Unverified, ..ScanRequest::over(start, end) };
            let page = running.transaction.scan(&request).await?;
            for row in &page.rows {
                self.key_bytes += row.key.len() as u64;
                self.value_bytes += row.value.len() as u64;
            }
            rest = page.resume;
        }
        Ok(rest)
    }
}
