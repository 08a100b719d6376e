//! The payload and the progress of a BACKUP job.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sql_error::SqlError;
use sql_jobs::{JobId, Progress};
use txn::Timestamp;

use crate::manifest::Manifest;
use crate::scope::Scope;
use crate::store::Access;

/// The job's input. No statement shows it, and it is deleted when the job ends. See [`Manifest`] for the fields.
#[derive(Serialize, Deserialize)]
pub(crate) struct BackupPayload {
    #[serde(rename = "access")]
    pub access: Access,
    #[serde(rename = "directory")]
    pub directory: String,
    #[serde(rename = "parent")]
    pub parent: Option<String>,
    #[serde(rename = "cluster_id")]
    pub cluster_id: Vec<u8>,
    #[serde(rename = "cluster_version")]
    pub cluster_version: u32,
    #[serde(rename = "scope")]
    pub scope: Scope,
    #[serde(rename = "end")]
    pub end: (u64, u32),
    #[serde(rename = "history_start")]
    pub history_start: Option<(u64, u32)>,
    #[serde(rename = "verifies_restore", default, skip_serializing_if = "std::ops::Not::not")]
    pub verifies_restore: bool,
    #[serde(rename = "lacks_large_objects", default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_large_objects: bool,
}

/// The job's checkpoint. Lists of files are too long for its record, and their keys hold column values, so they are
/// stored in the destination.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct BackupState {
    /// Pairs of an epoch and the number of lists that it has stored.
    #[serde(rename = "lists")]
    pub lists: Vec<(u64, u64)>,
    /// The epoch whose draft becomes the manifest.
    #[serde(rename = "chosen_draft")]
    pub chosen_draft: Option<u64>,
    /// Whether the manifest is durable, so that the draft may be deleted.
    #[serde(rename = "is_published")]
    pub is_published: bool,
    /// The jobs that restore it on trial.
    #[serde(rename = "trials", default, skip_serializing_if = "Vec::is_empty")]
    pub trials: Vec<JobId>,
}

impl BackupPayload {
    /// The input of [`crate::plan::plan`].
    pub fn empty_manifest(&self, parent: Option<&Manifest>) -> Manifest {
        let timestamp = |(wall_ns, logical)| Timestamp::new(wall_ns, logical);
        Manifest {
            directory: self.directory.clone(),
            parent: self.parent.clone(),
            cluster_id: Bytes::copy_from_slice(&self.cluster_id),
            cluster_version: self.cluster_version,
            start: parent.map_or(Timestamp::MIN, |parent| parent.end),
            end: timestamp(self.end),
            history_start: self.history_start.map(timestamp),
            scope: self.scope.clone(),
            lacks_large_objects: self.lacks_large_objects,
            ..Manifest::default()
        }
    }

    pub fn list_name(&self, epoch: u64, number: u64) -> String {
        format!("{}work/{epoch}-{number}", self.directory)
    }

    pub fn draft_name(&self, epoch: u64) -> String {
        format!("{}work/{epoch}", self.directory)
    }
}

impl BackupState {
    pub fn of(progress: &Progress) -> Result<BackupState, SqlError> {
        let state = Option::<BackupState>::deserialize(&progress.state).map_err(SqlError::internal)?;
        Ok(state.unwrap_or_default())
    }

    pub fn store(&self, progress: &mut Progress) {
        let phase = match self.chosen_draft {
            None => "exporting",
            Some(_) if self.trials.is_empty() => "writing the manifest",
            Some(_) => "verifying",
        };
        phase.clone_into(&mut progress.phase);
        progress.state = serde_json::to_value(self).expect("it has only numbers and booleans");
    }
}
