//! PostgreSQL's transaction IDs. A transaction draws one from a cluster-wide counter when it is first asked for it, so
//! other transactions pay nothing.

use kv_types::keys::TABLE;
use sql_catalog::transaction_number_key;
use sql_error::SqlError;
use sql_types::special::xid8;
use sql_types::{Datum, PgType};

use crate::Running;

/// PostgreSQL reserves the IDs whose low 32 bits are below this.
const FIRST_NORMAL: u64 = 3;
const IDS_PER_EPOCH: u64 = (1 << 32) - FIRST_NORMAL;

/// The transaction's ID as a `bigint`, an `xid8` or an `xid`. With `if_assigned`, NULL unless it has one or has written rows.
pub(crate) async fn current(running: &Running, ty: PgType, if_assigned: bool) -> Result<Datum, SqlError> {
    if if_assigned && assigned(running).is_none() && !running.transaction.may_have_written(&[TABLE], &[TABLE + 1]) {
        return Ok(Datum::Null);
    }

    let id = assign_transaction_id(running).await?;
    Ok(match ty {
        PgType::Xid8 => xid8::datum(id),
        PgType::Xid => Datum::Oid(id as u32),
        _ => Datum::Int8(id.cast_signed()),
    })
}

/// Returns the transaction's ID, after drawing one if it has none.
pub async fn assign_transaction_id(running: &Running) -> Result<u64, SqlError> {
    if let Some(id) = assigned(running) {
        return Ok(id);
    }

    let Running { transaction, view, .. } = running;
    transaction.require_sequential()?;
    let drawn = running.resources.database.increment(transaction_number_key(), 1).await?.cast_unsigned();
    let id = ((drawn / IDS_PER_EPOCH) << 32) + drawn % IDS_PER_EPOCH + FIRST_NORMAL;

    // Another part of the statement may have drawn one meanwhile.
    let number = &mut view.activity.state.lock().transaction_number;
    number.take_if(|(owner, _)| *owner != transaction.id());
    Ok(number.get_or_insert((transaction.id(), id)).1)
}

fn assigned(running: &Running) -> Option<u64> {
    let (owner, id) = running.view.activity.state.lock().transaction_number?;
    (owner == running.transaction.id()).then_some(id)
}
