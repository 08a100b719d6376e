//! Computes the rows of a rewritten table from its old rows.
//!
//! As in PostgreSQL, the statement's user evaluates conversions, new columns, new checks and the checks on converted
//! columns. The table's owner evaluates everything else. Checks whose inputs stay the same are skipped.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_bind::Binder;
use sql_bind::dml::{RowExprs, default_of};
use sql_bind::tree::Expr;
use sql_catalog::definition::StoredDefinition;
use sql_catalog::{CheckDescriptor, ColumnDescriptor, Table};
use sql_context::Row;
use sql_error::SqlError;
use sql_execute::dml::rules::Rules;
use sql_execute::executor::project;
use sql_execute::{Actor, Running};
use sql_functions::FunctionContext;
use sql_plan::Projection;

use crate::change::verify::existing_row_error;
use crate::definitions::uses_whole_row;

/// The columns that get new values. Other columns keep theirs, or get their missing value if they are new.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct RowMapping {
    #[serde(rename = "conversions")]
    pub conversions: Vec<Conversion>,
    /// New columns whose value is computed for each row, as they were added: a later subcommand may change the default.
    /// Also generated columns with a new expression.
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
    /// The generated columns and checks that the statement adds or changes, if any.
    requested: Option<Rules>,
    /// The target's other rules.
    pub rules: Rules,
    /// The context for those.
    pub owner: Running,
}

impl RowMapping {
    pub fn needs_rewrite(&self) -> bool {
        !self.computed.is_empty() || self.conversions.iter().any(|conversion| conversion.needs_rewrite)
    }

    /// The bits of `pg_event_trigger_table_rewrite_reason()`: 2 for a new column's values, and 4 for a new type.
    pub fn reasons(&self) -> i32 {
        let converts = self.conversions.iter().any(|own| own.needs_rewrite && !self.computes(own.column_id));
        2 * i32::from(!self.computed.is_empty()) + 4 * i32::from(converts)
    }

    pub fn conversion(&self, column_id: u32) -> Option<&Conversion> {
        self.conversions.iter().find(|conversion| conversion.column_id == column_id)
    }

    pub fn bind(&self, running: &Running, source: &Arc<Table>, target: &Arc<Table>) -> Result<RowMapper, SqlError> {
        let projection = Projection::from(self.bind_values(running.functions(), source, target)?);
        let is_requested = |check: &CheckDescriptor| !check.not_valid && self.changes_check(source, check);
        let is_kept = |position: usize| !self.generates(source, target, position);

        let mut requested = None;
        if target.checks.iter().any(is_requested) || !(0..target.columns.len()).all(is_kept) {
            requested.insert(Rules::with_checks(target, running.functions(), is_requested)?).keep_generated(is_kept);
        }

        let owner = Actor::Owner(target).context(running)?.into_owned();
        let mut rules = Rules::with_checks(target, owner.functions(), |check| {
            !check.not_valid && !is_requested(check) && self.needs_rewrite() && uses_whole_row(&check.expression)
        })?;
        rules.keep_generated(|_| true);
        Ok(RowMapper { projection, requested, rules, owner })
    }

    /// Whether a column gets its values from its generation expression. As in PostgreSQL, an existing one is copied or
    /// converted like any column, since its expression may give other values by now.
    pub fn generates(&self, source: &Table, target: &Table, position: usize) -> bool {
        let column = &target.columns[position];
        let is_new = source.column_by_id(column.id).is_none() || self.computes(column.id);
        column.generated.is_some() && (is_new || target.is_built_in_region(position))
    }

    fn computes(&self, column_id: u32) -> bool {
        self.computed.iter().any(|column| column.id == column_id)
    }

    /// Whether a check of the target was not valid before, or names a converted column.
    fn changes_check(&self, source: &Table, check: &CheckDescriptor) -> bool {
        let is_named = |conversion: &Conversion| {
            check.expression.resolved().is_none() || check.expression.own_columns().contains(&conversion.column_id)
        };
        let was_valid = source.checks.iter().any(|old| old.id == check.id && !old.not_valid);
        !was_valid || self.conversions.iter().any(is_named)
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
                    binder.exprs.assign(old, column)?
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
        Ok(RowExprs { inputs, computed: Vec::new(), outputs: values, columns: binder.exprs.columns })
    }
}

impl RowMapper {
    /// Converts rows, computes their generated and virtual columns, and checks NOT NULL and CHECK.
    pub async fn map(&self, running: &Running, rows: Vec<Row>) -> Result<Vec<Row>, SqlError> {
        let mut rows = project(&self.projection, running, rows).await?;
        for row in &mut rows {
            self.admit(running, row).await?;
        }
        Ok(rows)
    }

    /// The same for a row that needs no conversion.
    pub async fn admit(&self, running: &Running, row: &mut Row) -> Result<(), SqlError> {
        let reworded = |error: SqlError| existing_row_error(error, &self.rules.table);
        if let Some(requested) = &self.requested {
            requested.generate(running, None, row).await.map_err(reworded)?;
            requested.verify(running, row).await.map_err(reworded)?;
        }
        self.rules.admit(&self.owner, None, row).await.map(drop).map_err(reworded)
    }
}
