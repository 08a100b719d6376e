//! Creates `template1` if it was dropped, or if an earlier release has initialized the cluster.

use std::sync::Arc;
use std::time::Duration;

use sql_catalog::template::{TEMPLATE1, TEMPLATE1_OID, template1};
use sql_catalog::{Catalog, CatalogManager, JobLocks};
use sql_error::SqlError;

use crate::context::Node;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A task that creates the database once the upgrade is finalized; `None` if it exists.
pub fn add_template1(node: &Node) -> Option<impl Future<Output = ()> + use<>> {
    let manager = Arc::downgrade(&node.manager);
    is_missing(&node.manager.current()).then_some(async move {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let Some(manager) = manager.upgrade() else { return };
            if manager.has_object_locks() {
                let Err(error) = create(&manager).await else { return };
                tracing::debug!(%error, "failed to create the database template1");
            }
        }
    })
}

fn is_missing(catalog: &Catalog) -> bool {
    catalog.database(TEMPLATE1).is_none() && catalog.database_by_id(TEMPLATE1_OID).is_none()
}

/// The lock on the database's name lets only one node succeed.
async fn create(manager: &Arc<CatalogManager>) -> Result<(), SqlError> {
    let mut locks = JobLocks::new(manager, &Arc::default(), &[]);
    let mut step = locks.begin().await?;
    if is_missing(step.catalog()) {
        step.put_all(template1().into()).await?;
        locks.commit(step).await?;
    }
    Ok(())
}
