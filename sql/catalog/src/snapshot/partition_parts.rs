//! Indexes and foreign keys across partition trees.
//!
//! Each partition has its own copy of its parent's indexes, foreign keys and row triggers. A foreign key to a partitioned
//! table stores nothing about that table's partitions.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use parking_lot::Mutex;

use super::{Catalog, paired_with};
use crate::{ForeignKeyDescriptor, IndexDescriptor, Table, TableDescriptor, TriggerDescriptor};

/// Whether the indexes of a partitioned table are valid, by OID.
#[derive(Default)]
struct IndexValidity(Mutex<BTreeMap<u32, bool>>);

impl Catalog {
    /// A table and its partitions at all levels, parents first. Keys and triggers do not extend to inheritance children.
    pub fn with_partitions(&self, id: u32) -> Vec<&Arc<Table>> {
        match self.table(id) {
            Some(table) if table.is_partitioned() => self.table_tree(id),
            table => Vec::from_iter(table),
        }
    }

    /// The IDs of [`Self::with_partitions`].
    pub fn ids_with_partitions(&self, id: u32) -> Vec<u32> {
        self.with_partitions(id).iter().map(|table| table.id).collect()
    }

    /// The foreign keys that refer to a table or to a partitioned table above it, each with the table that has it.
    pub fn references_to(&self, id: u32) -> impl Iterator<Item = (&Arc<Table>, &ForeignKeyDescriptor)> {
        let upwards = std::iter::successors(Some(id), |id| Some(self.partition_parent(self.table(*id)?)?.id));
        upwards.flat_map(move |id| {
            let tables = paired_with(&self.references, id).filter_map(move |table| self.table(table));
            tables.flat_map(move |table| {
                table.foreign_keys.iter().filter(move |key| key.referenced_table == id).map(move |key| (table, key))
            })
        })
    }

    /// The indexes of a table's direct partitions that are attached to its index with this OID.
    pub fn attached_indexes(&self, table: u32, index: u32) -> impl Iterator<Item = (&Arc<Table>, &IndexDescriptor)> {
        self.children(table)
            .filter_map(move |child| Some((child, child.all_indexes().find(|own| own.parent == Some(index))?)))
    }

    /// Whether an index covers all rows of its table. One made with ON ONLY does once every partition has an attached index.
    pub fn is_index_valid(&self, table: &TableDescriptor, index: &IndexDescriptor) -> bool {
        if !table.is_partitioned() {
            return !index.is_invalid;
        }

        let Some(stored) = self.table(table.id) else { return self.covers_partitions(table.id, index.id) };
        let Ok(known) = self.derived(stored, || Ok::<_, Infallible>(IndexValidity::default()));
        *known.0.lock().entry(index.id).or_insert_with(|| self.covers_partitions(table.id, index.id))
    }

    fn covers_partitions(&self, table: u32, index: u32) -> bool {
        let parts = self.part_tree(table, index);
        parts.len() == self.table_tree(table).len()
            && !parts.iter().any(|(table, id)| table.indexes.iter().any(|own| own.id == *id && own.is_invalid))
    }

    /// The OIDs of a constraint and of its copies in partitions.
    pub fn constraint_with_copies(&self, table: &TableDescriptor, constraint: u32) -> Vec<u32> {
        let constraint_of = |trigger: &TriggerDescriptor| trigger.constraint.as_ref().map(|own| own.id);
        let trigger = table.triggers.iter().find(|trigger| constraint_of(trigger) == Some(constraint));

        let copies = self.part_tree(table.id, trigger.map_or(constraint, |trigger| trigger.id)).into_iter();
        copies
            .map(|(table, id)| table.triggers.iter().find(|own| own.id == id).and_then(constraint_of).unwrap_or(id))
            .collect()
    }

    /// The OIDs of an index, foreign key or trigger and of its copies in partitions, each with its table, parents first.
    pub fn part_tree(&self, table: u32, part: u32) -> Vec<(&Arc<Table>, u32)> {
        let mut parts = Vec::from_iter(self.table(table).map(|table| (table, part)));

        let mut next = 0;
        while let Some(&(parent, part)) = parts.get(next) {
            parts.extend(self.children(parent.id).filter_map(|child| Some((child, copy_of(child, part)?))));
            next += 1;
        }
        parts
    }
}

fn copy_of(partition: &TableDescriptor, part: u32) -> Option<u32> {
    let indexes = partition.all_indexes().map(|index| (index.id, index.parent));
    let keys = partition.foreign_keys.iter().map(|key| (key.id, key.parent));
    let triggers = partition.triggers.iter().map(|trigger| (trigger.id, trigger.parent));
    indexes.chain(keys).chain(triggers).find(|(_, parent)| *parent == Some(part)).map(|(id, _)| id)
}
