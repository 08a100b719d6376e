//! Computes the rows of a rewritten table from its old rows.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_bind::Binder;
use sql_bind::dml::{RowExprs, default_of};
use sql_bind::tree::Expr;
use sql_catalog::definition::StoredDefinition;
use sql_catalog::{ColumnDescriptor, Table};
use sql_context::Row;
use sql_error::SqlError;
use sql_execute::Running;
use sql_execute::dml::rules::Rules;
use sql_execute::executor::Projection;
use sql_functions::FunctionContext;

use crate::verify::existing_row_error;

/// The columns that get new values. Other columns keep theirs, or get their missing value if they are new.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct RowMapping {
    #[serde(rename = "conversions")]
    pub conversions: Vec<Conversion>,
    /// New columns whose value is computed for each row, as they were added: a later subcommand may change the default.
    #[serde(rename = "computed")]
    pub computed: Vec<ColumnDescriptor>,
}

/// A change of one column's type.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Conversion {
    #[serde(rename = "column_id")]
    pub column_id: u32,
    /// An expression over the old row; `None` for an assignment cast.
    #[serde(rename = "using")]
    pub using: Option<StoredDefinition>,
    /// Whether every converted value has the same key encoding as the old one.
    #[serde(rename = "preserves_values")]
    pub preserves_values: bool,
    /// Whether the stored rows or index entries are invalid under the new type.
    #[serde(rename = "needs_rewrite")]
    pub needs_rewrite: bool,
}

/// A bound [`RowMapping`].
pub(crate) struct RowMapper {
    projection: Projection,
    /// The target's rules.
    pub rules: Rules,
}

impl RowMapping {
    pub fn needs_rewrite(&self) -> bool {
        !self.computed.is_empty() || self.conversions.iter().any(|conversion| conversion.needs_rewrite)
    }

    pub fn conversion(&self, column_id: u32) -> Option<&Conversion> {
        self.conversions.iter().find(|conversion| conversion.column_id == column_id)
    }

    pub fn bind(&self, running: &Running, source: &Arc<Table>, target: &Arc<Table>) -> Result<RowMapper, SqlError> {
        let projection = Projection::from(self.bind_values(running.functions(), source, target)?);
        let mut rules = Rules::of_valid(target, running.functions())?;
        rules.keep_generated(|position| self.copies_generated(source, &target.columns[position]));
        Ok(RowMapper { projection, rules })
    }

    /// Whether a generated column keeps its stored values. Its function may have been replaced since it computed them.
    pub fn copies_generated(&self, source: &Table, column: &ColumnDescriptor) -> bool {
        let is_copied = source.column_by_id(column.id).is_some() && self.conversion(column.id).is_none();
        is_copied && column.called_functions().next().is_some()
    }

    /// The target's values as expressions over a row of the source.
    pub fn bind_values(
        &self,
        context: FunctionContext<'_>,
        source: &Arc<Table>,
        target: &Table,
    ) -> Result<RowExprs, SqlError> {
        let mut binder = Binder::new(context, "", &[]);
        binder.add_table(source)?;

        let mut values = Vec::new();
        for (column, missing) in target.columns.iter().zip(target.absent_row()) {
            let position = source.position_of_id(column.id).filter(|_| !column.is_virtual());
            values.push(match (position, self.conversion(column.id)) {
                (_, Some(Conversion { using: Some(using), .. })) => binder.stored_assigned(using, column)?,
                (Some(position), Some(_)) => {
                    let old = binder.column(position);
                    binder.assign(old, column)?
                }
                (Some(position), None) => binder.column(position),
                (None, _) => {
                    let added = self.computed.iter().find(|added| added.id == column.id);
                    match added.or(column.is_row_id().then_some(column)) {
                        Some(added) => default_of(added, context.catalog, context.session)?,
                        None => Expr::constant(missing, column.full_type()),
                    }
                }
            });
        }

        let inputs = (0..source.columns.len()).collect();
        Ok(RowExprs { inputs, computed: Vec::new(), outputs: values, columns: binder.columns })
    }
}

impl RowMapper {
    /// Converts rows, computes their generated and virtual columns, and checks NOT NULL and CHECK.
    pub async fn map(&self, running: &Running, rows: Vec<Row>) -> Result<Vec<Row>, SqlError> {
        let mut rows = self.projection.apply(running, rows).await?;
        for row in &mut rows {
            self.admit(running, row).await?;
        }
        Ok(rows)
    }

    /// The same for a row that needs no conversion.
    pub async fn admit(&self, running: &Running, row: &mut Row) -> Result<(), SqlError> {
        let admitted = self.rules.admit(running, None, row).await;
        admitted.map(drop).map_err(|error| existing_row_error(error, &self.rules.table))
    }
}
