//! Runs the upkeep of vector indexes, one task at a time and at the priority of queries.

use std::sync::Arc;

use sql_context::SessionBase;
use sql_error::SqlError;
use sql_execute::vector::{Task, perform};
use sql_functions::FunctionContext;

use super::{Shared, view_of};

/// Starts the node's loop. It ends with the node.
pub(super) fn start(shared: &Arc<Shared>) {
    let (node, queue) = (Arc::downgrade(shared), shared.resources.vector_upkeep.clone());
    shared.tasks.spawn("vector index upkeep", async move {
        loop {
            let task = queue.next().await;
            let table = task.table_id();
            let Some(work) = node.upgrade().map(|shared| prepare(&shared, task)) else { return };
            if let Err(error) = work.await {
                tracing::info!(%error, table, "upkeep of a vector index failed");
            }
        }
    });
}

fn prepare(shared: &Shared, task: Task) -> impl Future<Output = Result<(), SqlError>> + use<> {
    let (catalog, resources) = (shared.manager.current(), shared.resources.clone());
    let database_id = catalog.database_of(task.table_id()).unwrap_or(0);
    let view = view_of(Arc::new(SessionBase { database_id, ..shared.default_settings("", &Arc::default()) }), &catalog);

    let apart = resources.apart.clone();
    let work = async move { perform(&resources, FunctionContext { catalog: &catalog, session: &view }, task).await };
    async move { apart.run(work).await }
}
