//! User functions in generated columns, index expressions and index predicates.

use super::{ColumnDescriptor, IndexDescriptor, TableDescriptor};
use crate::definition::Reference;

impl ColumnDescriptor {
    /// The OIDs of the user functions that its generation or index expression calls directly.
    pub fn called_functions(&self) -> impl Iterator<Item = u32> {
        let tree = self.generated.as_ref().and_then(|stored| stored.resolved());
        tree.into_iter().flat_map(|tree| tree.references()).filter_map(|reference| match reference {
            Reference::Routine(id) => Some(id),
            _ => None,
        })
    }
}

impl TableDescriptor {
    /// The index expressions and predicates that call user functions, including those of indexes that are being built.
    pub fn function_index_columns(&self) -> impl Iterator<Item = &ColumnDescriptor> {
        self.columns_with_shadow().filter(|column| !column.function_settings.is_empty())
    }

    /// Whether a generated column or an index calls user functions.
    pub fn computes_with_functions(&self) -> bool {
        self.columns_with_shadow().any(|column| column.called_functions().next().is_some())
    }

    /// Whether an index has an expression or a predicate.
    pub fn has_expressions(&self, index: &IndexDescriptor) -> bool {
        index.column_ids().filter_map(|id| self.column_by_id(id)).any(ColumnDescriptor::is_virtual)
    }

    /// Whether the entries of an index depend on the stored column with this ID, directly or through an expression.
    pub fn index_reads(&self, index: &IndexDescriptor, id: u32) -> bool {
        let mut columns = index.column_ids().filter_map(|own| self.column_by_id(own));
        columns.any(|column| match column.generated.as_ref().filter(|_| column.is_virtual()) {
            Some(expression) => expression.may_read(id),
            None => column.id == id,
        })
    }

    /// Whether a column is an expression or the predicate of an invalid index. It is neither bound nor computed then.
    pub fn is_of_invalid_index(&self, column: &ColumnDescriptor) -> bool {
        column.is_virtual() && self.indexes.iter().any(|index| index.is_invalid && index.needs_column(column.id))
    }

    fn columns_with_shadow(&self) -> impl Iterator<Item = &ColumnDescriptor> {
        self.columns.iter().chain(self.shadow().into_iter().flat_map(|shadow| &shadow.table.columns))
    }
}
