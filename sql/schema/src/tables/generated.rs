//! The restrictions on generated columns. Those on VIRTUAL ones are PostgreSQL 18's.

use kv_types::version::Feature;
use sql_catalog::definition::{Reference, StoredDefinition};
use sql_catalog::{ColumnDescriptor, IndexDescriptor, TableDescriptor};
use sql_error::{SqlError, code};
use sql_types::Type;

use crate::context::Ddl;
use crate::definitions::uses_whole_row;

const VIRTUAL_COLUMNS: Feature = Feature::v6("a virtual generated column");

/// Checks a table that is about to be written. Nothing may store the value of a VIRTUAL column.
pub(crate) fn check_computed_on_read(ddl: &Ddl<'_>, table: &TableDescriptor) -> Result<(), SqlError> {
    for column in &table.columns {
        let Some(expression) = column.read_expression() else { continue };
        ddl.node.cluster.require(VIRTUAL_COLUMNS)?;
        check_built_in(column, expression)?;

        let reads = |stored: &StoredDefinition| stored.may_read(column.id);
        let is_in = |index: &&IndexDescriptor| {
            let keys = index.column_ids().filter_map(|id| table.column_by_id(id)).filter(|key| key.is_virtual());
            index.needs_column(column.id) || keys.flat_map(|key| &key.generated).any(reads)
        };
        let mut statistics = table.statistics.iter();

        let refused = match table.all_indexes().find(is_in) {
            _ if table.region_column().is_some_and(|region| region.id == column.id) => {
                return Err(SqlError::unsupported("a virtual generated column as the region column"));
            }
            Some(index) if table.is_primary_constraint(index) => "primary keys on virtual generated columns are",
            Some(index) if index.constraint => "unique constraints on virtual generated columns are",
            Some(_) => "indexes on virtual generated columns are",
            None if table.foreign_keys.iter().any(|key| key.columns.contains(&column.id)) => {
                "foreign key constraints on virtual generated columns are"
            }
            None if statistics.any(|own| own.columns.contains(&column.id) || own.expressions.iter().any(reads)) => {
                "statistics creation on virtual generated columns is"
            }
            None => continue,
        };
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("{refused} not supported")));
    }
    Ok(())
}

/// A generated column may use only columns that are not generated.
pub(crate) fn check_inputs(table: &TableDescriptor, expression: &StoredDefinition) -> Result<(), SqlError> {
    let mut inputs = expression.own_columns().into_iter().filter_map(|id| table.column_by_id(id));
    let input = match inputs.find(|column| column.generated.is_some()) {
        Some(column) => format!("generated column \"{}\"", column.name),
        None if uses_whole_row(expression) => "whole-row variable".to_owned(),
        None => return Ok(()),
    };

    Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, format!("cannot use {input} in column generation expression")))
}

/// Requires that a generated column and the one that it inherits from are both STORED or both VIRTUAL.
pub(crate) fn check_same_kind(
    own: &ColumnDescriptor,
    inherited: &ColumnDescriptor,
    code: &'static str,
) -> Result<(), SqlError> {
    if own.is_computed_on_read == inherited.is_computed_on_read {
        return Ok(());
    }
    let [child, parent] = [own, inherited].map(|column| if column.is_computed_on_read { "VIRTUAL" } else { "STORED" });
    Err(SqlError::new(code, format!("column \"{}\" inherits from generated column of different kind", own.name))
        .detail(format!("Parent column is {parent}, child column is {child}.")))
}

/// Readers evaluate the expression with their own privileges, so it must not lead to anybody's code.
fn check_built_in(column: &ColumnDescriptor, expression: &StoredDefinition) -> Result<(), SqlError> {
    let is_user_type = |ty: &Type| ty.declared().user_oid().is_some() || ty.base.is_from_extension();
    let refuse = |message: String, kind: &str| {
        Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message)
            .detail(format!("Virtual generated columns that make use of user-defined {kind}s are not yet supported.")))
    };

    let name = &column.name;
    if column.domain.is_some() {
        let message = format!("virtual generated column \"{name}\" cannot have a domain type");
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
    }
    if is_user_type(&column.full_type()) {
        return refuse(format!("virtual generated column \"{name}\" cannot have a user-defined type"), "type");
    }

    let Some(tree) = expression.resolved() else { return Ok(()) };
    let kind = if tree.references().iter().any(|used| matches!(used, Reference::Routine(_) | Reference::Extension(_))) {
        "function"
    } else if tree.nodes.iter().any(|node| is_user_type(&node.ty)) {
        "type"
    } else {
        return Ok(());
    };
    refuse(format!("generation expression uses user-defined {kind}"), kind)
}
