//! TRUNCATE: every index gets a new, empty place; the old ones are cleared after the commit. RESTART IDENTITY gives sequences new
//! counters. Either is undone by a rollback.

use std::sync::Arc;

use sql_bind::{find_table, name_parts};
use sql_catalog::partition_dump::{loading_root, stop_rerouting};
use sql_catalog::{Command, Descriptor, EnabledRoles, Privileges, SequenceDescriptor, Table};
use sql_error::{SqlError, code};
use sql_execute::Actor;
use sql_execute::dml::capture::{RECORDED_WRITE, record_truncate};
use sql_execute::dml::triggers::Triggers;
use sqlparser::ast;

use crate::context::{CommandTag, Ddl, done};
use crate::tables::inheritance::is_of_other_session;

pub(crate) async fn truncate(ddl: &mut Ddl<'_>, truncate: &ast::Truncate) -> Result<CommandTag, SqlError> {
    let mut tables = Vec::new();
    for target in &truncate.table_names {
        let parts = name_parts(&target.name)?;
        let table = ddl.find_to_change(|catalog, view| find_table(catalog, view, &parts)).await?;
        may_truncate(&ddl.roles(), &table)?;
        if table.kind().has_query() {
            return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", table.name)));
        }
        if target.only && table.is_partitioned() {
            return Err(SqlError::new(code::WRONG_OBJECT_TYPE, "cannot truncate only a partitioned table")
                .hint("Omit ONLY, or truncate the partitions."));
        }
        if target.only && truncate.table_names.len() == 1 && is_parallel_restore(ddl, &table)? {
            return done("TRUNCATE TABLE");
        }

        // Descendants need no privilege of their own.
        for member in
            ddl.catalog().visible_tree(table.id).into_iter().filter(|member| !target.only || member.id == table.id)
        {
            if !tables.contains(&member.id) && !is_of_other_session(ddl, member) {
                tables.push(member.id);
            }
        }
    }
    ddl.lock_tables(&tables, ddl.lock_mode).await?;

    let named = tables.len();
    let cascades = truncate.cascade == Some(ast::CascadeOption::Cascade);
    add_referencing(ddl, &mut tables, cascades)?;
    for id in &tables[named..] {
        ddl.locked_table_if(*id, may_truncate).await?;
    }
    let catalog = ddl.context().catalog;
    if tables.iter().filter_map(|id| catalog.table(*id)).any(|table| catalog.is_publishable(table)) {
        ddl.host.use_tables(&[], &[RECORDED_WRITE]).await?;
    }

    let mut restarted = Vec::new();
    let restarts_identity = matches!(truncate.identity, Some(ast::TruncateIdentityOption::Restart));
    if restarts_identity {
        restarted = lock_sequences(ddl, &tables).await?;
    }

    fire_for_truncation(ddl, &tables, true).await?;
    for id in restarted {
        let Some(mut sequence) = ddl.catalog().sequence(id).map(|old| SequenceDescriptor::clone(old)) else { continue };
        sequence.restart(ddl.node.manager.allocate_id().await?, sequence.start);
        ddl.put_descriptor(Descriptor::Sequence(sequence)).await?;
    }
    for id in tables.clone() {
        let descriptor = ddl.locked_table(id).await?.descriptor().clone();
        ddl.put_emptied(descriptor).await?;
    }
    Box::pin(record_truncate(&ddl.running(Arc::from([])), &tables, cascades, restarts_identity)).await?;
    fire_for_truncation(ddl, &tables, false).await.and(done("TRUNCATE TABLE"))
}

/// A parallel pg_restore truncates each table that it has created, only to load it faster. That must not erase the rows
/// that other workers have routed to a partition through its [`loading_root`]. Under another application name,
/// the table is truncated and nothing is rerouted, so misplaced rows fail.
fn is_parallel_restore(ddl: &Ddl<'_>, table: &Table) -> Result<bool, SqlError> {
    let context = ddl.context();
    if loading_root(&context.catalog, &context.session, table).is_none() {
        return Ok(false);
    }
    if context.session.settings.show("application_name")? == "pg_restore" {
        return Ok(true);
    }
    stop_rerouting(&context.session);
    Ok(false)
}

/// Locks the sequences that the tables own, in one round, and returns their IDs.
async fn lock_sequences(ddl: &mut Ddl<'_>, tables: &[u32]) -> Result<Vec<u32>, SqlError> {
    let catalog = ddl.catalog();
    let mut ids = Vec::new();
    for owned in tables.iter().flat_map(|id| catalog.owned_sequences(*id, None)) {
        ddl.roles().require_ownership(owned.securable())?;
        ids.push(owned.id);
    }
    ddl.lock_tables(&ids, ddl.lock_mode).await.map(|()| ids)
}

async fn fire_for_truncation(ddl: &mut Ddl<'_>, tables: &[u32], is_before: bool) -> Result<(), SqlError> {
    for id in tables {
        let running = ddl.running_as(Actor::CurrentUser)?;
        if let Some(table) = running.catalog.table(*id) {
            let triggers = Triggers::bind(table, Command::Truncate, &[], running.functions())?;
            ddl.serve(running.routines.clone(), tables, Box::pin(triggers.fire_for_statement(&running, is_before)))
                .await?;
        }
    }
    Ok(())
}

/// Adds the tables whose foreign keys refer to these, or refuses to.
fn add_referencing(ddl: &mut Ddl<'_>, tables: &mut Vec<u32>, cascade: bool) -> Result<(), SqlError> {
    let (catalog, mut at) = (ddl.context().catalog, 0);
    while let Some(table) = tables.get(at).and_then(|id| catalog.table(*id)) {
        for (other, _) in catalog.references_to(table.id).filter(|(_, key)| cascade || !key.not_enforced) {
            match tables.contains(&other.id) {
                true => continue,
                false if cascade => ddl.notice(format!("truncate cascades to table \"{}\"", other.name)),
                false => {
                    let message = "cannot truncate a table referenced in a foreign key constraint";
                    return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message)
                        .detail(format!("Table \"{}\" references \"{}\".", other.name, table.name))
                        .hint(format!(
                            "Truncate table \"{}\" at the same time, or use TRUNCATE ... CASCADE.",
                            other.name
                        )));
                }
            }
            tables.push(other.id);
        }
        at += 1;
    }
    Ok(())
}

fn may_truncate(roles: &EnabledRoles, table: &Table) -> Result<(), SqlError> {
    roles.require(table.securable(), Privileges::TRUNCATE)
}
