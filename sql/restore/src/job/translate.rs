//! Translates the OIDs in a restored row.

use sql_catalog::large_objects::LargeObjectTables;
use sql_catalog::{AclItem, PUBLIC, Securable, Table};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_execute::large_objects::LargeObject;

use super::attempt::Attempt;
use crate::request::SKIP_ROLES;

pub(super) fn translate_row(attempt: &Attempt<'_>, table: &Table, row: &mut Row) -> Result<(), SqlError> {
    let catalog = &attempt.plan.catalog;
    if let Some(schema) = catalog.schema_by_id(table.schema_id).filter(|schema| schema.is_hidden())
        && LargeObjectTables::of(catalog, schema.database_id).is_some_and(|tables| tables.metadata.id == table.id)
    {
        *row = with_current_roles(attempt, LargeObject::of_row(row))?.to_row();
        return Ok(());
    }

    for (column, value) in table.columns.iter().zip(row) {
        attempt.plan.ids.translate(value, column.ty);
    }
    Ok(())
}

/// A missing role must not keep its number as in other values, because an unrelated role may have that.
fn with_current_roles(attempt: &Attempt<'_>, mut object: LargeObject) -> Result<LargeObject, SqlError> {
    let current = |role: u32| if role == PUBLIC { Some(role) } else { attempt.plan.ids.roles.get(&role).copied() };
    let request = &attempt.payload.request;

    // A role that was dropped before the backup cannot be created again, so it is always skipped.
    let is_missing = |role: &u32| current(*role).is_none() && attempt.snapshot.catalog.role(*role).is_some();
    let mut named = object.acl.0.iter().flatten().flat_map(|item| [item.grantee, item.grantor]).chain([object.owner]);
    if let Some(role) = named.find(is_missing).filter(|_| !request.has(SKIP_ROLES)) {
        let name = attempt.snapshot.catalog.role_name(role);
        let message = format!("cannot restore large object {}: role \"{name}\" does not exist", object.id);
        return Err(SqlError::new(code::UNDEFINED_OBJECT, message)
            .hint(format!("Create the role, or use the option {SKIP_ROLES}.")));
    }

    // As for a table: the role must neither get the objects of others, nor create objects in their names.
    let roles = attempt.plan.catalog.enabled_roles(request.role, 0);
    let owner = current(object.owner).unwrap_or(attempt.plan.ids.unused);
    let owned = roles.require_ownership(Securable { owner, ..object.securable() });
    owned.map_err(|error| error.detail("Only a superuser or its owner in the backup can restore it."))?;

    let old_owner = object.owner;
    object.owner = current(old_owner).unwrap_or(request.role);
    let new_role = |role: u32| if role == old_owner { Some(object.owner) } else { current(role) };
    let new_item =
        |item: &AclItem| Some(AclItem { grantee: new_role(item.grantee)?, grantor: new_role(item.grantor)?, ..*item });
    let items = object.acl.0.as_ref().map(|items| items.iter().filter_map(new_item).collect());
    object.acl.0 = items;
    Ok(object)
}
