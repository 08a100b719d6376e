//! The plan of a change to one table: its descriptor before and after, and the row work that follows from them.
//!
//! | Difference | Row work |
//! |---|---|
//! | New primary index span | Rewrite every row through the [`RowMapping`] |
//! | New secondary index span | Backfill the index |
//! | Newly valid NOT NULL, CHECK or foreign key | Validate the rows |
//!
//! Knows nothing of transactions and locks.

mod mapping;

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_catalog::{
    Catalog, CheckDescriptor, ColumnDescriptor, ForeignKeyDescriptor, IndexDescriptor, Table, TableDescriptor,
};

pub(crate) use mapping::{Conversion, RowMapper, RowMapping};

/// A change to one table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ChangePlan {
    #[serde(rename = "source")]
    pub source: TableDescriptor,
    #[serde(rename = "target")]
    pub target: TableDescriptor,
    #[serde(rename = "mapping")]
    pub mapping: RowMapping,
}

impl ChangePlan {
    pub fn is_rewrite(&self) -> bool {
        self.source.primary.index_id != self.target.primary.index_id
    }

    /// The target's indexes that start out empty.
    pub fn new_indexes(&self) -> impl Iterator<Item = &IndexDescriptor> {
        self.target.all_indexes().filter(|index| !self.source.has_index_at(index.index_id))
    }

    /// Whether the rows need a scan for NOT NULL and CHECK. A rewrite checks them as it copies.
    pub fn validates_rows(&self) -> bool {
        let may_be_null = |column: &ColumnDescriptor| {
            self.source.column_by_id(column.id).map_or(column.missing.is_none(), |old| {
                old.nullable || old.read_expression() != column.read_expression()
            })
        };
        !self.is_rewrite()
            && (self.target.columns.iter().any(|column| !column.nullable && may_be_null(column))
                || self.target.checks.iter().any(|check| self.validates_check(check)))
    }

    /// The target with only the indexes and checks that need row work.
    pub fn additions(&self) -> TableDescriptor {
        let mut table = without_shared_indexes(&self.target, &self.source);
        table.checks.retain(|check| self.is_rewrite() || self.validates_check(check));
        table
    }

    /// The source with only the indexes that are dropped.
    pub fn removals(&self) -> TableDescriptor {
        TableDescriptor { checks: Vec::new(), ..without_shared_indexes(&self.source, &self.target) }
    }

    /// The foreign keys from and to the table that need validation, in a catalog that contains the target.
    pub fn foreign_keys_to_validate(&self, catalog: &Catalog) -> Vec<(Arc<Table>, ForeignKeyDescriptor)> {
        let id = self.target.id;
        let outgoing = catalog.table(id).into_iter().flat_map(|own| own.foreign_keys.iter().map(move |key| (own, key)));
        let incoming = catalog.references_to(id).filter(|(table, _)| table.id != id);

        let is_unproven = |table: &Table, key: &ForeignKeyDescriptor| {
            let was_valid = || self.source.foreign_keys.iter().any(|old| old.id == key.id && !old.not_valid);
            if table.id == id && key.columns.iter().all(|column| self.is_added_as_null(*column)) {
                return false;
            }
            (table.id == id && !was_valid()) || self.changes_values_of(table.id, key)
        };
        let keys = outgoing.chain(incoming).filter(|(table, key)| !key.not_valid && is_unproven(table, key));
        keys.map(|(table, key)| (table.clone(), key.clone())).collect()
    }

    /// Whether a foreign key of a table uses values, or a unique index, that the source does not have.
    pub fn changes_values_of(&self, table_id: u32, key: &ForeignKeyDescriptor) -> bool {
        let changes = |columns: &[u32]| !columns.iter().all(|column| self.preserves_values(*column));
        let has_index = self.source.all_indexes().any(|index| index.id == key.referenced_index);
        (table_id == self.target.id && changes(&key.columns))
            || (key.referenced_table == self.target.id && (changes(&key.referenced_columns) || !has_index))
    }

    /// Whether every row keeps its key, apart from the index prefix.
    pub fn preserves_row_keys(&self) -> bool {
        let (old, new) = (&self.source.primary, &self.target.primary);
        old.columns == new.columns
            && old.bucket_count == new.bucket_count
            && new.column_ids().all(|column| self.preserves_values(column))
    }

    /// Whether only the keys change: the target can decode the source's stored rows, and always derives the same entries.
    pub fn only_changes_keys(&self) -> bool {
        let is_unchanged = |new: &ColumnDescriptor| match self.source.column_by_id(new.id) {
            Some(old) => {
                *old == ColumnDescriptor { nullable: old.nullable, not_null: old.not_null.clone(), ..new.clone() }
            }
            None => new.is_virtual(),
        };
        !self.preserves_row_keys()
            && self.mapping == RowMapping::default()
            && self.target.columns.iter().all(|new| is_unchanged(new) && new.called_functions().next().is_none())
    }

    /// Whether transactions on the source and on the target can run side by side: only indexes and constraints differ.
    pub fn versions_can_coexist(&self) -> bool {
        let mut target = self.target.clone();
        for column in &mut target.columns {
            if let Some(old) = self.source.column_by_id(column.id) {
                column.nullable |= old.nullable;
                column.not_null.clone_from(&old.not_null);
            }
        }

        let rest = |mut table: TableDescriptor| {
            table.columns.retain(|column| !column.is_virtual());
            (table.indexes, table.checks, table.foreign_keys) = Default::default();
            (table.version, table.types, table.comments, table.names_routines) = Default::default();
            table
        };
        rest(target) == rest(self.source.clone())
    }

    /// Whether a foreign key is one that the change adds.
    pub fn adds_foreign_key(&self, key: &ForeignKeyDescriptor) -> bool {
        let is_in = |table: &TableDescriptor| table.foreign_keys.iter().any(|own| own.id == key.id);
        is_in(&self.target) && !is_in(&self.source)
    }

    fn validates_check(&self, check: &CheckDescriptor) -> bool {
        !check.not_valid && !self.source.checks.iter().any(|old| old.id == check.id && !old.not_valid)
    }

    fn preserves_values(&self, column_id: u32) -> bool {
        self.source.column_by_id(column_id).is_some()
            && self.mapping.conversion(column_id).is_none_or(|conversion| conversion.preserves_values)
    }

    fn is_added_as_null(&self, column_id: u32) -> bool {
        self.source.column_by_id(column_id).is_none()
            && self.mapping.computed.iter().all(|column| column.id != column_id)
            && self.target.column_by_id(column_id).is_some_and(|column| column.missing.is_none())
    }
}

/// A copy of `table` without the secondary indexes that `other` has too, and without their expressions.
fn without_shared_indexes(table: &TableDescriptor, other: &TableDescriptor) -> TableDescriptor {
    let mut table = table.clone();
    table.indexes.retain(|index| !other.has_index_at(index.index_id));

    let indexes = &table.indexes;
    let key = Vec::from_iter(table.partition_columns().map(|column| column.id));
    table.columns.retain(|column| {
        !column.is_virtual() || key.contains(&column.id) || indexes.iter().any(|index| index.needs_column(column.id))
    });
    table
}
