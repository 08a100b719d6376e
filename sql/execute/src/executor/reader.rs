//! Reading the rows that an access path leads to.
//!
//! ```text
//!   spans ─▶ page of rows ───────────────────────────▶ the columns asked for, decoded
//!        └─▶ page of entries ─▶ rows' keys ─▶ rows ─┘
//! ```
//!
//! Where the entries have all that is asked for, they stand in for the rows. Pages grow, so that the first row comes soon and a long scan takes few requests.
//! Several spans, such as those of an IN list, are begun side by side and share a page. One page is held at a time.

mod regions;

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use futures::future::try_join_all;
use shortcuts::Shortcut;
use sql_bind::tree;
use sql_catalog::{EntryColumns, IndexKeys, Table};
use sql_context::memory::PIECE_BYTES;
use sql_error::{SqlError, code};
use sql_plan::physical::Scan;
use sql_types::Datum;
use txn::{GetOptions, KeyValue, LockStrength, OwnWrites, ReadKind, ScanRequest, Transaction};

use super::inverted::{Intersection, may_repeat_rows};
use super::spans::Span;
use super::{Execution, Result};
use crate::codec::{possible_span, row_key_of_entry};
use crate::counting::ScanCount;
use crate::index_scan::{BatchLimits, IndexScan, fill_together};
use crate::large_values::ValueLoader;
use crate::vanished::VanishedRows;
use regions::{RegionSearch, split_whole_index};

/// Bytes of a scan's first page, and of its largest.
const FIRST_PAGE_BYTES: u64 = 32 << 10;
const LARGEST_PAGE_BYTES: u64 = 1 << 20;

/// Rows that are fetched by their keys at once.
const KEYS_MAX: u64 = 1024;

/// How many spans are begun side by side: at first, unless only some rows are wanted, and at most.
const FIRST_SPANS: usize = 8;
const SPANS_AT_ONCE_MAX: usize = 128;

/// Bytes of the first page of a batched lookup, and of all pages of its batch.
const LOOKUP_PAGE_BYTES: u64 = 8 << 10;
const LOOKUP_BATCH_BYTES: usize = 4 * PIECE_BYTES;

/// The searches of an inverted index that a batch of lookups runs concurrently.
const SEARCHES_AT_ONCE: usize = 64;

/// By how much each page is larger than the one before.
const GROWTH: u64 = 4;

/// The stored rows of a scan, page by page. What its statement writes meanwhile does not show.
#[derive(Clone)]
pub struct Reader<'p> {
    table: &'p Table,
    transaction: &'p Transaction,
    lock: LockStrength,
    kind: ReadKind,
    own_writes: OwnWrites,
    reverse: bool,
    /// It is of one row, which is read before its statement writes.
    is_one_get: bool,
    spans: VecDeque<Span>,
    /// Set if the scan spans regions.
    regions: Option<Box<RegionSearch<'p>>>,
    /// Searches of inverted indexes, which follow the spans.
    searches: Vec<Intersection>,
    /// The spans that are being read, all of one index, and its place if that is a secondary one.
    scans: VecDeque<IndexScan>,
    scanned_index: Option<usize>,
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
    count: ScanCount<'p>,
    /// Set if it serves a constraint, and all its keys come from index entries.
    vanished: Option<&'p VanishedRows>,
}

impl<'p> Reader<'p> {
    /// Computes the spans of a scan. Its rows are locked so as they are read.
    pub async fn new(
        scan @ Scan { source: tree::Scan { table, .. }, access }: &'p Scan,
        lock: LockStrength,
        run: &mut Execution<'p>,
    ) -> Result<Self> {
        if table.view.as_ref().is_some_and(|view| !view.is_populated) {
            let message = format!("materialized view \"{}\" has not been populated", table.name);
            let hint = "Use the REFRESH MATERIALIZED VIEW command.";
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint));
        }
        let (mut spans, searches) = run.spans(scan).await?;
        let mixes_indexes = spans.iter().any(|span| span.index != spans[0].index);
        let regions = access.spans_regions(table).then(|| Box::new(RegionSearch::begin(scan, &mut spans, run.running)));
        if access.reverse {
            spans.reverse();
        }
        let is_skipping = run.skipping.iter().any(|id| scan.position(*id).is_some());
        let is_one_intersection = spans.is_empty() && (searches.len() == 1 || access.paths.len() == 1);
        let is_search = may_repeat_rows(table, &access.paths) && !is_one_intersection;
        Ok(Reader {
            kind: if is_skipping { ReadKind::Unverified } else { run.check.unwrap_or_default() },
            own_writes: if run.check.is_some() { OwnWrites::All } else { OwnWrites::BeforeStatement },
            table,
            transaction: &run.running.transaction,
            lock,
            reverse: access.reverse,
            is_one_get: (run.is_before_writes || lock != LockStrength::None)
                && !is_skipping
                && regions.is_none()
                && searches.is_empty()
                && matches!(&spans[..], [only] if only.is_row()),
            scans: VecDeque::new(),
            scanned_index: None,
            spans_at_once: if access.wanted.is_empty() { FIRST_SPANS } else { 1 },
            covering_index: access.covering_index,
            keys: VecDeque::new(),
            seen: (is_search || mixes_indexes).then(BTreeSet::new),
            spans: spans.into(),
            regions,
            searches,
            page_rows: run.row_count(&access.wanted)?.map_or(u64::MAX, |rows| rows.max(1) as u64),
            page_bytes: Shortcut::ScanPages.page_bytes(FIRST_PAGE_BYTES as usize, 0) as u64,
            largest_page_bytes: match lock {
                LockStrength::None => LARGEST_PAGE_BYTES,
                // Rows that are locked are about to be changed, for which they are held several times.
                _ => PIECE_BYTES as u64,
            },
            count: ScanCount::new(run.running, scan),
            vanished: (run.check.is_some() && access.paths.iter().all(|path| path.index.is_some()))
                .then(|| &run.running.deferred.vanished),
        })
    }

    /// Counts a start of the scan in the table's statistics. A reader that only prefetches has none.
    pub(crate) fn count_start(&mut self) {
        self.count.starts += 1;
    }

    /// Ends a new reader without reading anything.
    pub(super) fn finish(&mut self) {
        self.spans.clear();
        self.searches.clear();
        self.regions = None;
    }

    /// Counts rows that were found without it.
    pub(super) fn count_rows(&mut self, rows: usize) {
        self.count.rows += rows;
    }

    pub(super) fn options(&self) -> GetOptions {
        GetOptions {
            lock: self.lock,
            own_writes: self.own_writes,
            kind: self.kind,
            is_claim: false,
            skips_absent: true,
        }
    }

    /// Loads the large values of the rows that it has returned.
    pub(super) fn value_loader(&self) -> ValueLoader<'p> {
        match self.is_one_get && self.lock != LockStrength::None {
            true => ValueLoader::new(self.transaction),
            false => ValueLoader::after(self.transaction, self.options()),
        }
    }

    /// Whether its rows may change while its statement runs.
    pub(super) fn is_unverified(&self) -> bool {
        self.kind == ReadKind::Unverified
    }

    /// Reads rows that it has returned once more.
    pub(super) async fn get_again(&self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        Ok(self.transaction.get_within(keys, self.options(), usize::MAX).await?)
    }

    fn request(&self, span: &Span) -> ScanRequest {
        let (start, end) = possible_span(span.start.clone(), span.end());
        let (reverse, GetOptions { lock, own_writes, kind, .. }) = (self.reverse, self.options());
        ScanRequest { lock, reverse, own_writes, kind, ..ScanRequest::over(start.into(), end.into()) }
    }

    /// All that a new reader would read, if that is one span of the table's own keys, forwards.
    pub(super) fn as_one_scan(&self) -> Option<ScanRequest> {
        let is_plain = self.spans.len() == 1
            && self.searches.is_empty()
            && !self.is_at_home()
            && !self.reverse
            && self.table.primary.bucket_count.is_none();
        self.spans
            .front()
            .filter(|span| is_plain && span.index.is_none() && !span.is_row())
            .map(|span| self.request(span))
    }

    /// Whether all rows were given.
    pub fn is_done(&self) -> bool {
        let is_done = self.spans.is_empty() && self.is_between_spans() && self.searches.is_empty();
        assert!(!is_done || !self.is_at_home(), "local_search_is_complete: a scan ends with regions unread");
        is_done
    }

    fn is_at_home(&self) -> bool {
        self.regions.as_ref().is_some_and(|regions| regions.is_at_home())
    }

    /// Queues the spans of the other regions, if those at home are exhausted.
    fn leave_home(&mut self) {
        if self.is_at_home() && self.spans.is_empty() && self.is_between_spans() {
            self.spans.extend(self.regions.iter_mut().flat_map(|regions| regions.leave_home()));
        }
    }

    /// How many adjacent spans may differ only in their region. They are read together.
    fn fan_out(&self) -> usize {
        if self.regions.is_none() || self.is_at_home() { 1 } else { self.table.regions.len() }
    }

    /// The next rows, perhaps none.
    pub async fn next(&mut self) -> Result<Vec<KeyValue>> {
        let mut rows = self.advance().await?;
        if !self.keys.is_empty() {
            rows = self.fetch().await?;
        }
        Ok(self.finish_page(rows))
    }

    /// The next pages of readers of one scan, which lock nothing. Their spans are scanned concurrently, and then all
    /// rows are fetched by key in one batch. Readers beyond [`LOOKUP_BATCH_BYTES`] get an empty page.
    ///
    /// With `shares_scans`, adjacent spans are read by one scan. It is cleared if that serves few of them.
    pub(super) async fn next_pages(readers: &mut [Self], shares_scans: &mut bool) -> Result<Vec<Vec<KeyValue>>> {
        let wanted_at_home =
            Vec::from_iter(readers.iter().map(|reader| reader.is_at_home().then_some(reader.page_rows)));
        let mut pages = Self::read_together(readers.iter_mut().collect(), shares_scans).await?;

        // The lookups that found too little at home share one round trip to the other regions.
        let (mut continuing, mut short_pages) = (Vec::new(), Vec::new());
        for ((reader, page), wanted) in readers.iter_mut().zip(&mut pages).zip(wanted_at_home) {
            if wanted.is_some_and(|rows| rows > page.len() as u64) && !reader.is_at_home() && !reader.is_done() {
                continuing.push(reader);
                short_pages.push(page);
            }
        }
        let remote = Self::read_together(continuing, shares_scans).await?;
        short_pages.into_iter().zip(remote).for_each(|(page, more)| page.extend(more));
        Ok(pages)
    }

    async fn read_together(mut readers: Vec<&mut Self>, shares_scans: &mut bool) -> Result<Vec<Vec<KeyValue>>> {
        let Some(first) = readers.first() else { return Ok(Vec::new()) };
        let (transaction, options, page_rows) = (first.transaction, first.options(), first.page_rows);
        for reader in readers.iter_mut().filter(|reader| reader.is_between_spans()) {
            reader.spans_at_once = FIRST_SPANS;
            reader.begin_spans();
        }

        let searching = readers.iter_mut().filter(|reader| reader.is_between_spans() && !reader.searches.is_empty());
        let searches: Vec<_> = searching.take(SEARCHES_AT_ONCE).map(|reader| reader.search()).collect();
        try_join_all(searches).await?;

        let scans = readers.iter_mut().flat_map(|reader| &mut reader.scans).collect();
        let limits = BatchLimits {
            span_rows: page_rows.min(KEYS_MAX),
            span_bytes: Shortcut::ScanPages.page_bytes(LOOKUP_PAGE_BYTES as usize, 0) as u64,
            total_bytes: LOOKUP_BATCH_BYTES as u64,
        };
        let scanned = fill_together(scans, transaction, limits, shares_scans).await?;
        readers[0].count.rows += scanned;
        let pages: Vec<_> = readers.iter_mut().map(|reader| reader.take_page()).collect::<Result<_>>()?;

        let keys: Vec<Bytes> = readers.iter().flat_map(|reader| reader.keys.iter().cloned()).collect();
        let mut values = transaction.get_within(&keys, options, LOOKUP_BATCH_BYTES).await?.into_iter();
        let finish = |(reader, scanned): (&mut Self, Vec<KeyValue>)| {
            let rows = if reader.keys.is_empty() { scanned } else { reader.rows_of(&mut values) };
            reader.finish_page(rows)
        };
        Ok(readers.into_iter().zip(pages).map(finish).collect())
    }

    fn is_between_spans(&self) -> bool {
        self.scans.is_empty() && self.keys.is_empty()
    }

    /// Whether the next rows come from one span in which each entry stands for a different row.
    pub(super) fn can_skip(&self) -> bool {
        let is_one_span = (1..=self.fan_out()).contains(&(self.scans.len() + self.spans.len()))
            && !self.spans.iter().any(Span::is_row);
        is_one_span && self.seen.is_none() && self.keys.is_empty()
    }

    /// Discards one page of up to `count` entries, and returns their number. REQUIRES: [`Reader::can_skip`].
    pub(super) async fn skip(&mut self, count: usize) -> Result<usize> {
        if self.scans.is_empty() {
            self.begin_spans();
        }
        let most = self.page_rows.max(count as u64).min(u32::MAX.into());
        self.count.rows += self.scans[0].fill(self.transaction, most, PIECE_BYTES as u64).await?;

        let skipped = self.take_rows(count).len();
        self.page_rows = self.page_rows.saturating_sub(skipped as u64).max(1);
        self.leave_home();
        Ok(skipped)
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
            0 if self.keys.is_empty() && !self.searches.is_empty() => {
                Box::pin(self.search()).await.map(|()| Vec::new())
            }
            0 => Ok(Vec::new()),
            count => Box::pin(self.read_on(if are_new { count } else { 1 })).await,
        }
    }

    /// Queues the keys of the next rows of a search.
    async fn search(&mut self) -> Result<()> {
        let (count, options) = (self.page_rows.min(KEYS_MAX) as usize, self.options());
        // The last search is of the gateway's region, which may fill a limit.
        let starts_at_home = self.page_rows < KEYS_MAX && self.searches.len() == self.fan_out();
        let at_once = if starts_at_home { 1 } else { self.fan_out() };
        let mut reads = Vec::new();
        for search in self.searches.iter_mut().rev().take(at_once) {
            reads.push(search.next(count, self.transaction, options));
        }
        let rows = try_join_all(reads).await?;

        self.keys.extend(rows.iter().flatten().map(|row| row_key_of_entry(self.table, row)));
        self.searches.retain(|search| !search.is_done());
        sql_context::interrupt::check()
    }

    /// Makes the next page larger, and drops the rows of this one that were given before.
    fn finish_page(&mut self, mut rows: Vec<KeyValue>) -> Vec<KeyValue> {
        (self.page_rows, self.page_bytes) =
            (super::demand::next_batch_rows(self.page_rows), (self.page_bytes * GROWTH).min(self.largest_page_bytes));
        if let Some(seen) = &mut self.seen {
            rows.retain(|row| seen.insert(Bytes::copy_from_slice(&row.key)));
        }
        self.leave_home();
        rows
    }

    /// Takes up the next spans, while each is the key of a row, or while none is.
    fn begin_spans(&mut self) {
        self.scanned_index = None;
        if self.table.is_regional() && self.page_rows == u64::MAX && !self.reverse {
            split_whole_index(self.table, &mut self.spans);
        }

        let keys_max = self.page_rows.min(KEYS_MAX) as usize * self.fan_out();
        let rows = self.spans.iter().take(keys_max).take_while(|span| span.is_row()).count();
        let primary = self.table.keys(&self.table.primary);
        self.keys.extend(self.spans.drain(..rows).map(|span| Bytes::from(primary.stored(span.start))));
        let Some(index) = self.spans.front().filter(|_| rows == 0).map(|span| span.index) else { return };
        let (keys, lock) =
            index.map_or((primary, self.lock), |at| (self.table.keys(&self.table.indexes[at]), LockStrength::None));
        // Rows are locked in their order.
        let most = if self.lock == LockStrength::None { self.spans_at_once } else { 1 };
        let most = if lock == LockStrength::None { most * self.fan_out() } else { most };
        self.scanned_index = index;
        while self.scans.len() < most
            && let Some(span) = self.spans.pop_front_if(|span| span.index == index && !span.is_row())
        {
            let scan = self.begin_span(span, keys, lock);
            self.scans.push_back(scan);
        }
    }

    /// The scan of a span, and of the next spans if they must be merged with it.
    fn begin_span(&mut self, span: Span, keys: IndexKeys, lock: LockStrength) -> IndexScan {
        let scan = |span: &Span| IndexScan::new(keys, ScanRequest { lock, ..self.request(span) }, span.end.is_none());
        let Some(regions) = &self.regions else { return scan(&span) };

        let others = self.spans.iter().take_while(|next| regions.merges(&span, next)).count();
        let spans = std::iter::once(&span).chain(self.spans.iter().take(others));
        let merged = IndexScan::merged(spans.map(|span| (scan(span), regions.region_len(span))));
        self.spans.drain(..others);
        merged
    }

    /// Has the first scans read on side by side, and takes from all the rows that nothing unread comes before.
    async fn read_on(&mut self, count: usize) -> Result<Vec<KeyValue>> {
        let (transaction, most) = (self.transaction, self.entries_per_page());
        let share = self.page_bytes.div_ceil(count as u64);
        let fills: Vec<_> = self.scans.iter_mut().take(count).map(|scan| scan.fill(transaction, most, share)).collect();
        self.count.rows += try_join_all(fills).await?.into_iter().sum::<usize>();
        if !self.spans.is_empty() {
            // Each span gives a row at least, however wide.
            let is_large = self.scans.iter().map(IndexScan::held_bytes).sum::<u64>() > self.page_bytes;
            let next = if is_large { count.div_ceil(GROWTH as usize) } else { self.spans_at_once * GROWTH as usize };
            self.spans_at_once = next.min(SPANS_AT_ONCE_MAX);
        }
        self.take_page()
    }

    /// Whether the scanned entries lead to rows that must be fetched.
    fn fetches(&self) -> bool {
        self.scanned_index.is_some() && self.covering_index.is_none()
    }

    fn entries_per_page(&self) -> u64 {
        self.page_rows.min(if self.fetches() { KEYS_MAX } else { u64::from(u32::MAX) })
    }

    /// Turns the scanned entries into rows, or into keys to fetch.
    fn take_page(&mut self) -> Result<Vec<KeyValue>> {
        let mut page = self.take_rows(self.entries_per_page() as usize);
        if self.fetches() {
            self.keys.extend(page.drain(..).map(|entry| row_key_of_entry(self.table, &entry.value)));
        } else if let Some(index) = self.covering_index.filter(|_| self.scanned_index.is_some() && !page.is_empty()) {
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
        if let Some(regions) = &mut self.regions {
            regions.note_found(self.scanned_index, &page);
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
            [key] if self.is_one_get => vec![self.transaction.get_row(key.clone(), self.lock).await?],
            keys => Box::pin(self.transaction.get_within(keys, options, PIECE_BYTES)).await?,
        };
        Ok(self.rows_of(&mut values.into_iter()))
    }

    /// Takes the first keys and their values, as many as there are of both.
    fn rows_of(&mut self, values: &mut std::vec::IntoIter<Option<Bytes>>) -> Vec<KeyValue> {
        let fetched = values.len().min(self.keys.len());
        let keys = self.keys.drain(..fetched);
        let rows = Vec::from_iter(keys.zip(values).filter_map(|(key, value)| Some(KeyValue { key, value: value? })));
        if let Some(vanished) = self.vanished {
            vanished.add(fetched - rows.len());
        }
        if let Some(regions) = &mut self.regions {
            regions.note_found(None, &rows);
        }
        // A row that a scanned entry led to was counted with that entry.
        if self.scanned_index.is_none() {
            self.count.rows += rows.len();
        }
        rows
    }
}
