//! CREATE and ALTER EXTENSION. An extension loads no code: it makes built-in types and functions visible in a schema.

use std::collections::BTreeSet;

use kv_types::version::Feature;
use sql_bind::normalize;
use sql_catalog::{Catalog, CatalogObject, Descriptor, Extension, ExtensionDescriptor, Privileges, SchemaDescriptor};
use sql_context::names::quote_identifier;
use sql_error::{SqlError, code};
use sql_extensions::pg_cron;
use sqlparser::ast::Ident;

use crate::context::{CommandTag, Ddl, done};
use crate::names::target_schema;
use crate::objects::ownership::require_on_database;

const NEW_EXTENSIONS: Feature = Feature::catalog_v5("this extension");
/// Stored text names an extension's functions by their schema.
const MOVED_EXTENSIONS: Feature = Feature::catalog_v5("ALTER EXTENSION SET SCHEMA");

/// Returns the extension unless it existed. The caller runs its script.
pub(crate) async fn create_extension(
    ddl: &mut Ddl<'_>,
    name: String,
    if_not_exists: bool,
    schema: Option<&Ident>,
    version: Option<&str>,
    cascade: bool,
) -> Result<Option<ExtensionDescriptor>, SqlError> {
    ddl.begin_ddl().await?;
    let (catalog, view) = (ddl.catalog(), ddl.view());
    if name == Extension::PLPGSQL.0.name || catalog.extension(view.database_id, &name).is_some() {
        let message = format!("extension \"{name}\" already exists");
        if !if_not_exists {
            return Err(SqlError::new(code::DUPLICATE_OBJECT, message));
        }
        ddl.notice(format!("{message}, skipping"));
        return Ok(None);
    }
    let extension = available(&name, version)?;
    require_on_database(ddl, Privileges::CREATE)?;
    if !extension.is_trusted() {
        ddl.roles().require_superuser(&format!("create extension \"{name}\""))?;
    }
    if name == Extension::PG_STAT_STATEMENTS {
        ddl.node.cluster.require(Feature::STATEMENT_STATISTICS)?;
    } else if name == Extension::PG_CRON {
        ddl.node.cluster.require(Feature::v6("the extension pg_cron"))?;
    } else if name == "lo" {
        ddl.node.cluster.require(Feature::v6("the extension lo"))?;
    } else if extension.needs_version_5 {
        ddl.node.cluster.require(NEW_EXTENSIONS)?;
    }
    let fixed_schema = if name == Extension::PG_CRON { Some(prepare_cron_schema(ddl, schema).await?) } else { None };
    let (catalog, schema) = (ddl.catalog(), fixed_schema.as_ref().or(schema));
    if schema.is_some_and(|schema| normalize(schema) == "pg_catalog") {
        return Err(SqlError::unsupported("an extension in pg_catalog"));
    }
    // CREATE on the database suffices.
    let (target, name) = target_schema(
        &catalog,
        &view,
        &Vec::from_iter(schema.cloned().into_iter().chain([Ident::with_quote('"', name)])).into(),
    )?;
    let schema_id = target.id;
    check_names_are_free(&catalog, extension, schema_id)?;

    let mut required = Vec::new();
    for &name in extension.requires {
        if let Some(installed) = catalog.extension(view.database_id, name) {
            required.push(installed.id);
        } else if cascade {
            ddl.notice(format!("installing required extension \"{name}\""));
            let installed = Box::pin(create_extension(ddl, name.to_owned(), false, schema, None, true)).await?;
            required.extend(installed.map(|installed| installed.id));
        } else {
            return Err(SqlError::new(
                code::UNDEFINED_OBJECT,
                format!("required extension \"{name}\" is not installed"),
            )
            .hint("Add CASCADE to install it too."));
        }
    }

    let (id, comment) = (ddl.node.manager.allocate_id().await?, Some(extension.comment.to_owned()));
    let extension = ExtensionDescriptor {
        id,
        schema_id,
        required,
        members: Vec::new(),
        name,
        owner: view.user().id,
        immutable_functions: Vec::new(),
        named_at_version: None,
        comment,
    };
    ddl.put_descriptor(Descriptor::Extension(extension.clone())).await.and(Ok(Some(extension)))
}

/// Creates the schema of pg_cron, whose jobs all belong to one database. PostgreSQL's dumps name `pg_catalog` for it.
async fn prepare_cron_schema(ddl: &mut Ddl<'_>, given: Option<&Ident>) -> Result<Ident, SqlError> {
    let (catalog, view) = (ddl.catalog(), ddl.view());
    let is_superuser = |role: u32| catalog.role(role).is_some_and(|role| role.is_superuser);
    let refusal = |message: String| SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
    if given.is_some_and(|given| !["pg_catalog", pg_cron::SCHEMA].contains(&normalize(given).as_str())) {
        return Err(SqlError::unsupported("pg_cron in another schema than \"cron\""));
    }

    let installed = catalog.extensions().find(|other| other.name == Extension::PG_CRON && is_superuser(other.owner));
    if let Some(database) = installed.and_then(|other| catalog.database_by_id(catalog.database_of(other.id)?)) {
        return Err(refusal(format!("pg_cron is already installed in database \"{}\"", database.name))
            .hint("Schedule jobs for other databases with cron.schedule_in_database."));
    }

    match catalog.schema(view.database_id, pg_cron::SCHEMA) {
        Some(schema) if is_superuser(schema.owner) => {}
        Some(_) => return Err(refusal("the schema \"cron\" must be owned by a superuser".to_owned())),
        None => {
            let id = ddl.node.manager.allocate_id().await?;
            let schema = SchemaDescriptor::new(id, view.database_id, pg_cron::SCHEMA, view.user().id);
            ddl.put_descriptor(Descriptor::Schema(schema)).await?;
        }
    }
    Ok(Ident::new(pg_cron::SCHEMA))
}

/// The schemas of an extension and of those that it requires.
pub(crate) fn script_search_path(catalog: &Catalog, extension: &ExtensionDescriptor) -> String {
    let required = catalog.extensions().filter(|other| extension.required.contains(&other.id));
    let schemas = [extension.schema_id].into_iter().chain(required.map(|other| other.schema_id));
    Vec::from_iter(schemas.filter_map(|id| Some(quote_identifier(&catalog.schema_by_id(id)?.name)))).join(", ")
}

/// The objects that the transaction has created in a schema.
pub(crate) fn uncommitted_objects(ddl: &mut Ddl<'_>, schema_id: u32) -> BTreeSet<u32> {
    let committed = BTreeSet::from_iter(ddl.host.locker().0.pin.committed().contents_of(schema_id));
    ddl.catalog().contents_of(schema_id).filter(|id| !committed.contains(id)).collect()
}

/// Checks an extension that has its new schema.
pub(crate) fn check_move(ddl: &Ddl<'_>, moved: &ExtensionDescriptor) -> Result<(), SqlError> {
    ddl.node.cluster.require(MOVED_EXTENSIONS)?;
    ddl.strict_roles().require_superuser("move the objects of an extension")?;
    if !moved.members.is_empty() {
        return Err(SqlError::unsupported(format!("moving the extension \"{}\"", moved.name)));
    }
    check_names_are_free(&ddl.catalog(), available(&moved.name, None)?, moved.schema_id)
}

/// Each extension has one version, so an installed one is always up to date.
pub(crate) async fn update_extension(
    ddl: &mut Ddl<'_>,
    name: &Ident,
    version: Option<&str>,
) -> Result<CommandTag, SqlError> {
    ddl.begin_ddl().await?;
    let installed = extension_named(ddl, &normalize(name))?;
    ddl.roles().require_owner(installed.header())?;

    let Extension { name, version, .. } = available(&installed.name, version)?;
    ddl.notice(format!("version \"{version}\" of extension \"{name}\" is already installed"));
    done("ALTER EXTENSION")
}

fn available(name: &str, version: Option<&str>) -> Result<&'static Extension, SqlError> {
    let Some(extension) = Extension::named(name) else {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("extension \"{name}\" is not available"))
            .hint("The view pg_available_extensions lists those that are built in."));
    };
    match version.filter(|version| *version != extension.version) {
        Some(version) => Err(SqlError::unsupported(format!("version {version} of the extension \"{name}\""))),
        None => Ok(extension),
    }
}

fn check_names_are_free(catalog: &Catalog, extension: &Extension, schema_id: u32) -> Result<(), SqlError> {
    for routine in catalog.routines().filter(|routine| routine.schema_id == schema_id) {
        if extension.reserves(&routine.name, &Vec::from_iter(routine.inputs().map(|input| input.ty.pg_type()))) {
            let message = format!("function \"{}\" already exists with same argument types", routine.name);
            return Err(SqlError::new(code::DUPLICATE_FUNCTION, message));
        }
    }

    match extension.reserved_types().find_map(|ty| catalog.type_in(schema_id, ty.typname())) {
        Some(taken) => Err(SqlError::new(code::DUPLICATE_OBJECT, format!("type \"{}\" already exists", taken.name))),
        None => Ok(()),
    }
}

/// An extension of the current database.
pub(crate) fn extension_named(ddl: &Ddl<'_>, name: &str) -> Result<ExtensionDescriptor, SqlError> {
    match ddl.catalog().extension(ddl.activity.database_id, name) {
        Some(extension) => Ok(ExtensionDescriptor::clone(extension)),
        None if name == Extension::PLPGSQL.0.name => Err(SqlError::unsupported("changing the extension plpgsql")),
        None => Err(SqlError::new(code::UNDEFINED_OBJECT, format!("extension \"{name}\" does not exist"))),
    }
}
