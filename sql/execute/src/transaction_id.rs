//! The functions of transaction IDs, and what a transaction remembers of their results. See [`TransactionIds`].
//!
//! [`TransactionIds`]: sql_coordination::TransactionIds

use kv_types::keys::TABLE;
use sql_bind::tree::TransactionFunction;
use sql_coordination::TransactionStatus;
use sql_error::SqlError;
use sql_types::special::xid8;
use sql_types::{Datum, PgType};
use txn::Isolation;

use crate::Running;

/// Calls a function whose result has the type `ty`, with arguments that are not NULL.
pub(crate) async fn call(
    running: &Running,
    function: TransactionFunction,
    args: &[Datum],
    ty: PgType,
) -> Result<Datum, SqlError> {
    match function {
        TransactionFunction::IdIfAssigned
            if assigned(running).is_none() && !running.transaction.may_have_written(&[TABLE], &[TABLE + 1]) =>
        {
            Ok(Datum::Null)
        }
        TransactionFunction::Id | TransactionFunction::IdIfAssigned => {
            let id = assign_transaction_id(running).await?;
            Ok(match ty {
                PgType::Xid8 => xid8::datum(id),
                PgType::Xid => Datum::Oid(id as u32),
                _ => Datum::Int8(id.cast_signed()),
            })
        }
        TransactionFunction::Snapshot => snapshot(running, ty).await,
        TransactionFunction::Status => status(running, &args[0]).await,
        TransactionFunction::Age => age(running, args[0].as_i64().unwrap_or_default() as u32).await.map(Datum::Int4),
        TransactionFunction::RefuseXmin => Err(SqlError::unsupported("using a row's xmin as a transaction ID")
            .detail("Rows do not store a transaction ID, so xmin is a hash of their values, and has no order or age.")
            .hint("Add a column whose default is pg_current_xact_id().")),
    }
}

/// Returns the transaction's ID, after drawing one if it has none.
pub async fn assign_transaction_id(running: &Running) -> Result<u64, SqlError> {
    let Running { transaction, view, resources, .. } = running;
    if let Some(id) = assigned(running) {
        return Ok(id);
    }
    transaction.require_sequential()?;

    // Another part of the statement may draw one meanwhile.
    let mut kept = 0;
    let keep = |id| {
        let number = &mut view.activity.state.lock().transaction_number;
        number.take_if(|(owner, _)| *owner != transaction.id());
        kept = number.get_or_insert((transaction.id(), id)).1;
        kept == id
    };
    resources.transaction_ids.assign(transaction, keep).await?;
    Ok(kept)
}

fn assigned(running: &Running) -> Option<u64> {
    let (owner, id) = running.view.activity.state.lock().transaction_number?;
    (owner == running.transaction.id()).then_some(id)
}

/// The snapshot of the statement at READ COMMITTED, and otherwise of the transaction. It must not change between rows.
async fn snapshot(running: &Running, ty: PgType) -> Result<Datum, SqlError> {
    let Running { transaction, view, resources, .. } = running;
    let owner = transaction.id();
    let statement = (transaction.isolation() == Isolation::ReadCommitted).then(|| transaction.initial_snapshot());
    if let Some((known_owner, known_statement, known)) = &view.activity.state.lock().transaction_snapshot
        && (*known_owner, *known_statement) == (owner, statement)
    {
        return Ok(known.datum(ty));
    }

    transaction.require_sequential()?;
    // Pinning keeps the transaction from seeing rows of writers that the snapshot lists as running.
    let at = statement.unwrap_or_else(|| transaction.pin_snapshot());
    let snapshot = resources.transaction_ids.snapshot(at, assigned(running)).await?;
    let datum = snapshot.datum(ty);
    view.activity.state.lock().transaction_snapshot = Some((owner, statement, snapshot));
    Ok(datum)
}

async fn status(running: &Running, id: &Datum) -> Result<Datum, SqlError> {
    running.transaction.require_sequential()?;
    let id = id.as_i64().map_or_else(|| xid8::value(id), i64::cast_unsigned);
    let text = match running.resources.transaction_ids.status(id).await? {
        None => return Ok(Datum::Null),
        Some(TransactionStatus::InProgress) => "in progress",
        Some(TransactionStatus::Committed) => "committed",
        Some(TransactionStatus::Aborted) => "aborted",
    };
    Ok(Datum::Text(text.to_owned()))
}

/// Counts back from the transaction's own ID, or else from the next one, as of the transaction's first call.
async fn age(running: &Running, xid: u32) -> Result<i32, SqlError> {
    let Running { transaction, view, resources, .. } = running;
    let known = view.activity.state.lock().age_reference.filter(|(owner, _)| *owner == transaction.id());
    let reference = match known.map(|(_, id)| id).or_else(|| assigned(running)) {
        Some(id) => id,
        None => resources.transaction_ids.next_id().await?,
    };
    view.activity.state.lock().age_reference = Some((transaction.id(), reference));

    // PostgreSQL's reserved IDs are older than all others.
    Ok(if xid < 3 { i32::MAX } else { (reference as u32).wrapping_sub(xid).cast_signed() })
}
