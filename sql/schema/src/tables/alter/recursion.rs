//! Extends the subcommands of ALTER TABLE to the table's descendants.
//!
//! Most are repeated on each descendant. New columns and checks are copied instead, so that all tables share one sequence,
//! one generated name and one value of a default such as `now()`. Indexes, foreign keys and triggers are not handled here.

use sql_bind::normalize;
use sql_catalog::{Catalog, ColumnDescriptor, Table};
use sql_error::{SqlError, code};
use sql_parser::ddl::TableConstraint;
use sql_parser::{Statement, TableChange, TuningChange};
use sqlparser::ast::AlterColumnOperation::{DropNotNull, SetNotNull};
use sqlparser::ast::AlterTableOperation as Operation;

use super::not_null::pass_down;
use super::restrictions::inheritable_check;
use crate::change::Change;
use crate::change::plan::RowMapping;
use crate::context::Ddl;
use crate::not_null;
use crate::tables::build::{TableBuilder, table_builder};
use crate::tables::inheritance::{check_child_column, invalid_table, is_of_other_session, mismatch, remapped};

/// The IDs of a table and of the descendants that these subcommands may change. The user must own them all.
pub(super) fn affected_tables(
    ddl: &Ddl<'_>,
    table: &Table,
    changes: &[TableChange],
    only: bool,
) -> Result<Vec<u32>, SqlError> {
    let roles = ddl.roles();
    roles.require_ownership(table.securable())?;

    let may_recurse = |change: &TableChange| match change {
        TableChange::AddColumn { .. }
        | TableChange::AddConstraint {
            constraint: TableConstraint::Check(_) | TableConstraint::PrimaryKey(_) | TableConstraint::NotNull(_),
            ..
        }
        | TableChange::AddUsingIndex { is_primary: true, .. }
        | TableChange::InheritNotNull(..)
        | TableChange::Sql(Operation::DropColumn { .. } | Operation::AlterColumn { .. }) => true,
        TableChange::Sql(
            Operation::DropConstraint { name, .. }
            | Operation::ValidateConstraint { name }
            | Operation::RenameConstraint { old_name: name, .. },
        ) if table.not_null_named(&normalize(name)).is_some() => true,
        TableChange::Sql(Operation::DropConstraint { name, .. }) => {
            table.is_partitioned() || inheritable_check(table, name).is_some()
        }
        TableChange::Sql(Operation::ValidateConstraint { name }) => {
            inheritable_check(table, name).is_some_and(|check| check.not_valid)
        }
        other => is_repeated(table, other),
    };
    if !changes.iter().any(may_recurse) {
        return Ok(vec![table.id]);
    }

    let catalog = ddl.catalog();
    let tree = catalog.table_tree(table.id);
    for descendant in &tree[1..] {
        if is_of_other_session(ddl, descendant) {
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "cannot alter temporary tables of other sessions"));
        }
        if !only {
            roles.require_ownership(descendant.securable())?;
        }
    }
    Ok(tree.iter().map(|member| member.id).collect())
}

/// Whether a subcommand on `table` applies to each descendant as it is written.
pub(super) fn is_repeated(table: &Table, change: &TableChange) -> bool {
    match change {
        TableChange::Sql(Operation::AlterColumn { op: SetNotNull | DropNotNull, .. }) => false,
        TableChange::ColumnType { .. }
        | TableChange::SetExpression(..)
        | TableChange::DropExpression(..)
        | TableChange::Tune(_, TuningChange::Statistics(_) | TuningChange::Storage(_))
        | TableChange::Sql(Operation::AlterColumn { .. } | Operation::RenameColumn { .. }) => true,
        TableChange::Sql(
            Operation::ValidateConstraint { name } | Operation::RenameConstraint { old_name: name, .. },
        ) => inheritable_check(table, name).is_some(),
        TableChange::SetLocality(_) => table.is_partitioned(),
        _ => false,
    }
}

/// Gives the descendants the columns, checks and NOT NULL constraints that the first table of `tree` has gained since `old`.
pub(super) async fn copy_additions(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    (before, old): (&Catalog, &Table),
    subcommand: &TableChange,
    tree: &mut [(Change, RowMapping)],
    only: bool,
) -> Result<(), SqlError> {
    let [(_, root_mapping), descendants @ ..] = tree else { return Ok(()) };
    let new = ddl.locked_table(old.id).await?;

    let columns =
        Vec::from_iter(new.columns.iter().filter(|column| !column.hidden && old.column_by_id(column.id).is_none()));
    let checks = Vec::from_iter(
        new.checks.iter().filter(|check| !check.no_inherit && old.checks.iter().all(|known| known.id != check.id)),
    );
    let required = Vec::from_iter(new.columns.iter().filter(|column| is_newly_required(old, column, subcommand, only)));

    for (change, mapping) in descendants {
        let table = ddl.locked_table(change.source.id).await?;
        let mut builder = table_builder(ddl, &table, statement);
        for column in &columns {
            let copy = copy_column(&mut builder, &new, column)?;
            mapping.computed.extend(copy.filter(|_| root_mapping.computed.iter().any(|own| own.id == column.id)));
        }
        for check in &checks {
            builder.inherit_check(&new, check).await?;
        }
        for column in &required {
            pass_down(before, (&new, column), &mut builder.table)?;
        }

        let is_changed = builder.table != *table.descriptor();
        let state = |column: &ColumnDescriptor| (column.nullable, column.has_not_null());
        let gains_not_null = !builder.table.columns.iter().map(state).eq(table.columns.iter().map(state));
        if only && (gains_not_null || !columns.is_empty() || !checks.is_empty()) {
            let kind = if columns.is_empty() { "constraint" } else { "column" };
            return Err(invalid_table(format!("{kind} must be added to child tables too")).hint("Omit ONLY."));
        }
        builder.notices.drain(..).for_each(|notice| ddl.notice(notice));
        if is_changed {
            builder.verify()?;
            ddl.put_table(builder.table).await?;
        }
    }
    Ok(())
}

/// Whether a subcommand requires the descendants of `old` to have the NOT NULL constraint that a column now has.
fn is_newly_required(old: &Table, column: &ColumnDescriptor, subcommand: &TableChange, only: bool) -> bool {
    let Some(former) = old.column_by_id(column.id).filter(|_| column.has_inheritable_not_null()) else { return false };
    let is_new = !former.has_inheritable_not_null() || former.nullable != column.nullable;

    // With ONLY, these two may leave inheritance children as they are.
    let reaches_children = !only || old.is_partitioned();
    match subcommand {
        TableChange::Sql(Operation::AlterColumn { column_name, op: SetNotNull }) => {
            // A constraint cannot become valid while its copies are not.
            (reaches_children || former.not_null.not_valid) && normalize(column_name) == column.name
        }
        TableChange::AddConstraint { constraint: TableConstraint::PrimaryKey(_), .. }
        | TableChange::AddUsingIndex { .. } => reaches_children && is_new,
        _ => is_new,
    }
}

/// Returns the copy, or `None` if the table has such a column already.
fn copy_column(
    builder: &mut TableBuilder<'_>,
    ancestor: &Table,
    column: &ColumnDescriptor,
) -> Result<Option<ColumnDescriptor>, SqlError> {
    if column.identity.is_some() && !ancestor.is_partitioned() {
        return Err(invalid_table("cannot recursively add identity column to table that has child tables"));
    }
    if let Some(own) = builder.table.matching_column(ancestor, column.id) {
        check_child_column(&builder.table, own, column)?;
        if own.is_computed_on_read != column.is_computed_on_read {
            return Err(mismatch(format!("inherited column \"{}\" has a generation conflict", own.name)));
        }
        builder
            .notices
            .push(format!("merging definition of column \"{}\" for child \"{}\"", own.name, builder.table.name));
        return Ok(None);
    }

    let generated =
        column.generated.as_ref().map(|expression| remapped((expression, ancestor), &builder.table)).transpose()?;
    let copy = builder.add_plain_column(&column.name, &column.full_type())?;
    let sequence_id = column.identity.and(column.sequence_id);
    *copy = ColumnDescriptor { id: copy.id, generated, sequence_id, only_inherited: true, ..column.clone() };
    copy.drop_not_null();
    if column.has_inheritable_not_null() {
        not_null::inherit(copy, ancestor, column.id, true);
    }
    Ok(Some(copy.clone()))
}
