//! The payload and the checkpoint of a RESTORE job.

use std::sync::Arc;

use kv_types::keys::table_prefix;
use serde::{Deserialize, Serialize};
use sql_backup::{Access, Node, Snapshot};
use sql_catalog::Catalog;
use sql_error::{SqlError, code};
use sql_jobs::Progress;
use txn::Span;

use crate::plan::Plan;
use crate::request::RestoreRequest;

/// The job's input.
#[derive(Serialize, Deserialize)]
pub(crate) struct RestorePayload {
    #[serde(rename = "access")]
    pub access: Access,
    /// The time to restore.
    #[serde(rename = "timestamp")]
    pub timestamp: (u64, u32),
    #[serde(rename = "request")]
    pub request: RestoreRequest,
    /// The first of the OIDs that were allocated for it. No object gets this one.
    #[serde(rename = "first_id")]
    pub first_id: u32,
    /// The table and index IDs that it loads, by table. Reverting needs no access to the backup.
    #[serde(rename = "indexes")]
    pub indexes: Vec<(u32, u32)>,
    /// The cluster settings to apply.
    #[serde(rename = "settings")]
    pub settings: Vec<(String, String)>,
}

/// The job's checkpoint. It has counts rather than keys, which would put column values into the system ranges.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct RestoreState {
    /// The number of pieces to copy.
    #[serde(rename = "pieces")]
    pub pieces: usize,
    /// A checksum of their bounds.
    #[serde(rename = "layout")]
    pub layout: u32,
    /// How many of the first pieces are durable.
    #[serde(rename = "copied")]
    pub copied: usize,
    /// How many of the first tables have no index left to rebuild.
    #[serde(rename = "rebuilt")]
    pub rebuilt: usize,
    /// The rows in all of those.
    #[serde(rename = "rows")]
    pub rows: u64,
    #[serde(rename = "is_published")]
    pub is_published: bool,
    /// The OIDs of the indexes that could not be built, each with its warning. Empty before cluster version 6.
    #[serde(rename = "invalid", default, skip_serializing_if = "Vec::is_empty")]
    pub invalid: Vec<(u32, String)>,
    /// The table and the OID of each published foreign key that awaits validation. Empty before cluster version 6.
    #[serde(rename = "unvalidated", default, skip_serializing_if = "Vec::is_empty")]
    pub unvalidated: Vec<(u32, u32)>,
}

impl RestorePayload {
    /// Plans the restore into a catalog.
    pub async fn plan(&self, node: &Node, snapshot: &Arc<Snapshot>, target: Arc<Catalog>) -> Result<Plan, SqlError> {
        let (snapshot, request, first_id) = (snapshot.clone(), self.request.clone(), self.first_id);
        node.database.tasks().blocking(move || Plan::new(&request.source(&snapshot), &target, &request, first_id)).await
    }

    /// Fails with 53400 if a plan for `target` exceeds `role_limit.definitions`.
    pub fn check_limits(&self, node: &Node, plan: &Plan, target: &Catalog) -> Result<(), SqlError> {
        let ids = plan.descriptors.iter().map(|object| object.id());
        plan.catalog.check_definition_limits(target, ids, self.request.role, 0, &node.resources.shares)
    }

    /// Like [`RestorePayload::plan`], and fails unless the plan still has the job's indexes, with the same meaning.
    pub async fn plan_again(
        &self,
        node: &Node,
        snapshot: &Arc<Snapshot>,
        target: Arc<Catalog>,
    ) -> Result<Plan, SqlError> {
        let plan = self.plan(node, snapshot, target).await?;
        let connections = self.request.connections.as_ref();
        if plan.indexes() != self.indexes
            || connections.is_some_and(|known| known.stale_checksum != plan.staleness.checksum)
        {
            return Err(dependencies_changed());
        }
        Ok(plan)
    }

    /// The keys of all its tables. No other table lies between them.
    pub fn span(&self) -> Option<Span> {
        let ((first, _), (last, _)) = self.indexes.iter().min().zip(self.indexes.iter().max())?;
        Some(Span { start: table_prefix(u64::from(*first)).into(), end: table_prefix(u64::from(*last) + 1).into() })
    }
}

impl RestoreState {
    pub fn of(progress: &Progress) -> Result<RestoreState, SqlError> {
        Ok(Option::<RestoreState>::deserialize(&progress.state).map_err(SqlError::internal)?.unwrap_or_default())
    }

    pub fn is_invalid(&self, index: u32) -> bool {
        self.invalid.iter().any(|(id, _)| *id == index)
    }

    pub fn invalidate(&mut self, index: u32, warning: String) {
        if !self.is_invalid(index) {
            self.invalid.push((index, warning));
        }
    }

    pub fn store(&self, progress: &mut Progress) {
        for (_, warning) in &self.invalid {
            if !progress.warnings.contains(warning) {
                progress.warnings.push(warning.clone());
            }
        }

        progress.phase = if self.is_published { "published" } else { "loading" }.to_owned();
        progress.done = self.rows;
        progress.total = if self.is_published { self.rows } else { progress.total.max(self.rows) };
        progress.state = serde_json::to_value(self).expect("it has only numbers, booleans and strings");
    }
}

pub(super) fn dependencies_changed() -> SqlError {
    let message = "objects that the restore depends on were changed while it ran";
    SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint("Run the statement again.")
}
