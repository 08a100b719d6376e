//! The parents and children of tables.
//!
//! Only a child's descriptor stores the link. DDL that adds one, or removes a partition, also raises the parent's version.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::PgType;

use super::{Catalog, paired_with};
use crate::{ColumnDescriptor, PartitionBound, Table, TableDescriptor};

impl Catalog {
    /// A table's direct partitions or inheritance children, by OID.
    pub fn children(&self, id: u32) -> impl Iterator<Item = &Arc<Table>> {
        paired_with(&self.inheritance, id).filter_map(|child| self.table(child))
    }

    /// Whether a table has a partition or an inheritance child.
    pub fn has_children(&self, id: u32) -> bool {
        self.children(id).next().is_some()
    }

    /// A table and all its descendants, breadth first and each once. Temporary children of all sessions are included.
    pub fn table_tree(&self, id: u32) -> Vec<&Arc<Table>> {
        let mut tables = Vec::from_iter(self.table(id));
        let mut seen = BTreeSet::from([id]);

        let mut next = 0;
        while let Some(parent) = tables.get(next).map(|table| table.id) {
            tables.extend(self.children(parent).filter(|child| seen.insert(child.id)));
            next += 1;
        }
        tables
    }

    /// [`Catalog::table_tree`] without the partitions that are being detached.
    pub fn visible_tree(&self, id: u32) -> Vec<&Arc<Table>> {
        let mut tables = self.table_tree(id);
        tables.retain(|table| self.is_visible_in(table, id));
        tables
    }

    /// Whether statements on the table `root` see this descendant: no pending detach separates them.
    pub fn is_visible_in(&self, table: &Arc<Table>, root: u32) -> bool {
        std::iter::successors(Some(table), |table| self.partition_parent(table))
            .take_while(|table| table.id != root)
            .all(|table| !table.is_detach_pending || self.retained_partitions.contains(&table.id))
    }

    /// Whether `row` is the row type of a table that descends from the table of type `base`, or is a typed table of it.
    pub fn is_derived_row_type(&self, row: PgType, base: PgType) -> bool {
        let Some(table) = row.relation().and_then(|id| self.table(id)).filter(|_| row != base) else { return false };
        table.of_type == Some(base.oid())
            || base.relation().is_some_and(|id| self.table_tree(id).iter().any(|member| member.id == table.id))
    }

    /// The table that this one is a partition of.
    pub fn partition_parent(&self, table: &TableDescriptor) -> Option<&Arc<Table>> {
        self.table(*table.parents.first().filter(|_| table.is_partition())?)
    }

    /// The partitioned tables above a partition, from its parent to the root.
    pub fn partition_ancestors(&self, table: &TableDescriptor) -> Vec<&Arc<Table>> {
        std::iter::successors(self.partition_parent(table), |parent| self.partition_parent(parent)).collect()
    }

    /// The default partition of a partitioned table.
    pub fn default_partition(&self, id: u32) -> Option<&Arc<Table>> {
        self.children(id).find(|child| child.partition_bound == Some(PartitionBound::Default))
    }

    /// Whether a table has the same children with the same bounds in another catalog.
    pub fn has_same_children(&self, other: &Catalog, id: u32) -> bool {
        self.children_are_in(other, id)
            && other.children_are_in(self, id)
            && self
                .children(id)
                .zip(other.children(id))
                .all(|(own, same)| own.is_detach_pending == same.is_detach_pending)
    }

    /// Whether each child of a table is its child in `other` too, with the same bound.
    pub(crate) fn children_are_in(&self, other: &Catalog, id: u32) -> bool {
        self.children(id).all(|own| {
            other
                .table(own.id)
                .is_some_and(|same| same.parents.contains(&id) && same.partition_bound == own.partition_bound)
        })
    }

    /// Removes a table's link to one of its parents. It keeps the columns, checks and zone variables that it inherited.
    pub fn unlink(&self, table: &mut TableDescriptor, parent: u32) {
        for (name, value) in self.partition_ancestors(table).into_iter().flat_map(|ancestor| &ancestor.zone) {
            table.zone.entry(name.clone()).or_insert_with(|| value.clone());
        }
        table.parents.retain(|id| *id != parent);
        table.partition_bound = None;
        table.is_detach_pending = false;

        let unlinked = table.clone();
        for column in &mut table.columns {
            column.only_inherited &= self.column_inheritance_count(&unlinked, &column.name) > 0;
        }
        for check in &mut table.checks {
            check.only_inherited &= self.check_inheritance_count(&unlinked, &check.name) > 0;
        }
    }

    /// The number of direct parents from which a table inherits the column of this name.
    pub fn column_inheritance_count(&self, table: &TableDescriptor, name: &str) -> usize {
        let parents = table.parents.iter().filter_map(|id| self.table(*id));
        parents.filter(|parent| parent.column(name).is_some_and(|column| column.is_nameable())).count()
    }

    /// The number of direct parents from which a table inherits the check of this name.
    pub fn check_inheritance_count(&self, table: &TableDescriptor, name: &str) -> usize {
        let parents = table.parents.iter().filter_map(|id| self.table(*id));
        parents.filter(|parent| parent.checks.iter().any(|check| check.name == name && !check.no_inherit)).count()
    }

    /// Whether a partition's column takes its identity values from the sequence of a partitioned table above it.
    pub fn has_inherited_identity(&self, table: &TableDescriptor, column: &ColumnDescriptor) -> bool {
        let sequence = column.identity.and(column.sequence_id).map(|id| self.sequence(id));
        sequence.is_some_and(|found| found.is_none_or(|found| found.owned_by.is_some_and(|(id, _)| id != table.id)))
    }

    /// The number of direct parents from which a table inherits NOT NULL for the column of this name.
    pub fn not_null_inheritance_count(&self, table: &TableDescriptor, column: &str) -> usize {
        let parents = table.parents.iter().filter_map(|id| self.table(*id));
        parents
            .filter_map(|parent| parent.column(column))
            .filter(|own| !own.hidden && own.has_inheritable_not_null())
            .count()
    }
}
