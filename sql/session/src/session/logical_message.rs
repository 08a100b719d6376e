//! `pg_logical_emit_message`, which adds a message to the change stream of the session's database.
//!
//! A transactional message is an entry of its transaction's change record. Any other commits at once in a transaction of its
//! own, so the statement that has sent one is never retried.

use bytes::Bytes;
use sql_changes::{Entry, LogicalMessage};
use sql_error::{SqlError, code};
use sql_execute::dml::capture::RECORDED_WRITE;
use sql_types::{Datum, Special};
use txn::TxnOptions;

use super::Session;

/// Returns an LSN, which is not the message's own: that is assigned only after the commit.
///
/// The argument `flush` needs no action, because every commit is durable. REQUIRES: no argument is NULL.
pub(super) async fn emit(session: &mut Session, args: &[Datum]) -> Result<Datum, SqlError> {
    session.shared.cluster.require(sql_catalog::LOGICAL_REPLICATION)?;
    session.open.is_unused = false;
    session.deferred.postponed.verify().await?;

    let content = match &args[2] {
        Datum::Bytea(bytes) => bytes.as_slice(),
        text => text.as_str().unwrap_or_default().as_bytes(),
    };
    let is_transactional = args[0] == Datum::Bool(true);
    let message = Entry::Message(LogicalMessage {
        is_transactional,
        prefix: args[1].as_str().unwrap_or_default().to_owned(),
        content: Bytes::copy_from_slice(content),
    });

    let lsn = if is_transactional {
        emit_in_transaction(session, &message).await?;
        session.shared.slots.sequenced_lsn().await?
    } else {
        emit_now(session, &message).await?;
        session.shared.slots.current_lsn().await?
    };
    Ok(Special::Lsn(lsn.0).into())
}

async fn emit_in_transaction(session: &mut Session, message: &Entry) -> Result<(), SqlError> {
    let transaction = session.handle().await?.transaction.clone();
    if transaction.is_historical() {
        let message = "cannot emit a transactional message in a transaction that reads the past";
        return Err(SqlError::new(code::READ_ONLY_SQL_TRANSACTION, message));
    }
    session.use_tables(&[], &[RECORDED_WRITE]).await?;

    let id = session.settings.base().database_id;
    if session.catalog().database_by_id(id).is_some_and(|database| !database.captures.is_empty()) {
        let _nested = transaction.nest();
        session.shared.resources.recorder.append(&transaction, id, None, message).await?;
    }
    session.hold_writes().await
}

async fn emit_now(session: &mut Session, message: &Entry) -> Result<(), SqlError> {
    session.shared.manager.ensure_lease().await?;
    let id = session.settings.base().database_id;
    if session.shared.manager.current().database_by_id(id).is_none_or(|database| database.captures.is_empty()) {
        return Ok(());
    }

    let transaction = session.shared.database.begin(TxnOptions::default())?;
    session.shared.resources.recorder.append(&transaction, id, None, message).await?;
    transaction.commit().await?;
    session.irreversible_calls += 1;
    Ok(())
}
