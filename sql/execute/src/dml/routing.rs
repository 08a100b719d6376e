//! Sends the new rows of a partitioned table to its partitions.
//!
//! The named table supplies the defaults, the policies and the statement triggers. The partition supplies the row
//! triggers, the generated columns, the constraints and the indexes.

use std::sync::Arc;

use sql_bind::dml::{BoundNewRows, BoundPartitionKey};
use sql_catalog::Hierarchy;
use sql_catalog::partition_map::PartitionMap;
use sql_context::Row;
use sql_context::cpu::TimeSlice;
use sql_error::SqlError;
use sql_plan::physical::{PartitionKey, Projection};

use super::batching::is_row_error;
use super::member::{MemberLayout, PerTable, batches_by_table, observes_order};
use super::partition_key::partition_for;
use super::pending::Pending;
use super::rules::Rules;
use super::writer::Writer;
use crate::Running;
use crate::executor::{InitPlans, project};

/// Routes the rows of one statement.
pub(crate) struct Router {
    hierarchy: Arc<Hierarchy>,
    keeps_order: bool,
    /// The rows come from other partitions. The UPDATE that moves them fills the transition tables.
    moves_rows: bool,
    keys: PerTable<PartitionKey>,
    partitions: PerTable<Partition>,
}

/// A leaf partition that receives rows.
pub(super) struct Partition {
    pub layout: Arc<MemberLayout>,
    pub rules: Arc<Rules>,
    /// Orders the root's visible columns as the partition has them, and adds its hidden columns.
    completion: Option<Projection>,
}

/// A row that its partition has admitted.
pub(crate) struct RoutedRow {
    pub(super) partition: Arc<Partition>,
    /// With the partition's columns.
    pub(super) row: Row,
}

impl Router {
    pub(super) fn new(hierarchy: Arc<Hierarchy>, moves_rows: bool) -> Self {
        let keeps_order = observes_order(&hierarchy);
        Router { hierarchy, keeps_order, moves_rows, keys: PerTable::default(), partitions: PerTable::default() }
    }

    /// Finds the partition for a row of the named table, and applies its rules. `None` if a trigger skips the row.
    pub async fn admit(
        &self,
        running: &Running,
        named: &Rules,
        mut row: Row,
        init_plans: &mut InitPlans,
    ) -> Result<Option<RoutedRow>, SqlError> {
        if !named.is_in_partition(running, &row).await? {
            return Err(named.partition_violation(running, &row));
        }
        let (root, context) = (&self.hierarchy.root, running.functions());
        let mut table = root.clone();
        while table.is_partitioned() {
            let key = self.keys.get_or_bind(table.id, || {
                BoundPartitionKey::bind(&table, PartitionMap::shared(context.catalog, &table)?, root, context)
                    .map(PartitionKey::new)
            })?;
            table = partition_for(&key, running, &row).await?;
        }

        let partition = self.partitions.get_or_bind(table.id, || self.bind_partition(running, named, table.id))?;
        let mut row = Row::from_iter(root.visible_positions.iter().map(|at| std::mem::take(&mut row[*at])));
        if let Some(completion) = &partition.completion {
            row = project(completion, running, vec![row]).await?.swap_remove(0);
        }
        let admission = partition.rules.try_admit(running, None, &mut row, init_plans).await?;
        let is_wanted = partition.rules.is_admitted(admission, running, &row)?;
        Ok(is_wanted.then_some(RoutedRow { partition, row }))
    }

    /// Admits rows up to the first that is rejected, whose error is due after the others are written.
    pub(super) async fn admit_all(
        &self,
        running: &Running,
        named: &Rules,
        rows: Vec<Row>,
        init_plans: &mut InitPlans,
    ) -> Result<(Vec<RoutedRow>, Option<SqlError>), SqlError> {
        let (mut admitted, mut slice) = (Vec::with_capacity(rows.len()), TimeSlice::begin());
        for row in rows {
            match self.admit(running, named, row, init_plans).await {
                Err(error) if is_row_error(&error) => return Ok((admitted, Some(error))),
                routed => admitted.extend(routed?),
            }
            slice.give_way().await;
        }
        Ok((admitted, None))
    }

    /// Writes rows, a partition at a time. If that fails, also returns the position of a row whose key is a duplicate.
    pub async fn insert(
        &self,
        running: &Running,
        rows: &mut [RoutedRow],
        pending: &mut Pending,
    ) -> (Result<(), SqlError>, Option<usize>) {
        for (_, positions) in RoutedRow::batches(rows, self.keeps_order) {
            let batch = Vec::from_iter(positions.iter().map(|at| std::mem::take(&mut rows[*at].row)));
            let mut writer = Writer::new(running, &rows[positions[0]].partition.rules, pending);
            if let Err(error) = writer.insert(&batch).await {
                return (Err(error), writer.duplicate_at().map(|at| positions[at]));
            }
            positions.into_iter().zip(batch).for_each(|(at, row)| rows[at].row = row);
        }
        (Ok(()), None)
    }

    fn bind_partition(&self, running: &Running, named: &Rules, id: u32) -> Result<Partition, SqlError> {
        let layout = MemberLayout::new(&self.hierarchy, id)?;
        let given = Vec::from_iter(layout.positions.values().copied());
        let BoundNewRows { defaults, mut rules } = BoundNewRows::bind(&layout.table, &given, running.functions())?;
        if rules.triggers.is_none() {
            // Only a trigger could take a routed row out of its partition.
            rules.partition_constraint.clear();
        }

        let rules = Arc::new(named.for_member(rules, &layout, !self.moves_rows));
        Ok(Partition { layout, rules, completion: defaults.map(Projection::from) })
    }
}

impl RoutedRow {
    /// The row as the statement's expressions see it.
    pub(super) fn to_root(&self) -> Row {
        self.partition.layout.to_root(&self.row)
    }

    /// The positions of rows, [by partition](batches_by_table).
    pub(super) fn batches(rows: &[RoutedRow], keeps_order: bool) -> Vec<(u32, Vec<usize>)> {
        batches_by_table(rows.iter().map(|routed| routed.partition.rules.table.id).zip(0..), keeps_order)
    }
}
