//! Tables as DataFusion table providers.
//!
//! The optimizer pushes filters, a projection and a limit into a table. Our own physical planner decides how to read it.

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
pub(super) struct StoredTable {
    pub(super) scan: Scan,
    schema: SchemaRef,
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
        StoredTable { schema: Arc::new(Schema::new(Vec::from_iter(fields))), scan }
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
        Ok(vec![TableProviderFilterPushDown::Exact; filters.len()])
    }

    /// All are inexact: DataFusion would answer `count(*)` from exact statistics.
    fn statistics(&self) -> Option<Statistics> {
        let table = self.scan.statistics.as_ref()?;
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
        _: Option<&Vec<usize>>,
        _: &[LogicalExpr],
        _: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        internal_err!("DataFusion does not plan table scans")
    }
}
