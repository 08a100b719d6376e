//! `CREATE TABLE AS` after `SET TRANSACTION SNAPSHOT`, with which consumers copy a table at a slot's snapshot.
//!
//! An imported snapshot is a historical read, which cannot write. So the first `CREATE TABLE AS` replaces the transaction
//! with one at the present, and takes its rows from a [historical source](super::historical_source) at the snapshot.
//! The new transaction would see later rows in all older tables, so no other statement may use those.

use std::sync::Arc;

use sql_error::SqlError;
use sql_parser::dml::Preparable;
use sql_parser::{Statement, StatementKind, TableStatement};
use sql_types::Datum;
use sqlparser::ast;
use txn::Isolation;

use super::{Prepared, Session};

/// The time of the source, if the statement is to copy rows from an imported snapshot.
///
/// That excludes SERIALIZABLE, because reads at the snapshot are not verified.
pub(super) fn source_time(session: &Session, statement: &Statement) -> Option<Arc<ast::Expr>> {
    let imported = session.open.imported_snapshot.as_ref().filter(|imported| imported.may_write)?;
    let StatementKind::Table(table) = &**statement.kind else { return None };
    let is_copy = matches!(**table, TableStatement::CreateAs { query: Preparable::Query(_), .. })
        && statement.as_of.is_none()
        && session.open.explicit
        && session.modes().isolation.runs_as != Isolation::Serializable;
    is_copy.then(|| imported.time.clone())
}

/// Lets the transaction write, and returns the statement with its source at the snapshot.
///
/// The caller makes the transaction read-only again afterwards.
pub(super) async fn prepare_copy(
    session: &mut Session,
    prepared: &Prepared,
    params: &[Datum],
    time: Arc<ast::Expr>,
) -> Result<Arc<Prepared>, SqlError> {
    if session.open.as_of.is_some() {
        if !(session.open.savepoints.is_empty() && session.open.cursors.is_empty() && session.open.locked.is_empty()) {
            return Err(SqlError::unsupported(
                "CREATE TABLE AS in an imported snapshot after a savepoint, a cursor or LOCK",
            ));
        }
        let handle = session.open.handle.take();
        session.discard(handle).await;
        session.open.as_of = None;
    }
    session.force_read_only(false);

    let statement = Statement { as_of: Some(time), ..prepared.statement.clone() };
    let copy = session.prepare_at_length(&statement, &prepared.given).await?;
    session.adopt_as_of(&statement, Some((&copy.params, params))).await?;
    Ok(copy)
}
