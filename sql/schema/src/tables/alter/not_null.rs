//! The subcommands of ALTER TABLE that add, validate, rename and drop NOT NULL constraints.
//!
//! They change the named table. Descendants get new constraints from [`pass_down`], and lose them here.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_bind::dml::find_column;
use sql_bind::normalize;
use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::{Catalog, ColumnDescriptor, NotNullConstraint, Table, TableDescriptor};
use sql_error::{SqlError, code};
use sql_parser::ddl;
use sqlparser::ast::{AlterColumnOperation, AlterTableOperation as Operation, Ident};

use crate::context::Ddl;
use crate::not_null::{
    NOT_NULL_CONSTRAINTS, check_name, fixed_inheritance, follows_version_18, incompatible_not_valid, inherit,
};
use crate::tables::inheritance::{invalid_table, wrong_kind};

/// Which descendants lose a constraint together with the named table.
#[derive(Clone, Copy, PartialEq)]
enum Copies {
    None,
    /// Those that have not declared it, and inherit it from no other table.
    Inherited,
    All,
}

/// Applies a subcommand if it concerns a NOT NULL constraint.
pub(super) async fn apply(
    ddl: &mut Ddl<'_>,
    table: &Table,
    only: bool,
    operation: &Operation,
) -> Result<Option<Arc<Table>>, SqlError> {
    let is_strict = follows_version_18(&ddl.view());
    let named = |name: &Ident| table.not_null_named(&normalize(name));

    let changed = match operation {
        Operation::AlterColumn { column_name, op: AlterColumnOperation::SetNotNull } => {
            set(ddl, table, find_column(table, &normalize(column_name))?, only).await?
        }
        Operation::AlterColumn { column_name, op: AlterColumnOperation::DropNotNull } => {
            remove(ddl, table, &table.columns[find_column(table, &normalize(column_name))?], only, is_strict).await?
        }
        Operation::DropConstraint { name, if_exists, .. } if let Some(found) = named(name) => {
            // A script for version 15 means a check that it may have given this name.
            if *if_exists && !is_strict && !found.has_given_name() && !found.column.not_null.has_qualifiers() {
                return Ok(None);
            }
            remove(ddl, table, found.column, only, true).await?
        }
        Operation::ValidateConstraint { name } if let Some(NotNullConstraint { column, .. }) = named(name) => {
            // The plan of the change scans the rows.
            ddl.put_table(with_column(table, column.id, |column| column.set_not_null(true))).await?
        }
        Operation::RenameConstraint { old_name, new_name } if let Some(old) = named(old_name) => {
            rename(ddl, table, &old, &normalize(new_name), only).await?
        }
        _ => return Ok(None),
    };
    Ok(Some(changed))
}

/// `ADD [CONSTRAINT name] NOT NULL column`. A compatible constraint that exists already is kept.
pub(super) async fn add(
    ddl: &mut Ddl<'_>,
    table: &Table,
    constraint: &ddl::NotNullConstraint,
    not_valid: bool,
) -> Result<Arc<Table>, SqlError> {
    ddl.node.cluster.require(NOT_NULL_CONSTRAINTS)?;
    crate::tables::inheritance::check_not_null(table, constraint.no_inherit)?;
    let position = find_column(table, &normalize(&constraint.column))?;
    let (old, name) = (&table.columns[position], constraint.name.as_ref().map(normalize));
    if old.hidden {
        return Err(SqlError::unsupported("a NOT NULL constraint on a hidden column"));
    }
    name.iter().try_for_each(|name| check_name(table, old.id, name))?;

    let mut changed = table.descriptor().clone();
    let column = &mut changed.columns[position];
    column.not_null.is_local = !table.parents.is_empty();
    match (table.not_null_name(old.id), name) {
        (None, name) => {
            column.set_not_null(!not_valid);
            column.not_null.name = name;
            column.not_null.no_inherit = constraint.no_inherit;
        }
        _ if old.not_null.no_inherit != constraint.no_inherit => {
            return Err(fixed_inheritance(table, old.id, code::OBJECT_NOT_IN_PREREQUISITE_STATE));
        }
        _ if old.not_null.not_valid && !not_valid => return Err(incompatible_not_valid(table, old.id)),
        (Some(existing), Some(name)) if existing != name => {
            let message = format!(
                "cannot create not-null constraint \"{name}\" on column \"{}\" of table \"{}\"",
                old.name, table.name
            );
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .detail(format!("A not-null constraint named \"{existing}\" already exists for this column.")));
        }
        _ => {}
    }
    ddl.put_table(changed).await
}

/// SET NOT NULL, which also validates an existing constraint.
async fn set(ddl: &mut Ddl<'_>, table: &Table, position: usize, only: bool) -> Result<Arc<Table>, SqlError> {
    let (old, is_strict) = (&table.columns[position], follows_version_18(&ddl.view()));
    let has_children = ddl.catalog().has_children(table.id);
    if old.not_null.no_inherit && !only {
        return Err(fixed_inheritance(table, old.id, code::FEATURE_NOT_SUPPORTED));
    }

    let mut changed = table.descriptor().clone();
    let column = &mut changed.columns[position];
    column.not_null.no_inherit |= is_strict && only && has_children && !old.has_not_null() && !table.is_partitioned();
    column.not_null.is_local |= !table.parents.is_empty() && !old.not_null.not_valid;
    column.set_not_null(true);
    ddl.put_table(changed).await
}

/// Drops the constraint of a column, if it has one. Unless it `is_strict`, it does so as PostgreSQL 15 does: in all
/// descendants, and also if a table inherits it, except from a partitioned one.
async fn remove(
    ddl: &mut Ddl<'_>,
    table: &Table,
    column: &ColumnDescriptor,
    only: bool,
    is_strict: bool,
) -> Result<Arc<Table>, SqlError> {
    let catalog = ddl.catalog();
    let is_inherited = catalog.not_null_inheritance_count(table, &column.name) > 0;
    if let Some(name) = table.not_null_name(column.id).filter(|_| is_inherited && is_strict) {
        return Err(invalid_table(format!(
            "cannot drop inherited constraint \"{name}\" of relation \"{}\"",
            table.name
        )));
    }

    let copies = match is_strict {
        _ if only || column.not_null.no_inherit => Copies::None,
        true => Copies::Inherited,
        false => Copies::All,
    };
    for id in with_copies(&catalog, table, &column.name, copies) {
        let owner = ddl.locked_table(id).await?;
        let Some(own) = owner.column(&column.name) else { continue };
        check_droppable(&owner, own)?;
        ddl.put_table(with_column(&owner, own.id, ColumnDescriptor::drop_not_null)).await?;
        ddl.record.replaceable.insert(ObjectAddress::new(id, Part::Constraint(NotNullConstraint::oid(id, own.id))));
    }
    ddl.locked_table(table.id).await
}

/// RENAME CONSTRAINT, also of the copies that have the same name.
async fn rename(
    ddl: &mut Ddl<'_>,
    table: &Table,
    old: &NotNullConstraint<'_>,
    new: &str,
    only: bool,
) -> Result<Arc<Table>, SqlError> {
    ddl.node.cluster.require(NOT_NULL_CONSTRAINTS)?;
    let (catalog, name) = (ddl.catalog(), &old.name);
    if catalog.not_null_inheritance_count(table, &old.column.name) > 0 {
        return Err(invalid_table(format!("cannot rename inherited constraint \"{name}\"")));
    }
    let tree = catalog.table_tree(table.id);
    let reached = if old.column.not_null.no_inherit { &tree[..1] } else { &tree[..] };
    if only && reached.len() > 1 {
        return Err(invalid_table(format!("inherited constraint \"{name}\" must be renamed in child tables too")));
    }

    for member in reached {
        let member = ddl.locked_table(member.id).await?;
        let Some(own) = member.not_null_named(name).filter(|own| own.column.name == old.column.name) else { continue };
        check_name(&member, 0, new)?;
        let renamed = with_column(&member, own.column.id, |column| {
            column.not_null.name = Some(new.to_owned());
            column.not_null.is_name_generated = false;
        });
        ddl.put_table(renamed).await?;
    }
    ddl.locked_table(table.id).await
}

/// `ALTER CONSTRAINT name [NO] INHERIT`. After NO INHERIT, the children keep their copies as their own.
pub(super) async fn set_inheritance(
    ddl: &mut Ddl<'_>,
    table: &Table,
    name: &str,
    inherits: bool,
) -> Result<Arc<Table>, SqlError> {
    let Some(NotNullConstraint { column, .. }) = table.not_null_named(name) else {
        super::constraint_named(table, name)?;
        let message = format!("constraint \"{name}\" of relation \"{}\" is not a not-null constraint", table.name);
        return Err(wrong_kind(message));
    };
    if !inherits && ddl.catalog().not_null_inheritance_count(table, &column.name) > 0 {
        let message = format!("cannot alter inherited constraint \"{name}\" on relation \"{}\"", table.name);
        return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    ddl.put_table(with_column(table, column.id, |column| column.not_null.no_inherit = !inherits)).await
}

/// Gives a descendant the constraint of an ancestor's column, or validates the one that it has. `before` is the catalog
/// from before the ancestor got it.
pub(super) fn pass_down(
    before: &Catalog,
    (ancestor, column): (&Table, &ColumnDescriptor),
    table: &mut TableDescriptor,
) -> Result<(), SqlError> {
    let Some(position) = table.columns.iter().position(|own| own.name == column.name) else { return Ok(()) };
    if table.columns[position].not_null.no_inherit {
        return Err(fixed_inheritance(table, table.columns[position].id, code::OBJECT_NOT_IN_PREREQUISITE_STATE));
    }

    let was_own = before.not_null_inheritance_count(table, &column.name) == 0;
    let own = &mut table.columns[position];
    if own.has_not_null() {
        own.not_null.is_local |= was_own;
        own.set_not_null(!own.nullable || !column.nullable);
    } else {
        inherit(own, ancestor, column.id, !column.nullable);
    }
    Ok(())
}

/// The IDs of a table and of the descendants that lose the constraint on the column of this name with it.
fn with_copies(catalog: &Catalog, table: &Table, column: &str, copies: Copies) -> BTreeSet<u32> {
    let mut dropped = BTreeSet::from([table.id]);
    let mut pending = Vec::from_iter((copies != Copies::None).then_some(table.id));

    while let Some(parent) = pending.pop() {
        for child in catalog.children(parent) {
            let mut others =
                child.parents.iter().filter(|id| !dropped.contains(*id)).filter_map(|id| catalog.table(*id));
            let is_inherited = catalog.not_null_inheritance_count(child, column) > 0
                && child
                    .column(column)
                    .is_some_and(|own| !own.not_null.is_local && check_droppable(child, own).is_ok())
                && others.all(|other| other.column(column).is_none_or(|own| !own.has_inheritable_not_null()));
            if (copies == Copies::All || is_inherited) && dropped.insert(child.id) {
                pending.push(child.id);
            }
        }
    }
    dropped
}

/// Refuses to make a column nullable that a key, an identity or a locality relies on.
fn check_droppable(table: &Table, column: &ColumnDescriptor) -> Result<(), SqlError> {
    let name = &column.name;
    if column.identity.is_some() {
        return Err(SqlError::syntax(format!(
            "column \"{name}\" of relation \"{}\" is an identity column",
            table.name
        )));
    }
    if table.region_column().is_some_and(|region| region.id == column.id) {
        return Err(invalid_table(format!("column \"{name}\" is the region column of a REGIONAL BY ROW table")));
    }

    for index in table.all_indexes().filter(|index| index.column_ids().any(|id| id == column.id)) {
        if index.id == table.primary.id || index.is_secondary_primary {
            return Err(invalid_table(format!("column \"{name}\" is in a primary key")));
        }
        if index.is_replica_identity {
            return Err(invalid_table(format!("column \"{name}\" is in index used as replica identity")));
        }
    }
    Ok(())
}

fn with_column(table: &Table, column_id: u32, change: impl FnMut(&mut ColumnDescriptor)) -> TableDescriptor {
    let mut changed = table.descriptor().clone();
    changed.columns.iter_mut().filter(|column| column.id == column_id).for_each(change);
    changed
}
