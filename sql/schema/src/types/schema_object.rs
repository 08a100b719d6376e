//! CREATE, ALTER and DROP of collations, text search configurations and text search dictionaries.

mod collation;
mod text_search;

use kv_types::version::Feature;
use sql_bind::{name_parts, normalize};
use sql_catalog::{Catalog, Descriptor, SchemaObject};
use sql_context::ObjectClass;
use sql_error::{SqlError, code};
use sql_parser::{ObjectChange, ObjectOption, SchemaObjectStatement, Statement};
use sqlparser::ast::ObjectName;

use crate::context::{CommandTag, Ddl, done};
use crate::names::place;
use crate::objects::dependents::drop_descriptors;
use crate::objects::ownership::{new_owner, require_to_drop};
use crate::objects::schema::new_schema;

const SCHEMA_OBJECTS: Feature = Feature::catalog_v5("a user-defined collation or text search object");

pub(crate) async fn run(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    class: ObjectClass,
    about: &SchemaObjectStatement,
) -> Result<CommandTag, SqlError> {
    ddl.begin_ddl().await?;
    let verb = match about {
        SchemaObjectStatement::Create { if_not_exists, name, options } => {
            create(ddl, class, name, *if_not_exists, options).await?;
            "CREATE"
        }
        SchemaObjectStatement::Alter { name, change } => {
            alter(ddl, statement, class, name, change).await?;
            "ALTER"
        }
        SchemaObjectStatement::Drop { if_exists, names, cascade } => {
            let ids = find_to_drop(ddl, class, names, *if_exists)?;
            drop_descriptors(ddl, &ids, *cascade).await?;
            "DROP"
        }
    };
    done(format!("{verb} {}", class.name().to_uppercase()))
}

/// Finds a user-defined object, and requires its ownership.
pub(crate) async fn object_to_change(
    ddl: &mut Ddl<'_>,
    class: ObjectClass,
    name: &ObjectName,
) -> Result<SchemaObject, SqlError> {
    ddl.begin_ddl().await?;
    let object = find_owned(ddl, class, name)?;
    if !is_user_defined(&ddl.catalog(), &object) {
        return Err(SqlError::unsupported(format!("changing the built-in {} \"{}\"", class.name(), object.name)));
    }
    Ok(object)
}

/// REFRESH VERSION. Versions are recorded with each index, and only rebuilding it can change them.
pub(crate) fn report_outdated_indexes(ddl: &mut Ddl<'_>) {
    let context = ddl.context();
    let outdated = Vec::from_iter(
        context.tables().flat_map(|table| table.all_indexes()).filter(|index| index.has_outdated_keys()),
    );
    if outdated.is_empty() {
        ddl.notice("version has not changed");
    }
    for index in outdated {
        let message = format!("index \"{}\" was built with another collation version", index.name);
        ddl.warning(SqlError::new("01000", message).hint("Rebuild it with REINDEX."));
    }
}

async fn create(
    ddl: &mut Ddl<'_>,
    class: ObjectClass,
    name: &ObjectName,
    if_not_exists: bool,
    options: &[ObjectOption],
) -> Result<(), SqlError> {
    ddl.node.cluster.require(SCHEMA_OBJECTS)?;
    let context = ddl.context();
    let (schema_id, name) = place(&context.catalog, &context.session, name)?;
    match check_name_is_free(&context.catalog, schema_id, class, &name) {
        Err(error) if if_not_exists => {
            ddl.notice(format!("{}, skipping", error.message));
            return Ok(());
        }
        checked => checked?,
    }

    let definition = match class {
        ObjectClass::Collation => collation::define(&context, options)?,
        ObjectClass::Configuration => text_search::define_configuration(&context, options)?,
        ObjectClass::Dictionary => text_search::define_dictionary(options)?,
    };
    let id = ddl.node.manager.allocate_id().await?;
    let owner = context.session.user().id;
    let object = SchemaObject { id, schema_id, name, owner, definition, named_at_version: None, comment: None };
    ddl.put_descriptor(Descriptor::Object(object)).await
}

async fn alter(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    class: ObjectClass,
    name: &ObjectName,
    change: &ObjectChange,
) -> Result<(), SqlError> {
    if matches!(change, ObjectChange::RefreshVersion) {
        return find_owned(ddl, class, name).map(|_| report_outdated_indexes(ddl));
    }

    let found = ddl.catalog().find_object(&ddl.view(), class, &name_parts(name)?)?.clone();
    match change {
        ObjectChange::SetOwner(owner) if crate::objects::ownership::is_role(ddl, owner, found.owner) => return Ok(()),
        ObjectChange::SetSchema(schema) if crate::objects::schema::stays_in_schema(ddl, schema, found.schema_id) => {
            return Ok(());
        }
        _ => {}
    }

    let old = object_to_change(ddl, class, name).await?;
    let mut new = old.clone();
    match change {
        ObjectChange::Rename(name) => {
            crate::names::require_create(&ddl.context(), old.schema_id)?;
            new.name = normalize(name);
        }
        ObjectChange::SetOwner(owner) => new.owner = new_owner(ddl, owner, old.schema_id)?,
        ObjectChange::SetSchema(schema) => new.schema_id = new_schema(ddl, schema, old.schema_id)?,
        _ => text_search::alter(ddl, &mut new.definition, change)?,
    }
    if new.schema_id != old.schema_id || matches!(change, ObjectChange::Rename(_)) {
        check_name_is_free(&ddl.catalog(), new.schema_id, class, &new.name)?;
    }

    let is_redefined = new.definition != old.definition;
    ddl.put_descriptor(Descriptor::Object(new)).await?;
    if is_redefined { Box::pin(text_search::rebuild_indexes(ddl, statement, old.id)).await } else { Ok(()) }
}

fn find_to_drop(
    ddl: &mut Ddl<'_>,
    class: ObjectClass,
    names: &[ObjectName],
    if_exists: bool,
) -> Result<Vec<u32>, SqlError> {
    let context = ddl.context();
    let mut ids = Vec::new();
    for name in names {
        let object = match context.catalog.find_object(&context.session, class, &name_parts(name)?) {
            Err(error) if if_exists && matches!(error.code, code::UNDEFINED_OBJECT | code::INVALID_SCHEMA_NAME) => {
                ddl.notice(format!("{}, skipping", error.message));
                continue;
            }
            found => found?,
        };

        require_to_drop(ddl, object.securable(), object.schema_id)?;
        if !is_user_defined(&context.catalog, object) {
            let message = format!("cannot drop {} {} because it is built in", class.name(), object.name);
            return Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message));
        }
        ids.push(object.id);
    }
    Ok(ids)
}

fn find_owned(ddl: &Ddl<'_>, class: ObjectClass, name: &ObjectName) -> Result<SchemaObject, SqlError> {
    let object = ddl.catalog().find_object(&ddl.view(), class, &name_parts(name)?)?.clone();
    ddl.roles().require_ownership(object.securable()).map(|()| object)
}

fn is_user_defined(catalog: &Catalog, object: &SchemaObject) -> bool {
    matches!(catalog.descriptor(object.id), Some(Descriptor::Object(_)))
}

fn check_name_is_free(catalog: &Catalog, schema_id: u32, class: ObjectClass, name: &str) -> Result<(), SqlError> {
    match catalog.object_in(schema_id, class, name) {
        Some(_) => Err(SqlError::new(code::DUPLICATE_OBJECT, format!("{} \"{name}\" already exists", class.name()))),
        None => Ok(()),
    }
}
