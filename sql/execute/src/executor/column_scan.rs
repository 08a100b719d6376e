//! A large scan of a table in the order of its keys, through the [column cache](crate::column_cache).

mod condition;

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use datafusion::arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions, UInt32Array};
use datafusion::arrow::compute::take;
use sql_bind::tree::{ColumnId, Columns, Expr, Rel, Scan};
use sql_context::memory::Account;
use sql_error::SqlError;
use sql_storage::RowCodec;
use txn::{KeyValue, Page, Revalidated, ScanRequest, Span};

use super::cursor::{Batches, Operator};
use super::{Execution, Result, aside, aside_async, identity};
use crate::Running;
use crate::column_cache::{CachedPage, ColumnKey, Found};
use crate::columns::{BATCH_ROWS, BatchBuilder, load_datum};
use condition::Condition;

/// How large a new page is. One that is read again may have grown to twice that before it is cut.
const PAGE_ROWS: u64 = 16_384;
const PAGE_BYTES: u64 = 1 << 20;

pub(super) struct ColumnScan<'p> {
    rel: &'p Rel,
    source: Source,
    conditions: Vec<Condition<'p>>,
    /// The places among a page's columns of those that the operator gives.
    given: Vec<usize>,
    /// The cache's, and not counted as the query's: what is handed on is copied.
    page: ColumnPage,
    at: usize,
    account: Option<Arc<Account>>,
}

#[derive(Default)]
struct ColumnPage {
    rows: usize,
    columns: Vec<ArrayRef>,
    was_cached: bool,
}

/// Where pages come from.
struct Source {
    /// What is not read yet.
    rest: ScanRequest,
    /// Of a page's columns.
    codec: RowCodec,
    keys: Vec<ColumnKey>,
}

impl<'p> ColumnScan<'p> {
    /// For a scan that is this one request; `None` where columns cannot serve it, or would not pay.
    pub fn new(rel: &'p Rel, scan: &'p Scan, rest: ScanRequest, run: &Execution<'p>) -> Option<Self> {
        let (conditions, mut is_correlated) = (rel.unfiltered().0, false);
        scan.access.for_each_expr(&mut |value| is_correlated |= value.uses(|_| true));
        if is_correlated || !scan.access.wanted.is_empty() {
            return None;
        }
        let used: Columns = conditions.iter().flat_map(Expr::columns).chain(rel.columns.iter().copied()).collect();
        let (ids, columns): (Vec<ColumnId>, Vec<_>) = (scan.table.codec.columns())
            .map(|(column, position)| (scan.first + position, column.clone()))
            .filter(|(id, _)| used.contains(id))
            .unzip();
        let keys = columns.iter().map(ColumnKey::of).collect::<Option<_>>()?;
        Some(ColumnScan {
            rel,
            source: Source { rest, codec: RowCodec::new(columns), keys },
            conditions: conditions.iter().map(|condition| Condition::new(condition, &ids, run)).collect(),
            given: rel.columns.iter().map(|id| ids.iter().position(|own| own == id)).collect::<Option<_>>()?,
            page: ColumnPage::default(),
            at: 0,
            account: run.account.clone(),
        })
    }

    /// Takes up the next page; `false` when there is none.
    async fn turn_page(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        if self.source.rest.start >= self.source.rest.end {
            return Ok(false);
        }
        tokio::task::coop::consume_budget().await;
        let account = self.account.as_deref();
        let page = aside_async(account, self.source.next(run.running)).await?;
        aside(account, || (self.page, self.at) = (page, 0));
        if let Some(statistics) = &mut run.statistics {
            let statistics = statistics.entry(identity(self.rel.unfiltered().1)).or_default();
            statistics.rows_read += self.page.rows as u64;
            statistics.rows_cached += if self.page.was_cached { self.page.rows as u64 } else { 0 };
        }
        sql_context::interrupt::check().map(|()| true)
    }

    /// The page's next row for which the conditions hold, by its place.
    fn next_in_page(&mut self, run: &mut Execution<'p>) -> Result<Option<usize>> {
        'rows: while self.at < self.page.rows {
            self.at += 1;
            for condition in &mut self.conditions {
                if !condition.holds(&self.page.columns, self.at - 1, run)? {
                    run.steps += 1;
                    continue 'rows;
                }
            }
            return Ok(Some(self.at - 1));
        }
        Ok(None)
    }

    /// The same for as many as make a batch.
    fn select(&mut self, run: &mut Execution<'p>) -> Result<Vec<u32>> {
        if self.conditions.is_empty() {
            let first = self.at;
            self.at = self.page.rows.min(first + BATCH_ROWS);
            return Ok((first as u32..self.at as u32).collect());
        }
        let mut selected = Vec::new();
        while selected.len() < BATCH_ROWS
            && let Some(at) = self.next_in_page(run)?
        {
            selected.push(at as u32);
        }
        Ok(selected)
    }
}

impl Source {
    async fn next(&mut self, running: &Running) -> Result<ColumnPage> {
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
        let kept = former.and_then(|page| {
            let columns = self.keys.iter().map(|key| page.columns.get(key).cloned()).collect::<Option<_>>()?;
            Some((page.validator, ColumnPage { rows: page.rows, columns, was_cached: true }))
        });
        let answer = match is_part {
            true => Revalidated::Read(running.transaction.scan(&request).await?, None),
            false => running.transaction.revalidate(&request, kept.as_ref().map(|(validator, _)| *validator)).await?,
        };
        let Revalidated::Read(Page { rows, resume }, validator) = answer else {
            self.rest.start = request.end;
            return kept.map(|(_, page)| page).ok_or_else(|| SqlError::internal("a page is unchanged that nobody has"));
        };
        self.rest.start = resume.map_or(request.end, |rest| rest.start);
        let columns = self.decode(&rows)?;
        if let (Some(validator), Some(first), Some(last)) = (validator, rows.first(), rows.last()) {
            // Copied: each may be a piece of a whole message.
            let [start, end, keys @ ..] =
                [&request.start, &self.rest.start, &first.key, &last.key].map(|key| Bytes::copy_from_slice(key));
            let columns = self.keys.iter().cloned().zip(columns.clone()).collect();
            cache.offer(CachedPage { span: Span { start, end }, keys, validator, rows: rows.len(), columns });
        }
        Ok(ColumnPage { rows: rows.len(), columns, was_cached: false })
    }

    fn decode(&self, rows: &[KeyValue]) -> Result<Vec<ArrayRef>> {
        let mut builder = BatchBuilder::new(self.codec.columns().map(|(column, _)| (column.id.to_string(), column.ty)));
        let places = Vec::from_iter(0..self.codec.width());
        rows.iter().try_for_each(|row| builder.push_stored(&self.codec, &row.value, &places))?;
        Ok(builder.finish()?.columns().to_vec())
    }
}

#[async_trait]
impl<'p> Operator<'p> for ColumnScan<'p> {
    async fn next(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        while self.next_now(run)?.is_none() {
            if !self.turn_page(run).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        let Some(at) = self.next_in_page(run)? else { return Ok(None) };
        for (id, place) in self.rel.columns.iter().zip(&self.given) {
            load_datum(run.plan.columns[*id].ty.base, &self.page.columns[*place], at, &mut run.row[*id])?;
        }
        Ok(Some(true))
    }

    fn batches(&mut self) -> Option<&mut dyn Batches<'p>> {
        Some(self)
    }
}

#[async_trait]
impl<'p> Batches<'p> for ColumnScan<'p> {
    async fn next_batch(&mut self, builder: &mut BatchBuilder, run: &mut Execution<'p>) -> Result<RecordBatch> {
        let selected = loop {
            match self.select(run)? {
                selected if !selected.is_empty() => break UInt32Array::from(selected),
                _ if self.turn_page(run).await? => {}
                _ => return builder.finish(),
            }
        };
        let options = RecordBatchOptions::new().with_row_count(Some(selected.len()));
        let columns: Result<_, _> =
            self.given.iter().map(|at| take(&self.page.columns[*at], &selected, None)).collect();
        columns
            .and_then(|columns| RecordBatch::try_new_with_options(builder.schema(), columns, &options))
            .map_err(SqlError::internal)
    }
}

impl Drop for ColumnScan<'_> {
    fn drop(&mut self) {
        aside(self.account.as_deref(), || self.page = ColumnPage::default());
    }
}
