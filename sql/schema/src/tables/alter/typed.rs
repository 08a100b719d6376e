//! Typed tables, whose columns are the attributes of a composite type and change only with it.

use std::sync::Arc;

use sql_catalog::{Catalog, ColumnDescriptor, Table, TableDescriptor, TypeDescriptor};
use sql_error::{SqlError, code};
use sql_parser::ddl::ColumnOption;
use sql_parser::{AttributeChange, Statement, TableChange, TypeChange, TypeStatement};
use sqlparser::ast::{AlterTableOperation as Operation, DropBehavior, ObjectName};

use crate::context::Ddl;
use crate::tables::inheritance::{check_same_type, mismatch, wrong_kind};
use crate::types::user_type::type_of_table;

/// `ALTER TABLE … OF type`, or `NOT OF`.
pub(super) async fn set_type(
    ddl: &mut Ddl<'_>,
    table: &Table,
    name: Option<&ObjectName>,
) -> Result<Arc<Table>, SqlError> {
    let of_type = match name {
        None if table.of_type.is_none() => return Err(wrong_kind(format!("\"{}\" is not a typed table", table.name))),
        None => None,
        Some(_) if !table.parents.is_empty() => return Err(wrong_kind("typed tables cannot inherit")),
        Some(name) => {
            let ty = type_of_table(ddl, name).await?;
            check_columns(table, &ty)?;
            Some(ty.id)
        }
    };
    ddl.put_table(TableDescriptor { of_type, ..table.descriptor().clone() }).await
}

fn check_columns(table: &Table, ty: &TypeDescriptor) -> Result<(), SqlError> {
    let mut columns = table.columns.iter().filter(|column| !column.hidden);
    for attribute in ty.attributes() {
        let name = &attribute.name;
        let column = columns.next().ok_or_else(|| mismatch(format!("table is missing column \"{name}\"")))?;
        if column.name != *name {
            return Err(mismatch(format!("table has column \"{}\" where type requires \"{name}\"", column.name)));
        }
        check_same_type(column, &ColumnDescriptor::new(column.id, name, &attribute.ty), |what| {
            format!("table \"{}\" has different {what} for column \"{name}\"", table.name)
        })?;
    }
    columns.next().map_or(Ok(()), |extra| Err(mismatch(format!("table has extra column \"{}\"", extra.name))))
}

/// Repeats the changes that ALTER TYPE has made since `before` on the tables of that type.
pub(crate) async fn follow_type(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    about_type: &TypeStatement,
    before: &Catalog,
) -> Result<(), SqlError> {
    let (changes, cascades): (Vec<_>, Vec<_>) = match about_type {
        TypeStatement::Alter { change: TypeChange::Attributes(changes), .. } => {
            changes.iter().map(as_table_change).unzip()
        }
        TypeStatement::Alter { change: TypeChange::RenameAttribute { old, new, cascade }, .. } => {
            let rename = Operation::RenameColumn { old_column_name: old.clone(), new_column_name: new.clone() };
            (vec![TableChange::Sql(rename)], vec![*cascade])
        }
        _ => return Ok(()),
    };

    let catalog = ddl.catalog();
    for type_id in catalog.changed_objects(before) {
        let Some(ty) = catalog.type_by_id(type_id) else { continue };
        for id in catalog.referrers(type_id) {
            let Some(table) = ddl.table_by_id(id).filter(|table| table.of_type == Some(type_id)) else { continue };
            if cascades.contains(&false) {
                let message = format!("cannot alter type \"{}\" because it is the type of a typed table", ty.name);
                return Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message)
                    .hint("Use ALTER ... CASCADE to alter the typed tables too."));
            }
            Box::pin(super::alter_tree(ddl, statement, &table, false, &changes)).await?;
        }
    }
    Ok(())
}

/// The equivalent subcommand of ALTER TABLE, and whether it says CASCADE.
fn as_table_change(change: &AttributeChange) -> (TableChange, bool) {
    match change.clone() {
        AttributeChange::Add { definition, cascade } => {
            (TableChange::AddColumn { if_not_exists: false, column_def: definition }, cascade)
        }
        AttributeChange::SetType { definition, cascade } => {
            let collation = definition.options.into_iter().find_map(|one| match one.option {
                ColumnOption::Collation(name) => Some(name),
                _ => None,
            });
            (
                TableChange::ColumnType {
                    column_name: definition.name,
                    data_type: definition.data_type,
                    collation,
                    using: None,
                },
                cascade,
            )
        }
        AttributeChange::Drop { if_exists, name, cascade } => {
            let drop_behavior = Some(DropBehavior::Cascade);
            let drop =
                Operation::DropColumn { has_column_keyword: true, column_names: vec![name], if_exists, drop_behavior };
            (TableChange::Sql(drop), cascade)
        }
    }
}
