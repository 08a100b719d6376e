//! Drops the temporary schemas of sessions that have ended.

use std::sync::Arc;

use sql_catalog::SUPERUSER_OID;

use super::Session;
use crate::shared::Shared;

impl Session {
    /// Drops a temporary schema in a transaction of its own. If that fails, the schema is left to [`Session::sweep_temporary_schemas`].
    pub(in crate::session) async fn drop_temporary_schema_alone(mut self, name: &str) {
        let dropped = sql_schema::drop_temporary_schema(&mut self.ddl(), name).await;
        let dropped = match dropped {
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
