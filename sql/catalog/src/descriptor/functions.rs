//! User functions in generated columns, index expressions and index predicates.

use super::{ColumnDescriptor, TableDescriptor};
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

    fn columns_with_shadow(&self) -> impl Iterator<Item = &ColumnDescriptor> {
        self.columns.iter().chain(self.shadow().into_iter().flat_map(|shadow| &shadow.table.columns))
    }
}
