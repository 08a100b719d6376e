//! Finds the descriptors that still store definitions as SQL text.
//!
//! Releases 0.1 and 0.2 stored such text. This stays for as long as their stores, and backups with their text,
//! must open.

use super::Catalog;
use crate::definition::StoredDefinition;

impl Catalog {
    /// Whether the descriptor with this ID does.
    pub fn has_legacy_text(&self, id: u32) -> bool {
        self.legacy.contains(&id)
    }

    /// The IDs of all that do.
    pub fn legacy_descriptors(&self) -> impl Iterator<Item = u32> {
        self.legacy.iter().copied()
    }

    /// Those of one database.
    pub fn legacy_descriptors_of(&self, database_id: u32) -> impl Iterator<Item = u32> {
        self.legacy_descriptors().filter(move |id| {
            let schema_id = self.table(*id).map(|table| table.schema_id).or_else(|| self.descriptor(*id)?.schema_id());
            schema_id.and_then(|id| self.schema_by_id(id)).is_some_and(|schema| schema.database_id == database_id)
        })
    }

    pub(super) fn index_legacy_text<'a>(&mut self, id: u32, all: impl IntoIterator<Item = &'a StoredDefinition>) {
        if all.into_iter().any(|definition| definition.legacy_text().is_some()) {
            self.legacy.insert(id);
        }
    }
}
