//! Finds the type that ALTER, COMMENT ON or DROP names, and refuses the types that have no descriptor of their own.

use sql_bind::name_parts;
use sql_catalog::Extension;
use sql_catalog::dependency::ObjectAddress;
use sql_error::{SqlError, code};
use sql_types::{PgType, from_sql_name};
use sqlparser::ast::{ObjectName, Owner};

use super::{type_named, undefined_type};
use crate::change::type_change::alterable_type;
use crate::context::Ddl;
use crate::objects::ownership::is_role;

/// Requires ownership, unless `new_owner` is the present one.
pub(crate) async fn type_to_alter(
    ddl: &mut Ddl<'_>,
    name: &ObjectName,
    is_domain: bool,
    new_owner: Option<&Owner>,
) -> Result<PgType, SqlError> {
    let Some(named) = type_named(ddl, name).await? else { return Err(undefined_type(name)?) };
    if named.is_from_extension() {
        return Err(SqlError::unsupported("altering an extension's type"));
    }

    let catalog = ddl.catalog();
    if let Some(ty) = catalog.type_by_id(named.oid())
        && !new_owner.is_some_and(|owner| is_role(ddl, owner, ty.owner))
    {
        ddl.roles().require_ownership(ty.securable())?;
    }
    if catalog.is_region_type(named.oid()) && new_owner.is_none() {
        return Err(crate::objects::region_type::protected("alter", code::WRONG_OBJECT_TYPE));
    }
    if alterable_type(&catalog, named)?.domain().is_none() && is_domain {
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("{named} is not a domain")));
    }
    Ok(named)
}

pub(crate) async fn type_to_comment_on(ddl: &mut Ddl<'_>, name: &ObjectName, is_domain: bool) -> Result<u32, SqlError> {
    let Some(named) = type_named(ddl, name).await? else { return Err(undefined_type(name)?) };
    match ddl.catalog().type_by_id(named.oid()) {
        Some(ty) if is_domain && ty.domain().is_none() => {
            Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{}\" is not a domain", ty.name)))
        }
        Some(_) if named.relation().is_some() => Err(SqlError::unsupported("a comment on the row type of a relation")),
        Some(ty) => Ok(ty.id),
        None if named.is_from_extension() => Err(SqlError::unsupported("a comment on an extension's type")),
        None => Err(SqlError::unsupported("a comment on an array type")),
    }
}

pub(crate) async fn type_to_drop(
    ddl: &mut Ddl<'_>,
    name: &ObjectName,
    is_domain: bool,
) -> Result<ObjectAddress, SqlError> {
    let found = type_named(ddl, name).await?;
    let written = name_parts(name)?.join(".");

    match found.or_else(|| from_sql_name(&written)) {
        Some(ty) if is_domain && ddl.catalog().domains_of(ty).next().is_none() => {
            Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{written}\" is not a domain")))
        }
        Some(ty) if let Some(Extension { name, .. }) = Extension::of_type(ty) => {
            let message = format!("cannot drop type {ty} because extension {name} requires it");
            Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message)
                .hint(format!("You can drop extension {name} instead.")))
        }
        Some(ty) => ObjectAddress::of_type(ty).ok_or_else(|| {
            let message = format!("cannot drop type {ty} because it is required by the database system");
            SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message)
        }),
        None => Err(undefined_type(name)?),
    }
}
