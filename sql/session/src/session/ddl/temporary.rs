//! Temporary tables, views and sequences: ordinary ones in a schema that only their session sees, and that goes with it.
//!
//! ```text
//!   the session ends ─▶ it drops its schema
//!   that fails, or its node is killed ─▶ the node drops it, at the latest after its next start; any node does once that one is decommissioned
//! ```
//!
//! Source: CockroachDB's temporary schemas.

use std::sync::Arc;

use sql_bind::name_parts;
use sql_catalog::{Descriptor, OnCommit, Privileges, RelationRef, SUPERUSER_OID, SchemaDescriptor};
use sql_error::{SqlError, code};
use sqlparser::ast::ObjectName;

use super::place;
use crate::session::Session;
use crate::shared::Shared;

impl Session {
    /// The schema that a new table, view, sequence or routine goes to, and its name. Makes the transaction one that changes the database.
    pub(super) async fn place_object(
        &mut self,
        name: &ObjectName,
        is_temporary: bool,
    ) -> Result<(u32, String), SqlError> {
        self.begin_ddl().await?;
        let ((_, catalog, view), mut parts) = (self.ddl(), name_parts(name)?);
        catalog.check_database_qualifier(view.database_id, &parts)?;
        let (own, schema) = (parts.pop().unwrap_or_default(), parts.pop());
        let schema = schema.or_else(|| creates_in_pg_temp(&catalog, &view).then(|| "pg_temp".to_owned()));
        match schema.map(|schema| schema == "pg_temp" || schema == view.temporary_schema) {
            Some(false) if is_temporary => {
                let message = "cannot create temporary relation in non-temporary schema";
                return Err(SqlError::new(code::INVALID_TABLE_DEFINITION, message));
            }
            Some(false) | None if !is_temporary => return place(&catalog, &view, name),
            _ => self.require_on_database(Privileges::TEMPORARY)?,
        }
        self.settings.refuse_if_restricted("create temporary table")?;
        self.has_temporary = true;
        if let Some(schema) = catalog.schema(view.database_id, &view.temporary_schema) {
            return Ok((schema.id, own));
        }
        let id = self.shared.manager.allocate_id().await?;
        self.put_descriptor(Descriptor::Schema(SchemaDescriptor::new(
            id,
            view.database_id,
            &view.temporary_schema,
            SUPERUSER_OID,
        )))
        .await?;
        Ok((id, own))
    }

    /// Does what the session's tables say for ON COMMIT.
    pub(in crate::session) async fn act_on_commit(&mut self) -> Result<(), SqlError> {
        let (handle, catalog, view) = self.ddl();
        let schema = catalog.schema(view.database_id, &view.temporary_schema);
        let own = schema.into_iter().flat_map(|schema| catalog.relations_in(schema.id));
        let own = own
            .filter_map(|(_, relation)| if let RelationRef::Table(id) = relation { catalog.table(id) } else { None });
        let is_due = |table: &&Arc<sql_catalog::Table>| match table.on_commit {
            Some(OnCommit::Drop) => true,
            Some(OnCommit::DeleteRows) => {
                let is_new = handle.ddl.as_ref().is_some_and(|ddl| ddl.created.contains(&table.id));
                is_new || (handle.pin.has_used(table.id) && !handle.transaction.is_historical())
            }
            None => false,
        };
        let due: Vec<_> = own.filter(is_due).collect();
        for table in due {
            if table.on_commit == Some(OnCommit::Drop) {
                self.drop_with_dependents(table.id).await?;
            } else {
                let table = self.locked_table(table.id).await?;
                self.put_emptied(table.descriptor().clone()).await?;
            }
        }
        Ok(())
    }

    /// Drops a temporary schema of the session's database, if it is there, in the open transaction.
    pub(in crate::session) async fn drop_temporary_schema(&mut self, name: &str) -> Result<(), SqlError> {
        self.begin_ddl().await?;
        let (_, catalog, view) = self.ddl();
        match catalog.schema(view.database_id, name) {
            Some(schema) => self.drop_schema_if(schema.id, true).await,
            None => Ok(()),
        }
    }

    /// The same in a transaction of its own. If that fails, the schema is left to [`Session::sweep_temporary_schemas`].
    pub(in crate::session) async fn drop_temporary_schema_alone(mut self, name: &str) {
        let dropped = match self.drop_temporary_schema(name).await {
            Ok(()) => self.commit().await.map(drop),
            failed => failed,
        };
        if let Err(error) = dropped {
            tracing::info!(%error, schema = name, "temporary tables are not dropped yet");
            self.roll_back().await;
        }
    }

    /// Has a node drop, for as long as it runs, the temporary schemas whose sessions are gone.
    pub fn sweep_temporary_schemas(shared: &Arc<Shared>) {
        let (node, pause) = (Arc::downgrade(shared), shared.sweep_interval);
        shared.tasks.spawn("drop orphaned temporary tables", async move {
            loop {
                tokio::time::sleep(pause).await;
                let Some(shared) = node.upgrade() else { return };
                let catalog = shared.manager.current();
                for schema in catalog.schemas().filter(|schema| shared.is_orphaned(&schema.name)) {
                    if let Some((database, role)) =
                        catalog.database_by_id(schema.database_id).zip(catalog.role(SUPERUSER_OID))
                        && let Ok(session) = Session::new(shared.clone(), role.user(), database)
                    {
                        session.drop_temporary_schema_alone(&schema.name).await;
                    }
                }
            }
        });
    }
}

/// Whether the search path names `pg_temp` before any other schema that exists and may be used.
fn creates_in_pg_temp(catalog: &sql_catalog::Catalog, view: &sql_context::SessionView) -> bool {
    catalog.explicit_path(view).first() == Some(&view.temporary_schema)
}
