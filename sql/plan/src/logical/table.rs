//! Tables as DataFusion table providers.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::stats::Precision;
use datafusion::common::{ColumnStatistics, Result, Statistics, internal_datafusion_err};
use datafusion::logical_expr::{Expr as LogicalExpr, TableProviderFilterPushDown, TableType};
use datafusion::physical_plan::ExecutionPlan;
use sql_bind::tree::{ColumnId, Expr, Scan};
use sql_types::PgType;

use super::context::{Context, field};

/// One use of a table in a statement.
#[derive(Debug)]
pub struct StoredTable {
    pub(super) scan: Scan,
    schema: SchemaRef,
}

/// Reads tables for [`StoredTable`]. A plan holds no transaction, so the executor supplies this as a session extension.
pub struct ScanExecutor(pub Box<dyn Fn(ScanRequest) -> Result<Arc<dyn ExecutionPlan>> + Send + Sync>);

/// The rows and columns that DataFusion asks a table for.
pub struct ScanRequest {
    /// The table and its access path.
    pub scan: Scan,
    /// The columns to return, in order.
    pub columns: Vec<ColumnId>,
    /// Conditions that every returned row must satisfy, in the order of evaluation.
    pub conditions: Vec<Expr>,
    /// The scan may stop after returning this many rows.
    pub limit: Option<usize>,
}

impl StoredTable {
    /// A provider with a field for each column of the table, by position.
    pub fn new(scan: Scan) -> Self {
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
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[LogicalExpr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Scan { table, first, .. } = &self.scan;
        let executor = state.config().get_extension::<ScanExecutor>();
        let executor = executor.ok_or_else(|| internal_datafusion_err!("a table is scanned outside a statement"))?;

        let types = std::iter::repeat_n(PgType::Unknown.into(), *first)
            .chain(table.columns.iter().map(|column| column.full_type()));
        let conditions = Context::new(types.map(Into::into).collect()).lift_conditions(filters)?;
        let positions = projection.cloned().unwrap_or_else(|| (0..table.columns.len()).collect());
        let columns = positions.into_iter().map(|position| first + position).collect();
        executor.0(ScanRequest { scan: self.scan.clone(), columns, conditions, limit })
    }
}
