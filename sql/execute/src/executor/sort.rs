//! The row executor's sort. Rows that are alike stay in their order.

use futures::future::BoxFuture;
use sql_bind::tree::{ColumnId, Expr, SortKey};
use sql_plan::physical::PhysicalPlan;
use sql_storage::pack;

use super::buffer::{load, put_sort_key};
use super::cursor::{Cursor, Opened, Operator};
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
        bytes.clear();
        put_sort_key(&mut bytes, keys, &run.row)?;
        if sorter.wants(&bytes) {
            let key_len = bytes.len();
            run.values(&rel.columns).for_each(|value| pack(&mut bytes, value));
            run.spend(bytes.len())?;
            sorter.push(&bytes, key_len, run)?;
        }
    }
    Ok(Box::new(SortedRows(sorter.finish()?, &rel.columns)))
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
