//! BATCH UPDATE and BATCH DELETE.

use std::sync::Arc;

use sql_bind::dml::BoundStatement;
use sql_bind::{Binder, name_parts, normalize};
use sql_error::{SqlError, code};
use sql_housekeeping::{BATCHED_DML, Request};
use sql_parser::dml::Command;
use sql_parser::{BatchStatement, Statement};
use sql_types::{Datum, PgType};

use super::backup;
use crate::session::{Outcome, Session};

/// Checks the statement as an ordinary one. Its job could not see the session's temporary tables, and might find others.
pub(crate) fn bind(syntax: &BatchStatement, binder: &mut Binder<'_>) -> Result<(), SqlError> {
    BoundStatement::bind(&syntax.dml, binder)?;
    let catalog = binder.context.catalog;
    if binder.tables.iter().filter_map(|id| catalog.table(*id)).any(|table| catalog.is_temporary(table.schema_id)) {
        return Err(SqlError::unsupported("BATCH with a temporary table"));
    }
    Ok(())
}

pub(super) async fn run(
    session: &mut Session,
    statement: &Statement,
    syntax: &BatchStatement,
    types: &[PgType],
    params: &Arc<[Datum]>,
) -> Result<Outcome, SqlError> {
    session.shared.cluster.require(BATCHED_DML)?;
    if session.calls.is_within() {
        // The job binds the statement's text again, without the routine's variables.
        return Err(SqlError::unsupported("BATCH in a function or procedure"));
    }
    if !syntax.is_detached && !backup::is_alone(session) {
        return Err(SqlError::new(code::ACTIVE_SQL_TRANSACTION, "BATCH cannot run inside a transaction block")
            .hint("Send it as a single statement, or write BATCH DETACHED."));
    }

    let write = syntax.write();
    let assignments = if let Command::Update(assignments, _) = &write.command { &assignments[..] } else { &[] };
    let request = Request {
        name: name_parts(&write.table)?,
        alias: write.alias.as_ref().map(normalize),
        is_only: write.is_only,
        head: syntax.head.clone(),
        condition: syntax.condition.clone(),
        assigned: assignments.iter().flat_map(|own| &own.targets).map(|target| normalize(&target.name)).collect(),
        parameters: types.iter().copied().zip(params.iter().cloned()).collect(),
        batch_rows: syntax.rows,
        description: sql_parser::redacted_statement(statement).into_owned(),
    };

    let transaction = session.handle().await?.transaction.clone();
    let job = sql_housekeeping::prepare(&session.catalog(), &session.view(), request)?;
    let id = session.shared.jobs.create(&transaction, job).await?;
    Ok(backup::job_created(session, id, "BATCH", syntax.is_detached))
}
