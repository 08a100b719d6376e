//! CREATE and ALTER of collations, text search configurations and text search dictionaries.

mod collation;
mod text_search;

use kv_types::version::Feature;
use sql_bind::name_parts;
use sql_catalog::{Catalog, CatalogObject, Descriptor, SchemaObject};
use sql_context::ObjectClass;
use sql_error::{SqlError, code};
use sql_parser::{ObjectChange, ObjectOption, SchemaObjectStatement, Statement};
use sqlparser::ast::ObjectName;

use crate::context::{CommandTag, Ddl, done};
use crate::names::place;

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
    };
    done(format!("{verb} {}", class.name().to_uppercase()))
}

/// The OID of a user-defined object.
pub(crate) fn object_named(
    ddl: &Ddl<'_>,
    class: ObjectClass,
    name: &ObjectName,
    is_dropped: bool,
) -> Result<u32, SqlError> {
    let catalog = ddl.catalog();
    let object = catalog.find_object(&ddl.view(), class, &name_parts(name)?)?;
    if is_user_defined(&catalog, object) {
        return Ok(object.id);
    }

    ddl.roles().require_owner(object.header())?;
    Err(match is_dropped {
        true => {
            let message = format!("cannot drop {} {} because it is built in", class.name(), object.name);
            SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message)
        }
        false => SqlError::unsupported(format!("changing the built-in {}", object.header())),
    })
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

    object_named(ddl, class, name, false)?;
    let old = find_owned(ddl, class, name)?;
    let mut new = old.clone();
    text_search::alter(ddl, &mut new.definition, change)?;

    let is_redefined = new.definition != old.definition;
    ddl.put_descriptor(Descriptor::Object(new)).await?;
    if is_redefined { Box::pin(text_search::rebuild_indexes(ddl, statement, old.id)).await } else { Ok(()) }
}

fn find_owned(ddl: &Ddl<'_>, class: ObjectClass, name: &ObjectName) -> Result<SchemaObject, SqlError> {
    let object = ddl.catalog().find_object(&ddl.view(), class, &name_parts(name)?)?.clone();
    ddl.roles().require_owner(object.header()).map(|()| object)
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
