//! The row executor's sort. Rows that are alike stay in their order.

use futures::future::BoxFuture;
use sql_bind::tree::{ColumnId, Expr, SortKey};
use sql_plan::physical::PhysicalPlan;
use sql_storage::pack;

use super::buffer::{load, put_sort_key};
use super::cursor::{Cursor, Opened, Operator};
use super::runs::Runs;
use super::sorter::{Sorted, Sorter};
use super::{Execution, Result};

pub(super) async fn open<'p>(
    rel: &'p PhysicalPlan,
    keys: &'p [SortKey],
    needed: &'p [Expr],
    run: &mut Execution<'p>,
) -> Result<Opened<'p>> {
    let mut input = Cursor::below(rel);
    let mut sorter = Sorter::new(run.row_count(needed)?);
    let mut bytes = Vec::new();
    while input.next(run).await? {
        add_row(&mut sorter, keys, &rel.columns, &mut bytes, run)?;
    }
    Ok(Box::new(SortedRows(sorter.finish()?, &rel.columns)))
}

/// Sorts input that is already ordered by the first `presorted` keys.
pub(super) fn incremental<'p>(
    rel: &'p PhysicalPlan,
    keys: &'p [SortKey],
    presorted: usize,
    wanted: &'p [Expr],
) -> Opened<'p> {
    let (leading, keys) = keys.split_at(presorted);
    let input = Runs::below(rel, leading.iter().map(|key| key.column).collect());
    Box::new(IncrementalSort { input, keys, wanted, columns: &rel.columns, sorted: None })
}

/// Adds the current row. `bytes` is scratch space.
fn add_row(
    sorter: &mut Sorter,
    keys: &[SortKey],
    columns: &[ColumnId],
    bytes: &mut Vec<u8>,
    run: &mut Execution<'_>,
) -> Result<()> {
    bytes.clear();
    put_sort_key(bytes, keys, &run.row)?;
    if !sorter.wants(bytes) {
        return Ok(());
    }

    let key_len = bytes.len();
    run.values(columns).for_each(|value| pack(bytes, value));
    run.spend(bytes.len())?;
    sorter.push(bytes, key_len, run)
}

struct IncrementalSort<'p> {
    input: Runs<'p>,
    /// The keys that order the rows within a run.
    keys: &'p [SortKey],
    wanted: &'p [Expr],
    columns: &'p [ColumnId],
    sorted: Option<SortedRows<'p>>,
}

impl<'p> Operator<'p> for IncrementalSort<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            while self.next_now(run)?.is_none() {
                if !self.input.next_run(run).await? {
                    return Ok(false);
                }

                let mut sorter = Sorter::new(run.row_count(self.wanted)?);
                let mut bytes = Vec::new();
                add_row(&mut sorter, self.keys, self.columns, &mut bytes, run)?;
                while self.input.next_row(run).await? {
                    add_row(&mut sorter, self.keys, self.columns, &mut bytes, run)?;
                }
                self.sorted = Some(SortedRows(sorter.finish()?, self.columns));
            }
            Ok(true)
        })
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        if let Some(sorted) = &mut self.sorted
            && sorted.next_now(run)? == Some(true)
        {
            return Ok(Some(true));
        }
        self.sorted = None;
        Ok(None)
    }
}

struct SortedRows<'p>(Sorted, &'p [ColumnId]);

impl<'p> Operator<'p> for SortedRows<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move { Ok(self.next_now(run)? == Some(true)) })
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        let Some(row) = self.0.pop()? else { return Ok(Some(false)) };
        load(row.value(), self.1, &mut run.row).map(|()| Some(true))
    }
}
