//! Sorting in memory. Rows that are alike stay in their order.

use async_trait::async_trait;
use sql_bind::tree::{ColumnId, Expr, Rel, SortKey};

use super::buffer::{load, packed, sort_key};
use super::cursor::{Cursor, Opened, Operator};
use super::{Execution, Result};

/// So many rows are gathered at least before those are dropped that are not needed.
const GATHERED_MIN: usize = 256;

pub(super) async fn open<'p>(
    rel: &'p Rel,
    keys: &'p [SortKey],
    needed: &'p [Expr],
    run: &mut Execution<'p>,
) -> Result<Opened<'p>> {
    let (mut input, needed) = (Cursor::below(rel), run.row_count(needed)?.unwrap_or(usize::MAX));
    let mut rows: Vec<[Vec<u8>; 2]> = Vec::new();
    let cut = |rows: &mut Vec<[Vec<u8>; 2]>| {
        rows.sort_by(|[one, _], [other, _]| one.cmp(other));
        rows.truncate(needed);
    };
    while input.next(run).await? {
        let (key, row) = (sort_key(keys, &run.row), packed(run.values(&rel.columns)));
        run.spend(key.len() + row.len())?;
        rows.push([key, row]);
        if rows.len() / 2 > needed.max(GATHERED_MIN) {
            cut(&mut rows);
        }
    }
    cut(&mut rows);
    Ok(Box::new(Sorted(rows.into_iter(), &rel.columns)))
}

struct Sorted<'p>(std::vec::IntoIter<[Vec<u8>; 2]>, &'p [ColumnId]);

#[async_trait]
impl<'p> Operator<'p> for Sorted<'p> {
    async fn next(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        self.0.next().map_or(Ok(false), |[_, row]| load(&row, self.1, &mut run.row).map(|()| true))
    }
}
