//! Validates existing rows against new constraints. The caller says which, as pages of the primary index.

use std::sync::Arc;

use bytes::Bytes;
use sql_catalog::{IndexDescriptor, Table};
use sql_context::Row;
use sql_context::cpu::TimeSlice;
use sql_error::{SqlError, code};
use sql_execute::Running;
use sql_execute::dml::exclusion::ExclusionCheck;
use sql_execute::dml::rules::Rules;

use crate::change::scan::Pages;

/// Validates NOT NULL, and the checks that are not marked NOT VALID.
pub(crate) async fn verify_rows(running: &Running, table: &Arc<Table>, pages: &mut Pages<'_>) -> Result<(), SqlError> {
    let rules = Rules::of_valid(table, running.functions())?;
    let mut slice = TimeSlice::begin();

    while let Some(rows) = pages.next_rows().await? {
        for (_, row) in rows {
            slice.give_way().await;
            rules.verify(running, &row).await.map_err(|error| existing_row_error(error, table))?;
        }
    }
    Ok(())
}

/// Validates EXCLUDE and deferrable UNIQUE constraints. REQUIRES: their indexes are complete.
pub(crate) async fn verify_exclusions(
    running: &Running,
    table: &Arc<Table>,
    pages: &mut Pages<'_>,
) -> Result<(), SqlError> {
    if !table.indexes.iter().any(IndexDescriptor::is_checked_afterwards) {
        return Ok(());
    }

    let rules = Rules::bind(table, running.functions())?;
    while let Some(rows) = pages.next_rows().await? {
        verify_exclusions_of(running, &rules, &rows).await?;
    }
    Ok(())
}

/// Like [`verify_exclusions`], for some rows with their keys.
pub(crate) async fn verify_exclusions_of(
    running: &Running,
    rules: &Rules,
    rows: &[(Bytes, Row)],
) -> Result<(), SqlError> {
    for index in rules.table.indexes.iter().filter(|index| index.is_checked_afterwards() && !index.is_invalid) {
        let exclusion = ExclusionCheck::bind(rules, index, running.functions())?;
        if let Some((_, error)) = exclusion.first_violation(running, rows.to_vec()).await? {
            return Err(duplicate_error(index).detail(error.detail.clone().unwrap_or_default()));
        }
    }
    Ok(())
}

/// The detail of an error that does not show the key.
pub(crate) const UNNAMED_DUPLICATE: &str = "Some rows have the same key.";

/// The error for existing rows that violate a new index's constraint.
pub(crate) fn duplicate_error(index: &IndexDescriptor) -> SqlError {
    let (code, kind) = match index.exclusion {
        Some(_) => (code::EXCLUSION_VIOLATION, "exclusion constraint"),
        None => (code::UNIQUE_VIOLATION, "unique index"),
    };
    SqlError::new(code, format!("could not create {kind} \"{}\"", index.name))
        .constraint(&index.name)
        .detail(UNNAMED_DUPLICATE)
}

/// Rewords a NOT NULL or CHECK violation for a row that is older than the constraint.
pub(crate) fn existing_row_error(error: SqlError, table: &Table) -> SqlError {
    match (error.code, &error.table, &error.constraint, &error.column) {
        (code::CHECK_VIOLATION, Some(_), Some(name), _) => {
            let message = format!("check constraint \"{name}\" of relation \"{}\" is violated by some row", table.name);
            SqlError::new(code::CHECK_VIOLATION, message).table_in(table.schema_id, &table.name).constraint(name)
        }
        (code::NOT_NULL_VIOLATION, Some(_), _, Some(column)) => null_error(column, &table.name),
        _ => error,
    }
}

/// The error for an existing NULL in a column that becomes NOT NULL.
pub(crate) fn null_error(column: &str, table: &str) -> SqlError {
    SqlError::new(code::NOT_NULL_VIOLATION, format!("column \"{column}\" of relation \"{table}\" contains null values"))
        .table(table)
        .column(column)
}
