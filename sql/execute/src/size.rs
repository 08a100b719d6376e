//! Measures data for `pg_relation_size` and the other size functions.
//!
//! ```text
//!   index    ├────────────────────────────────────────┤
//!   ranges ──────────────┬──────────────┬──────────────────────
//!            scan  estimate   estimate      estimate
//! ```
//!
//! The first page of an index is scanned, so a small one has an exact size. Each range estimates its share of the rest.
//! The reads are never refreshed, so asking for a size does not make a transaction conflict with writers.

mod legacy;

use kv_types::version::Feature;
use sql_catalog::pg_catalog::{Counted, SizeFunction};
use sql_error::SqlError;
use sql_types::Datum;
use txn::{ReadKind, Sampling, ScanRequest, Span};

use crate::Running;

const PAGE_BYTES: u64 = 256 << 10;
/// Once a call has scanned so much, its further pages are short. A database may have thousands of indexes.
const SCAN_BUDGET_BYTES: u64 = 4 << 20;
const SHORT_PAGE_BYTES: u64 = 4 << 10;

const ESTIMATES: Feature = Feature::v6("estimating the size of a span");

#[derive(Default)]
struct Size {
    key_bytes: u64,
    value_bytes: u64,
}

/// Calls a size function.
pub(crate) async fn call(running: &Running, function: SizeFunction, args: &[Datum]) -> Result<Datum, SqlError> {
    let Some(extent) = function.extent(&running.functions().to_owned(), args)? else { return Ok(Datum::Null) };

    let (mut bytes, mut scanned_bytes) = (extent.catalog_bytes, 0);
    for ((start, end), counted) in extent.spans {
        let mut size = Size::default();
        let page_bytes = if scanned_bytes < SCAN_BUDGET_BYTES { PAGE_BYTES } else { SHORT_PAGE_BYTES };
        let rest = size.scan(running, Span { start, end }, page_bytes).await?;
        scanned_bytes += size.total();

        match rest {
            Some(rest) if running.transaction.supports(ESTIMATES) => size.estimate(running, rest).await?,
            Some(rest) => size.measure_ranges(running, rest).await?,
            None => {}
        }
        bytes += match counted {
            Counted::Keys => size.key_bytes,
            Counted::Values => size.value_bytes,
            Counted::Both => size.total(),
        };
    }
    Ok(Datum::Int8(bytes as i64))
}

impl Size {
    async fn estimate(&mut self, running: &Running, span: Span) -> Result<(), SqlError> {
        let (database, read_timestamp) = (&running.resources.database, running.transaction.read_timestamp());
        let (mut rest, mut bytes) = (span.clone(), 0);
        while rest.start < rest.end {
            sql_context::interrupt::check()?;
            let sampled = database.sample(rest.clone(), Sampling::default(), read_timestamp).await?;
            bytes += sampled.bytes;
            rest.start = sampled.end;
        }

        // The ranges know nothing of rows that are still at the gateway, as those of a temporary table may be.
        if bytes == 0 {
            self.scan(running, span, u64::MAX).await?;
        }
        self.add_estimate(bytes);
        Ok(())
    }

    fn total(&self) -> u64 {
        self.key_bytes + self.value_bytes
    }

    /// A range reports one figure, which is divided between keys and values like the rows scanned so far.
    fn add_estimate(&mut self, bytes: u64) {
        let key_bytes = (bytes as f64 * (self.key_bytes as f64 / self.total() as f64)) as u64;
        self.key_bytes += key_bytes;
        self.value_bytes += bytes - key_bytes;
    }

    /// Adds the rows of a span until the total reaches `limit_bytes`. Returns the unread rest.
    async fn scan(&mut self, running: &Running, span: Span, limit_bytes: u64) -> Result<Option<Span>, SqlError> {
        let mut rest = (span.start < span.end).then_some(span);
        while let Some(Span { start, end }) = rest.take_if(|_| self.total() < limit_bytes) {
            sql_context::interrupt::check()?;
            let max_bytes = limit_bytes.min(PAGE_BYTES);
            let request = ScanRequest { max_bytes, kind: ReadKind::Unverified, ..ScanRequest::over(start, end) };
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
