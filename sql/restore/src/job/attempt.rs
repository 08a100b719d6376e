//! The inputs that the steps of one attempt share.

use std::sync::Arc;

use sql_backup::{Chain, Node, Piece, Snapshot};
use sql_catalog::Catalog;
use sql_error::{SqlError, code};
use sql_jobs::Job;
use txn::Timestamp;

use super::state::{RestorePayload, RestoreState};
use crate::plan::{Plan, RestoredTable};

/// One claim of a job that has not published yet.
pub(super) struct Attempt<'a> {
    pub node: &'a Arc<Node>,
    pub job: &'a Job,
    pub payload: &'a RestorePayload,
    pub snapshot: Arc<Snapshot>,
    pub plan: Plan,
    /// The timestamp of the entries that it loads. The claim was verified after it.
    pub write_timestamp: Timestamp,
}

impl<'a> Attempt<'a> {
    pub async fn begin(
        node: &'a Arc<Node>,
        job: &'a Job,
        payload: &'a RestorePayload,
        catalog: Arc<Catalog>,
    ) -> Result<Self, SqlError> {
        let chain = Chain::reopen(node, payload.access.clone()).await?;
        let snapshot = Arc::new(chain.snapshot(Some(Timestamp::new(payload.timestamp.0, payload.timestamp.1)))?);
        let plan = payload.plan_again(node, &snapshot, catalog).await?;

        loop {
            let write_timestamp = node.database.now()?;
            match job.protect(Vec::from_iter(payload.span()), write_timestamp).await {
                Ok(()) => return Ok(Attempt { node, job, payload, snapshot, plan, write_timestamp }),
                // Garbage collection passed the timestamp before the protection was written.
                Err(error) if error.code == code::OBJECT_NOT_IN_PREREQUISITE_STATE => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// The pieces of a table's primary index.
    pub fn row_pieces(&self, table: &RestoredTable) -> Result<Vec<Piece>, SqlError> {
        self.snapshot.pieces(table.old.id, table.old.primary.index_id)
    }

    /// An upper bound of a table's rows: it counts every version in the backup.
    pub fn estimated_rows(&self, table: &RestoredTable) -> Result<u64, SqlError> {
        Ok(self.row_pieces(table)?.iter().map(|piece| piece.entries).sum())
    }

    /// REQUIRES: the work that `state` counts is durable.
    pub async fn checkpoint(&self, state: RestoreState) -> Result<(), SqlError> {
        self.job.checkpoint(move |progress| state.store(progress)).await
    }
}
