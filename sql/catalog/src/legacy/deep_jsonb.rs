//! Indexes in which an earlier release may have put jsonb deeper than 127 levels. Such a value has no GIN terms, and its
//! B-tree key is out of order.

use sql_types::PgType;

use crate::{IndexDescriptor, TableDescriptor};

impl TableDescriptor {
    /// The position of the first column of an index whose values can contain jsonb.
    pub fn first_jsonb_column(&self, index: &IndexDescriptor) -> Option<usize> {
        index.columns.iter().position(|part| {
            let column = self.columns.iter().find(|column| column.id == part.column_id);
            let scalar = column.map(|column| column.ty.element().unwrap_or(column.ty));
            scalar.is_some_and(|ty| ty == PgType::Jsonb || ty.is_row())
        })
    }

    /// Whether the table has yet to be scanned for such values.
    pub fn needs_jsonb_scan(&self) -> bool {
        self.deep_jsonb_indexes.is_none() && self.all_indexes().any(|index| self.first_jsonb_column(index).is_some())
    }

    /// Whether the scan found one in this index. Rebuilding the index resets that.
    pub fn has_deep_jsonb(&self, index: &IndexDescriptor) -> bool {
        self.deep_jsonb_indexes.as_ref().is_some_and(|ids| ids.contains(&index.index_id))
    }
}
