//! The subcommands of ALTER TABLE and ALTER INDEX that change tuning hints.

use sql_bind::dml::find_column;
use sql_bind::normalize;
use sql_catalog::{Catalog, ColumnDescriptor, IndexDescriptor, Table, TableDescriptor};
use sql_context::activity::Activity;
use sql_error::{SqlError, code};
use sql_parser::{TableChange, TuningChange};

use crate::tables::statistics::statistics_target;
use sqlparser::ast::{AlterTableOperation, Ident};

use crate::indexes::storage_parameters::{self, Target};
use crate::tables::build::{set_compression, storage_letter};
use crate::tables::streamed::has_changefeed;

/// The table with a changed hint on one of its columns.
pub(super) fn with_tuned_column(
    table: &Table,
    column: &Ident,
    change: &TuningChange,
    session: &Activity,
) -> Result<TableDescriptor, SqlError> {
    if matches!(change, TuningChange::IndexStatistics(..)) {
        return Err(SqlError::unsupported("a column number outside an index"));
    }
    let mut changed = table.descriptor().clone();
    let column = &mut changed.columns[find_column(table, &normalize(column))?];

    match change {
        TuningChange::Statistics(target) | TuningChange::IndexStatistics(_, target) => {
            column.tuning.statistics_target = statistics_target(*target, session);
        }
        TuningChange::Storage(mode) => {
            column.tuning.storage = mode.as_ref().map(|mode| storage_letter(column, &mode.value)).transpose()?;
        }
        TuningChange::Compression(method) => set_compression(column, method.as_ref())?,
        TuningChange::SetOptions(options) => {
            storage_parameters::set(&mut column.tuning.options, options, Target::Column)?
        }
        TuningChange::ResetOptions(names) => storage_parameters::reset(&mut column.tuning.options, names),
    }
    Ok(changed)
}

/// The table after SET LOGGED or SET UNLOGGED.
pub(super) fn with_persistence(
    table: &Table,
    is_unlogged: bool,
    catalog: &Catalog,
) -> Result<TableDescriptor, SqlError> {
    if catalog.is_temporary(table.schema_id) {
        let message = format!("cannot change logged status of table \"{}\" because it is temporary", table.name);
        return Err(SqlError::new(code::INVALID_TABLE_DEFINITION, message));
    }
    if is_unlogged && !table.publications.is_empty() {
        let message = format!("cannot change table \"{}\" to unlogged because it is part of a publication", table.name);
        return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .detail("Unlogged relations cannot be replicated."));
    }
    if is_unlogged && has_changefeed(table, catalog) {
        let message = format!("cannot change table \"{}\" to unlogged because a changefeed streams it", table.name);
        return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    Ok(TableDescriptor { is_unlogged, ..table.descriptor().clone() })
}

/// Applies `SET (…)`, `RESET (…)` or `SET STATISTICS` to an index.
pub(super) fn tune_index(
    index: &mut IndexDescriptor,
    columns: &mut [ColumnDescriptor],
    change: &TableChange,
    session: &Activity,
) -> Result<(), SqlError> {
    let method = index.declared_method().name();
    match change {
        TableChange::Sql(AlterTableOperation::SetOptionsParens { options }) => {
            storage_parameters::set(&mut index.options, options, Target::Index(method))?
        }
        TableChange::ResetOptions(names) => storage_parameters::reset(&mut index.options, names),
        TableChange::Needless(_) => {}
        TableChange::Tune(_, TuningChange::IndexStatistics(number, target)) => {
            let id = number.checked_sub(1).and_then(|at| index.declared_column_ids().nth(at)).ok_or_else(|| {
                let message = format!("column number {number} of relation \"{}\" does not exist", index.name);
                SqlError::new(code::UNDEFINED_COLUMN, message)
            })?;
            let expression = columns
                .iter_mut()
                .find(|column| column.id == id && column.is_virtual())
                .ok_or_else(|| SqlError::unsupported("SET STATISTICS on an index column that is not an expression"))?;
            expression.tuning.statistics_target = statistics_target(*target, session);
        }
        _ => {
            let message = format!("this ALTER action cannot be performed on relation \"{}\"", index.name);
            return Err(
                SqlError::new(code::WRONG_OBJECT_TYPE, message).detail("This operation is not supported for indexes.")
            );
        }
    }
    Ok(())
}
