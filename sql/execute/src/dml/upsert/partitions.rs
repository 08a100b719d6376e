//! ON CONFLICT on a partitioned table. Its unique keys include the partition key, so conflicts are within one partition.

use std::sync::Arc;

use sql_error::{SqlError, code};

use super::{OnConflict, Update};
use crate::Running;
use crate::dml::member::{MemberLayout, PerTable};
use crate::dml::pending::Pending;
use crate::dml::routing::RoutedRow;

impl OnConflict {
    /// Like [`OnConflict::upsert_all`], for rows of any partitions.
    pub(in crate::dml) async fn upsert_routed(
        &self,
        running: &Running,
        rows: Vec<RoutedRow>,
        pending: &mut Pending,
    ) -> Result<Vec<RoutedRow>, SqlError> {
        for (_, positions) in RoutedRow::batches(&rows, false) {
            let partition = &rows[positions[0]].partition;
            let batch = Vec::from_iter(positions.iter().map(|at| rows[*at].row.clone()));
            self.for_partition(running, &partition.layout)?
                .prefetch(&running.transaction, &partition.rules, &batch)
                .await?;
        }

        let mut written = Vec::with_capacity(rows.len());
        for RoutedRow { partition, row } in rows {
            let row =
                self.for_partition(running, &partition.layout)?.upsert(running, &partition.rules, row, pending).await?;
            written.extend(row.map(|row| RoutedRow { partition, row }));
        }
        Ok(written)
    }

    fn for_partition(&self, running: &Running, layout: &Arc<MemberLayout>) -> Result<Arc<OnConflict>, SqlError> {
        let for_member = |update: &Update| {
            update.change.for_member(running, layout).map(|change| Update {
                conditions: update.conditions.clone(),
                values: update.values.clone(),
                change,
                policies: update.policies.clone(),
            })
        };
        self.partitions.get_or_bind(layout.table.id, || {
            Ok(OnConflict {
                table: layout.table.clone(),
                arbiters: self.arbiters_in(running, layout)?,
                update: self.update.as_ref().map(for_member).transpose()?,
                uses_all_indexes: self.uses_all_indexes,
                partitions: PerTable::default(),
            })
        })
    }

    fn arbiters_in(&self, running: &Running, MemberLayout { table, .. }: &MemberLayout) -> Result<Vec<u32>, SqlError> {
        let ancestors = running.catalog.partition_ancestors(table);
        let parent_of =
            |id: &u32| ancestors.iter().flat_map(|table| table.all_indexes()).find(|index| index.id == *id)?.parent;

        let mut arbiters = Vec::from_iter(table.primary_key().into_iter().chain(&table.indexes));
        arbiters.retain(|index| match self.uses_all_indexes {
            true => index.unique || index.exclusion.is_some(),
            false => std::iter::successors(index.parent, parent_of).any(|id| self.arbiters.contains(&id)),
        });
        if arbiters.iter().any(|index| !index.deferrability.is_immediate()) {
            let message =
                format!("ON CONFLICT does not support the deferrable constraints of \"{}\" as arbiters", table.name);
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        Ok(arbiters.iter().map(|index| index.id).collect())
    }
}
