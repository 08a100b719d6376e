//! Connects a session's temporary objects with its transactions, and drops the stored ones after it has ended.

use std::sync::Arc;

use sql_catalog::{Catalog, SUPERUSER_OID};
use sql_error::{SqlError, code};
use txn::Timestamp;

use super::Session;
use crate::shared::Shared;

impl Session {
    /// Adds the session's private objects to a stored catalog.
    pub(super) fn with_private(&self, stored: Arc<Catalog>) -> Arc<Catalog> {
        match &self.temporary {
            Some(store) => store.over(stored),
            None => stored,
        }
    }

    /// The earliest time at which a table with local rows can be read; `None` for any other table.
    pub(super) fn local_history_start(&self, table: u32) -> Option<Timestamp> {
        self.temporary.as_ref()?.rows.history_start(table)
    }

    /// The tables of a historical read that are not local. Fails if a local one has no history of the read's time.
    pub(super) fn without_local_tables(&self, tables: &[u32], as_of: Timestamp) -> Result<Vec<u32>, SqlError> {
        let too_new = tables.iter().find(|id| self.local_history_start(**id) > Some(as_of));
        if let Some(table) = too_new.and_then(|id| self.catalog().table(*id).cloned()) {
            let message = format!("temporary table \"{}\" has no history of that time", table.name);
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        Ok(tables.iter().copied().filter(|id| self.local_history_start(*id).is_none()).collect())
    }

    /// See [`sql_schema::TemporaryStore::end_transaction`].
    pub(super) fn settle_temporary(&mut self, committed: Option<&Arc<Catalog>>) {
        let Some(store) = &mut self.temporary else { return };
        if store.end_transaction(committed, self.shared.database.now().unwrap_or(Timestamp::MAX)) {
            // The catalog version has not changed, so plans are outdated through the settings.
            self.settings.next_version();
        }
    }

    /// Drops a temporary schema in a transaction of its own. If that fails, the schema is left to [`Session::sweep_temporary_schemas`].
    pub(in crate::session) async fn drop_temporary_schema_alone(mut self, name: &str) {
        let dropped = sql_schema::drop_temporary_schema(&mut self.ddl(), name).await;
        let dropped = match dropped {
            Ok(()) => self.commit().await.map(drop),
            failed => failed,
        };
        if let Err(error) = dropped {
            tracing::info!(%error, schema = name, "failed to drop temporary tables; will retry");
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
