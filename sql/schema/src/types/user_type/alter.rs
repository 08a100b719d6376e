//! ALTER TYPE and ALTER DOMAIN.

use sql_bind::normalize;
use sql_error::{SqlError, code};
use sql_parser::{Statement, TypeChange};
use sql_types::PgType;
use sqlparser::ast::ObjectName;

use super::composite::{alter_attributes, rename_attribute};
use super::domain::alter_domain;
use super::enums::{add_label, rename_label};
use super::{check_name_is_free, type_named, undefined_type};
use crate::change::type_change::{Alteration, alterable_type, put_type};
use crate::context::Ddl;
use crate::objects::ownership::{is_role, new_owner};
use crate::objects::schema::new_schema;

pub(super) async fn alter_type(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    name: &ObjectName,
    is_domain: bool,
    change: &TypeChange,
) -> Result<(), SqlError> {
    let Some(named) = type_named(ddl, name).await? else { return Err(undefined_type(name)?) };
    if named.is_from_extension() {
        return Err(SqlError::unsupported("altering an extension's type"));
    }
    if let Some(ty) = ddl.catalog().type_by_id(named.oid())
        && !matches!(change, TypeChange::SetOwner(owner) if is_role(ddl, owner, ty.owner))
    {
        ddl.roles().require_ownership(ty.securable())?;
    }

    if ddl.catalog().is_region_type(named.oid()) && !matches!(change, TypeChange::SetOwner(_)) {
        return Err(crate::objects::region_type::protected("alter", code::WRONG_OBJECT_TYPE));
    }

    let mut ty = alterable_type(&ddl.catalog(), named)?;
    if is_domain && ty.domain().is_none() {
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("{named} is not a domain")));
    }

    match change {
        TypeChange::Rename(name) => {
            ty.name = normalize(name);
            ty.named_at_version = ddl.naming_version();
            check_name_is_free(&ddl.catalog(), &ty)?;
        }
        TypeChange::SetSchema(schema) => {
            let schema_id = new_schema(ddl, schema, ty.schema_id)?;
            if std::mem::replace(&mut ty.schema_id, schema_id) != schema_id {
                check_name_is_free(&ddl.catalog(), &ty)?;
            }
        }
        TypeChange::SetOwner(owner) if is_role(ddl, owner, ty.owner) => return Ok(()),
        TypeChange::SetOwner(owner) => {
            let new = new_owner(ddl, owner, ty.schema_id)?;
            ty.acl.change_owner(std::mem::replace(&mut ty.owner, new), new);
        }
        _ => return alter_definition(ddl, statement, named, change).await,
    }

    // Tables use neither the name nor the owner in their copies of the type, so they are not locked.
    put_type(ddl, ty).await
}

/// Applies a change that affects the type's values, and so the tables that use it.
async fn alter_definition(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    named: PgType,
    change: &TypeChange,
) -> Result<(), SqlError> {
    let mut alteration = Alteration::begin(ddl, named).await?;
    let ty = &mut alteration.ty;

    match change {
        TypeChange::AddValue { if_not_exists, label, is_before, neighbor } => {
            let id = ddl.node.manager.allocate_id().await?;
            match add_label(ty, id, label, *is_before, neighbor.as_deref()) {
                Err(error) if *if_not_exists && error.code == code::DUPLICATE_OBJECT => {
                    ddl.notice(format!("{}, skipping", error.message));
                }
                added => added?,
            }
        }
        TypeChange::RenameValue { old, new } => rename_label(ty, old, new)?,
        TypeChange::RenameAttribute { old, new, .. } => rename_attribute(ty, &normalize(old), normalize(new))?,
        TypeChange::Attributes(changes) => return alter_attributes(ddl, alteration, changes).await,
        of_domain => alter_domain(ddl, statement, &mut alteration, of_domain).await?,
    }

    alteration.finish(ddl).await
}
