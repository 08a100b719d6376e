//! The rules of NOT NULL constraints that CREATE TABLE and ALTER TABLE share.
//!
//! PostgreSQL 18 refuses some statements that 15 accepts, such as two constraints with one name. Those are refused only in
//! a session that [reports version 18](follows_version_18).

use kv_types::version::Feature;
use sql_catalog::{ColumnDescriptor, NotNullConstraint, NotNullOptions, TableDescriptor};
use sql_context::{PostgresVersion, SessionView};
use sql_error::{SqlError, code};

use crate::context::Ddl;

/// Older nodes would drop the details from descriptors, and would not enforce a constraint that is NOT VALID.
pub(crate) const NOT_NULL_CONSTRAINTS: Feature = Feature::v6("a named, NOT VALID or NO INHERIT not-null constraint");

/// Whether DDL follows PostgreSQL 18 where that differs from 15 for the same statement.
pub(crate) fn follows_version_18(session: &SessionView) -> bool {
    session.settings.postgres_version() >= PostgresVersion::V18
}

/// Gives a column a copy of the constraint on an ancestor's column.
pub(crate) fn inherit(own: &mut ColumnDescriptor, ancestor: &TableDescriptor, column_id: u32, is_valid: bool) {
    own.not_null = NotNullOptions::default();
    if let Some(original) = ancestor.not_nulls().iter().find(|original| original.column.id == column_id) {
        original.copy_name_to(&mut own.not_null);
    }
    own.set_not_null(is_valid);
}

/// Sets the comment of the constraint with this OID.
pub(crate) fn set_comment(
    ddl: &Ddl<'_>,
    table: &mut TableDescriptor,
    id: u32,
    text: Option<String>,
) -> Result<(), SqlError> {
    ddl.node.cluster.require(NOT_NULL_CONSTRAINTS)?;
    let table_id = table.id;
    let is_it =
        |column: &&mut ColumnDescriptor| column.has_not_null() && NotNullConstraint::oid(table_id, column.id) == id;
    table.columns.iter_mut().filter(is_it).for_each(|column| column.not_null.comment.clone_from(&text));
    Ok(())
}

/// Refuses a name that a constraint of any kind has, except the NOT NULL constraint of this column.
pub(crate) fn check_name(table: &TableDescriptor, column_id: u32, name: &str) -> Result<(), SqlError> {
    if table.constraints().all(|(_, own, _)| own != name)
        && table.not_nulls().iter().all(|other| other.column.id == column_id || other.name != name)
    {
        return Ok(());
    }
    let message = format!("constraint \"{name}\" for relation \"{}\" already exists", table.name);
    Err(SqlError::new(code::DUPLICATE_OBJECT, message))
}

/// The error for declaring a column NOT NULL both with and without NO INHERIT.
pub(crate) fn conflicting_inheritance(column: &str) -> SqlError {
    SqlError::syntax(format!("conflicting NO INHERIT declarations for not-null constraints on column \"{column}\""))
}

/// The error for an operation that needs the constraint of this name to be valid.
pub(crate) fn incompatible_not_valid(table: &TableDescriptor, column_id: u32) -> SqlError {
    let name = table.not_null_name(column_id).unwrap_or_default();
    let message = format!("incompatible NOT VALID constraint \"{name}\" on relation \"{}\"", table.name);
    SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        .hint("You might need to validate it using ALTER TABLE ... VALIDATE CONSTRAINT.")
}

/// The error for an existing constraint whose NO INHERIT differs from that of a new one.
pub(crate) fn fixed_inheritance(table: &TableDescriptor, column_id: u32, code: &'static str) -> SqlError {
    let name = table.not_null_name(column_id).unwrap_or_default();
    let message =
        format!("cannot change NO INHERIT status of NOT NULL constraint \"{name}\" on relation \"{}\"", table.name);
    SqlError::new(code, message)
}
