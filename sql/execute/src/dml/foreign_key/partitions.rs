//! Foreign keys with a partitioned table at either end.
//!
//! A referenced key includes the partition key, so it is looked up in one partition. Referencing rows are searched for
//! in every partition, unless the foreign key includes their partition key too.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_bind::oid_dependence::routing_depends_on_ids;
use sql_catalog::partition_map::PartitionMap;
use sql_catalog::{Catalog, ColumnDescriptor, IndexDescriptor, KeySide, Table};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_types::Datum;

use super::{ForeignKey, Keys, lost};
use crate::Running;
use crate::deferred::Check;
use crate::dml::search::values_at;

/// A foreign key's clone in one partition, and the keys that its rows may refer to.
type Leaf<'a, 'k> = (ForeignKey<'a>, Cow<'a, Keys<'k>>);

impl<'c> ForeignKey<'c> {
    /// The error for the first of these rows that is referenced. They are in a former partition of the referenced table.
    pub async fn still_referenced(
        &self,
        running: &Running,
        partition: &Table,
        rows: &[(Bytes, Row)],
    ) -> Result<Option<SqlError>, SqlError> {
        let positions = self.referenced_positions_in(partition);
        let mut keys = Vec::new();
        for (_, row) in rows.iter().filter(|(_, row)| positions.iter().all(|at| !row[*at].is_null())) {
            keys.push(self.conversion.compared(
                KeySide::Referenced,
                values_at(row, &positions),
                &running.view.types,
            )?);
        }

        let found = self.any_referenced(running, Check::Removal, &Vec::from_iter(&keys)).await?;
        Ok(found.map(|at| self.violation(running.functions(), Check::Removal, &keys[at])))
    }

    /// Its clones in the partitions that hold rows, or else itself.
    pub(in crate::dml) fn leaves(&self, catalog: &'c Catalog) -> Result<Vec<Self>, SqlError> {
        let (mut leaves, mut todo) = (Vec::new(), vec![(self.table, self.descriptor)]);
        while let Some((table, key)) = todo.pop() {
            if !table.is_partitioned() {
                leaves.push(ForeignKey::new(catalog, table, key)?);
                continue;
            }
            for partition in catalog.children(table.id) {
                let clone = partition.foreign_keys.iter().find(|own| own.parent == Some(key.id));
                todo.push((&**partition, clone.ok_or_else(|| lost(key))?));
            }
        }

        leaves.reverse();
        Ok(leaves)
    }

    /// Those of its [leaves](Self::leaves) that may have children of these keys.
    pub(super) fn leaves_for<'a, 'k>(
        &'a self,
        running: &'a Running,
        keys: &'a Keys<'k>,
    ) -> Result<Vec<Leaf<'a, 'k>>, SqlError> {
        let (mut leaves, mut todo) = (Vec::new(), Vec::new());
        todo.extend((!keys.is_empty()).then_some((self.table, self.descriptor, Cow::Borrowed(keys))));

        while let Some((table, descriptor, keys)) = todo.pop() {
            let key = ForeignKey::new(&running.catalog, table, descriptor)?;
            if !table.is_partitioned() {
                leaves.push((key, keys));
                continue;
            }

            let mut routed = key.route(running, &keys);
            for partition in running.catalog.children(table.id) {
                // A partition that is being detached may be missing from the map, but still has the constraint.
                let own_keys = match routed.as_mut().filter(|_| !partition.is_detach_pending) {
                    Some(routed) => routed.remove(&partition.id).map(Cow::Owned),
                    None => Some(keys.clone()),
                };
                let Some(own_keys) = own_keys else { continue };
                let clone = partition.foreign_keys.iter().find(|own| own.parent == Some(descriptor.id));
                todo.push((&**partition, clone.ok_or_else(|| lost(descriptor))?, own_keys));
            }
        }

        leaves.reverse();
        Ok(leaves)
    }

    /// Groups keys by the direct partition that holds their children. `None` if they do not determine it.
    fn route<'k>(&self, running: &Running, keys: &Keys<'k>) -> Option<BTreeMap<u32, Keys<'k>>> {
        let place = |column: &ColumnDescriptor| {
            let place = self.descriptor.columns.iter().position(|id| *id == column.id)?;
            let is_period = self.descriptor.has_period && place + 1 == self.positions.len();
            (self.conversion.is_searchable(place) && self.collator(place).is_none() && !is_period).then_some(place)
        };
        let places = self.table.partition_columns().map(place).collect::<Option<Vec<_>>>()?;
        if routing_depends_on_ids(&running.catalog, self.table) || !Shortcut::PartitionPruning.is_taken() {
            return None;
        }

        let map = PartitionMap::shared(&running.catalog, self.table).ok()?;
        let mut routed = BTreeMap::<u32, Keys<'k>>::new();
        for (encoded, key) in keys {
            if let Some(values) = self.searched_values(key.1, &running.view.types)
                && let Some(partition) = map.find(&values_at(&values, &places)).ok()?
            {
                routed.entry(partition.id).or_default().insert(encoded.clone(), *key);
            }
        }
        Some(routed)
    }

    /// The positions of the referenced columns in the referenced table or in one of its partitions.
    pub(super) fn referenced_positions_in(&self, table: &Table) -> Vec<usize> {
        if table.id == self.referenced.id {
            return self.referenced_positions.clone();
        }
        table.positions_of_ids(&table.matching_ids(self.referenced, &self.descriptor.referenced_columns))
    }

    /// The table that would hold a key, and its copy of the referenced `index`. If no partition accepts the key, this is
    /// a partitioned table, whose indexes are empty.
    pub(super) fn partition_of<'a>(
        &'a self,
        catalog: &'a Catalog,
        mut index: &'a IndexDescriptor,
        key: &[Datum],
    ) -> Result<(&'a Table, &'a IndexDescriptor), SqlError> {
        let value = |column: &ColumnDescriptor| {
            let place =
                self.referenced_positions.iter().position(|at| self.referenced.columns[*at].name == column.name);
            place.map(|place| key[place].clone()).ok_or_else(|| lost(self.descriptor))
        };

        let mut table: &Table = self.referenced;
        while table.is_partitioned() {
            let values = table.partition_columns().map(value).collect::<Result<Row, _>>()?;
            let map = PartitionMap::shared(catalog, table)?;
            // A transaction may still see a partition that is being detached, but must not refer to it.
            let found = map.find(&values)?.filter(|partition| !partition.is_detach_pending);
            let Some(partition) = found.and_then(|partition| catalog.table(partition.id)) else {
                break;
            };
            index = partition
                .all_indexes()
                .find(|own| own.parent == Some(index.id))
                .ok_or_else(|| lost(self.descriptor))?;
            table = partition;
        }
        Ok((table, index))
    }

    /// An UPDATE of `named` cannot move rows that are referenced through a partitioned table below it, as in PostgreSQL.
    pub(super) fn check_movable(&self, catalog: &Catalog, named: u32) -> Result<(), SqlError> {
        if !self.referenced.is_partitioned()
            || catalog.partition_ancestors(self.referenced).iter().all(|above| above.id != named)
        {
            return Ok(());
        }
        let message = "cannot move tuple across partitions when a non-root ancestor of the source partition is directly \
            referenced in a foreign key";
        Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message)
            .detail(format!("Foreign key \"{}\" refers to \"{}\".", self.descriptor.name, self.referenced.name)))
    }
}
