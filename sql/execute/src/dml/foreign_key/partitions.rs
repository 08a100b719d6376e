//! Foreign keys with a partitioned table at either end.
//!
//! A referenced key includes the partition key, so it is looked up in one partition. Referencing rows are searched for
//! in every partition.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use bytes::Bytes;
use parking_lot::Mutex;
use sql_catalog::partition_map::PartitionMap;
use sql_catalog::{Catalog, ColumnDescriptor, IndexDescriptor, KeySide, Table};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_types::Datum;

use super::{ForeignKey, lost};
use crate::Running;
use crate::deferred::Check;
use crate::dml::search::values_at;

/// Caches the bounds of the partitioned tables that keys have passed through.
#[derive(Default)]
pub(super) struct KeyRouter(Mutex<BTreeMap<u32, PartitionMap>>);

impl KeyRouter {
    /// The ID of the direct partition of `table` that holds a partition key.
    fn find(&self, catalog: &Catalog, table: &Table, key: &[Datum]) -> Result<Option<u32>, SqlError> {
        let mut maps = self.0.lock();
        let map = match maps.entry(table.id) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => place.insert(PartitionMap::new(catalog, table)?),
        };
        // A transaction may still see a partition that is being detached, but must not refer to it.
        Ok(map.find(key)?.filter(|partition| !partition.is_detach_pending).map(|partition| partition.id))
    }
}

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
            let Some(partition) = self.router.find(catalog, table, &values)?.and_then(|id| catalog.table(id)) else {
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
