//! Computes partition keys, and checks that a row belongs in its partition.

use std::sync::Arc;

use sql_bind::dml::BoundPartitionKey;
use sql_catalog::Table;
use sql_catalog::partition_map::PartitionMap;
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_types::Datum;

use super::computed::Computed;
use super::error_detail;
use super::search::values_at;
use crate::Running;

/// The bounds of a partition and of all its ancestors. For a table that is no partition it always holds.
#[derive(Debug)]
pub struct PartitionConstraint(Vec<(PartitionKey, u32)>);

/// The executable form of [`BoundPartitionKey`].
#[derive(Debug)]
pub(super) struct PartitionKey {
    table: Arc<Table>,
    map: PartitionMap,
    positions: Vec<usize>,
    expressions: Vec<Computed>,
    inputs: Vec<(usize, usize)>,
}

impl PartitionConstraint {
    /// Binds the constraint of a table.
    pub fn bind(table: &Arc<Table>, context: FunctionContext<'_>) -> Result<Self, SqlError> {
        BoundPartitionKey::of_ancestors(table, context).map(Self::new)
    }

    /// Whether a row of the table satisfies it.
    pub async fn holds(&self, running: &Running, row: &[Datum]) -> Result<bool, SqlError> {
        for (key, partition) in &self.0 {
            if key.map.find(&key.values(running, row).await?)?.is_none_or(|found| found.id != *partition) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn new(keys: Vec<(BoundPartitionKey, u32)>) -> Self {
        PartitionConstraint(keys.into_iter().map(|(key, partition)| (PartitionKey::new(key), partition)).collect())
    }

    /// The positions of the columns that it depends on.
    pub(super) fn inputs(&self) -> impl Iterator<Item = usize> {
        self.0.iter().flat_map(|(key, _)| &key.inputs).map(|(_, position)| *position)
    }
}

impl PartitionKey {
    pub fn new(BoundPartitionKey { table, map, positions, expressions, columns, inputs }: BoundPartitionKey) -> Self {
        PartitionKey { table, map, positions, expressions: Computed::all(expressions, &columns), inputs }
    }

    /// The direct partition for a row. Fails with 23514 if there is none.
    pub async fn partition_for(&self, running: &Running, row: &[Datum]) -> Result<Arc<Table>, SqlError> {
        let (table, key) = (&self.table, self.values(running, row).await?);
        if let Some(partition) = self.map.find(&key)? {
            return Ok(partition.clone());
        }

        let message = format!("no partition of relation \"{}\" found for row", table.name);
        let error = SqlError::new(code::CHECK_VIOLATION, message).table_in(table.schema_id, &table.name);
        Err(match error_detail::key(table, &self.positions, &key, running.functions()) {
            Some(key) => {
                error.detail(format!("Partition key of the failing row contains {}.", key.replacen(")=(", ") = (", 1)))
            }
            None => error,
        })
    }

    async fn values(&self, running: &Running, row: &[Datum]) -> Result<Row, SqlError> {
        let mut own = vec![Datum::Null; self.table.columns.len()];
        self.inputs.iter().for_each(|(to, from)| own[*to] = row[*from].clone());
        for expression in &self.expressions {
            expression.fill(running, &mut own).await?;
        }
        Ok(values_at(&own, &self.positions))
    }
}
