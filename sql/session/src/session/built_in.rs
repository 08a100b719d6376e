//! Dispatches the [built-in functions](SessionFunction) that the session executes, and the system tables that it serves.

use sql_catalog::pg_catalog::{BuiltInFunction, SessionFunction, SystemTable};
use sql_catalog::{BuiltIn, Privileges};
use sql_error::SqlError;
use sql_execute::KeptRows;
use sql_types::Datum;

use super::{Session, large_objects, logical_message, origins, slots};

/// The values of a call, each as a row of one column.
pub(super) async fn call(
    session: &mut Session,
    function: SessionFunction,
    args: &[Datum],
) -> Result<KeptRows, SqlError> {
    session.handle().await?.transaction.require_sequential()?;
    require_execute(session, function.name())?;

    let mut rows = KeptRows::new(&session.memory);
    match function {
        SessionFunction::LargeObject(function) => {
            rows.push(vec![large_objects::call(session, function, args).await?])?
        }
        SessionFunction::Origin(function) => {
            rows.push(vec![Box::pin(origins::call(session, function, args)).await?])?
        }
        SessionFunction::EmitMessage => rows.push(vec![Box::pin(logical_message::emit(session, args)).await?])?,
        SessionFunction::Slot(function) => Box::pin(slots::call(session, function, args, &mut rows)).await?,
    }
    Ok(rows)
}

/// The binder checks only privileges that someone has changed, so this checks the functions that PUBLIC starts without.
fn require_execute(session: &Session, name: &str) -> Result<(), SqlError> {
    if !BuiltIn::is_restricted_function(name) {
        return Ok(());
    }

    let function = match BuiltInFunction::named(name).first() {
        Some(listed) => BuiltIn::Function(listed.id),
        None => BuiltIn::UnlistedFunction(name.to_owned()),
    };
    session.catalog().require_on_built_in(&session.roles(), &function, Privileges::EXECUTE)
}

/// The rows of a table that [the session serves](SystemTable::is_served_by_session).
pub(super) async fn system_rows(session: &mut Session, table: &SystemTable) -> Result<KeptRows, SqlError> {
    let mut rows = KeptRows::new(&session.memory);
    if session.shared.cluster.require(sql_catalog::LOGICAL_REPLICATION).is_err() {
        return Ok(rows);
    }

    let built = match table.name {
        "pg_replication_slots" => slots::pg_replication_slots(session, table).await?,
        "pg_stat_replication_slots" => slots::pg_stat_replication_slots(session, table).await?,
        _ => origins::rows(session, table).await?,
    };
    built.into_iter().try_for_each(|row| rows.push(row))?;
    Ok(rows)
}
