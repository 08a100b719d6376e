//! Reading the rows that an access path leads to.
//!
//! ```text
//!   spans ─▶ page of rows ───────────────────────────▶ the columns asked for, decoded
//!        └─▶ page of entries ─▶ rows' keys ─▶ rows ─┘
//! ```
//!
//! Where the entries have all that is asked for, they stand in for the rows. Pages grow, so that the first row comes soon and a long scan takes few requests.
//! Several spans, such as those of an IN list, are begun side by side and share a page. One page is held at a time.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use futures::future::try_join_all;
use sql_bind::tree::{Path, Scan};
use sql_catalog::{EntryColumns, Table};
use sql_context::memory::PIECE_BYTES;
use sql_error::{SqlError, code};
use sql_types::Datum;
use txn::{GetOptions, KeyValue, LockStrength, OwnWrites, ReadKind, ScanRequest, Transaction};

use super::spans::Span;
use super::{Execution, Result};
use crate::codec::{possible_span, row_key_of_entry};
use crate::index_scan::IndexScan;

/// Bytes of a scan's first page, and of its largest.
const FIRST_PAGE_BYTES: u64 = 32 << 10;
const LARGEST_PAGE_BYTES: u64 = 1 << 20;

/// Rows that are fetched by their keys at once.
const KEYS_MAX: u64 = 1024;

/// How many spans are begun side by side: at first, unless only some rows are wanted, and at most.
const FIRST_SPANS: usize = 8;
const SPANS_AT_ONCE_MAX: usize = 128;

/// By how much each page is larger than the one before.
const GROWTH: u64 = 4;

/// The stored rows of a scan, page by page. What its statement writes meanwhile does not show.
pub struct Reader<'p> {
    table: &'p Table,
    transaction: &'p Transaction,
    lock: LockStrength,
    kind: ReadKind,
    reverse: bool,
    /// It is of one row, which is read before its statement writes.
    is_one_get: bool,
    spans: VecDeque<Span>,
    /// The spans that are being read, all of one index, and whether that is a secondary one.
    scans: VecDeque<IndexScan>,
    is_secondary: bool,
    /// How many are begun next.
    spans_at_once: usize,
    /// The place of the index whose entries stand in for the rows.
    covering_index: Option<usize>,
    /// The keys of the rows that come next.
    keys: VecDeque<Bytes>,
    /// Those of all rows so far, where several entries may lead to one.
    seen: Option<BTreeSet<Bytes>>,
    page_rows: u64,
    page_bytes: u64,
    largest_page_bytes: u64,
}

impl<'p> Reader<'p> {
    /// Computes the spans of a scan. Its rows are locked so as they are read.
    pub async fn new(
        scan @ Scan { table, access, .. }: &'p Scan,
        lock: LockStrength,
        run: &mut Execution<'p>,
    ) -> Result<Self> {
        if table.view.as_ref().is_some_and(|view| !view.is_populated) {
            let message = format!("materialized view \"{}\" has not been populated", table.name);
            let hint = "Use the REFRESH MATERIALIZED VIEW command.";
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint));
        }
        let mut spans = run.spans(scan).await?;
        if access.reverse {
            spans.reverse();
        }
        let is_skipping = run.skipping.iter().any(|id| scan.position(*id).is_some());
        let is_search = access.paths.iter().any(Path::is_search);
        Ok(Reader {
            kind: if is_skipping { ReadKind::Unverified } else { ReadKind::Snapshot },
            table,
            transaction: &run.running.transaction,
            lock,
            reverse: access.reverse,
            is_one_get: (run.is_before_writes || lock != LockStrength::None)
                && !is_skipping
                && matches!(&spans[..], [only] if only.is_row()),
            scans: VecDeque::new(),
            is_secondary: false,
            spans_at_once: if access.wanted.is_empty() { FIRST_SPANS } else { 1 },
            covering_index: access.covering_index,
            keys: VecDeque::new(),
            seen: (is_search || spans.iter().any(|span| span.index != spans[0].index)).then(BTreeSet::new),
            spans: spans.into(),
            page_rows: run.row_count(&access.wanted)?.map_or(u64::MAX, |rows| rows.max(1) as u64),
            page_bytes: FIRST_PAGE_BYTES,
            largest_page_bytes: match lock {
                // Most of a large page would be read in vain, when the query begins anew on a thread of its own.
                LockStrength::None if run.budget < usize::MAX => GROWTH * FIRST_PAGE_BYTES,
                LockStrength::None => LARGEST_PAGE_BYTES,
                // Rows that are locked are about to be changed, for which they are held several times.
                _ => PIECE_BYTES as u64,
            },
        })
    }

    fn options(&self) -> GetOptions {
        GetOptions { lock: self.lock, own_writes: OwnWrites::BeforeStatement, kind: self.kind }
    }

    fn request(&self, span: &Span) -> ScanRequest {
        let (start, end) = possible_span(span.start.clone(), span.end());
        let (reverse, GetOptions { lock, own_writes, kind }) = (self.reverse, self.options());
        ScanRequest { lock, reverse, own_writes, kind, ..ScanRequest::over(start.into(), end.into()) }
    }

    /// All that a new reader would read, if that is one span of the table's own keys, forwards.
    pub(super) fn as_one_scan(&self) -> Option<ScanRequest> {
        let is_plain = self.spans.len() == 1 && !self.reverse && self.table.primary.bucket_count.is_none();
        self.spans
            .front()
            .filter(|span| is_plain && span.index.is_none() && !span.is_row())
            .map(|span| self.request(span))
    }

    /// Whether all rows were given.
    pub fn is_done(&self) -> bool {
        self.spans.is_empty() && self.scans.is_empty() && self.keys.is_empty()
    }

    /// The next rows, perhaps none.
    pub async fn next(&mut self) -> Result<Vec<KeyValue>> {
        let mut rows = self.advance().await?;
        if !self.keys.is_empty() {
            rows = self.fetch().await?;
        }
        Ok(self.finish_page(rows))
    }

    /// The first page of each of several readers that lock nothing, in two rounds at most: their spans are scanned side by side, and all
    /// rows that are wanted by key are fetched in one batch.
    pub(super) async fn first_pages(mut readers: Vec<&mut Self>) -> Result<Vec<Vec<KeyValue>>> {
        let Some((transaction, options)) = readers.first().map(|reader| (reader.transaction, reader.options())) else {
            return Ok(Vec::new());
        };
        let share = (PIECE_BYTES / readers.len()) as u64;
        let spans_at_once = SPANS_AT_ONCE_MAX.div_ceil(readers.len());
        for reader in &mut readers {
            reader.page_bytes = reader.page_bytes.min(share);
            reader.spans_at_once = reader.spans_at_once.min(spans_at_once);
        }
        let scans: Vec<_> = readers.iter_mut().map(|reader| reader.advance()).collect();
        let pages = try_join_all(scans).await?;
        let keys: Vec<Bytes> = readers.iter().flat_map(|reader| reader.keys.iter().cloned()).collect();
        let values = transaction.get_within(&keys, options, PIECE_BYTES).await?;
        let mut values = values.into_iter();
        let finish = |(reader, scanned): (&mut Self, Vec<KeyValue>)| {
            let rows = if reader.keys.is_empty() { scanned } else { reader.rows_of(&mut values) };
            reader.finish_page(rows)
        };
        Ok(readers.into_iter().zip(pages).map(finish).collect())
    }

    /// Unless keys are left to be fetched, scans on: that gives either rows or keys.
    async fn advance(&mut self) -> Result<Vec<KeyValue>> {
        if !self.keys.is_empty() {
            return Ok(Vec::new());
        }
        let are_new = self.scans.is_empty();
        if are_new {
            self.begin_spans();
        }
        match self.scans.len() {
            0 => Ok(Vec::new()),
            count => Box::pin(self.read_on(if are_new { count } else { 1 })).await,
        }
    }

    /// Makes the next page larger, and drops the rows of this one that were given before.
    fn finish_page(&mut self, mut rows: Vec<KeyValue>) -> Vec<KeyValue> {
        (self.page_rows, self.page_bytes) =
            (self.page_rows.saturating_mul(GROWTH), (self.page_bytes * GROWTH).min(self.largest_page_bytes));
        if let Some(seen) = &mut self.seen {
            rows.retain(|row| seen.insert(Bytes::copy_from_slice(&row.key)));
        }
        rows
    }

    /// Takes up the next spans, while each is the key of a row, or while none is.
    fn begin_spans(&mut self) {
        let rows =
            self.spans.iter().take(self.page_rows.min(KEYS_MAX) as usize).take_while(|span| span.is_row()).count();
        let primary = self.table.keys(&self.table.primary);
        self.keys.extend(self.spans.drain(..rows).map(|span| Bytes::from(primary.stored(span.start))));
        let Some(index) = self.spans.front().filter(|_| rows == 0).map(|span| span.index) else { return };
        let (keys, lock) =
            index.map_or((primary, self.lock), |at| (self.table.keys(&self.table.indexes[at]), LockStrength::None));
        // Rows are locked in their order.
        let most = if self.lock == LockStrength::None { self.spans_at_once } else { 1 };
        self.is_secondary = index.is_some();
        while self.scans.len() < most
            && let Some(span) = self.spans.pop_front_if(|span| span.index == index && !span.is_row())
        {
            let request = ScanRequest { lock, ..self.request(&span) };
            self.scans.push_back(IndexScan::new(keys, request, span.end.is_none()));
        }
    }

    /// Has the first scans read on side by side, and takes from all the rows that nothing unread comes before.
    async fn read_on(&mut self, count: usize) -> Result<Vec<KeyValue>> {
        let (transaction, is_secondary) = (self.transaction, self.is_secondary);
        let fetches = is_secondary && self.covering_index.is_none();
        let most = self.page_rows.min(if fetches { KEYS_MAX } else { u64::from(u32::MAX) });
        let share = self.page_bytes.div_ceil(count as u64);
        let fills: Vec<_> = self.scans.iter_mut().take(count).map(|scan| scan.fill(transaction, most, share)).collect();
        try_join_all(fills).await?;
        if !self.spans.is_empty() {
            // Each span gives a row at least, however wide.
            let is_large = self.scans.iter().map(IndexScan::held_bytes).sum::<u64>() > self.page_bytes;
            let next = if is_large { count.div_ceil(GROWTH as usize) } else { self.spans_at_once * GROWTH as usize };
            self.spans_at_once = next.min(SPANS_AT_ONCE_MAX);
        }
        let mut page = self.take_rows(most as usize);
        if fetches {
            self.keys.extend(page.drain(..).map(|entry| row_key_of_entry(self.table, &entry.value)));
        } else if let Some(index) = self.covering_index.filter(|_| is_secondary) {
            self.entries_to_rows(index, &mut page)?;
        }
        Ok(page)
    }

    fn take_rows(&mut self, most: usize) -> Vec<KeyValue> {
        let mut page = Vec::new();
        while page.len() < most
            && let Some(scan) = self.scans.front_mut()
        {
            let mut rows = scan.take(most - page.len());
            if page.is_empty() {
                page = rows
            } else {
                page.append(&mut rows)
            }
            if self.scans.pop_front_if(|scan| scan.is_done()).is_none() {
                break;
            }
        }
        page
    }

    /// Gives each entry the value of a row that has only those columns which the entry has.
    fn entries_to_rows(&self, index: usize, entries: &mut [KeyValue]) -> Result<()> {
        let held = EntryColumns::of(self.table, &self.table.indexes[index]);
        let codec = self.table.codec.only(|position| held.has(position));
        let mut row = vec![Datum::Null; self.table.columns.len()];
        for entry in entries {
            held.decode_into(&entry.key, &entry.value, &mut row)?;
            entry.value = codec.encode(&row).into();
        }
        Ok(())
    }

    /// The rows of the first keys: as many as make about a page.
    async fn fetch(&mut self) -> Result<Vec<KeyValue>> {
        let options = self.options();
        let values = match self.keys.make_contiguous() {
            [key] if self.is_one_get => vec![self.transaction.get(key.clone(), self.lock).await?],
            keys => Box::pin(self.transaction.get_within(keys, options, PIECE_BYTES)).await?,
        };
        Ok(self.rows_of(&mut values.into_iter()))
    }

    /// Takes the first keys and their values, as many as there are of both.
    fn rows_of(&mut self, values: &mut std::vec::IntoIter<Option<Bytes>>) -> Vec<KeyValue> {
        let keys = self.keys.drain(..values.len().min(self.keys.len()));
        keys.zip(values).filter_map(|(key, value)| Some(KeyValue { key, value: value? })).collect()
    }
}
