//! CREATE and ALTER of schemas and databases.

use kv_types::version::Feature;
use sql_bind::{name_parts, normalize};
use sql_catalog::{CatalogPart, DatabaseDescriptor, Descriptor, Privileges, SchemaDescriptor};
use sql_error::{SqlError, code};
use sql_parser::{AccessStatement, ObjectStatement, RoutineStatement, StatementKind, TableStatement};
use sqlparser::ast;

use crate::context::{CommandTag, Ddl, done};
use crate::drop::wait_until_unused;
use crate::ownership::{own_role, put_with_owner, require_on_database};
use crate::role::has_attribute;
use crate::setting_value::{parse_connection_limit, setting_text};

/// Answers the schema, unless it was there before. Without a name it has that of its owner.
pub(crate) async fn create_schema(
    ddl: &mut Ddl<'_>,
    name: Option<&ast::Ident>,
    owner: Option<&ast::Owner>,
    if_not_exists: bool,
) -> Result<Option<SchemaDescriptor>, SqlError> {
    ddl.begin_ddl().await?;
    let (catalog, view) = (ddl.catalog(), ddl.view());
    let owner = owner.map_or(Ok(view.user().id), |owner| own_role(ddl, owner))?;
    let name = name.map_or_else(|| catalog.role_name(owner), normalize);
    require_on_database(ddl, Privileges::CREATE)?;
    match check_schema_name(ddl, &name) {
        Err(error) if if_not_exists && error.code == code::DUPLICATE_SCHEMA => {
            ddl.notice(format!("{}, skipping", error.message));
            return Ok(None);
        }
        checked => checked?,
    }
    let id = ddl.node.manager.allocate_id().await?;
    let schema = SchemaDescriptor::new(id, view.database_id, &name, owner);
    ddl.put_descriptor(Descriptor::Schema(schema.clone())).await.map(|_| Some(schema))
}

/// Refuses a name that a schema cannot get.
pub(crate) fn check_schema_name(ddl: &Ddl<'_>, name: &str) -> Result<(), SqlError> {
    if name.starts_with("pg_") || name == "information_schema" {
        return Err(SqlError::new(code::RESERVED_NAME, format!("unacceptable schema name \"{name}\""))
            .detail("The prefix \"pg_\" is reserved for system schemas."));
    }
    match ddl.catalog().schema(ddl.activity.database_id, name) {
        Some(_) => Err(SqlError::new(code::DUPLICATE_SCHEMA, format!("schema \"{name}\" already exists"))),
        None => Ok(()),
    }
}

/// A copy of the schema of a name.
pub(crate) fn schema_named(ddl: &Ddl<'_>, name: &str) -> Result<SchemaDescriptor, SqlError> {
    match ddl.catalog().schema(ddl.activity.database_id, name) {
        Some(schema) => Ok(SchemaDescriptor::clone(schema)),
        None if matches!(name, "pg_catalog" | "information_schema") => {
            Err(SqlError::unsupported("changing a system schema"))
        }
        None => Err(SqlError::new(code::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist"))),
    }
}

/// The same for its owner to change it.
pub(crate) async fn schema_to_change(ddl: &mut Ddl<'_>, name: &ast::Ident) -> Result<SchemaDescriptor, SqlError> {
    ddl.begin_ddl().await?;
    let schema = schema_named(ddl, &normalize(name))?;
    ddl.roles().require_ownership(schema.securable()).map(|()| schema)
}

pub(crate) async fn set_schema_owner(
    ddl: &mut Ddl<'_>,
    name: &ast::Ident,
    owner: &ast::Owner,
) -> Result<CommandTag, SqlError> {
    let (schema, owner) = (schema_to_change(ddl, name).await?, own_role(ddl, owner)?);
    require_on_database(ddl, Privileges::CREATE)?;
    put_with_owner(ddl, Descriptor::Schema(schema), owner).await.and(done("ALTER SCHEMA"))
}

/// A copy of the database of a name.
pub(crate) fn database_named(ddl: &Ddl<'_>, name: &str) -> Result<DatabaseDescriptor, SqlError> {
    let missing = || SqlError::new(code::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist"));
    ddl.catalog().database(name).map(|found| DatabaseDescriptor::clone(found)).ok_or_else(missing)
}

/// The same of the session's.
pub(crate) fn own_database(ddl: &Ddl<'_>) -> Result<DatabaseDescriptor, SqlError> {
    let dropped = || SqlError::new(code::INVALID_CATALOG_NAME, "the database of this session was dropped");
    ddl.catalog()
        .database_by_id(ddl.activity.database_id)
        .map(|found| DatabaseDescriptor::clone(found))
        .ok_or_else(dropped)
}

/// The database of a name, for its owner to change it.
pub(crate) async fn database_to_change(ddl: &mut Ddl<'_>, name: &ast::Ident) -> Result<DatabaseDescriptor, SqlError> {
    ddl.begin_ddl_of(CatalogPart::Databases).await?;
    let database = database_named(ddl, &normalize(name))?;
    ddl.roles().require_ownership(database.securable())?;
    // Its zone and its default privileges are changed by whoever has entered the database itself.
    ddl.begin_ddl_of(CatalogPart::Database(database.id)).await?;
    database_named(ddl, &database.name)
}

pub(crate) async fn set_database_owner(
    ddl: &mut Ddl<'_>,
    name: &ast::Ident,
    owner: &ast::Owner,
) -> Result<CommandTag, SqlError> {
    let (database, owner) = (database_to_change(ddl, name).await?, own_role(ddl, owner)?);
    if !has_attribute(ddl, |role| role.creates_databases) {
        return Err(SqlError::denied("permission denied to change owner of database"));
    }
    put_with_owner(ddl, Descriptor::Database(database), owner).await.and(done("ALTER DATABASE"))
}

pub(crate) async fn rename_database(ddl: &mut Ddl<'_>, old: &ast::Ident, name: String) -> Result<CommandTag, SqlError> {
    let database = database_to_change(ddl, old).await?;
    if !has_attribute(ddl, |role| role.creates_databases) {
        return Err(SqlError::denied("permission denied to rename database"));
    }
    if ddl.catalog().database(&name).is_some() {
        return Err(SqlError::new(code::DUPLICATE_DATABASE, format!("database \"{name}\" already exists")));
    }
    if database.id == ddl.activity.database_id {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "current database cannot be renamed"));
    }
    wait_until_unused(ddl, &database, false).await?;
    ddl.put_descriptor(Descriptor::Database(DatabaseDescriptor { name, ..database })).await.and(done("ALTER DATABASE"))
}

pub(crate) async fn limit_database_connections(
    ddl: &mut Ddl<'_>,
    name: &ast::Ident,
    limit: &str,
) -> Result<CommandTag, SqlError> {
    let connection_limit = database_connection_limit(ddl, limit)?;
    let database = database_to_change(ddl, name).await?;
    ddl.put_descriptor(Descriptor::Database(DatabaseDescriptor { connection_limit, ..database })).await?;
    done("ALTER DATABASE")
}

/// Parses a database's limit, and checks that every node can enforce it.
fn database_connection_limit(ddl: &Ddl<'_>, text: &str) -> Result<Option<u32>, SqlError> {
    let limit = parse_connection_limit(text)?;
    if limit.is_some() {
        ddl.node.cluster.require(Feature::DATABASE_CONNECTION_LIMIT)?;
    }
    Ok(limit)
}

pub(crate) async fn create_database(
    ddl: &mut Ddl<'_>,
    name: String,
    if_not_exists: bool,
    options: &[(ast::Ident, ast::Expr)],
) -> Result<CommandTag, SqlError> {
    if !has_attribute(ddl, |role| role.creates_databases) {
        return Err(SqlError::denied("permission denied to create database"));
    }
    let mut owner = ddl.view().user().id;
    let mut connection_limit = None;
    for (option, value) in options {
        match (&*normalize(option), setting_text(value, "")) {
            ("owner", role) => owner = own_role(ddl, &ast::Owner::Ident(ast::Ident::with_quote('"', role)))?,
            ("connection limit", limit) => connection_limit = database_connection_limit(ddl, &limit)?,
            (option, value) => check_database_option(option, &value)?,
        }
    }
    ddl.begin_ddl_of(CatalogPart::Databases).await?;
    if ddl.context().catalog.database(&name).is_some() {
        if if_not_exists {
            ddl.notice(format!("database \"{name}\" already exists, skipping"));
            return done("CREATE DATABASE");
        }
        return Err(SqlError::new(code::DUPLICATE_DATABASE, format!("database \"{name}\" already exists")));
    }
    let id = ddl.node.manager.allocate_id().await?;
    let public = ddl.node.manager.allocate_id().await?;
    ddl.begin_ddl_of(CatalogPart::Database(id)).await?;
    let database = DatabaseDescriptor {
        locale: crate::collation::database_locale(options),
        connection_limit,
        ..DatabaseDescriptor::new(id, &name, owner)
    };
    let schema = database.public_schema(public);
    ddl.put_descriptor(Descriptor::Database(database)).await?;
    ddl.put_descriptor(Descriptor::Schema(schema)).await?;
    done("CREATE DATABASE")
}

/// When a statement within CREATE SCHEMA is executed: after those that make what it may need.
///
/// # Errors
/// 42601 for one that cannot stand there, 42P15 if it names another schema, 42P16 for what is temporary.
pub(crate) fn turn_of(element: &StatementKind, schema: &str) -> Result<u8, SqlError> {
    let misplaced =
        || SqlError::syntax("CREATE SCHEMA takes only sequences, tables, views, indexes, triggers and GRANT");
    let (turn, name, is_temporary) = match element {
        StatementKind::Table(about) => match &**about {
            TableStatement::CreateSequence(sequence) => (0, &sequence.name, sequence.temporary),
            TableStatement::Create { new, .. } => (1, &new.name, new.is_temporary),
            TableStatement::CreateView { new, .. } => (2, &new.name, new.is_temporary),
            TableStatement::CreateIndex(index) => (3, &index.table_name, false),
            _ => return Err(misplaced()),
        },
        StatementKind::Object(about) => match &**about {
            ObjectStatement::Routine(RoutineStatement::CreateTrigger(new)) => (4, &new.table, false),
            ObjectStatement::Access(AccessStatement::Privileges { .. }) => return Ok(5),
            _ => return Err(misplaced()),
        },
        _ => return Err(misplaced()),
    };
    match &name_parts(name)?[..] {
        [.., other, _] if other != schema => {
            let message =
                format!("CREATE specifies a schema ({other}) different from the one being created ({schema})");
            Err(SqlError::new("42P15", message))
        }
        _ if is_temporary => Err(SqlError::new(
            code::INVALID_TABLE_DEFINITION,
            "cannot create temporary relation in non-temporary schema",
        )),
        _ => Ok(turn),
    }
}

/// Refuses an option of CREATE DATABASE unless it says what all databases are.
fn check_database_option(option: &str, value: &str) -> Result<(), SqlError> {
    let taken: &[&str] = match option {
        "template" => &["template0", "template1"],
        "encoding" => &["utf8", "utf-8", "unicode", "6"],
        "locale" | "lc_collate" | "lc_ctype" => &["c", "posix", "c.utf-8", "c.utf8"],
        "locale_provider" => &["libc"],
        "tablespace" => &["pg_default"],
        "allow_connections" => &["true", "on"],
        "is_template" => &["false", "off"],
        "strategy" => &["wal_log", "file_copy"],
        "icu_locale" | "collation_version" | "oid" => &[],
        _ => return Err(SqlError::syntax(format!("option \"{option}\" not recognized"))),
    };
    match taken.iter().any(|known| known.eq_ignore_ascii_case(value)) {
        true => Ok(()),
        false => Err(SqlError::unsupported(format!("CREATE DATABASE with {} {value}", option.to_uppercase()))),
    }
}
