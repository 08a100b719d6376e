//! Tables as DataFusion table providers.
//!
//! The optimizer pushes filters, a projection and a limit into a table when the statement is prepared. Which ranges hold its rows
//! depends on parameters and leases, so the executor attaches the partitions each time that it distributes the scan.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::stats::Precision;
use datafusion::common::{ColumnStatistics, Result, Statistics, internal_err};
use datafusion::logical_expr::{Expr as LogicalExpr, TableProviderFilterPushDown, TableType};
use datafusion::physical_plan::ExecutionPlan;
use sql_bind::tree::Scan;

use super::context::field;

/// One use of a table in a statement.
#[derive(Debug)]
pub struct StoredTable {
    pub(super) scan: Scan,
    schema: SchemaRef,
    partitions: Option<Arc<dyn ExecutionPlan>>,
}

impl StoredTable {
    /// A provider with a field for each column of the table, by position.
    pub(super) fn new(scan: Scan) -> Self {
        let fields = scan
            .table
            .columns
            .iter()
            .zip(scan.first..)
            .map(|(column, id)| field(&column.name, id, &column.full_type()));
        StoredTable { schema: Arc::new(Schema::new(Vec::from_iter(fields))), scan, partitions: None }
    }

    /// A provider that can be executed. `partitions` reads the table's ranges, and applies what the optimizer pushed into the scan.
    pub fn partitioned(scan: Scan, partitions: Arc<dyn ExecutionPlan>) -> Self {
        StoredTable { scan, schema: partitions.schema(), partitions: Some(partitions) }
    }
}

#[async_trait]
impl TableProvider for StoredTable {
    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    /// A scan evaluates whichever conditions its index does not guarantee.
    fn supports_filters_pushdown(&self, filters: &[&LogicalExpr]) -> Result<Vec<TableProviderFilterPushDown>> {
        let support = match self.partitions {
            None => TableProviderFilterPushDown::Exact,
            Some(_) => TableProviderFilterPushDown::Unsupported,
        };
        Ok(vec![support; filters.len()])
    }

    /// All are inexact: DataFusion would answer `count(*)` from exact statistics.
    fn statistics(&self) -> Option<Statistics> {
        let table = self.scan.statistics.as_ref().filter(|_| self.partitions.is_none())?;
        let estimate = |count: Option<f64>| count.map_or(Precision::Absent, |count| Precision::Inexact(count as usize));
        let columns = self.scan.table.columns.iter().map(|column| table.column(column));

        let row_bytes: usize = columns.clone().flatten().map(|column| column.width).sum();
        let column_statistics = columns.map(|column| {
            ColumnStatistics::new_unknown()
                .with_null_count(estimate(column.map(|column| column.null_fraction * table.rows as f64)))
                .with_distinct_count(estimate(column.and_then(|column| column.distinct)))
        });
        Some(Statistics {
            num_rows: Precision::Inexact(table.rows as usize),
            total_byte_size: Precision::Inexact(row_bytes.saturating_mul(table.rows as usize)),
            column_statistics: column_statistics.collect(),
        })
    }

    async fn scan(
        &self,
        _: &dyn Session,
        projection: Option<&Vec<usize>>,
        _: &[LogicalExpr],
        _: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        match (&self.partitions, projection) {
            (Some(partitions), None) => Ok(partitions.clone()),
            _ => internal_err!("a table must be optimized and then partitioned before it is scanned"),
        }
    }
}
