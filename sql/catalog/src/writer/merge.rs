//! Merges the indexes that concurrent transactions add to one table under SHARE locks.

use std::collections::BTreeMap;

use crate::{ColumnDescriptor, TableDescriptor};

/// Whether two descriptors are equal but for their versions and locks.
pub(super) fn is_same_definition(old: &TableDescriptor, new: &TableDescriptor) -> bool {
    *old == TableDescriptor { version: old.version, lock: old.lock.clone(), ..new.clone() }
}

/// Whether `new` is `old` with more indexes, and the virtual columns for their expressions.
pub(super) fn only_adds_indexes(old: &TableDescriptor, new: &TableDescriptor) -> bool {
    let mut rest = new.clone();
    rest.indexes.truncate(old.indexes.len());
    rest.columns.retain(|column| !column.is_virtual() || old.column_by_id(column.id).is_some());
    is_same_definition(old, &rest)
}

/// Adds to `theirs` the indexes that `ours` has added to `base`. REQUIRES: [`only_adds_indexes`] of `base` and `ours`.
pub(super) fn add_indexes(base: &TableDescriptor, ours: &TableDescriptor, theirs: &TableDescriptor) -> TableDescriptor {
    let mut merged = TableDescriptor { version: ours.version.max(theirs.version) + 1, ..theirs.clone() };

    // Both may have used the same IDs for virtual columns. Index entries do not contain them.
    let mut new_ids = BTreeMap::new();
    for column in ours.columns.iter().filter(|column| base.column_by_id(column.id).is_none()) {
        let id = merged.columns.iter().map(|other| other.id + 1).fold(column.id, u32::max);
        new_ids.insert(column.id, id);
        merged.columns.push(ColumnDescriptor { id, ..column.clone() });
    }

    for index in &ours.indexes[base.indexes.len()..] {
        let mut index = index.clone();
        let keys = index.columns.iter_mut().map(|column| &mut column.column_id);
        for id in keys.chain(&mut index.predicate).chain(index.operator_classes.iter_mut().map(|(id, _)| id)) {
            *id = new_ids.get(id).copied().unwrap_or(*id);
        }
        merged.indexes.push(index);
    }
    merged
}
