//! The pages of a span: from the column cache where its range says that they are unchanged, else read and decoded.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use sql_catalog::Table;
use sql_error::SqlError;
use sql_storage::RowCodec;
use sql_types::Datum;
use txn::{KeyValue, Page, Revalidated, ScanRequest, Span};

use super::condition::Condition;
use crate::Running;
use crate::column_cache::{CachedPage, Column, ColumnKey, Found, Kept};
use crate::columns::BatchBuilder;
use crate::executor::Result;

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
    /// Tests all its rows. `row` has the outer columns, and room for the page's.
    pub fn select(&mut self, conditions: &mut [Condition], row: &mut [Datum], running: &Running) -> Result<()> {
        conditions.iter_mut().try_for_each(|condition| {
            let places = self.selected.get_or_insert_with(|| (0..self.rows as u32).collect());
            condition.retain(places, &self.columns, row, running)
        })
    }
}

/// Where pages come from.
#[derive(Clone)]
pub(super) struct Source {
    /// What is not read yet.
    pub rest: ScanRequest,
    pub table: Arc<Table>,
    /// Of a page's columns.
    pub codec: RowCodec,
    pub keys: Vec<ColumnKey>,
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
        let growth = if former.is_some() { 2 } else { 1 };
        let (end, max_rows, max_bytes) = (stop.min(end.clone()), growth * PAGE_ROWS, growth * PAGE_BYTES);
        let request = ScanRequest { end, max_rows, max_bytes, ..self.rest.clone() };
        // A page of which only some rows are wanted is neither used nor replaced.
        let is_part = former.as_ref().is_some_and(|page| page.keys[0] < request.start || request.end <= page.keys[1]);
        let kept = match former.as_ref().filter(|_| !is_part) {
            Some(page) => cache.columns(page, &self.keys).await.map(|columns| {
                (page.validator, ColumnPage { rows: page.rows, columns, was_cached: true, selected: None })
            }),
            None => None,
        };
        let answer = match is_part {
            true => Revalidated::Read(running.transaction.scan(&request).await?, None),
            false => running.transaction.revalidate(&request, kept.as_ref().map(|(validator, _)| *validator)).await?,
        };
        let Revalidated::Read(Page { rows, resume }, validator) = answer else {
            self.rest.start = request.end;
            return kept
                .map(|(_, page)| Some(page))
                .ok_or_else(|| SqlError::internal("a page is unchanged that nobody has"));
        };
        self.rest.start = resume.map_or(request.end, |rest| rest.start);
        let columns = decode(&self.codec, &rows)?;
        if let (Some(validator), Some(first), Some(last)) = (validator, rows.first(), rows.last()) {
            // Copied: each may be a piece of a whole message.
            let [start, end, keys @ ..] =
                [&request.start, &self.rest.start, &first.key, &last.key].map(|key| Bytes::copy_from_slice(key));
            let mut columns = BTreeMap::from_iter(self.keys.iter().cloned().zip(columns.clone()));
            if let Some(former) = former.filter(|former| former.validator == validator && cache.has_room()) {
                let is_missing = |key: &ColumnKey| !columns.contains_key(key) && !former.columns.contains_key(key);
                columns.extend(self.unasked_columns(&rows, is_missing)?);
            }
            let columns = columns.into_iter().map(|(key, column)| (key, Kept::Memory(column))).collect();
            cache.offer(CachedPage { span: Span { start, end }, keys, validator, rows: rows.len(), columns }).await;
        }
        Ok(Some(ColumnPage { rows: rows.len(), columns, was_cached: false, selected: None }))
    }

    /// Those of the table's missing columns that compress well.
    fn unasked_columns(
        &self,
        rows: &[KeyValue],
        is_missing: impl Fn(&ColumnKey) -> bool,
    ) -> Result<Vec<(ColumnKey, Arc<Column>)>> {
        let all = self.table.codec.columns().filter_map(|(column, _)| Some((ColumnKey::of(column)?, column.clone())));
        let (keys, columns): (Vec<_>, Vec<_>) = all.filter(|(key, _)| is_missing(key)).unzip();
        let decoded = keys.into_iter().zip(decode(&RowCodec::new(columns), rows)?);
        Ok(decoded.filter(|(_, column)| column.bytes() <= UNASKED_BYTES_A_ROW_MAX * rows.len()).collect())
    }
}

fn decode(codec: &RowCodec, rows: &[KeyValue]) -> Result<Vec<Arc<Column>>> {
    let mut builder = BatchBuilder::new(codec.columns().map(|(column, _)| (column.id.to_string(), column.ty)));
    let places = Vec::from_iter(0..codec.width());
    rows.iter().try_for_each(|row| builder.push_stored(codec, &row.value, &places))?;
    Ok(builder.finish()?.columns().iter().map(Column::compress).map(Arc::new).collect())
}
