//! The subcommands of ALTER TABLE that add, validate, alter and drop constraints.

use std::sync::Arc;

use sql_catalog::{CheckDescriptor, Deferrability, IndexColumn, IndexDescriptor, LockMode, Table, TablePart};
use sql_context::names::is_named;
use sql_error::{SqlError, code};
use sql_parser::Statement;
use sql_parser::ddl::TableConstraint;
use sqlparser::ast::ConstraintCharacteristics;

use super::constraint_named;
use crate::context::Ddl;
use crate::definitions::require_execute;
use crate::indexes::index_definition::{IndexDefinition, deferrability};
use crate::names::exists_already;
use crate::tables::build::{check_constraint_name, table_builder};
use crate::tables::foreign_key::put_foreign_key;
use crate::tables::index::add_index;

pub(super) async fn add_constraint(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    table: &Arc<Table>,
    constraint: &TableConstraint,
    not_valid: bool,
) -> Result<Arc<Table>, SqlError> {
    let mut builder = table_builder(ddl, table, statement);
    match constraint {
        TableConstraint::ForeignKey(key) => put_foreign_key(ddl, table, key, not_valid).await,
        TableConstraint::NotNull(constraint) => super::not_null::add(ddl, table, constraint, not_valid).await,
        TableConstraint::Check(check) => {
            let not_valid = not_valid || check.enforced == Some(false);
            let name = check.name.as_ref().map(sql_bind::normalize).filter(|_| !table.is_partition());
            let inherited = builder
                .table
                .checks
                .extract_if(.., |own| own.only_inherited && Some(&own.name) == name.as_ref())
                .next();
            builder.add_constraint(constraint).await?;
            builder.verify()?;
            builder.table.checks.last_mut().into_iter().for_each(|added| added.not_valid = not_valid);
            if let Some(added) = builder.table.checks.last().filter(|_| !not_valid) {
                require_execute(&ddl.context(), &added.expression)?;
            }

            // A child can declare a check that it has only inherited so far.
            if let Some(inherited) = inherited
                && let Some(added) = builder.table.checks.last_mut()
            {
                crate::tables::inheritance::check_mergeable(&ddl.context(), table, &inherited, added)?;
                crate::tables::inheritance::check_enforced(table, added, &inherited)?;
                ddl.notice(format!("merging constraint \"{}\" with inherited definition", added.name));
                let not_valid = if inherited.not_enforced { added.not_valid } else { inherited.not_valid };
                *added =
                    CheckDescriptor { only_inherited: false, not_valid, not_enforced: added.not_enforced, ..inherited };
            }
            ddl.put_table(builder.table).await
        }
        _ if not_valid => Err(SqlError::unsupported("NOT VALID for a PRIMARY KEY or UNIQUE constraint")),
        TableConstraint::Unique(unique) => add_index(ddl, statement, table, IndexDefinition::of_unique(unique)?).await,
        _ => {
            builder.add_constraint(constraint).await?;
            if let Some(secondary) = builder.table.indexes.get(table.indexes.len()) {
                ddl.begin_index(table.id, secondary).await?;
            }
            ddl.put_table(builder.table).await
        }
    }
}

/// Turns a unique index into a constraint, and renames it. A primary key or a deferrable constraint replaces the index.
pub(super) async fn add_using_index(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    table: &Arc<Table>,
    index: &str,
    name: String,
    is_primary: bool,
    when: Option<ConstraintCharacteristics>,
) -> Result<Arc<Table>, SqlError> {
    if table.is_partitioned() {
        return Err(SqlError::unsupported("ADD CONSTRAINT USING INDEX on a partitioned table"));
    }
    // PostgreSQL refuses this, but released versions accept it.
    if when.is_some_and(|when| when.enforced == Some(false)) {
        let message = format!("constraint \"{name}\" is enforced, because a key cannot be marked NOT ENFORCED");
        ddl.warning(SqlError::new(code::WARNING, message));
    }

    let refuse = |code, why: &str| Err(SqlError::new(code, format!("index \"{index}\" {why}")));
    let is_plain = |part: &IndexColumn| {
        !part.descending
            && !part.nulls_first
            && part.collation.declared.is_none_or(|_| {
                table.column_by_id(part.column_id).is_some_and(|column| {
                    part.collation.collator.is_none() && !matches!(column.collation, sql_types::Collation::Other(_))
                })
            })
            && table.column_by_id(part.column_id).is_some_and(|column| !column.is_virtual())
    };
    let found = match table.all_indexes().find(|own| is_named(&own.name, index)) {
        None => return refuse(code::UNDEFINED_OBJECT, "does not exist for this table"),
        Some(own) if own.constraint => {
            return refuse(code::OBJECT_NOT_IN_PREREQUISITE_STATE, "is already associated with a constraint");
        }
        Some(own) if own.unique && own.predicate.is_none() && own.columns.iter().all(is_plain) => own,
        Some(_) => {
            return refuse(
                code::WRONG_OBJECT_TYPE,
                "is not a unique index of all rows, by plain columns in their default order",
            );
        }
    };

    if name != found.name && ddl.catalog().relation(table.schema_id, &name).is_some() {
        return Err(exists_already(&name));
    }
    check_constraint_name(table, &name)?;
    let deferrability = when.map_or(Deferrability::NotDeferrable, deferrability);
    if !is_primary && deferrability == Deferrability::NotDeferrable {
        ddl.change_index(table, found.id, |index| (index.name, index.constraint) = (name, true)).await?;
        return ddl.locked_table(table.id).await;
    }

    if ddl.catalog().references_to(table.id).any(|(_, key)| key.referenced_index == found.id) {
        return Err(SqlError::unsupported("a primary or deferrable key USING an index that a foreign key refers to"));
    }
    let like = IndexDefinition::like(table, found)?;
    let nulls_not_distinct = like.nulls_not_distinct && !is_primary;
    let definition = IndexDefinition { name: Some(name), constraint: true, nulls_not_distinct, deferrability, ..like };
    replace_index(ddl, statement, (table, found), definition, is_primary).await
}

async fn replace_index(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    (table, found): (&Table, &IndexDescriptor),
    definition: IndexDefinition,
    is_primary: bool,
) -> Result<Arc<Table>, SqlError> {
    let comment = table.comment(TablePart::Index(found.id));
    let mut descriptor = table.descriptor().clone();
    ddl.remove_index(&mut descriptor, found.id);
    let table = ddl.put_table(descriptor).await?;

    let mut builder = table_builder(ddl, &table, statement);
    if is_primary {
        builder.set_primary(definition).await?;
    } else {
        builder.add_index(definition).await?;
    }

    let secondary = builder.table.indexes.get_mut(table.indexes.len());
    let is_secondary = secondary.is_some();
    let new = secondary.unwrap_or(&mut builder.table.primary);
    (new.parent, new.is_clustered) = (found.parent, found.is_clustered);
    // A dump that named a deferrable index as the replica identity could not be restored.
    new.is_replica_identity = found.is_replica_identity && new.deferrability == Deferrability::NotDeferrable;
    if is_secondary {
        ddl.begin_index(table.id, new).await?;
    }

    let id = new.id;
    builder.table.set_comment(TablePart::Index(id), comment);
    ddl.put_table(builder.table).await
}

/// ALTER CONSTRAINT for a foreign key. One that becomes ENFORCED is validated.
pub(super) async fn alter_foreign_key(
    ddl: &mut Ddl<'_>,
    table: &Table,
    name: &str,
    asked: ConstraintCharacteristics,
) -> Result<Arc<Table>, SqlError> {
    let id = table.not_null_named(name).map_or_else(|| constraint_named(table, name), |found| Ok(found.id))?;
    let sets_deferrability = asked.enforced.is_none() || asked.deferrable.is_some() || asked.initially.is_some();

    let mut descriptor = table.descriptor().clone();
    let Some(key) = descriptor.foreign_keys.iter_mut().find(|key| key.id == id) else {
        let message = match sets_deferrability {
            true => format!("constraint \"{name}\" of relation \"{}\" is not a foreign key constraint", table.name),
            false => format!("cannot alter enforceability of constraint \"{name}\" of relation \"{}\"", table.name),
        };
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, message));
    };
    if key.parent.is_some() {
        let message = format!("cannot alter constraint \"{name}\" on relation \"{}\"", table.name);
        return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .hint("Alter the constraint of the partitioned table instead."));
    }

    if sets_deferrability {
        key.deferrability = deferrability(asked);
    }
    if asked.enforced == Some(key.not_enforced) {
        key.not_enforced = !key.not_enforced;
        key.not_valid = key.not_enforced;
        // The writers of the referenced table begin or cease to enforce it.
        ddl.lock_with_partitions(key.referenced_table, LockMode::ShareRowExclusive).await?;
    }
    ddl.put_table(descriptor).await
}

pub(super) async fn validate_constraint(
    ddl: &mut Ddl<'_>,
    table: &Arc<Table>,
    name: &str,
) -> Result<Arc<Table>, SqlError> {
    let (id, mut descriptor) = (constraint_named(table, name)?, table.descriptor().clone());
    if table.checks.iter().any(|check| check.id == id && check.not_enforced)
        || table.foreign_keys.iter().any(|key| key.id == id && key.not_enforced)
    {
        return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, "cannot validate NOT ENFORCED constraint"));
    }

    let of_check = descriptor.checks.iter_mut().find(|check| check.id == id).map(|check| &mut check.not_valid);
    let of_key = descriptor.foreign_keys.iter_mut().find(|key| key.id == id).map(|key| &mut key.not_valid);
    let Some(not_valid) = of_check.or(of_key) else {
        let message =
            format!("constraint \"{name}\" of relation \"{}\" is not a foreign key or check constraint", table.name);
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, message));
    };
    if !std::mem::take(not_valid) {
        return Ok(table.clone());
    }

    if let Some(check) = table.checks.iter().find(|check| check.id == id) {
        require_execute(&ddl.context(), &check.expression)?;
    }
    ddl.put_table(descriptor).await
}

pub(super) async fn rename_constraint(
    ddl: &mut Ddl<'_>,
    table: &Table,
    old: &str,
    new: String,
) -> Result<Arc<Table>, SqlError> {
    let (id, mut descriptor) = (constraint_named(table, old)?, table.descriptor().clone());
    if table.all_indexes().any(|index| index.id == id)
        && ddl.context().catalog.relation(table.schema_id, &new).is_some()
    {
        return Err(exists_already(&new));
    }
    check_constraint_name(table, &new)?;
    if table.triggers.iter().filter_map(|trigger| trigger.constraint).any(|constraint| constraint.id == id) {
        return Err(SqlError::unsupported("RENAME CONSTRAINT of a constraint trigger").hint("Use ALTER TRIGGER."));
    }

    let indexes = std::iter::once(&mut descriptor.primary).chain(&mut descriptor.indexes);
    let names = indexes
        .map(|index| (index.id, &mut index.name))
        .chain(descriptor.checks.iter_mut().map(|check| (check.id, &mut check.name)))
        .chain(descriptor.foreign_keys.iter_mut().map(|key| (key.id, &mut key.name)));
    names.filter(|(own, _)| *own == id).for_each(|(_, name)| name.clone_from(&new));
    ddl.put_table(descriptor).await
}
