//! A scan with the conditions above it. Of each stored row it decodes what they need, and the rest only if they hold.

mod large_values;

use std::sync::Arc;

use arrow::array::RecordBatch;
use futures::FutureExt;
use futures::future::BoxFuture;
use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Columns, Expr, Traits};
use sql_context::memory::Account;
use sql_plan::modes::LARGE_ROWS;
use sql_plan::physical::{PhysicalPlan, Scan};
use sql_storage::RowCodec;
use sql_storage::out_of_line::has_references;
use txn::{KeyValue, LockStrength, ScanRequest};

use super::column_scan::ColumnScan;
use super::cursor::{Batches, Opened, Operator};
use super::{Execution, Reader, Result, aside, aside_async};
use crate::columns::BatchBuilder;
use crate::vector::Search;

pub(super) async fn open<'p>(rel: &'p PhysicalPlan, scan: &'p Scan, run: &mut Execution<'p>) -> Result<Opened<'p>> {
    if let Some(assignment) = &run.assignment {
        return Ok(Box::new(ColumnScan::over(rel, scan, assignment.rest.clone(), run)?));
    }
    let rows = TableScan::new(rel, scan, run).await?;
    let columns = (run.uses_column_cache && scan.access.wanted.is_empty())
        .then(|| ColumnScan::new(rel, scan, rows.reader.as_one_scan()?, run));
    Ok(match columns.flatten() {
        Some(columns) => Box::new(columns),
        None => Box::new(rows),
    })
}

pub(super) struct TableScan<'p> {
    rel: &'p PhysicalPlan,
    scan: &'p Scan,
    reader: Reader<'p>,
    /// Finds the rows instead of the reader, if the scan is of a vector index.
    search: Option<Box<Search<'p>>>,
    conditions: &'p [Expr],
    decoders: Arc<Decoders>,
    /// The storage engine's, which is not counted as the query's when it is made, nor when it is dropped.
    page: Vec<KeyValue>,
    at: usize,
    /// The conditions hold for the row at `at`, which waits for its large values.
    is_accepted: bool,
    account: Option<Arc<Account>>,
    /// The number of rows in earlier pages.
    rows_passed: usize,
    /// Reads the rest, once the scan has proved large.
    columns: Option<Box<ColumnScan<'p>>>,
}

/// Decodes the columns that a scan's conditions use, and the other columns that it returns.
pub(super) struct Decoders {
    tested: Option<RowCodec>,
    rest: RowCodec,
}

impl Decoders {
    pub fn new(rel: &PhysicalPlan, scan: &Scan) -> Self {
        Decoders::returning(rel, scan, |id| rel.columns.contains(id))
    }

    /// For a scan whose reader needs other columns than the plan names.
    pub fn returning(rel: &PhysicalPlan, scan: &Scan, is_returned: impl Fn(&ColumnId) -> bool) -> Self {
        let (conditions, mut used) = (rel.unfiltered().0, Columns::new());
        conditions.iter().for_each(|condition| condition.for_each_column(|id| _ = used.insert(id)));
        Decoders {
            tested: (!conditions.is_empty()).then(|| codec_of(scan, |id| used.contains(id))),
            rest: codec_of(scan, |id| is_returned(id) && !used.contains(id)),
        }
    }
}

impl<'p> TableScan<'p> {
    pub async fn new(rel: &'p PhysicalPlan, scan: &'p Scan, run: &mut Execution<'p>) -> Result<Self> {
        let mut reader = Reader::new(scan, LockStrength::None, run).await?;
        let mut search = None;
        if rejects_all_rows(rel.unfiltered().0, run) {
            reader.finish();
        } else if scan.access.nearest().is_some() {
            search = Box::pin(run.vector_search(scan, reader.options())).await?;
        }

        let mut rows = Self::resume(rel, scan, Arc::new(Decoders::new(rel, scan)), reader, Vec::new(), run);
        rows.search = search;
        Ok(rows)
    }

    /// A scan that returns the rows of `page`, and then those of `reader`.
    pub fn resume(
        rel: &'p PhysicalPlan,
        scan: &'p Scan,
        decoders: Arc<Decoders>,
        mut reader: Reader<'p>,
        page: Vec<KeyValue>,
        run: &Execution<'p>,
    ) -> Self {
        reader.count_start();
        let conditions = rel.unfiltered().0;
        TableScan {
            rel,
            scan,
            reader,
            search: None,
            conditions,
            decoders,
            page,
            at: 0,
            is_accepted: false,
            account: run.account.clone(),
            rows_passed: 0,
            columns: None,
        }
    }

    /// Skips up to `count` rows without fetching or decoding them. Returns how many are left for the caller to skip.
    pub async fn skip(&mut self, count: usize, run: &mut Execution<'p>) -> Result<usize> {
        if count > run.budget {
            run.scale_up().await;
            self.account.clone_from(&run.account);
        }

        let mut left = count;
        while left > 0 && self.reader.can_skip() {
            let skipped = aside_async(self.account.as_deref(), self.reader.skip(left)).await?;
            left -= skipped;
            if let Some(statistics) = &mut run.statistics {
                statistics.entry(self.rel.id).or_default().rows_read += skipped as u64;
            }
            sql_context::interrupt::check()?;
            tokio::task::coop::consume_budget().await;
        }
        Ok(left)
    }

    /// The stored rows of the next page for which the conditions hold.
    pub async fn next_stored(&mut self, run: &mut Execution<'p>) -> Result<Option<Vec<KeyValue>>> {
        if self.awaits_values() {
            Box::pin(self.load_values(run)).await?;
        } else if self.reader.is_done() {
            return Ok(None);
        } else {
            (self.page, self.at) = (self.reader.next().await?, 0);
        }

        let mut accepted = Vec::new();
        while let Some(at) = self.next_in_page(run)? {
            let KeyValue { key, value } = &mut self.page[at];
            accepted.push(KeyValue { key: std::mem::take(key), value: std::mem::take(value) });
        }
        if !self.awaits_values() {
            self.page.clear();
        }
        Ok(Some(accepted))
    }

    /// Reads the next page, or the large values that this one lacks; `false` when there is nothing more.
    async fn turn_page(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        if self.awaits_values() {
            return Box::pin(self.load_values(run)).await.map(|()| true);
        }
        if self.is_read() {
            return Ok(false);
        }
        if self.at > 0 {
            tokio::task::coop::consume_budget().await;
        }
        let large_rows = Shortcut::ScanOverflow.threshold(LARGE_ROWS);
        let becomes_large = self.rows_passed < large_rows && self.rows_passed + self.page.len() >= large_rows;
        self.rows_passed += self.page.len();
        // A search reads much more than it returns.
        let is_long = self.search.as_ref().is_some_and(|search| run.exceeds_budget_with(search.expected_bytes()));
        if becomes_large || is_long || run.is_over_budget() {
            run.scale_up().await;
        }
        self.account.clone_from(&run.account);
        if becomes_large && let Some(columns) = self.rest_as_columns(run) {
            Shortcut::ScanOverflow.reached_if(true);
            self.columns = Some(Box::new(columns));
            return Ok(true);
        }
        Shortcut::ScanPages.reached_if(self.rows_passed > 0);

        if let Some(lookups) = run.lookups.get_mut(&self.rel.id) {
            Box::pin(lookups.note_overrun(run.account.clone())).await?;
        }

        let account = self.account.as_deref();
        let page = match &mut self.search {
            Some(search) => aside_async(account, Box::pin(search.next()))
                .await
                .inspect(|page| self.reader.count_rows(page.len()))?,
            None => aside_async(account, self.reader.next()).await?,
        };
        aside(account, || (self.page, self.at) = (page, 0));
        run.spend(0).map(|()| true)
    }

    /// The rows after this page through the column cache, if it can serve them.
    fn rest_as_columns(&self, run: &mut Execution<'p>) -> Option<ColumnScan<'p>> {
        if !run.uses_column_cache || !self.scan.access.wanted.is_empty() || run.plan.traits.has(Traits::SEES_WRITES) {
            return None;
        }
        let start = [&self.page.last()?.key[..], &[0]].concat().into();
        ColumnScan::new(self.rel, self.scan, ScanRequest { start, ..fixed_request(self.scan, run)? }, run)
    }

    /// The page's next row for which the conditions hold, by its place. `None` at its end, or at a row that lacks large values.
    fn next_in_page(&mut self, run: &mut Execution<'p>) -> Result<Option<usize>> {
        while let Some(KeyValue { value, .. }) = self.page.get(self.at) {
            let may_lack_values = has_references(value);
            if may_lack_values && self.decoders.lacks_tested(value)? {
                return Ok(None);
            }
            if let Some(tested) = &self.decoders.tested {
                tested.decode_into(value, &mut run.row[self.scan.first..])?;
            }

            if !self.is_accepted {
                if let Some(statistics) = &mut run.statistics {
                    statistics.entry(self.rel.unfiltered().1.id).or_default().rows_read += 1;
                }
                run.spend(value.len())?;
                self.is_accepted = run.all_hold_now(self.conditions)?;
            }
            if may_lack_values && self.is_accepted && self.decoders.lacks_any(value)? {
                return Ok(None);
            }

            self.at += 1;
            if std::mem::take(&mut self.is_accepted) {
                return Ok(Some(self.at - 1));
            }
        }
        Ok(None)
    }

    /// Whether no page follows this one.
    fn is_read(&self) -> bool {
        self.reader.is_done() && self.search.as_ref().is_none_or(|search| search.is_done())
    }

    /// Whether the page has rows left, after [`TableScan::next_in_page`] has returned none.
    fn awaits_values(&self) -> bool {
        self.at < self.page.len()
    }
}

/// Whether the first conditions use no column and do not hold. An error in them is left to the first row.
fn rejects_all_rows<'p>(conditions: &'p [Expr], run: &mut Execution<'p>) -> bool {
    let count = conditions.iter().take_while(|test| test.traits == Traits::default() && !test.uses(|_| true)).count();
    count > 0 && matches!(run.all_hold_now(&conditions[..count]), Ok(false)) && Shortcut::Simplification.is_taken()
}

/// The request for all of a scan, if that is one span of the primary index whose keys depend on no row. Reads nothing.
pub(super) fn fixed_request<'p>(scan: &'p Scan, run: &mut Execution<'p>) -> Option<ScanRequest> {
    let mut is_fixed = scan.access.paths.iter().all(|path| path.index.is_none());
    scan.access.for_each_expr(&mut |value| is_fixed &= value.traits == Traits::default() && !value.uses(|_| true));
    if !is_fixed {
        return None;
    }
    Reader::new(scan, LockStrength::None, run).now_or_never()?.ok()?.as_one_scan()
}

pub(super) fn codec_of(scan: &Scan, is_wanted: impl Fn(&ColumnId) -> bool) -> RowCodec {
    scan.table.codec.only(|position| is_wanted(&(scan.first + position)))
}

impl<'p> Operator<'p> for TableScan<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            loop {
                if let Some(columns) = &mut self.columns {
                    return columns.next(run).await;
                }
                if let Some(has_row) = self.next_now(run)? {
                    return Ok(has_row);
                }
                self.turn_page(run).await?;
            }
        })
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        if let Some(columns) = &mut self.columns {
            return columns.next_now(run);
        }
        let Some(at) = self.next_in_page(run)? else {
            return Ok((self.is_read() && !self.awaits_values()).then_some(false));
        };
        self.decoders.rest.decode_into(&self.page[at].value, &mut run.row[self.scan.first..]).map(|()| Some(true))
    }

    fn rows_left_max(&self) -> Option<usize> {
        self.is_read().then(|| self.page.len() - self.at)
    }

    fn batches(&mut self) -> Option<&mut dyn Batches<'p>> {
        Some(self)
    }
}

impl<'p> Batches<'p> for TableScan<'p> {
    fn next_batch<'a>(
        &'a mut self,
        builder: &'a mut BatchBuilder,
        run: &'a mut Execution<'p>,
    ) -> BoxFuture<'a, Result<RecordBatch>> {
        Box::pin(async move {
            let codec = codec_of(self.scan, |id| self.rel.columns.contains(id));
            let mut column_of = vec![0; codec.width()];
            self.rel.columns.iter().enumerate().for_each(|(column, id)| column_of[id - self.scan.first] = column);
            while !builder.is_full() && self.columns.is_none() {
                match self.next_in_page(run)? {
                    Some(at) => builder.push_stored(&codec, &self.page[at].value, &column_of)?,
                    None if self.turn_page(run).await? => {}
                    None => break,
                }
            }
            match (builder.finish()?, &mut self.columns) {
                (batch, Some(columns)) if batch.num_rows() == 0 => columns.next_batch(builder, run).await,
                (batch, _) => Ok(batch),
            }
        })
    }
}

impl Drop for TableScan<'_> {
    fn drop(&mut self) {
        aside(self.account.as_deref(), || self.page = Vec::new());
    }
}
