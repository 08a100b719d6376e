//! The built-in trigger functions. They see only their own row, so their statement keeps writing in batches.
//!
//! Source: PostgreSQL 15 manual, 9.28 (trigger functions) and 12.4.3 (triggers for automatic updates).

use sql_catalog::{BuiltInTrigger, Command, Table};
use sql_error::{SqlError, code};
use sql_functions::{Configuration, FunctionContext, concatenated_tsvector};
use sql_types::{Datum, PgType};

use crate::codec::row_value;
use crate::routines::TriggerCall;

const TRIGGER_PROTOCOL_VIOLATED: &str = "39P01";

/// Runs a function before a row is inserted or updated. Returns whether the row is still to be written.
pub(super) fn before_row(
    function: BuiltInTrigger,
    context: FunctionContext<'_>,
    call: &TriggerCall,
    assigned: &[usize],
    old: Option<&[Datum]>,
    new: &mut [Datum],
) -> Result<bool, SqlError> {
    match (function, old) {
        _ if call.table.is_plain_view() => Err(wrong_event(function)),
        (BuiltInTrigger::SuppressRedundantUpdates, None) => Err(wrong_event(function)),
        (BuiltInTrigger::SuppressRedundantUpdates, Some(old)) => {
            // Generated columns are not computed yet, and change only if others do.
            let mut new = new.to_vec();
            for (at, _) in call.table.columns.iter().enumerate().filter(|(_, column)| column.generated.is_some()) {
                new[at] = old[at].clone();
            }
            Ok(row_value(&call.table, old) != row_value(&call.table, &new))
        }
        _ => update_tsvector(function, context, call, assigned, new).map(|()| true),
    }
}

/// The error for a function that was fired by an event which it is not meant for.
pub(super) fn wrong_event(function: BuiltInTrigger) -> SqlError {
    let events = if function == BuiltInTrigger::SuppressRedundantUpdates { "UPDATE" } else { "INSERT or UPDATE" };
    SqlError::new(TRIGGER_PROTOCOL_VIOLATED, format!("{} must be fired BEFORE {events}, FOR EACH ROW", function.name()))
}

fn update_tsvector(
    function: BuiltInTrigger,
    context: FunctionContext<'_>,
    call: &TriggerCall,
    assigned: &[usize],
    row: &mut [Datum],
) -> Result<(), SqlError> {
    let table = &*call.table;
    let arguments = &table.triggers[call.place].arguments;
    let [target, configuration, _, ..] = &arguments[..] else {
        let message = format!("{} takes a tsvector column, a configuration and text columns", function.name());
        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
    };

    let target = find_column(table, target, &[PgType::TsVector])?;
    let configuration = match function {
        BuiltInTrigger::TsvectorUpdateColumn => {
            Configuration::of_oid(context, configuration_in_column(table, configuration, row)?)?
        }
        _ if configuration.contains('.') => Configuration::named(context, configuration)?,
        _ => {
            let message = format!("text search configuration name \"{configuration}\" must be schema-qualified");
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
        }
    };
    let sources = arguments[2..].iter().map(|name| find_column(table, name, &[PgType::Text, PgType::Varchar]));
    let sources = sources.collect::<Result<Vec<_>, _>>()?;

    if call.event == Command::Insert || sources.iter().any(|source| assigned.contains(source)) {
        let texts = Vec::from_iter(sources.iter().filter_map(|source| row[*source].as_str()));
        row[target] = Datum::from(concatenated_tsvector(configuration, &texts)?);
    }
    Ok(())
}

fn configuration_in_column(table: &Table, name: &str, row: &[Datum]) -> Result<u32, SqlError> {
    let Datum::Oid(oid) = row[find_column(table, name, &[PgType::Regconfig])?] else {
        let message = format!("configuration column \"{name}\" must not be null");
        return Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, message));
    };
    Ok(oid)
}

/// The position of a column that must have one of these types.
fn find_column(table: &Table, name: &str, types: &[PgType]) -> Result<usize, SqlError> {
    match table.position(name) {
        Some(position) if types.contains(&table.columns[position].ty) => Ok(position),
        Some(_) => {
            Err(SqlError::new(code::DATATYPE_MISMATCH, format!("column \"{name}\" is not of {} type", types[0])))
        }
        None => Err(SqlError::new(code::UNDEFINED_COLUMN, format!("column \"{name}\" does not exist"))),
    }
}
