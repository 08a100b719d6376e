//! Checks that a role may back up the selected objects, by its current privileges.
//!
//! SELECT on a table is not enough, because stored rows still have the values of dropped columns.

use sql_catalog::{Catalog, CatalogManager, Descriptor, Privileges};
use sql_error::SqlError;
use txn::Timestamp;

use crate::large_objects::CheckedObjects;
use crate::selection::Selection;

/// `end` is the backup's timestamp. Returns the large objects, which the caller must still check.
pub(crate) async fn authorize(
    manager: &CatalogManager,
    selection: &Selection,
    end: Timestamp,
    role: u32,
) -> Result<CheckedObjects, SqlError> {
    if manager.current().enabled_roles(role, 0).is_superuser {
        return Ok(CheckedObjects::default());
    }

    manager.refresh().await?;
    let current = manager.current();
    let read_all_data = current.role_named("pg_read_all_data")?.id;
    let newest = |id: u32| current.descriptor(id).or_else(|| selection.objects.get(&id)?.descriptors().next().cloned());

    let large_objects = CheckedObjects::new(&current, selection, role)?;
    for (id, history) in &selection.objects {
        let Some(object) = newest(*id).filter(|_| !large_objects.has_table(*id)) else { continue };
        let relation = match &object {
            Descriptor::Table(table) => table.securable(),
            Descriptor::Sequence(sequence) => sequence.securable(),
            Descriptor::Database(database) => {
                current.enabled_roles(role, *id).require(database.securable(), Privileges::CONNECT)?;
                continue;
            }
            _ => continue,
        };

        let Some(Descriptor::Schema(schema)) = object.schema_id().and_then(newest) else {
            return Err(SqlError::internal(format!("relation {id} has no schema")));
        };
        let roles = current.enabled_roles(role, schema.database_id);
        roles.require(schema.securable(), Privileges::USAGE)?;
        roles.require(relation, Privileges::SELECT)?;

        let Descriptor::Table(table) = &object else { continue };
        let denied =
            |hint: &str| SqlError::denied(format!("permission denied to back up \"{}\"", table.name)).hint(hint);
        if roles.is_subject_to_policies(table) {
            return Err(denied("Row-level security applies to it. Use a role that has BYPASSRLS."));
        }
        if roles.has(read_all_data) {
            continue;
        }

        // A table that was dropped after the backup's timestamp may have changed its owner first.
        let owner = match history.revisions.first() {
            Some((_, Some(_))) if current.table(*id).is_none() => manager.last_owner(*id, end).await?,
            _ => Some(table.owner),
        };
        if !owner.is_some_and(|owner| roles.has(owner)) {
            return Err(denied("Only its owner and members of pg_read_all_data may back it up."));
        }
    }
    Ok(large_objects)
}

/// Refuses `verify_restore` before anything is written, if the role plainly could not restore the backup. The trial
/// itself makes all the checks of RESTORE.
pub(crate) fn authorize_trial(catalog: &Catalog, selection: &Selection, role: u32) -> Result<(), SqlError> {
    let roles = catalog.enabled_roles(role, 0);
    let explain = |error: SqlError| error.detail("The option verify_restore needs the privileges of RESTORE.");

    for database in selection.whole_databases.iter().filter_map(|id| catalog.database_by_id(*id)) {
        if !catalog.role(role).is_some_and(|role| role.is_superuser || role.creates_databases) {
            return Err(explain(SqlError::denied("permission denied to create database")));
        }
        roles.require_ownership(database.securable()).map_err(explain)?;
    }
    let tables = selection.objects.keys().filter_map(|id| catalog.table(*id));
    let mut tables = tables.filter(|table| !catalog.schema_by_id(table.schema_id).is_some_and(|own| own.is_hidden()));
    tables.try_for_each(|table| roles.require_ownership(table.securable())).map_err(explain)
}
