//! Reads whole indexes for schema changes.
//!
//! The reads are not verified at the commit. A table lock or a fixed snapshot keeps them valid.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_catalog::{IndexDescriptor, Table, index_span};
use sql_context::Row;
use sql_context::cpu::TimeSlice;
use sql_error::SqlError;
use sql_execute::Running;
use sql_execute::codec::decode_row;
use sql_execute::dml::rules::Rules;
use sql_execute::large_values::{PageLoader, Wanted};
use sql_storage::RowCodec;
use sql_types::Datum;
use txn::{KeyValue, ReadKind, ScanRequest, Span};

/// Pages of this size count as bulk work in admission control.
const PAGE_BYTES: usize = 256 << 10;

/// A scan of one index, page by page.
pub(crate) struct Pages<'a> {
    running: &'a Running,
    table: &'a Table,
    rest: Option<Span>,
    /// The sum of the limits of all pages so far.
    requested_bytes: usize,
    scanned: Option<&'a AtomicU64>,
    /// The entries that were read, and how many may be.
    entries: u64,
    entries_max: Option<u64>,
    large_values: PageLoader,
}

impl<'a> Pages<'a> {
    /// Scans all of an index.
    pub fn new(running: &'a Running, table: &'a Table, index: &IndexDescriptor) -> Self {
        Pages::over(running, table, span_of(table.id, index.index_id))
    }

    pub fn over(running: &'a Running, table: &'a Table, span: Span) -> Self {
        Pages {
            running,
            table,
            rest: Some(span),
            requested_bytes: 0,
            scanned: None,
            entries: 0,
            entries_max: None,
            large_values: PageLoader::default(),
        }
    }

    /// Adds the entries that are read to a counter, if there is one.
    pub fn counted_in(self, scanned: Option<&'a AtomicU64>) -> Self {
        Pages { scanned, ..self }
    }

    /// Ends after so many entries, if the span has more.
    pub fn limited_to(self, entries: u64) -> Self {
        Pages { entries_max: Some(entries), ..self }
    }

    /// The next page as it is stored, which may be empty; `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Vec<KeyValue>>, SqlError> {
        self.next_up_to(0).await
    }

    /// The next page of a primary index, with the large values that a codec decodes.
    pub async fn next_for(&mut self, codec: &RowCodec) -> Result<Option<Vec<KeyValue>>, SqlError> {
        self.read(0, Some(&|id| codec.has_column(id))).await
    }

    /// The next page of a primary index, as keys and decoded rows.
    pub async fn next_rows(&mut self) -> Result<Option<Vec<(Bytes, Row)>>, SqlError> {
        let Some(page) = self.next_for(&self.table.codec).await? else { return Ok(None) };
        let rows = page.into_iter().map(|row| Ok((row.key, decode_row(self.table, &row.value)?)));
        rows.collect::<Result<_, _>>().map(Some)
    }

    /// Like [`Pages::next`], with a row limit unless that is 0. It does not apply after [`Pages::limited_to`].
    pub async fn next_up_to(&mut self, max_rows: u64) -> Result<Option<Vec<KeyValue>>, SqlError> {
        self.read(max_rows, None).await
    }

    /// The next page. With `large_values`, it is of a primary index, and those are loaded.
    async fn read(
        &mut self,
        max_rows: u64,
        large_values: Option<Wanted<'_>>,
    ) -> Result<Option<Vec<KeyValue>>, SqlError> {
        let max_rows = match self.entries_max {
            Some(entries_max) if self.entries >= entries_max => return Ok(None),
            Some(entries_max) => entries_max - self.entries,
            None => max_rows,
        };
        let Some(Span { start, end }) = self.rest.take() else { return Ok(None) };
        let max_bytes = Shortcut::SchemaScanPages.next_page_bytes(PAGE_BYTES, &mut self.requested_bytes);
        let request = ScanRequest { max_rows, max_bytes, kind: ReadKind::Unverified, ..ScanRequest::over(start, end) };

        let page = match large_values {
            Some(is_wanted) => self.large_values.scan(&self.running.transaction, &request, is_wanted).await?,
            None => self.running.transaction.scan(&request).await?,
        };
        self.rest = page.resume;
        self.entries += page.rows.len() as u64;
        if let Some(scanned) = self.scanned {
            scanned.fetch_add(page.rows.len() as u64, Ordering::Relaxed);
        }
        Ok(Some(page.rows))
    }

    /// The key at which the next page starts; `None` at the end.
    pub fn position(&self) -> Option<&Bytes> {
        self.rest.as_ref().map(|rest| &rest.start)
    }

    /// The number of entries that were read.
    pub fn entries(&self) -> u64 {
        self.entries
    }

    /// Counts the entries, up to a limit.
    pub async fn count_up_to(self, limit: u64) -> Result<u64, SqlError> {
        let mut pages = self.limited_to(limit);
        while pages.next().await?.is_some() {}
        Ok(pages.entries)
    }
}

/// Decodes as much of each stored row as some indexes need for their entries.
pub(crate) struct IndexedRows<'a> {
    running: &'a Running,
    /// `None` if no index has an expression.
    rules: Option<Rules>,
    /// Pages must have the large values of its columns.
    pub codec: RowCodec,
    row: Row,
    slice: TimeSlice,
}

impl<'a> IndexedRows<'a> {
    pub fn new(running: &'a Running, table: &Arc<Table>, indexes: &[IndexDescriptor]) -> Result<Self, SqlError> {
        let ids = Vec::from_iter(indexes.iter().chain([&table.primary]).flat_map(IndexDescriptor::column_ids));
        let needed = table.positions_of_ids(&ids);
        let has_expressions = needed.iter().any(|position| table.columns[*position].is_virtual());
        let needs_all = has_expressions || indexes.contains(&table.primary);

        Ok(IndexedRows {
            running,
            rules: has_expressions.then(|| Rules::bind(table, running.functions())).transpose()?,
            codec: table.codec.only(|position| needs_all || needed.contains(&position)),
            row: vec![Datum::Null; table.columns.len()],
            slice: TimeSlice::begin(),
        })
    }

    pub async fn decode(&mut self, value: &[u8]) -> Result<&[Datum], SqlError> {
        self.slice.give_way().await;
        self.codec.decode_into(value, &mut self.row)?;
        if let Some(rules) = &self.rules {
            rules.compute_virtual(self.running, &mut self.row).await?;
        }
        Ok(&self.row)
    }
}

/// Whether the table has any row.
pub(crate) async fn has_rows(running: &Running, table: &Table) -> Result<bool, SqlError> {
    Ok(Pages::new(running, table, &table.primary).count_up_to(1).await? > 0)
}

pub(crate) fn span_of(table_id: u32, index_id: u32) -> Span {
    let (start, end) = index_span(table_id, index_id);
    Span { start, end }
}
