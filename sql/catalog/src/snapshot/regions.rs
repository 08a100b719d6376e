//! The regions that apply to the objects of a catalog.

use super::Catalog;
use crate::{DatabaseRegions, TableDescriptor};

impl Catalog {
    /// The regions of a table's database, if it has any.
    pub fn regions_of(&self, table: &TableDescriptor) -> Option<&DatabaseRegions> {
        self.database_by_id(self.schema_by_id(table.schema_id)?.database_id)?.regions.as_ref()
    }
}
