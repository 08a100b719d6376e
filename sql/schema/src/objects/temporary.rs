//! Temporary tables, views and sequences, in a schema that only their session sees.
//!
//! They start in the session's [memory](crate::TemporaryStore). Those that have been stored are dropped when the session
//! ends. If that fails or the node is killed, the node drops them after its next start, or any node does once it is
//! decommissioned.

use std::sync::Arc;

use sql_bind::name_parts;
use sql_catalog::definition::RangeKind;
use sql_catalog::{
    Catalog, Descriptor, OnCommit, Privileges, RelationRef, SUPERUSER_OID, SchemaDescriptor, ViewDefinition,
};
use sql_context::SessionView;
use sql_error::{SqlError, code};
use sql_parser::{StatementKind, TableStatement};
use sqlparser::ast::{ObjectName, ObjectType, Statement};

use crate::context::Ddl;
use crate::names::{place, table_or_index};
use crate::objects::dependents::drop_silently;
use crate::objects::ownership::require_on_database;

/// The schema that a new table, view, sequence or routine goes to, and its name. Makes the transaction one that changes the database.
pub(crate) async fn place_object(
    ddl: &mut Ddl<'_>,
    name: &ObjectName,
    is_temporary: bool,
) -> Result<(u32, String), SqlError> {
    ddl.begin_ddl().await?;
    let (catalog, view) = (ddl.catalog(), ddl.view());
    let mut parts = name_parts(name)?;
    catalog.check_database_qualifier(view.database_id, &parts)?;
    let (own, schema) = (parts.pop().unwrap_or_default(), parts.pop());
    let schema = schema.or_else(|| creates_in_pg_temp(&catalog, &view).then(|| "pg_temp".to_owned()));
    match schema.map(|schema| schema == "pg_temp" || schema == view.temporary_schema) {
        Some(false) if is_temporary => {
            let message = "cannot create temporary relation in non-temporary schema";
            return Err(SqlError::new(code::INVALID_TABLE_DEFINITION, message));
        }
        Some(false) | None if !is_temporary => return place(&catalog, &view, name),
        _ => require_on_database(ddl, Privileges::TEMPORARY)?,
    }
    ddl.host.use_temporary_schema()?;
    if let Some(schema) = catalog.schema(view.database_id, &view.temporary_schema) {
        return Ok((schema.id, own));
    }
    let id = ddl.node.manager.allocate_id().await?;
    ddl.put_descriptor(Descriptor::Schema(SchemaDescriptor::new(
        id,
        view.database_id,
        &view.temporary_schema,
        SUPERUSER_OID,
    )))
    .await?;
    Ok((id, own))
}

/// Runs the ON COMMIT actions of the session's tables.
pub async fn act_on_commit(ddl: &mut Ddl<'_>) -> Result<(), SqlError> {
    let (catalog, view) = (ddl.catalog(), ddl.view());
    let created = ddl.host.state().map(|state| state.created.clone()).unwrap_or_default();
    let schema = catalog.schema(view.database_id, &view.temporary_schema);
    let own = schema.into_iter().flat_map(|schema| catalog.relations_in(schema.id));
    let own =
        own.filter_map(|(_, relation)| if let RelationRef::Table(id) = relation { catalog.table(id) } else { None });
    let is_due = |table: &&Arc<sql_catalog::Table>| match table.on_commit {
        Some(OnCommit::Drop) => true,
        Some(OnCommit::DeleteRows) => created.contains(&table.id) || ddl.host.may_have_written(table.id),
        None => false,
    };
    let due: Vec<_> = own.filter(is_due).collect();
    for table in due {
        if table.on_commit == Some(OnCommit::Drop) {
            drop_silently(ddl, table.id).await?;
        } else if ddl.table_by_id(table.id).is_some() {
            let table = ddl.locked_table(table.id).await?;
            ddl.put_emptied(table.descriptor().clone()).await?;
        }
    }
    Ok(())
}

/// Drops a temporary schema of the session's database, if it is there, in the open transaction.
pub async fn drop_temporary_schema(ddl: &mut Ddl<'_>, name: &str) -> Result<(), SqlError> {
    ddl.begin_ddl().await?;
    let (catalog, view) = (ddl.catalog(), ddl.view());
    match catalog.schema(view.database_id, name) {
        Some(schema) => drop_silently(ddl, schema.id).await,
        None => Ok(()),
    }
}

/// Whether the search path names `pg_temp` before any other schema that exists and may be used.
fn creates_in_pg_temp(catalog: &Catalog, view: &SessionView) -> bool {
    catalog.explicit_path(view).first() == Some(&view.temporary_schema)
}

/// Decides which temporary tables stay in the session's memory. REQUIRES: the transaction commits next.
///
/// # Errors
/// As any write.
pub async fn prepare_temporary_commit(ddl: &mut Ddl<'_>) -> Result<(), SqlError> {
    let transaction = ddl.host.transaction();
    let Some(store) = ddl.host.temporary() else { return Ok(()) };
    for table in store.oversized(&transaction) {
        share(ddl, table).await?;
    }

    let catalog = ddl.catalog();
    let store = ddl.host.temporary().expect("it was found above");
    store.replicate_stored(&transaction, &catalog).await
}

/// Has the commit store and replicate a table, if it is private.
pub(crate) async fn share(ddl: &mut Ddl<'_>, table: u32) -> Result<(), SqlError> {
    if !ddl.catalog().is_private(table) {
        return Ok(());
    }
    ddl.begin_ddl().await?;
    let transaction = ddl.host.transaction();
    Box::pin(ddl.state()?.writer.share(&transaction, table)).await
}

/// Whether a statement creates a temporary relation or changes only private ones, so that the cached catalog will do.
pub fn is_private_ddl(kind: &StatementKind, catalog: &Catalog, view: &SessionView) -> bool {
    let is_private =
        |name: &ObjectName| table_or_index(catalog, view, name).is_ok_and(|(table, _)| catalog.is_private(table.id));

    match kind {
        StatementKind::Table(statement) => match &**statement {
            TableStatement::Create { new, .. } | TableStatement::CreateAs { new, .. } => new.is_temporary,
            TableStatement::Alter { name, .. } => is_private(name),
            TableStatement::CreateIndex(index) => is_private(&index.table_name),
            TableStatement::Drop(objects) => {
                matches!(objects.object_type, ObjectType::Table | ObjectType::Index)
                    && objects.names.iter().all(is_private)
            }
            _ => false,
        },
        StatementKind::Sql(Statement::Truncate(truncate)) => {
            truncate.table_names.iter().all(|table| is_private(&table.name))
        }
        _ => false,
    }
}

/// Whether a view's query or a policy's condition reads a temporary table, view or sequence.
pub(crate) fn reads_temporary(catalog: &Catalog, definition: &ViewDefinition) -> bool {
    let tables = definition.reads.iter().filter_map(|read| Some(catalog.table(read.table)?.schema_id));
    let ranges = definition.query.resolved().into_iter().flat_map(|tree| &tree.ranges);
    let sequences = ranges.filter_map(|range| match range.kind {
        RangeKind::Sequence(id) => Some(catalog.sequence(id)?.schema_id),
        _ => None,
    });
    tables.chain(sequences).any(|schema_id| catalog.is_temporary(schema_id))
}
