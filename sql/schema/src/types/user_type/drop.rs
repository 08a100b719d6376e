//! DROP TYPE and DROP DOMAIN.

use sql_bind::name_parts;
use sql_catalog::Extension;
use sql_catalog::dependency::ObjectAddress;
use sql_error::{SqlError, code};
use sql_types::from_sql_name;
use sqlparser::ast::ObjectName;

use super::{type_named, undefined_type};
use crate::context::Ddl;
use crate::objects::dependents::drop_objects;
use crate::objects::drop::require_right_to_drop;

pub(crate) async fn drop_types_named(
    ddl: &mut Ddl<'_>,
    names: &[ObjectName],
    is_domain: bool,
    if_exists: bool,
    cascade: bool,
) -> Result<(), SqlError> {
    let mut targets = Vec::new();
    for name in names {
        match type_to_drop(ddl, name, is_domain).await {
            Err(error) if if_exists && matches!(error.code, code::UNDEFINED_OBJECT | code::INVALID_SCHEMA_NAME) => {
                ddl.notice(format!("{}, skipping", error.message));
            }
            target => targets.push(target?),
        }
    }

    drop_objects(ddl, &targets, cascade).await
}

async fn type_to_drop(ddl: &mut Ddl<'_>, name: &ObjectName, is_domain: bool) -> Result<ObjectAddress, SqlError> {
    let found = type_named(ddl, name).await?;
    let catalog = ddl.catalog();
    let written = name_parts(name)?.join(".");

    let target = match found.or_else(|| from_sql_name(&written)) {
        Some(ty) if is_domain && catalog.domains_of(ty).next().is_none() => {
            return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{written}\" is not a domain")));
        }
        Some(ty) if let Some(Extension { name, .. }) = Extension::of_type(ty) => {
            let message = format!("cannot drop type {ty} because extension {name} requires it");
            return Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message)
                .hint(format!("You can drop extension {name} instead.")));
        }
        Some(ty) => ObjectAddress::of_type(ty).ok_or_else(|| {
            let message = format!("cannot drop type {ty} because it is required by the database system");
            SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message)
        })?,
        None => return Err(undefined_type(name)?),
    };

    require_right_to_drop(ddl, target).map(|()| target)
}
