//! Finding the rows that a constraint is about, among all that the transaction sees, its newest writes included. Below
//! SERIALIZABLE that is the newest data, not the snapshot.

use bytes::Bytes;
use futures::future::try_join_all;
use sql_catalog::{IndexDescriptor, Table};
use sql_context::Row;
use sql_context::memory::PIECE_BYTES;
use sql_error::SqlError;
use sql_types::Datum;
use txn::{GetOptions, ReadKind, ScanRequest};

use crate::Running;
use crate::codec::{decode_row, key_prefix, possible_span, row_key_of_entry};
use crate::index_scan::IndexScan;

/// How many searches are under way at a time.
const SEARCHES_AT_ONCE: usize = 32;

/// The rows of a search's first page, of its largest, and by how much each is larger than the one before. Most want only one row.
const FIRST_PAGE_ROWS: u64 = 2;
const LARGEST_PAGE_ROWS: u64 = 1024;
const GROWTH: u64 = 8;

/// Goes through the rows whose entries in an index begin with these values, with their keys, until `visit` answers something.
pub(super) async fn search<T>(
    running: &Running,
    (table, index): (&Table, &IndexDescriptor),
    values: Row,
    visit: impl Fn(Bytes, Row) -> Result<Option<T>, SqlError>,
) -> Result<Option<T>, SqlError> {
    let (transaction, prefix) = (&running.transaction, key_prefix(table, index, &values)?);
    let end = kv_types::keys::prefix_end(&prefix).to_vec();
    let (start, end) = possible_span(prefix, end);
    let options = GetOptions { kind: ReadKind::Constraint, ..GetOptions::default() };
    let request = ScanRequest { kind: options.kind, ..ScanRequest::over(start.into(), end.into()) };
    let mut scan = IndexScan::new(table.keys(index), request, false);
    let mut page_rows = FIRST_PAGE_ROWS;
    while !scan.is_done() {
        let mut page = scan.next(transaction, page_rows, PIECE_BYTES as u64).await?;
        page_rows = LARGEST_PAGE_ROWS.min(page_rows * GROWTH);
        while !page.is_empty() {
            let rows: Vec<(Bytes, Option<Bytes>)> = if index.id == table.primary.id {
                page.drain(..).map(|row| (row.key, Some(row.value))).collect()
            } else {
                let keys: Vec<Bytes> = page.iter().map(|entry| row_key_of_entry(table, &entry.value)).collect();
                let values = transaction.get_within(&keys, options, PIECE_BYTES).await?;
                page.drain(..values.len());
                keys.into_iter().zip(values).collect()
            };
            for (key, value) in rows {
                let Some(value) = value else { continue };
                if let Some(found) = visit(key, decode_row(table, &value)?)? {
                    return Ok(Some(found));
                }
            }
        }
        tokio::task::coop::consume_budget().await;
    }
    Ok(None)
}

/// The same for those of the rows with these keys that exist.
pub(super) async fn search_among<T>(
    running: &Running,
    table: &Table,
    mut keys: &[Bytes],
    visit: impl Fn(Bytes, Row) -> Result<Option<T>, SqlError>,
) -> Result<Option<T>, SqlError> {
    let options = GetOptions { kind: ReadKind::Constraint, ..GetOptions::default() };
    while !keys.is_empty() {
        let page = &keys[..keys.len().min(LARGEST_PAGE_ROWS as usize)];
        let values = running.transaction.get_within(page, options, PIECE_BYTES).await?;
        keys = &keys[values.len()..];

        for (key, value) in page.iter().zip(values) {
            let Some(value) = value else { continue };
            if let Some(found) = visit(key.clone(), decode_row(table, &value)?)? {
                return Ok(Some(found));
            }
        }
    }
    Ok(None)
}

/// The answer of the first of these searches that has one; several are under way together.
pub(super) async fn first_found<T>(
    searches: impl IntoIterator<Item = impl Future<Output = Result<Option<T>, SqlError>>>,
) -> Result<Option<T>, SqlError> {
    let mut searches = searches.into_iter().peekable();
    while searches.peek().is_some() {
        let some: Vec<_> = searches.by_ref().take(SEARCHES_AT_ONCE).collect();
        if let Some(found) = try_join_all(some).await?.into_iter().flatten().next() {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// The values of a row in these positions.
pub(super) fn values_at(row: &[Datum], positions: &[usize]) -> Row {
    positions.iter().map(|position| row[*position].clone()).collect()
}
