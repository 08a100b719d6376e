//! Computes partition keys, and checks that a row belongs in its partition.

use std::sync::Arc;

use sql_bind::dml::BoundPartitionKey;
use sql_catalog::Table;
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_plan::physical::PartitionKey;
use sql_types::Datum;

use super::computed::fill;
use super::error_detail;
use super::search::values_at;
use crate::Running;

/// The bounds of a partition and of all its ancestors. For a table that is no partition it always holds.
#[derive(Debug)]
pub struct PartitionConstraint(pub(super) Vec<(Arc<PartitionKey>, u32)>);

impl PartitionConstraint {
    /// Binds the constraint of a table.
    pub fn bind(table: &Arc<Table>, context: FunctionContext<'_>) -> Result<Self, SqlError> {
        BoundPartitionKey::of_ancestors(table, context).map(PartitionKey::of_ancestors).map(Self)
    }

    /// Whether a row of the table satisfies it.
    pub async fn holds(&self, running: &Running, row: &[Datum]) -> Result<bool, SqlError> {
        for (key, partition) in &self.0 {
            if key.map.find(&key_values(key, running, row).await?)?.is_none_or(|found| found.id != *partition) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The positions of the columns that it depends on.
    pub(super) fn inputs(&self) -> impl Iterator<Item = usize> {
        self.0.iter().flat_map(|(key, _)| &key.inputs).map(|(_, position)| *position)
    }
}

/// The direct partition for a row. Fails with 23514 if there is none.
pub(super) async fn partition_for(
    plan: &PartitionKey,
    running: &Running,
    row: &[Datum],
) -> Result<Arc<Table>, SqlError> {
    let (table, key) = (&plan.table, key_values(plan, running, row).await?);
    if let Some(partition) = plan.map.find(&key)? {
        return Ok(partition.clone());
    }

    let message = format!("no partition of relation \"{}\" found for row", table.name);
    let error = SqlError::new(code::CHECK_VIOLATION, message).table_in(table.schema_id, &table.name);
    Err(match error_detail::key(table, &plan.positions, &key, running.functions()) {
        Some(key) => {
            error.detail(format!("Partition key of the failing row contains {}.", key.replacen(")=(", ") = (", 1)))
        }
        None => error,
    })
}

async fn key_values(plan: &PartitionKey, running: &Running, row: &[Datum]) -> Result<Row, SqlError> {
    let mut own = vec![Datum::Null; plan.table.columns.len()];
    plan.inputs.iter().for_each(|(to, from)| own[*to] = row[*from].clone());
    for expression in &plan.expressions {
        fill(expression, running, &mut own).await?;
    }
    Ok(values_at(&own, &plan.positions))
}
