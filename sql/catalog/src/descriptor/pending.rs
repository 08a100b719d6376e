//! The part of a table's descriptor that belongs to a running schema change job.

use serde::{Deserialize, Serialize};

use super::{IndexDescriptor, TableDescriptor};

/// Reserves a table for a job: other DDL waits. Queries and `pg_catalog` ignore it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PendingChange {
    /// The job's ID.
    #[serde(rename = "job")]
    pub job: u64,
    /// The OIDs of the types, routines, sequences and extensions that the job needs.
    #[serde(rename = "uses", default, skip_serializing_if = "Vec::is_empty")]
    pub uses: Vec<u32>,
    /// Extra work for the table's writers.
    #[serde(rename = "shadow", default, skip_serializing_if = "Option::is_none")]
    pub shadow: Option<Shadow>,
    /// The OIDs of the new foreign keys. Until they are valid, the table lists them only so that writers enforce them.
    #[serde(rename = "provisional_keys", default, skip_serializing_if = "Vec::is_empty")]
    pub provisional_keys: Vec<u32>,
}

/// Indexes and constraints that are not public, because they are being added or dropped.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Shadow {
    /// A version of the table that has only those secondary indexes and checks. Unless the table is being rewritten, it
    /// shares the public primary index.
    #[serde(rename = "table")]
    pub table: Box<TableDescriptor>,
    /// How writers maintain it.
    #[serde(rename = "state")]
    pub state: ShadowState,
}

/// How writers maintain a [`Shadow`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShadowState {
    /// They delete index entries, but add none.
    #[serde(rename = "delete_only")]
    DeleteOnly,
    /// They delete and add entries, and enforce the constraints.
    #[serde(rename = "write_only")]
    WriteOnly,
    /// The table is being rewritten. They only record the keys of changed rows, in the change log with this index ID.
    #[serde(rename = "logged")]
    Logged(u32),
}

impl TableDescriptor {
    /// Whether a schema change job has reserved the table.
    pub fn has_pending_change(&self) -> bool {
        self.pending.is_some()
    }

    /// The indexes and constraints that a job is adding or dropping.
    pub fn shadow(&self) -> Option<&Shadow> {
        self.pending.as_ref()?.shadow.as_ref()
    }

    /// Whether the constraint with this OID is a foreign key that will vanish if its job fails.
    pub fn is_provisional(&self, constraint: u32) -> bool {
        self.pending.as_ref().is_some_and(|pending| pending.provisional_keys.contains(&constraint))
            && self.foreign_keys.iter().any(|key| key.id == constraint && key.not_valid)
    }

    /// Removes the reservation, everything that its job has not published, and the first half of a concurrent detach.
    pub fn discard_pending_change(&mut self) {
        if let Some(pending) = self.pending.take() {
            self.foreign_keys.retain(|key| !(key.not_valid && pending.provisional_keys.contains(&key.id)));
        }
        self.is_detach_pending = false;

        // Backups of cluster version 5 may have an unmarked key beside the constraint that it was going to replace.
        let names = Vec::from_iter(self.constraints().map(|(id, name, _)| (id, name.to_owned())));
        self.foreign_keys.retain(|key| {
            !(key.not_valid && key.parent.is_none() && names.iter().any(|(id, name)| *id < key.id && *name == key.name))
        });
    }

    /// The indexes that hold data but are not public.
    pub fn shadow_indexes(&self) -> impl Iterator<Item = &IndexDescriptor> {
        let indexes = self.shadow().into_iter().flat_map(|shadow| shadow.table.all_indexes());
        indexes.filter(|index| !self.has_index_at(index.index_id))
    }
}
