//! DROP of tables, views, indexes, sequences and schemas: finds the targets and checks privileges.

use sql_bind::name_parts;
use sql_catalog::RelationRef;
use sql_catalog::dependency::{ObjectAddress, Part};
use sql_error::{SqlError, code};
use sql_parser::ddl::DropObjects;
use sqlparser::ast::{ObjectName, ObjectType};

use crate::context::{CommandTag, Ddl, done};
use crate::names::resolve;
use crate::objects::dependents::drop_objects;

pub(crate) async fn drop_named(ddl: &mut Ddl<'_>, statement: &DropObjects) -> Result<CommandTag, SqlError> {
    let DropObjects { object_type, if_exists, names, cascade, .. } = statement;
    ddl.host.begin().await?;

    let mut targets = Vec::new();
    for name in names {
        let found = match object_type {
            ObjectType::Schema => schema_to_drop(ddl, name).await?,
            ObjectType::Table
            | ObjectType::View
            | ObjectType::MaterializedView
            | ObjectType::Index
            | ObjectType::Sequence => relation_to_drop(ddl, name, *object_type).await?,
            other => return Err(SqlError::unsupported(format!("DROP {other}"))),
        };
        match found {
            Some(target) => targets.push(target),
            None if *if_exists => ddl.notice(format!("{}, skipping", missing(name, *object_type).message)),
            None => return Err(missing(name, *object_type)),
        }
    }

    drop_objects(ddl, &targets, *cascade).await?;
    done(format!("DROP {object_type}"))
}

/// Finds a relation that the current role may drop.
async fn relation_to_drop(
    ddl: &mut Ddl<'_>,
    name: &ObjectName,
    kind: ObjectType,
) -> Result<Option<ObjectAddress>, SqlError> {
    let undefined = || missing(name, ObjectType::Table);
    let found = match ddl.find_to_change(|catalog, view| resolve(catalog, view, name)?.0.ok_or_else(undefined)).await {
        Err(error) if matches!(error.code, code::UNDEFINED_TABLE | code::INVALID_SCHEMA_NAME) => return Ok(None),
        found => found?,
    };

    let word = kind.to_string().to_lowercase();
    let target = match found {
        RelationRef::Table(id) if ddl.table_by_id(id).is_some_and(|table| table.kind().name() == word) => {
            ObjectAddress::whole(id)
        }
        RelationRef::Sequence(id) if kind == ObjectType::Sequence => ObjectAddress::whole(id),
        RelationRef::Index { table, index } if kind == ObjectType::Index => {
            ObjectAddress::new(table, Part::Index(index))
        }
        _ => {
            let article = if kind == ObjectType::Index { "an" } else { "a" };
            return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{name}\" is not {article} {word}")));
        }
    };

    require_right_to_drop(ddl, target).map(|()| Some(target))
}

/// Requires ownership of the object's descriptor or of its schema.
pub(crate) fn require_right_to_drop(ddl: &Ddl<'_>, target: ObjectAddress) -> Result<(), SqlError> {
    let (catalog, roles) = (ddl.catalog(), ddl.roles());
    let Some(object) = catalog.header(target.descriptor) else { return Ok(()) };
    match object.schema_id().and_then(|id| catalog.schema_by_id(id)) {
        Some(schema) if roles.has(schema.owner) => Ok(()),
        _ => roles.require_owner(object),
    }
}

async fn schema_to_drop(ddl: &mut Ddl<'_>, name: &ObjectName) -> Result<Option<ObjectAddress>, SqlError> {
    ddl.begin_ddl().await?;
    let name = name_parts(name)?.pop().unwrap_or_default();
    let catalog = ddl.catalog();

    let Some(schema) = catalog.schema(ddl.activity.database_id, &name) else { return Ok(None) };
    ddl.roles().require_ownership(schema.securable()).map(|()| Some(ObjectAddress::whole(schema.id)))
}

fn missing(name: &ObjectName, kind: ObjectType) -> SqlError {
    let code = match kind {
        ObjectType::Schema => code::INVALID_SCHEMA_NAME,
        ObjectType::Index => code::UNDEFINED_OBJECT,
        _ => code::UNDEFINED_TABLE,
    };
    SqlError::new(code, format!("{} \"{name}\" does not exist", kind.to_string().to_lowercase()))
}
