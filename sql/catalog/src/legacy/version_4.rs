//! What nodes of cluster version 4 cannot store in a descriptor, and the lock that only they store there.

use crate::lock_queue::Holdings;
use crate::{Catalog, Descriptor, TableDescriptor};

impl Descriptor {
    /// Whether it contains a resolved tree, which cluster version 4 cannot decode.
    pub fn has_trees(&self) -> bool {
        let copies = if let Descriptor::Table(table) = self { &table.types[..] } else { &[] };
        let mut all = self.stored_definitions().into_iter().chain(copies.iter().flat_map(|ty| ty.stored_definitions()));
        all.any(|definition| definition.resolved().is_some())
    }
}

impl TableDescriptor {
    /// Removes the hints that cluster version 4 cannot store. Returns whether there were any.
    pub fn clear_gated_hints(&mut self) -> bool {
        let mut had_any = std::mem::take(&mut self.is_unlogged);
        for column in &mut self.columns {
            had_any |= !std::mem::take(&mut column.tuning).is_default();
        }
        for index in std::iter::once(&mut self.primary).chain(&mut self.indexes) {
            had_any |= !std::mem::take(&mut index.options).is_empty();
        }
        had_any
    }
}

/// Whether DDL of cluster version 4, which keeps its ACCESS EXCLUSIVE lock in the descriptor, blocks a transaction.
pub(crate) fn is_locked_in_descriptor(catalog: &Catalog, holdings: &Holdings, table: u32) -> bool {
    catalog.table(table).is_some_and(|table| table.lock.is_some()) && !holdings.locks.has_table(table)
}
