//! The regions that apply to the objects of a catalog.

use super::Catalog;
use crate::dependency::{ObjectAddress, Part};
use crate::{ColumnDescriptor, DatabaseRegions, TableDescriptor};

impl Catalog {
    /// The regions of a table's database, if it has any.
    pub fn regions_of(&self, table: &TableDescriptor) -> Option<&DatabaseRegions> {
        self.database_by_id(self.schema_by_id(table.schema_id)?.database_id)?.regions.as_ref()
    }

    /// Whether this is the OID of a database's region enum.
    pub fn is_region_type(&self, id: u32) -> bool {
        let schema = self.type_by_id(id).and_then(|ty| self.schema_by_id(ty.schema_id));
        let regions = schema.and_then(|schema| self.database_by_id(schema.database_id)?.regions.as_ref());
        regions.is_some_and(|regions| regions.type_id == id)
    }

    /// Whether LIKE copies the column. An invisible one is needed only if a definition names it.
    pub fn copies_column(&self, table: &TableDescriptor, column: &ColumnDescriptor) -> bool {
        !column.hidden || (column.is_invisible() && self.is_column_named(table.id, column.id))
    }

    /// Whether the system catalogs have the column, and so a dump. Rows would otherwise get a new expiry when it is loaded.
    pub fn lists_column(&self, table: &TableDescriptor, column: &ColumnDescriptor) -> bool {
        column.is_hidden_expiration() || self.copies_column(table, column)
    }

    /// Whether a type is a region enum that only unlisted columns use, so that a dump can do without it.
    pub fn is_unlisted_type(&self, id: u32) -> bool {
        let is_unlisted = |user: ObjectAddress| match (user.part, self.table(user.descriptor)) {
            (Part::Column(column) | Part::Default(column), Some(table)) => {
                table.column_by_id(column).is_some_and(|column| !self.lists_column(table, column))
            }
            _ => user.descriptor == id,
        };
        self.is_region_type(id) && self.edges_to(id).iter().all(|edge| is_unlisted(edge.dependent))
    }

    fn is_column_named(&self, table_id: u32, column_id: u32) -> bool {
        let own_default = ObjectAddress::new(table_id, Part::Default(column_id));
        let edges = self.dependents(ObjectAddress::new(table_id, Part::Column(column_id)));
        edges.iter().any(|edge| edge.dependent != own_default)
    }
}
