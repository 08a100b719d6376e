//! A large scan of a table through the [column cache](crate::column_cache): in the order of its keys, unless it has [`workers`].

mod assignment;
mod condition;
mod source;
mod workers;

pub(super) use assignment::Assignment;
pub(super) use workers::{cuts, is_large, wanted as workers_wanted};

use std::sync::Arc;

use arrow::array::RecordBatch;
use futures::future::BoxFuture;
use sql_bind::tree::{ColumnId, Columns, Expr};
use sql_context::memory::Account;
use sql_error::SqlError;
use sql_plan::modes::sees_changing_settings;
use sql_plan::physical::{PhysicalPlan, Scan};
use txn::{ScanRequest, Span};

use super::cursor::{Batches, Operator};
use super::{Execution, Result, aside, aside_async};
use crate::column_cache::ColumnKey;
use crate::columns::{BATCH_ROWS, BatchBuilder};
use condition::PageFilter;
use source::{ColumnPage, Source};
use workers::Workers;

pub(super) struct ColumnScan<'p> {
    rel: &'p PhysicalPlan,
    scan: &'p Scan,
    source: Source,
    /// If there are any, they read in place of the source.
    workers: Option<Workers>,
    filter: PageFilter,
    /// The places among a page's columns of those that the operator gives.
    given: Vec<usize>,
    /// The cache's, and not counted as the query's: what is handed on is copied.
    page: ColumnPage,
    /// How many of its rows are passed; of those that are selected, if it says which.
    at: usize,
    account: Option<Arc<Account>>,
}

impl<'p> ColumnScan<'p> {
    /// For a scan that is this one request; `None` where columns cannot serve it, or would not pay.
    pub fn new(rel: &'p PhysicalPlan, scan: &'p Scan, rest: ScanRequest, run: &Execution<'p>) -> Option<Self> {
        let (conditions, mut is_correlated) = (rel.unfiltered().0, false);
        scan.access.for_each_expr(&mut |value| is_correlated |= value.uses(|_| true));
        if is_correlated || conditions.iter().any(|condition| sees_changing_settings(condition, run.plan.traits)) {
            return None;
        }
        let used: Columns = conditions.iter().flat_map(Expr::columns).chain(rel.columns.iter().copied()).collect();
        let (ids, columns): (Vec<ColumnId>, Vec<_>) = (scan.table.codec.columns())
            .map(|(column, position)| (scan.first + position, column.clone()))
            .filter(|(id, _)| used.contains(id))
            .unzip();
        let keys = columns.iter().map(ColumnKey::of).collect::<Option<_>>()?;
        let given = rel.columns.iter().map(|id| ids.iter().position(|own| own == id)).collect::<Option<_>>()?;
        let source = Source {
            rest,
            table: scan.table.clone(),
            columns,
            keys,
            requested_rows: 0,
            large_values: Default::default(),
        };
        let filter = PageFilter::new(rel, &ids, run);
        let workers = aside(run.account.as_deref(), || Workers::launch(rel, scan, &source, &filter, run));
        Some(ColumnScan {
            rel,
            scan,
            source,
            workers,
            filter,
            given,
            page: ColumnPage::default(),
            at: 0,
            account: run.account.clone(),
        })
    }

    /// For a part of a scan that is distributed.
    pub fn over(rel: &'p PhysicalPlan, scan: &'p Scan, span: Span, run: &Execution<'p>) -> Result<Self> {
        let opened = ColumnScan::new(rel, scan, Assignment::request(span), run);
        opened.ok_or_else(|| SqlError::internal("a distributed scan cannot be read as columns"))
    }

    /// Takes up the next page; `false` when there is none.
    async fn turn_page(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        if run.assignment.as_ref().is_some_and(Assignment::is_over) {
            return Ok(false);
        }
        let account = self.account.as_deref();
        let page = match &mut self.workers {
            Some(workers) => aside_async(account, workers.next()).await?,
            None => aside_async(account, self.source.next(run.running)).await?,
        };
        let Some(page) = page else { return Ok(false) };
        aside(account, || (self.page, self.at) = (page, 0));
        if let Some(assignment) = &mut run.assignment {
            assignment.advance(&self.page, &self.source.rest.start);
        } else {
            // The rows of a flow are counted by its gateway.
            crate::counting::count_scan(run.running, self.scan, 0, self.page.rows as u64);
        }
        if self.page.selected.is_none() && self.filter.may_run_ahead() {
            // After a failure the rows are tested one at a time, which reports the error only if its row is reached.
            let selected = aside(account, || self.page.select(&mut self.filter, &mut run.row, run.running));
            selected.or_else(|error| if super::is_row_error(&error) { Ok(()) } else { Err(error) })?;
        }
        if let Some(statistics) = &mut run.statistics {
            let statistics = statistics.entry(self.rel.unfiltered().1.id).or_default();
            statistics.rows_read += self.page.rows as u64;
            statistics.rows_cached += if self.page.was_cached { self.page.rows as u64 } else { 0 };
            statistics.workers = self.workers.as_ref().map_or(0, Workers::launched);
        }
        sql_context::interrupt::check().map(|()| true)
    }

    /// The page's next row for which the conditions hold, by its place.
    fn next_in_page(&mut self, run: &mut Execution<'p>) -> Result<Option<usize>> {
        if let Some(selected) = &self.page.selected {
            return Ok(selected.get(self.at).inspect(|_| self.at += 1).map(|at| *at as usize));
        }
        while self.at < self.page.rows {
            self.at += 1;
            if self.filter.holds(&self.page.columns, self.at - 1, &mut run.row, run.running)? {
                return Ok(Some(self.at - 1));
            }
            run.steps += 1;
        }
        Ok(None)
    }

    /// The same for as many as make a batch.
    fn select(&mut self, run: &mut Execution<'p>) -> Result<Vec<u32>> {
        let first = self.at;
        if let Some(selected) = &self.page.selected {
            self.at = selected.len().min(first + BATCH_ROWS);
            return Ok(selected[first..self.at].to_vec());
        }
        if self.filter.conditions.is_empty() {
            self.at = self.page.rows.min(first + BATCH_ROWS);
            return Ok((first as u32..self.at as u32).collect());
        }
        let mut selected = Vec::new();
        while selected.len() < BATCH_ROWS {
            match self.next_in_page(run) {
                Ok(Some(at)) => selected.push(at as u32),
                Ok(None) => break,
                // The earlier rows may be all that is needed. Otherwise the next batch tests this row again.
                Err(error) if !selected.is_empty() && super::is_row_error(&error) => {
                    self.at -= 1;
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(selected)
    }
}

impl<'p> Operator<'p> for ColumnScan<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            while self.next_now(run)?.is_none() {
                if !self.turn_page(run).await? {
                    return Ok(false);
                }
            }
            Ok(true)
        })
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        let Some(at) = self.next_in_page(run)? else { return Ok(None) };
        for (id, place) in self.rel.columns.iter().zip(&self.given) {
            self.page.columns[*place].load(run.plan.columns[*id].ty.base, at, &mut run.row[*id])?;
        }
        Ok(Some(true))
    }

    fn batches(&mut self) -> Option<&mut dyn Batches<'p>> {
        Some(self)
    }
}

impl<'p> Batches<'p> for ColumnScan<'p> {
    fn next_batch<'a>(
        &'a mut self,
        builder: &'a mut BatchBuilder,
        run: &'a mut Execution<'p>,
    ) -> BoxFuture<'a, Result<RecordBatch>> {
        Box::pin(async move {
            let selected = loop {
                match self.select(run)? {
                    selected if !selected.is_empty() => break selected,
                    _ if self.turn_page(run).await? => {}
                    _ => return builder.finish(),
                }
            };
            let schema = builder.schema();
            let columns = self.given.iter().zip(schema.fields());
            let columns = columns.map(|(at, field)| self.page.columns[*at].take(&selected, field.data_type()));
            builder.assemble(columns.collect::<Result<Vec<_>>>()?, selected.len())
        })
    }
}

impl Drop for ColumnScan<'_> {
    fn drop(&mut self) {
        aside(self.account.as_deref(), || (self.page, self.workers) = Default::default());
    }
}
