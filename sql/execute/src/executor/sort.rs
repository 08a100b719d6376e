//! Sorting in memory. Rows that are alike stay in their order.

use futures::future::BoxFuture;
use sql_bind::tree::{ColumnId, Expr, Rel, SortKey};
use sql_storage::pack;

use super::buffer::{load, put_sort_key};
use super::cursor::{Cursor, Opened, Operator};
use super::{Execution, Result};

/// So many rows are gathered at least before those are dropped that are not needed.
const GATHERED_MIN: usize = 16;

/// A row's key, and behind it its values, packed.
struct Entry {
    bytes: Box<[u8]>,
    key_len: usize,
}

impl Entry {
    fn key(&self) -> &[u8] {
        &self.bytes[..self.key_len]
    }
}

pub(super) async fn open<'p>(
    rel: &'p Rel,
    keys: &'p [SortKey],
    needed: &'p [Expr],
    run: &mut Execution<'p>,
) -> Result<Opened<'p>> {
    let (mut input, needed) = (Cursor::below(rel), run.row_count(needed)?.unwrap_or(usize::MAX));
    let (mut rows, mut bytes, mut was_cut) = (Vec::<Entry>::new(), Vec::new(), false);
    let cut = |rows: &mut Vec<Entry>| {
        rows.sort_by(|one, other| one.key().cmp(other.key()));
        rows.truncate(needed);
    };
    while input.next(run).await? {
        bytes.clear();
        put_sort_key(&mut bytes, keys, &run.row)?;
        let key_len = bytes.len();
        if was_cut && rows[..needed].last().is_none_or(|last| last.key() <= &bytes[..]) {
            // Enough rows come before it already.
            continue;
        }
        run.values(&rel.columns).for_each(|value| pack(&mut bytes, value));
        run.spend(bytes.len())?;
        rows.push(Entry { bytes: bytes[..].into(), key_len });
        if rows.len() / 2 >= needed.max(GATHERED_MIN) {
            cut(&mut rows);
            was_cut = true;
        }
    }
    cut(&mut rows);
    Ok(Box::new(Sorted(rows.into_iter(), &rel.columns)))
}

struct Sorted<'p>(std::vec::IntoIter<Entry>, &'p [ColumnId]);

impl<'p> Operator<'p> for Sorted<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move { Ok(self.next_now(run)? == Some(true)) })
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        let Some(row) = self.0.next() else { return Ok(Some(false)) };
        load(&row.bytes[row.key_len..], self.1, &mut run.row).map(|()| Some(true))
    }
}
