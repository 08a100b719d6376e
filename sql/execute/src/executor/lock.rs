//! FOR UPDATE. Rows are read as any others, and then locked by their keys. If one has changed since the snapshot, the transaction moves
//! on and the statement is executed again, with the locks that it has: so it gives the newest rows, and only such as satisfy it.

use std::sync::Arc;

use sql_bind::tree::{LockedTable, Rel};
use sql_context::memory::PIECE_BYTES;
use txn::{LockStrength, OwnWrites};

use super::buffer::{RowBuffer, replay};
use super::cursor::{Cursor, Opened};
use super::{Execution, Result, aside_async};
use crate::codec::row_key_of;

pub(super) async fn open<'p>(rel: &'p Rel, tables: &'p [LockedTable], run: &mut Execution<'p>) -> Result<Opened<'p>> {
    let (mut input, mut rows, mut keys) = (Cursor::below(rel), RowBuffer::default(), Vec::new());
    while input.next(run).await? {
        run.keep(&rel.columns, &mut rows)?;
        for LockedTable { table, key } in tables {
            keys.push(row_key_of(table, run.values(key).cloned())?);
        }
    }
    let (transaction, mut rest) = (&run.running.transaction, &keys[..]);
    while !rest.is_empty() {
        let lock = async {
            let values = transaction.get_within(rest, LockStrength::Exclusive, OwnWrites::All, PIECE_BYTES).await;
            values.map(|values| values.len())
        };
        rest = &rest[aside_async(run.account.as_deref(), lock).await?..];
    }
    Ok(replay(Arc::new(rows), &rel.columns))
}
