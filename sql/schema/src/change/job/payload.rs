//! The stored description and progress of a schema change job.

use std::collections::BTreeSet;

use kv_types::version::Feature;
use serde::{Deserialize, Serialize};
use sql_catalog::{Catalog, Descriptor, ForeignKeyDescriptor};
use sql_error::SqlError;
use sql_jobs::Progress;

use super::messages::Verification;
use crate::change::plan::ChangePlan;

/// Older nodes read no chunks for others, and would let garbage collection pass the timestamp of a [`Verification`].
pub(crate) const CHUNK_TASKS: Feature = Feature::v6("a schema change on several nodes");

/// Everything that the statement has decided.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Payload {
    #[serde(rename = "plan")]
    pub plan: ChangePlan,
    /// Other objects that change with the table, such as a new column's sequence.
    #[serde(rename = "others")]
    pub others: Vec<ObjectChange>,
    /// The tables that the job has reserved.
    #[serde(rename = "tables")]
    pub tables: BTreeSet<u32>,
    /// The table's foreign keys to validate. They use only columns whose values stay the same.
    #[serde(rename = "foreign_keys")]
    pub foreign_keys: Vec<ForeignKeyDescriptor>,
    /// The table and index IDs of the spans that the change makes unused.
    #[serde(rename = "dropped_indexes")]
    pub dropped_indexes: BTreeSet<(u32, u32)>,
    /// The index that holds the target's rows under the source's keys. It is the target's primary index, or a temporary
    /// one if the keys change.
    #[serde(rename = "row_index_id")]
    pub row_index_id: u32,
    #[serde(rename = "environment")]
    pub environment: Environment,
}

/// An object that is created, changed or dropped.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ObjectChange {
    #[serde(rename = "id")]
    pub id: u32,
    #[serde(rename = "before")]
    pub before: Option<Descriptor>,
    #[serde(rename = "after")]
    pub after: Option<Descriptor>,
    /// The object is a sequence whose new counter continues from the old one.
    #[serde(rename = "continues_sequence")]
    pub continues_sequence: bool,
}

/// The parts of the statement's session that the job inherits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Environment {
    #[serde(rename = "database_id")]
    pub database_id: u32,
    #[serde(rename = "settings")]
    pub settings: Vec<(String, String)>,
    /// The value of `now()`.
    #[serde(rename = "transaction_micros")]
    pub transaction_micros: i64,
    #[serde(rename = "chunk_rows")]
    pub chunk_rows: u64,
    /// Whether several nodes may read chunks, in any order. Such a job calls no routines.
    #[serde(rename = "is_parallel", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_parallel: bool,
}

/// The job's position, stored in its progress.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    #[serde(rename = "stage")]
    pub stage: Stage,
    /// The wall and logical time at which this stage backfills, once chosen.
    #[serde(rename = "backfill_timestamp")]
    pub backfill_timestamp: Option<(u64, u32)>,
    /// The index IDs of the change logs that are not fully replayed. Writers use the last one.
    #[serde(rename = "change_logs")]
    pub change_logs: Vec<u32>,
    /// If set, the source's snapshot at this time stands in for the row index, which holds only the replayed rows.
    #[serde(rename = "base_timestamp", default)]
    pub base_timestamp: Option<(u64, u32)>,
    /// How far this stage has verified the table. Stored from cluster version 6.
    #[serde(rename = "verification", default, skip_serializing_if = "Option::is_none")]
    pub verification: Option<Verification>,
}

/// The stages, in order. A change skips those that it does not need.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stage {
    #[default]
    #[serde(rename = "reserved")]
    Reserved,
    #[serde(rename = "delete_only")]
    DeleteOnly,
    #[serde(rename = "copying")]
    Copying,
    #[serde(rename = "backfilling")]
    Backfilling,
    #[serde(rename = "validating")]
    Validating,
    #[serde(rename = "validated")]
    Validated,
    #[serde(rename = "published")]
    Published,
}

impl Payload {
    /// Whether the target can only be published while no transaction uses the tables.
    pub fn needs_lock(&self) -> bool {
        !self.others.is_empty() || !self.plan.versions_can_coexist()
    }

    /// The OIDs of the foreign keys that vanish if the job fails.
    pub fn added_keys(&self) -> Vec<u32> {
        self.foreign_keys.iter().filter(|key| self.plan.adds_foreign_key(key)).map(|key| key.id).collect()
    }

    /// The new state of each object; `None` for a dropped one. Those come first, to free their names.
    pub fn results(&self) -> Vec<(u32, Option<Descriptor>)> {
        let table = (self.plan.target.id, Some(Descriptor::Table(Box::new(self.plan.target.clone()))));
        let mut results =
            Vec::from_iter(self.others.iter().map(|other| (other.id, other.after.clone())).chain([table]));
        results.sort_by_key(|(_, after)| after.is_some());
        results
    }

    /// The catalog as it would be after the change.
    pub fn applied_to(&self, catalog: &Catalog) -> Catalog {
        let mut catalog = catalog.clone();
        for (id, after) in self.results() {
            match after {
                Some(descriptor) => catalog.insert(descriptor),
                None => catalog.remove(id),
            }
        }
        catalog
    }
}

impl Checkpoint {
    pub fn of(progress: &Progress) -> Result<Self, SqlError> {
        let stored = Option::<Checkpoint>::deserialize(&progress.state);
        let corrupt = |error| SqlError::internal(format!("cannot decode the checkpoint of a schema change: {error}"));
        Ok(stored.map_err(corrupt)?.unwrap_or_default())
    }

    /// The start of another stage.
    pub fn at(&self, stage: Stage) -> Checkpoint {
        Checkpoint { stage, backfill_timestamp: None, verification: None, ..self.clone() }
    }

    /// Stores the checkpoint, and forgets the spans of the previous one.
    pub fn store(&self, progress: &mut Progress) {
        let phase = match self.stage {
            Stage::Copying if self.backfill_timestamp.is_some() => "copying rows",
            Stage::Backfilling if self.backfill_timestamp.is_some() => "building index",
            Stage::Reserved | Stage::DeleteOnly | Stage::Copying | Stage::Backfilling => {
                "waiting for writers before build"
            }
            Stage::Validating => "waiting for writers before validation",
            Stage::Validated => "waiting to publish",
            Stage::Published => "waiting for old snapshots",
        };
        *progress = Progress { phase: phase.to_owned(), state: self.to_value(), ..Progress::default() };
    }

    pub fn to_value(&self) -> serde_json::Value {
        serde_json::to_value(self).expect("a checkpoint contains only numbers and names")
    }
}
