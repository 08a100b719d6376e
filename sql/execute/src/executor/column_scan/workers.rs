//! A parallel scan: parts of a table are read, decoded and filtered on threads of their own, and so at their ranges side by side.
//!
//! ```text
//!   table    ├──── worker 1 ────┼──── worker 2 ────┤      cut by the statistics of its first key column
//!   pages      1    3    5    7   2    4    6    8        taken in turn, so that their order does not depend on who is quicker
//! ```
//!
//! It is for scans of which all rows are needed, in whatever order. Each worker is two pages ahead at most, and reads in the query's
//! transaction; so it must have stopped when the scan is gone. Otherwise:
//!
//! ```text
//!   the statement ends ─▶ the next one begins ─▶ a worker meets an uncertain row, and moves the snapshot under it
//! ```

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::RwLock;
use shortcuts::Shortcut;
use sql_context::apart::Items;
use sql_error::stack::DeepStream;
use sql_plan::physical::{PhysicalPlan, Scan};
use sql_types::Datum;
use tokio::sync::OwnedSemaphorePermit;
use txn::{ScanRequest, Span};

use super::condition::PageFilter;
use super::source::{ColumnPage, Source};
use crate::Running;
use crate::codec::put_key;
use crate::column_cache::{ColumnCache, Found};
use crate::executor::{Execution, Result};

/// What a row takes beside its values, about.
const ROW_BYTES: usize = 32;

pub(super) struct Workers {
    /// Of those that have more; the one whose turn it is comes first.
    pages: VecDeque<Items<ColumnPage>>,
    /// A worker holds it shared whenever it runs.
    is_stopped: Arc<RwLock<bool>>,
    permits: OwnedSemaphorePermit,
}

impl Workers {
    /// For all that a source has left; `None` where the scan is to do without, or the node has none to spare.
    pub fn launch(
        rel: &PhysicalPlan,
        scan: &Scan,
        source: &Source,
        filter: &PageFilter,
        run: &Execution<'_>,
    ) -> Option<Self> {
        let (Running { resources, levels, .. }, ScanRequest { start, end, .. }) = (run.running, &source.rest);
        let count =
            Some(wanted(rel, scan, run)?.min(resources.workers.available_permits())).filter(|count| *count > 0)?;
        let span = Span { start: start.clone(), end: end.clone() };
        let cuts = cuts(scan, &span, count, &resources.columns).unwrap_or_default();
        let permits = resources.workers.clone().try_acquire_many_owned(cuts.len() as u32 + 1).ok()?;
        let is_stopped = Arc::new(RwLock::new(false));
        let launch = |(start, end): (&Bytes, &Bytes)| {
            let rest = ScanRequest { start: start.clone(), end: end.clone(), ..source.rest.clone() };
            let worker = Worker {
                source: Source { rest, ..source.clone() },
                // What a worker allocates is not counted.
                filter: if filter.may_run_ahead() { filter.clone() } else { PageFilter::default() },
                row: run.row.clone(),
                running: run.running.clone(),
            };
            let pages: Items<ColumnPage> = Box::pin(DeepStream::new(*levels, worker.pages(is_stopped.clone())));
            run.running.apart().stream(|_| std::future::ready(Ok(pages)))
        };
        let pages = [start].into_iter().chain(&cuts).zip(cuts.iter().chain([end])).map(launch).collect();
        Some(Workers { pages, is_stopped, permits })
    }

    pub fn launched(&self) -> usize {
        self.permits.num_permits()
    }

    /// `None` at the end.
    pub async fn next(&mut self) -> Result<Option<ColumnPage>> {
        while let Some(pages) = self.pages.front_mut() {
            if let Some(page) = pages.try_next().await.inspect_err(|_| *self.is_stopped.write() = true)? {
                self.pages.rotate_left(1);
                return Ok(Some(page));
            }
            self.pages.pop_front();
        }
        Ok(None)
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        *self.is_stopped.write() = true;
    }
}

struct Worker {
    source: Source,
    filter: PageFilter,
    row: Vec<Datum>,
    running: Running,
}

impl Worker {
    fn pages(self, is_stopped: Arc<RwLock<bool>>) -> Items<ColumnPage> {
        let mut pages = stream::try_unfold(self, Worker::next).boxed();
        Box::pin(stream::poll_fn(move |context| match *is_stopped.read() {
            true => Poll::Ready(Some(Err(sql_error::SqlError::cancelled()))),
            false => pages.poll_next_unpin(context),
        }))
    }

    async fn next(mut self) -> Result<Option<(ColumnPage, Self)>> {
        let Some(mut page) = self.source.next(&self.running).await? else { return Ok(None) };
        page.select(&mut self.filter, &mut self.row, &self.running)?;
        Ok(Some((page, self)))
    }
}

/// How many workers a scan should have, by PostgreSQL's settings.
pub(in crate::executor) fn wanted(rel: &PhysicalPlan, scan: &Scan, run: &Execution<'_>) -> Option<usize> {
    // Nothing of a statement may read while a routine that it has called runs.
    let is_parallel = scan.access.is_unordered
        && run.running.routines.is_none()
        && Shortcut::ParallelScan.is_taken_if(is_large(rel, scan, run)?);
    run.running.view.settings.integer("max_parallel_workers_per_gather").filter(|_| is_parallel)
}

/// Whether a scan is expected to read `min_parallel_table_scan_size`; `None` without statistics.
pub(in crate::executor) fn is_large(rel: &PhysicalPlan, scan: &Scan, run: &Execution<'_>) -> Option<bool> {
    let (statistics, settings) = (scan.statistics.as_ref()?, &run.running.view.settings);
    let width: usize = scan.table.columns.iter().filter_map(|column| Some(statistics.column(column)?.width)).sum();
    let bytes = rel.unfiltered().1.rows * (ROW_BYTES + width) as f64;
    Some(bytes as usize / settings.integer("block_size")? >= settings.integer("min_parallel_table_scan_size")?)
}

/// Keys inside a span that cut it into at most so many parts of about as many rows, and cut no page of the cache.
pub(in crate::executor) fn cuts(
    scan: &Scan,
    span: &Span,
    parts: usize,
    cache: &ColumnCache,
) -> Option<BTreeSet<Bytes>> {
    let (table, first) = (&scan.table, scan.table.primary.columns.first()?);
    let column = table.column_by_id(first.column_id)?;
    let statistics = scan.statistics.as_ref()?.column(column)?;
    let key_of = |value| {
        let mut key = table.keys(&table.primary).prefix();
        put_key(&mut key, value, column.ty, first).ok().map(|()| Bytes::from(key))
    };
    let is_inside = |key: &Bytes| span.start < *key && *key < span.end;
    let values = if statistics.histogram.is_empty() { &statistics.common_values } else { &statistics.histogram };
    let mut keys = Vec::from_iter(values.iter().filter_map(key_of).filter(is_inside));
    keys.sort_unstable();
    let between_pages = |key: &Bytes| match cache.find(&Span { start: key.clone(), end: span.end.clone() }) {
        Found::Page(page) => page.span.start.clone(),
        Found::Gap(_) => key.clone(),
    };
    Some(
        (1..parts)
            .filter_map(|part| keys.get(part * keys.len() / parts))
            .map(between_pages)
            .filter(is_inside)
            .collect(),
    )
}
