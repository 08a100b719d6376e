//! Finding the rows that a constraint is about, among all that the transaction sees, its newest writes included. Below
//! SERIALIZABLE that is the newest data, not the snapshot.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use futures::future::try_join_all;
use sql_catalog::{IndexDescriptor, IndexKeys, Table};
use sql_context::Row;
use sql_context::memory::PIECE_BYTES;
use sql_error::SqlError;
use sql_storage::TermRange;
use sql_types::Datum;
use txn::{GetOptions, KeyValue, OwnWrites, ReadKind, ScanRequest, Span};

use crate::Running;
use crate::codec::{decode_row, key_prefix, possible_span, row_key_of_entry};
use crate::index_scan::IndexScan;
use crate::regional::{region_of, scan_all};

/// How many searches are under way at a time.
const SEARCHES_AT_ONCE: usize = 32;

/// The limits of one request of a [`PrefixSearch`].
const SPANS_A_REQUEST: usize = 1024;
const REQUEST_BYTES: u64 = 128 << 10;

/// The rows of a search's first page, of its largest, and by how much each is larger than the one before. Most want only one row.
const FIRST_PAGE_ROWS: u64 = 2;
const LARGEST_PAGE_ROWS: u64 = 1024;
const GROWTH: u64 = 8;

/// The rows that some entries of an index lead to.
pub(super) struct Search<'a> {
    table: &'a Table,
    is_primary: bool,
    scan: IndexScan,
    /// Read instead of `scan` in an inverted index.
    terms: PrefixSearch<()>,
    /// The key of a row that is not wanted.
    skipped: Bytes,
    page_rows: u64,
    /// The keys of rows that were found in a secondary index and are not fetched yet.
    keys: Vec<Bytes>,
    /// The keys and values of fetched rows.
    rows: VecDeque<(Bytes, Bytes)>,
}

impl<'a> Search<'a> {
    /// For the entries that begin with these values, after an implicit region.
    pub fn new(table: &'a Table, index: &IndexDescriptor, values: &[Datum], skipped: Bytes) -> Result<Self, SqlError> {
        let any_region = table.regions.iter().take(index.implicit_columns).map(|region| &region.value);
        let prefix = key_prefix(table, index, any_region.chain(values))?;
        let scan = match region_of(table, &prefix).filter(|_| index.implicit_columns > 0) {
            Some((_, columns)) => scan_all(table, index, columns, ReadKind::Constraint),
            None => {
                let end = kv_types::keys::prefix_end(&prefix).to_vec();
                let (start, end) = possible_span(prefix, end);
                let request = ScanRequest { kind: ReadKind::Constraint, ..ScanRequest::over(start.into(), end.into()) };
                IndexScan::new(table.keys(index), request, false)
            }
        };

        Ok(Search {
            is_primary: index.id == table.primary.id,
            scan,
            ..Self::of_terms(table, index, Vec::new(), skipped)
        })
    }

    /// For these parts of an inverted index, in every region. A row may be found more than once.
    pub fn of_terms(table: &'a Table, index: &IndexDescriptor, mut ranges: Vec<TermRange>, skipped: Bytes) -> Self {
        ranges.sort_by(|one, other| one.start.cmp(&other.start));
        ranges.dedup_by(|next, kept| {
            let overlaps = next.start < kept.end();
            if overlaps {
                kept.end = Some(kept.end().max(next.end()));
            }
            overlaps
        });

        let mut unread = VecDeque::new();
        let regions = table.regions.iter().map(|region| &region.key[..]);
        for region in if table.is_regional() { regions.collect() } else { vec![&[][..]] } {
            let prefix = [&table.keys(index).prefix()[..], region].concat();
            let keys = ranges.iter().map(|range| range.after(&prefix));
            unread.extend(keys.map(|keys| (Span { end: keys.end().into(), start: keys.start.into() }, ())));
        }

        Search {
            table,
            is_primary: false,
            scan: IndexScan::default(),
            terms: PrefixSearch { unread },
            skipped,
            page_rows: FIRST_PAGE_ROWS,
            keys: Vec::new(),
            rows: VecDeque::new(),
        }
    }

    /// The next row, with its key.
    pub async fn next(&mut self, running: &Running) -> Result<Option<(Bytes, Row)>, SqlError> {
        loop {
            if let Some((key, value)) = self.rows.pop_front() {
                return Ok(Some((key, decode_row(self.table, &value)?)));
            }

            self.keys.retain(|key| *key != self.skipped);
            if !self.keys.is_empty() {
                let options = GetOptions { kind: ReadKind::Constraint, ..GetOptions::default() };
                let values = running.transaction.get_within(&self.keys, options, PIECE_BYTES).await?;
                self.rows
                    .extend(self.keys.drain(..values.len()).zip(values).filter_map(|(key, value)| Some((key, value?))));
                continue;
            }
            if let Some(entries) = self.terms.next(running).await? {
                self.keys.extend(entries.iter().map(|((), entry)| row_key_of_entry(self.table, &entry.value)));
                continue;
            }
            if self.scan.is_done() {
                return Ok(None);
            }

            tokio::task::coop::consume_budget().await;
            let page = self.scan.next(&running.transaction, self.page_rows, PIECE_BYTES as u64).await?;
            self.page_rows = LARGEST_PAGE_ROWS.min(self.page_rows * GROWTH);
            if self.is_primary {
                self.rows
                    .extend(page.into_iter().filter(|row| row.key != self.skipped).map(|row| (row.key, row.value)));
            } else {
                self.keys.extend(page.iter().map(|entry| row_key_of_entry(self.table, &entry.value)));
            }
        }
    }
}

/// The entries of an index that begin with any of several prefixes, each of which has a tag.
pub(super) struct PrefixSearch<T> {
    unread: VecDeque<(Span, T)>,
}

impl<T: Copy> PrefixSearch<T> {
    /// For prefixes that [`key_prefix`] has made.
    pub fn new(index: IndexKeys, prefixes: BTreeMap<Vec<u8>, T>) -> Self {
        let (shared, buckets) = (index.prefix().len(), index.bucket_prefixes());
        let mut unread = VecDeque::new();
        for (prefix, tag) in prefixes {
            for bucket in &buckets {
                let start = [bucket, &prefix[shared..]].concat();
                let end = kv_types::keys::prefix_end(&start).to_vec();
                let (start, end) = possible_span(start, end);
                unread.push_back((Span { start: start.into(), end: end.into() }, tag));
            }
        }
        PrefixSearch { unread }
    }

    /// The entries that one request finds, perhaps none. `None` at the end.
    pub async fn next(&mut self, running: &Running) -> Result<Option<Vec<(T, KeyValue)>>, SqlError> {
        if self.unread.is_empty() {
            return Ok(None);
        }
        tokio::task::coop::consume_budget().await;

        let (spans, tags): (Vec<_>, Vec<_>) = self.unread.drain(..self.unread.len().min(SPANS_A_REQUEST)).unzip();
        let mut pages =
            running.transaction.scan_many(&spans, OwnWrites::All, ReadKind::Constraint, REQUEST_BYTES).await?;
        for (page, tag) in pages.iter_mut().zip(&tags).rev() {
            if let Some(rest) = page.resume.take() {
                self.unread.push_front((rest, *tag));
            }
        }
        let entries =
            pages.into_iter().zip(tags).flat_map(|(page, tag)| page.rows.into_iter().map(move |row| (tag, row)));
        Ok(Some(entries.collect()))
    }
}

/// Goes through those of the rows with these keys that exist, until `visit` answers something.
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
