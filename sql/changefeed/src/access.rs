//! Checks that a changefeed's tables can be streamed, and that its owner may read them and use the sink.

use sql_backup::Node;
use sql_catalog::{Catalog, EnabledRoles, Privileges, Table};
use sql_destination::Usage;
use sql_error::{SqlError, code};

use crate::definition::Definition;

/// Checks by the newest catalog. Changes that were read before the call cannot postdate a REVOKE that it misses.
pub(crate) async fn check(node: &Node, definition: &Definition, owner: u32) -> Result<(), SqlError> {
    node.manager.refresh().await?;
    let catalog = node.manager.current();
    let roles = catalog.enabled_roles(owner, definition.database);

    for (id, name) in &definition.tables {
        let dropped =
            || SqlError::new(code::UNDEFINED_TABLE, format!("table \"{name}\" of the changefeed was dropped"));
        check_table(&catalog, &roles, catalog.table(*id).ok_or_else(dropped)?)?;
    }
    if let Some(database) = catalog.database_by_id(definition.database) {
        roles.require(database.securable(), Privileges::CONNECT)?;
    }
    node.destinations.authorize(&roles, &definition.sink, Usage::Changefeed).await
}

/// Grants on columns are not enough, because recorded changes may have columns that were dropped since.
pub(crate) fn check_table(catalog: &Catalog, roles: &EnabledRoles, table: &Table) -> Result<(), SqlError> {
    catalog.require_schema_usage(roles, table.schema_id)?;
    roles.require(table.securable(), Privileges::SELECT)?;
    if roles.is_subject_to_policies(table) {
        let message = format!("permission denied to stream \"{}\": row-level security applies to it", table.name);
        return Err(SqlError::denied(message).hint("Use a role that has BYPASSRLS."));
    }

    match catalog.with_partitions(table.id).into_iter().find(|part| !catalog.is_publishable(part)) {
        Some(part) => {
            Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("a changefeed cannot stream \"{}\"", part.name))
                .detail("Only the changes of permanent, logged tables are recorded."))
        }
        None => Ok(()),
    }
}
