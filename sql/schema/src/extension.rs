//! CREATE and DROP EXTENSION. An extension loads no code: it makes built-in functions visible in a schema.

use sql_bind::normalize;
use sql_catalog::{Descriptor, Extension, ExtensionDescriptor, PLPGSQL, Privileges};
use sql_error::{SqlError, code};
use sqlparser::ast::Ident;

use crate::context::{CommandTag, Ddl, done};
use crate::dependents::drop_descriptors;
use crate::names::place;
use crate::ownership::require_on_database;

pub(crate) async fn create_extension(
    ddl: &mut Ddl<'_>,
    name: String,
    if_not_exists: bool,
    schema: Option<&Ident>,
    version: Option<&str>,
) -> Result<CommandTag, SqlError> {
    ddl.begin_ddl().await?;
    let (catalog, view) = (ddl.catalog(), ddl.view());
    if name == PLPGSQL.0.name || catalog.extension(view.database_id, &name).is_some() {
        let message = format!("extension \"{name}\" already exists");
        if !if_not_exists {
            return Err(SqlError::new(code::DUPLICATE_OBJECT, message));
        }
        ddl.notice(format!("{message}, skipping"));
        return done("CREATE EXTENSION");
    }
    let Some(extension) = Extension::named(&name) else {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("extension \"{name}\" is not available"))
            .hint("The view pg_available_extensions lists those that are built in."));
    };
    if let Some(version) = version.filter(|version| *version != extension.version) {
        return Err(SqlError::unsupported(format!("version {version} of the extension \"{name}\"")));
    }
    require_on_database(ddl, Privileges::CREATE)?;
    if !extension.is_trusted() {
        ddl.roles().require_superuser(&format!("create extension \"{name}\""))?;
    }
    if name == sql_catalog::PG_STAT_STATEMENTS {
        ddl.node.cluster.require(kv_types::version::Feature::STATEMENT_STATISTICS)?;
    }
    if schema.is_some_and(|schema| normalize(schema) == "pg_catalog") {
        return Err(SqlError::unsupported("an extension in pg_catalog"));
    }
    let (schema_id, name) = place(
        &catalog,
        &view,
        &Vec::from_iter(schema.cloned().into_iter().chain([Ident::with_quote('"', name)])).into(),
    )?;
    let (id, comment) = (ddl.node.manager.allocate_id().await?, Some(extension.comment.to_owned()));
    let extension = ExtensionDescriptor { id, schema_id, name, owner: view.user().id, comment };
    ddl.put_descriptor(Descriptor::Extension(extension)).await.and(done("CREATE EXTENSION"))
}

/// Finds an extension, and requires its ownership.
pub(crate) async fn extension_to_change(ddl: &mut Ddl<'_>, name: &Ident) -> Result<ExtensionDescriptor, SqlError> {
    ddl.begin_ddl().await?;
    let (catalog, view) = (ddl.catalog(), ddl.view());
    let name = normalize(name);
    match catalog.extension(view.database_id, &name) {
        Some(extension) => {
            ddl.roles().require_ownership(extension.securable()).map(|()| ExtensionDescriptor::clone(extension))
        }
        None if name == PLPGSQL.0.name => Err(SqlError::unsupported("changing the extension plpgsql")),
        None => Err(SqlError::new(code::UNDEFINED_OBJECT, format!("extension \"{name}\" does not exist"))),
    }
}

pub(crate) async fn drop_extensions(
    ddl: &mut Ddl<'_>,
    names: &[Ident],
    if_exists: bool,
    cascade: bool,
) -> Result<CommandTag, SqlError> {
    let mut ids = Vec::new();
    for name in names {
        match extension_to_change(ddl, name).await {
            Err(error) if if_exists && error.code == code::UNDEFINED_OBJECT => {
                ddl.notice(format!("{}, skipping", error.message))
            }
            found => ids.push(found?.id),
        }
    }
    drop_descriptors(ddl, &ids, cascade).await.and(done("DROP EXTENSION"))
}
