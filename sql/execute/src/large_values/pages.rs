//! Scans of a primary index whose pages stay small when their values are loaded.

use sql_context::memory::PIECE_BYTES;
use sql_error::SqlError;
use sql_storage::out_of_line::missing_values;
use txn::{GetOptions, Page, ReadKind, ScanRequest, Span, Transaction};

use super::{ValueLoader, Wanted};

/// The size of the values that a scan loads at a time.
pub const LOAD_BYTES: usize = 4 * PIECE_BYTES;

/// Reads the pages of one forward scan. A page ends early if its values are large, and the next is then asked for fewer rows.
#[derive(Clone, Copy, Debug, Default)]
pub struct PageLoader {
    /// 0 for no limit.
    max_rows: u64,
}

impl PageLoader {
    /// Reads a page, with the wanted values.
    ///
    /// # Errors
    /// As [`ValueLoader::load`].
    pub async fn scan(
        &mut self,
        transaction: &Transaction,
        request: &ScanRequest,
        is_wanted: Wanted<'_>,
    ) -> Result<Page, SqlError> {
        let read_timestamp = transaction.read_timestamp();
        let mut request = self.limit(request.clone());
        let mut page = transaction.scan(&request).await?;

        // At an unchanged snapshot, a mismatch is damage and not a race.
        if request.kind == ReadKind::Unverified && transaction.read_timestamp() == read_timestamp {
            request.kind = ReadKind::Snapshot;
        }
        self.complete(transaction, &request, &mut page, is_wanted).await?;
        Ok(page)
    }

    /// The request for a page that the caller reads itself.
    pub(crate) fn limit(self, request: ScanRequest) -> ScanRequest {
        let limits = [request.max_rows, self.max_rows].into_iter().filter(|rows| *rows > 0);
        ScanRequest { max_rows: limits.min().unwrap_or(0), ..request }
    }

    /// Loads the wanted values of such a page. Returns whether it lacked any.
    pub(crate) async fn complete(
        &mut self,
        transaction: &Transaction,
        request: &ScanRequest,
        page: &mut Page,
        is_wanted: Wanted<'_>,
    ) -> Result<bool, SqlError> {
        assert!(!request.reverse, "only a forward page can be cut short");
        let (count, bytes) = first_batch(page.rows.iter().map(|row| &row.value[..]), is_wanted)?;
        self.max_rows = if bytes == 0 { 0 } else { 2 * count as u64 };
        if bytes == 0 {
            return Ok(false);
        }

        if let Some(next) = page.rows.get(count) {
            page.resume = Some(Span { start: next.key.clone(), end: request.end.clone() });
            page.rows.truncate(count);
        }
        let options = GetOptions { own_writes: request.own_writes, kind: request.kind, ..GetOptions::default() };
        ValueLoader::after(transaction, options).load(&mut page.rows, is_wanted).await.map(|()| true)
    }
}

/// How many of these stored rows to process together, given that all their values will be loaded.
///
/// # Errors
/// XX001 if one is not a row.
pub fn rows_within<'r>(rows: impl Iterator<Item = &'r [u8]>) -> Result<usize, SqlError> {
    Ok(first_batch(rows, &|_| true)?.0)
}

/// The number of the first rows whose missing values reach [`LOAD_BYTES`], and the size of those values.
fn first_batch<'r>(rows: impl Iterator<Item = &'r [u8]>, is_wanted: Wanted<'_>) -> Result<(usize, usize), SqlError> {
    let (mut count, mut bytes) = (0, 0);
    for row in rows {
        count += 1;
        bytes += missing_values(row, is_wanted)?.iter().map(|value| value.bytes).sum::<usize>();
        if bytes >= LOAD_BYTES {
            break;
        }
    }
    Ok((count, bytes))
}
