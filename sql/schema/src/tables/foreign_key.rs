//! The definition of a foreign key.
//!
//! The referenced table is locked too, because its writers must enforce the constraint.

use std::collections::BTreeSet;
use std::sync::Arc;

use kv_types::version::Feature;
use sql_bind::{find_table, name_parts, normalize};
use sql_catalog::{
    Catalog, ForeignKeyDescriptor, IndexDescriptor, KeyComparison, Privileges, ReferentialAction, Table,
    TableDescriptor,
};
use sql_error::{SqlError, code};
use sql_parser::ddl::ForeignKeyConstraint;
use sqlparser::ast::{self, Ident};

use crate::context::Ddl;
use crate::indexes::index_definition::deferrability;
use crate::tables::build::{constraint_name, is_system_column};

/// Older nodes would look up the values without converting them.
const CONVERTING_KEYS: Feature = Feature::catalog_v5("a foreign key between columns of different types");

/// Adds a foreign key to the descriptor of a locked table.
pub(crate) async fn put_foreign_key(
    ddl: &mut Ddl<'_>,
    table: &Table,
    key: &ForeignKeyConstraint,
    not_valid: bool,
) -> Result<Arc<Table>, SqlError> {
    let parts = name_parts(&key.foreign_table)?;
    let referenced = ddl.find_to_change(|catalog, view| find_table(catalog, view, &parts)).await?;
    ddl.roles().require_on_columns(&referenced, &[], Privileges::REFERENCES)?;
    ddl.lock_with_partitions(referenced.id, ddl.lock_mode.min(sql_catalog::LockMode::ShareRowExclusive)).await?;
    check_kinds(ddl, table, &referenced)?;

    let columns = column_ids(table, &key.columns)?;
    let (index, referenced_columns) =
        referenced_key(&ddl.catalog(), &referenced, &key.referred_columns, key.has_period)?;
    let positions: Vec<usize> = referenced_columns.iter().filter_map(|id| referenced.position_of_id(*id)).collect();
    ddl.roles().require_on_columns(&referenced, &positions, Privileges::REFERENCES)?;
    if columns.len() != referenced_columns.len() {
        return Err(invalid("number of referencing and referenced columns for foreign key disagree"));
    }

    let (mut set_on_delete, mut seen) = (column_ids(table, &key.set_on_delete)?, BTreeSet::new());
    set_on_delete.retain(|id| seen.insert(*id));
    if set_on_delete.iter().any(|id| !columns.contains(id)) {
        let message = "a column referenced in ON DELETE SET action must be part of foreign key";
        return Err(SqlError::new(code::INVALID_COLUMN_REFERENCE, message));
    }

    let names: Vec<String> = key.columns.iter().map(normalize).collect();
    let characteristics = key.characteristics.unwrap_or_default();
    let not_enforced = characteristics.enforced == Some(false);
    let added = ForeignKeyDescriptor {
        name: constraint_name(table, key.name.as_ref().map(normalize), &names.join("_"), "fkey")?,
        id: ddl.node.manager.allocate_id().await?,
        parent: None,
        columns,
        referenced_table: referenced.id,
        referenced_columns,
        referenced_index: index.id,
        on_delete: action(key.on_delete),
        set_on_delete,
        on_update: action(key.on_update),
        is_match_full: key.is_match_full,
        deferrability: deferrability(characteristics),
        not_valid: not_valid || not_enforced,
        not_enforced,
        has_period: key.has_period,
    };
    check_columns(ddl, &added, table, &referenced)?;
    let mut table = table.descriptor().clone();
    table.foreign_keys.push(added);
    ddl.put_table(table).await
}

fn check_kinds(ddl: &mut Ddl<'_>, table: &Table, referenced: &Table) -> Result<(), SqlError> {
    if referenced.kind().has_query() {
        let message = format!("referenced relation \"{}\" is not a table", referenced.name);
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, message));
    }
    let catalog = ddl.context().catalog;
    let kind = match (catalog.is_temporary(table.schema_id), catalog.is_temporary(referenced.schema_id)) {
        (true, false) => "temporary",
        (false, true) => "permanent",
        _ if referenced.on_commit.is_some() && table.on_commit != referenced.on_commit => {
            return Err(SqlError::unsupported("a foreign key between tables with different ON COMMIT settings"));
        }
        _ => return Ok(()),
    };
    let message = format!("constraints on {kind} tables may reference only {kind} tables");
    Err(SqlError::new(code::INVALID_TABLE_DEFINITION, message))
}

/// Refuses a foreign key whose actions would write a generated column, or apply to a period.
pub fn check_actions(key: &ForeignKeyDescriptor, table: &TableDescriptor) -> Result<(), SqlError> {
    for (event, action) in [("UPDATE", key.on_update), ("DELETE", key.on_delete)] {
        if key.has_period && action != ReferentialAction::NoAction {
            let message = format!("unsupported ON {event} action for foreign key constraint using PERIOD");
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
        }
    }

    let sets = key.on_update.writes() || (key.on_delete.writes() && key.on_delete != ReferentialAction::Cascade);
    if sets && key.columns.iter().filter_map(|id| table.column_by_id(*id)).any(|column| column.generated.is_some()) {
        return Err(SqlError::syntax("invalid action for foreign key constraint containing generated column"));
    }
    Ok(())
}

/// Like [`check_actions`], and also refuses columns that cannot be compared.
pub(crate) fn check_columns(
    ddl: &Ddl<'_>,
    key: &ForeignKeyDescriptor,
    table: &TableDescriptor,
    referenced: &TableDescriptor,
) -> Result<(), SqlError> {
    check_actions(key, table)?;

    let pairs = key.columns.iter().zip(&key.referenced_columns);
    for (own, other) in pairs.filter_map(|(own, other)| table.column_by_id(*own).zip(referenced.column_by_id(*other))) {
        let Some(comparison) = KeyComparison::new(own.ty, other.ty) else {
            let message = format!("foreign key constraint \"{}\" cannot be implemented", key.name);
            return Err(SqlError::new(code::DATATYPE_MISMATCH, message).detail(format!(
                "Key columns \"{}\" and \"{}\" are of incompatible types: {} and {}.",
                own.name, other.name, own.ty, other.ty
            )));
        };
        if comparison.converts() {
            ddl.node.cluster.require(CONVERTING_KEYS)?;
        }
    }
    Ok(())
}

/// The unique index on these columns, or the primary key if none are named; and the IDs of the columns.
fn referenced_key<'t>(
    catalog: &Catalog,
    table: &'t Table,
    names: &[Ident],
    has_period: bool,
) -> Result<(&'t IndexDescriptor, Vec<u32>), SqlError> {
    let of_table = format!("referenced table \"{}\"", table.name);
    let (index, ids, kind) = if names.is_empty() {
        let missing = || SqlError::new(code::UNDEFINED_OBJECT, format!("there is no primary key for {of_table}"));
        let index =
            table.primary_constraint().filter(|index| catalog.is_index_valid(table, index)).ok_or_else(missing)?;
        (index, index.declared_column_ids().collect(), "primary key")
    } else {
        let ids = column_ids(table, names)?;
        let fits = |index: &&IndexDescriptor| {
            let ends_in_period = index.is_temporal_key() && index.declared_column_ids().last() == ids.last().copied();
            let is_key = if has_period { ends_in_period } else { index.is_declared_unique() };
            is_key && is_key_of(index, &ids) && catalog.is_index_valid(table, index)
        };
        let rank = |index: &&IndexDescriptor| {
            (index.is_temporal_key(), !index.deferrability.is_immediate(), index.declared_columns().len() != ids.len())
        };
        let index = table.primary_key().into_iter().chain(&table.indexes).filter(fits).min_by_key(rank);
        let missing = || invalid(&format!("there is no unique constraint matching given keys for {of_table}"));
        (index.ok_or_else(missing)?, ids, "unique constraint")
    };

    if !index.deferrability.is_immediate() {
        let message = format!("cannot use a deferrable {kind} for {of_table}");
        return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    match (has_period, index.is_temporal_key()) {
        (true, false) => Err(invalid("foreign key uses PERIOD on the referencing table but not the referenced table")),
        (false, true) => {
            Err(invalid("foreign key must use PERIOD when referencing a primary key using WITHOUT OVERLAPS"))
        }
        _ => Ok((index, ids)),
    }
}

/// Whether these are an index's columns in any order, with or without its implicit region column.
pub fn is_key_of(index: &IndexDescriptor, ids: &[u32]) -> bool {
    // The index would find values that its column tells apart.
    if index.columns.iter().any(|part| part.collation.declared.is_some() && part.collation.equality().is_some()) {
        return false;
    }
    [index.implicit_columns, 0].into_iter().any(|skipped| {
        let key = Vec::from_iter(index.column_ids().skip(skipped));
        key.len() == ids.len() && key.iter().all(|id| ids.contains(id)) && ids.iter().all(|id| key.contains(id))
    })
}

fn column_ids(table: &Table, names: &[Ident]) -> Result<Vec<u32>, SqlError> {
    let id = |name: String| {
        let column = table.column(&name).filter(|column| column.is_nameable());
        if column.is_none() && is_system_column(&name) {
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "system columns cannot be used in foreign keys"));
        }

        let message = format!("column \"{name}\" referenced in foreign key constraint does not exist");
        column.map(|column| column.id).ok_or_else(|| SqlError::new(code::UNDEFINED_COLUMN, message))
    };
    names.iter().map(normalize).map(id).collect()
}

fn action(written: Option<ast::ReferentialAction>) -> ReferentialAction {
    match written {
        None | Some(ast::ReferentialAction::NoAction) => ReferentialAction::NoAction,
        Some(ast::ReferentialAction::Restrict) => ReferentialAction::Restrict,
        Some(ast::ReferentialAction::Cascade) => ReferentialAction::Cascade,
        Some(ast::ReferentialAction::SetNull) => ReferentialAction::SetNull,
        Some(ast::ReferentialAction::SetDefault) => ReferentialAction::SetDefault,
    }
}

fn invalid(message: &str) -> SqlError {
    SqlError::new(code::INVALID_FOREIGN_KEY, message)
}
