//! Finding the rows that a constraint is about, among all that the transaction sees, its newest writes included. Below
//! SERIALIZABLE that is the newest data, not the snapshot.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use futures::future::try_join_all;
use sql_catalog::{IndexDescriptor, IndexKeys, Table};
use sql_context::Row;
use sql_context::memory::PIECE_BYTES;
use sql_error::SqlError;
use sql_storage::TermRange;
use sql_types::Datum;
use txn::{GetOptions, KeyValue, ReadKind, Span};

use crate::Running;
use crate::codec::{key_prefix, possible_span, row_key_of_entry};
use crate::large_values::ValueLoader;

/// How many searches are under way at a time.
pub(super) const SEARCHES_AT_ONCE: usize = 32;

/// The limits of one request of a [`PrefixSearch`].
const SPANS_A_REQUEST: usize = 1024;
const REQUEST_BYTES: u64 = 128 << 10;

/// The rows that some entries of an index lead to.
pub(super) struct Search<'a> {
    table: &'a Table,
    is_primary: bool,
    entries: PrefixSearch,
    /// The key of a row that is not wanted.
    skipped: Bytes,
    /// The keys of rows that were found in a secondary index and are not fetched yet.
    keys: Vec<Bytes>,
    /// The keys and values of fetched rows.
    rows: VecDeque<(Bytes, Bytes)>,
}

impl<'a> Search<'a> {
    /// For the entries that begin with these values, after an implicit region.
    pub fn new(table: &'a Table, index: &IndexDescriptor, values: &[Datum], skipped: Bytes) -> Result<Self, SqlError> {
        let regions = match index.implicit_columns {
            0 => vec![None],
            _ => table.regions.iter().map(|region| Some(&region.value)).collect(),
        };
        let mut prefixes = BTreeSet::new();
        for region in regions {
            prefixes.insert(key_prefix(table, index, region.into_iter().chain(values))?);
        }

        Ok(Search {
            is_primary: index.id == table.primary.id,
            entries: PrefixSearch::new(table.keys(index), prefixes),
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
            unread.extend(keys.map(|keys| Span { end: keys.end().into(), start: keys.start.into() }));
        }

        Search {
            table,
            is_primary: false,
            entries: PrefixSearch { unread, waits: false },
            skipped,
            keys: Vec::new(),
            rows: VecDeque::new(),
        }
    }

    /// Makes it wait for the uncommitted entries that it meets, instead of passing over them.
    pub fn wait_for_intents(&mut self) {
        self.entries.waits = true;
    }

    /// The next row, with its key.
    pub async fn next(&mut self, running: &Running, kind: ReadKind) -> Result<Option<(Bytes, Row)>, SqlError> {
        loop {
            if let Some((key, value)) = self.rows.pop_front() {
                let stored = KeyValue { key: key.clone(), value };
                let row = ValueLoader::of_kind(&running.transaction, kind).decode_indexed(self.table, stored).await?;
                return Ok(Some((key, row)));
            }

            self.keys.retain(|key| *key != self.skipped);
            if !self.keys.is_empty() {
                let values = read_rows(running, &self.keys, kind).await?;
                self.rows
                    .extend(self.keys.drain(..values.len()).zip(values).filter_map(|(key, value)| Some((key, value?))));
                continue;
            }

            let Some(page) = self.entries.next(running, kind).await? else { return Ok(None) };
            let page = page.into_iter();
            if self.is_primary {
                self.rows.extend(page.filter(|row| row.key != self.skipped).map(|row| (row.key, row.value)));
            } else {
                self.keys.extend(page.map(|entry| row_key_of_entry(self.table, &entry.value)));
            }
        }
    }
}

/// The entries of an index that begin with any of several prefixes.
struct PrefixSearch {
    unread: VecDeque<Span>,
    /// See [`Search::wait_for_intents`].
    waits: bool,
}

impl PrefixSearch {
    /// For prefixes that [`key_prefix`] has made.
    pub fn new(index: IndexKeys, prefixes: BTreeSet<Vec<u8>>) -> Self {
        let (shared, buckets) = (index.prefix().len(), index.bucket_prefixes());
        let mut unread = VecDeque::new();
        for prefix in prefixes {
            for bucket in &buckets {
                let start = [bucket, &prefix[shared..]].concat();
                let end = kv_types::keys::prefix_end(&start).to_vec();
                let (start, end) = possible_span(start, end);
                unread.push_back(Span { start: start.into(), end: end.into() });
            }
        }
        PrefixSearch { unread, waits: false }
    }

    /// The entries that one request finds, perhaps none. `None` at the end.
    pub async fn next(&mut self, running: &Running, kind: ReadKind) -> Result<Option<Vec<KeyValue>>, SqlError> {
        if self.unread.is_empty() {
            return Ok(None);
        }
        tokio::task::coop::consume_budget().await;

        let spans = Vec::from_iter(self.unread.drain(..self.unread.len().min(SPANS_A_REQUEST)));
        let mut pages = running.transaction.search_spans(&spans, kind, self.waits, REQUEST_BYTES).await?;
        for rest in pages.iter_mut().rev().filter_map(|page| page.resume.take()) {
            self.unread.push_front(rest);
        }
        Ok(Some(pages.into_iter().flat_map(|page| page.rows).collect()))
    }
}

/// Goes through those of the rows with these keys that exist, until `visit` answers something. Only the large values of
/// `columns` are loaded.
pub(super) async fn search_among<T>(
    running: &Running,
    table: &Table,
    columns: &[u32],
    mut keys: &[Bytes],
    visit: impl Fn(Bytes, Row) -> Result<Option<T>, SqlError>,
) -> Result<Option<T>, SqlError> {
    let loader = ValueLoader::of_kind(&running.transaction, ReadKind::Constraint);
    while !keys.is_empty() {
        let values = read_rows(running, keys, ReadKind::Constraint).await?;
        let (page, rest) = keys.split_at(values.len());
        keys = rest;

        for (key, value) in page.iter().zip(values) {
            let Some(value) = value else { continue };
            let row = loader.decode(table, KeyValue { key: key.clone(), value }, &|id| columns.contains(&id)).await?;
            if let Some(found) = visit(key.clone(), row)? {
                return Ok(Some(found));
            }
        }
    }
    Ok(None)
}

/// The values of the first keys.
async fn read_rows(running: &Running, keys: &[Bytes], kind: ReadKind) -> Result<Vec<Option<Bytes>>, SqlError> {
    let options = GetOptions { kind, ..GetOptions::default() };
    Ok(running.transaction.get_within(&keys[..keys.len().min(SPANS_A_REQUEST)], options, PIECE_BYTES).await?)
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
