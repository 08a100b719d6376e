//! Fires event triggers around a DDL statement.
//!
//! ```text
//!   ddl_command_start ─▶ the statement, with table_rewrite ─▶ compare the catalogs ─▶ sql_drop ─▶ ddl_command_end
//! ```
//!
//! A trigger can veto a change, and its effects must commit with the change. So a statement with any of these triggers
//! runs in the client's transaction, not as a job. Only with CONCURRENTLY, which is not atomic in PostgreSQL either, do the
//! last two events wait for the job, and then fire in a transaction of their own.
//!
//! Source: PostgreSQL 18 manual, chapter 38 (event triggers).

mod commands;
mod dropped;

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_catalog::dependency::ObjectAddress;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{DdlEvent, EventTriggerDescriptor};
use sql_context::{PostgresVersion, TriggerEvent};
use sql_error::SqlError;
use sql_parser::Statement;
use sql_pg_catalog::objects_of;
use sql_types::Datum;

use crate::context::{CommandTag, Ddl};

/// Executes a DDL statement. Returns the command tag.
///
/// # Errors
/// 0A000 if it is not supported DDL; the errors of the statement and of its event triggers.
pub async fn execute(ddl: &mut Ddl<'_>, statement: &Statement, params: &Arc<[Datum]>) -> Result<CommandTag, SqlError> {
    let progress = ddl.host.event_progress();
    let (has_started, finished) = progress.map_or((false, None), |own| {
        own.pending = None;
        (own.has_started, own.finished.clone())
    });
    if let Some((result, end)) = finished {
        return fire_end(ddl, end).await.and(Ok(result));
    }

    let has_triggers = ddl.catalog().all::<EventTriggerDescriptor>(ddl.activity.database_id).next().is_some();
    // PostgreSQL fires for REINDEX since version 17.
    let is_old = ddl.host.settings().settings.postgres_version() == PostgresVersion::V15;
    let tag = has_triggers.then(|| statement.kind.event_tag()).flatten().filter(|tag| !(is_old && tag == "REINDEX"));
    let Some(tag) = tag else { return crate::dispatch::execute(ddl, statement, &statement.kind, params).await };

    ddl.record.tag = Some(tag.clone());
    if !has_started {
        ddl.fire(DdlEvent::DdlCommandStart, TriggerEvent::default()).await?;
    }
    let before = ddl.context();
    let result = Box::pin(crate::dispatch::execute(ddl, statement, &statement.kind, params)).await?;
    if !ddl.has_triggers(&[DdlEvent::SqlDrop, DdlEvent::DdlCommandEnd]) {
        return Ok(result);
    }

    let after = Context { catalog: ddl.record.planned.take().unwrap_or_else(|| ddl.catalog()), ..ddl.context() };
    let changed = before.catalog.changed_objects(&after.catalog);
    let commands = commands::rows(statement, &tag, &ddl.record, (&before, &after), &changed);
    let mut gone = missing_from(&after, &before, &changed);
    gone.retain(|object| !ddl.record.unreported.contains(&object.descriptor));
    let exists = |context: &Context, object: &ObjectAddress| objects_of(context, object.descriptor).contains(object);
    gone.extend(ddl.record.replaceable.iter().filter(|object| exists(&before, object) && exists(&after, object)));
    let dropped = dropped::rows(&ddl.record, &before, &gone);
    let end = TriggerEvent { tag, commands, dropped, ..TriggerEvent::default() };

    if ddl.host.continues_after_commit()
        && let Some(progress) = ddl.host.event_progress()
    {
        progress.pending = Some((result.clone(), end));
        return Ok(result);
    }
    fire_end(ddl, end).await.and(Ok(result))
}

async fn fire_end(ddl: &mut Ddl<'_>, end: TriggerEvent) -> Result<(), SqlError> {
    ddl.record.tag = Some(end.tag.clone());
    if !end.dropped.is_empty() {
        ddl.fire(DdlEvent::SqlDrop, end.clone()).await?;
    }
    ddl.fire(DdlEvent::DdlCommandEnd, end).await
}

/// The objects of these descriptors that `has` has and `lacks` lacks.
fn missing_from(lacks: &Context, has: &Context, descriptors: &BTreeSet<u32>) -> Vec<ObjectAddress> {
    let mut missing = Vec::new();
    for id in descriptors {
        let kept = BTreeSet::from_iter(objects_of(lacks, *id));
        missing.extend(objects_of(has, *id).into_iter().filter(|object| !kept.contains(object)));
    }
    missing
}
