//! The pages of a span: from the column cache where its range says that they are unchanged, else read and decoded.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_catalog::Table;
use sql_error::SqlError;
use sql_storage::StoredColumn;
use sql_storage::out_of_line::has_references;
use sql_types::Datum;
use txn::{Page, Revalidated, ScanRequest, Span};

use super::condition::PageFilter;
use crate::Running;
use crate::column_cache::{CachedPage, Column, ColumnKey, Found, Kept, decode, is_cheap};
use crate::executor::Result;
use crate::large_values::PageLoader;

/// How large a new page is. One that is read again may have grown to twice that before it is cut.
const PAGE_ROWS: u64 = 16_384;
const PAGE_BYTES: u64 = 1 << 20;

/// What a column that nobody has asked for may take of each row, compressed.
const UNASKED_BYTES_A_ROW_MAX: usize = 8;

#[derive(Default)]
pub(super) struct ColumnPage {
    pub rows: usize,
    pub columns: Vec<Arc<Column>>,
    pub was_cached: bool,
    /// The places of the rows for which the conditions hold, if all were tested at once.
    pub selected: Option<Vec<u32>>,
}

impl ColumnPage {
    /// Tests all its rows. `row` has the outer columns, and room for the page's. On failure nothing is selected yet.
    pub fn select(&mut self, filter: &mut PageFilter, row: &mut [Datum], running: &Running) -> Result<()> {
        if filter.join_keys.is_empty() && filter.conditions.is_empty() {
            return Ok(());
        }
        let mut places = Vec::from_iter(0..self.rows as u32);
        filter.retain(&mut places, &self.columns, row, running)?;
        self.selected = Some(places);
        Ok(())
    }
}

/// Where pages come from.
#[derive(Clone)]
pub(super) struct Source {
    /// What is not read yet.
    pub rest: ScanRequest,
    pub table: Arc<Table>,
    /// The columns of a page, and their keys in the cache.
    pub columns: Vec<StoredColumn>,
    pub keys: Vec<ColumnKey>,
    /// The sum of the limits of all pages so far.
    pub requested_rows: usize,
    pub large_values: PageLoader,
}

impl Source {
    /// `None` at the end.
    pub async fn next(&mut self, running: &Running) -> Result<Option<ColumnPage>> {
        if self.rest.start >= self.rest.end {
            return Ok(None);
        }
        tokio::task::coop::consume_budget().await;
        let (cache, ScanRequest { start, end, .. }) = (&running.resources.columns, &self.rest);
        let (former, stop) = match cache.find(&Span { start: start.clone(), end: end.clone() }) {
            Found::Page(page) => (Some(page.clone()), page.span.end.clone()),
            Found::Gap(next) => (None, next.unwrap_or_else(|| end.clone())),
        };
        let page_rows = Shortcut::ColumnPages.page_rows(PAGE_ROWS as usize, self.requested_rows);
        Shortcut::ColumnPages.reached_if(self.requested_rows > 0);
        self.requested_rows += page_rows;
        let growth = if former.is_some() { 2 } else { 1 };
        let (end, max_rows, max_bytes) = (stop.min(end.clone()), growth * page_rows as u64, growth * PAGE_BYTES);
        let request = self.large_values.limit(ScanRequest { end, max_rows, max_bytes, ..self.rest.clone() });
        // A page of which only some rows are wanted is neither used nor replaced.
        let is_part = former.as_ref().is_some_and(|page| page.keys[0] < request.start || request.end <= page.keys[1]);
        let kept = match former.as_ref().filter(|_| !is_part && Shortcut::ColumnCache.is_enabled()) {
            Some(page) => cache.columns(page, &self.keys).await.map(|columns| {
                (page.validator, ColumnPage { rows: page.rows, columns, was_cached: true, selected: None })
            }),
            None => None,
        };
        let answer = match is_part {
            true => Revalidated::Read(running.transaction.scan(&request).await?, None),
            false => running.transaction.revalidate(&request, kept.as_ref().map(|(validator, _)| *validator)).await?,
        };
        let Revalidated::Read(mut page, mut validator) = answer else {
            Shortcut::ColumnCache.reached_if(true);
            self.rest.start = request.end;
            return kept
                .map(|(_, page)| Some(page))
                .ok_or_else(|| SqlError::internal("a page is unchanged that nobody has"));
        };
        let has_large_values = page.rows.iter().any(|row| has_references(&row.value));
        let is_wanted = |id| self.columns.iter().any(|column| column.id == id);
        if Box::pin(self.large_values.complete(&running.transaction, &request, &mut page, &is_wanted)).await? {
            // The page may be cut short, and its values would crowd the cache.
            validator = None;
        }
        let Page { rows, resume } = page;
        self.rest.start = resume.map_or(request.end, |rest| rest.start);

        let (unasked_keys, unasked): (Vec<_>, Vec<_>) = match former {
            _ if validator.is_none() || has_large_values || !cache.has_room() => Default::default(),
            None => self.unasked_columns().filter(|(_, column)| is_cheap(column)).unzip(),
            Some(former) if Some(former.validator) == validator => {
                self.unasked_columns().filter(|(key, _)| !former.columns.contains_key(key)).unzip()
            }
            Some(_) => Default::default(),
        };
        let mut columns = decode(&[&self.columns[..], &unasked].concat(), &rows)?;
        let unasked = unasked_keys.into_iter().zip(columns.split_off(self.keys.len()));

        if let (Some(validator), Some(first), Some(last)) = (validator, rows.first(), rows.last()) {
            // Copied: each may be a piece of a whole message.
            let [start, end, keys @ ..] =
                [&request.start, &self.rest.start, &first.key, &last.key].map(|key| Bytes::copy_from_slice(key));
            let mut columns = BTreeMap::from_iter(self.keys.iter().cloned().zip(columns.clone()));
            columns.extend(unasked.filter(|(_, column)| column.bytes() <= UNASKED_BYTES_A_ROW_MAX * rows.len()));
            let columns = columns.into_iter().map(|(key, column)| (key, Kept::Memory(column))).collect();
            let page = CachedPage { span: Span { start, end }, keys, validator, rows: rows.len(), columns };
            if running.catalog.is_confined(&self.table) { cache.offer_to_memory(page) } else { cache.offer(page).await }
        }
        Ok(Some(ColumnPage { rows: rows.len(), columns, was_cached: false, selected: None }))
    }

    /// The table's other columns that can be cached.
    fn unasked_columns(&self) -> impl Iterator<Item = (ColumnKey, StoredColumn)> {
        let all = self.table.codec.columns().filter_map(|(column, _)| Some((ColumnKey::of(column)?, column.clone())));
        all.filter(|(key, _)| !self.keys.contains(key))
    }
}
