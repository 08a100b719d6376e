//! CREATE and ALTER SCHEMA, and the lookup of schemas and databases.

use sql_bind::{name_parts, normalize};
use sql_catalog::{CatalogPart, DatabaseDescriptor, Descriptor, Privileges, SchemaDescriptor};
use sql_error::{SqlError, code};
use sql_parser::{AccessStatement, ObjectStatement, RoutineStatement, StatementKind, TableStatement};
use sqlparser::ast;

use crate::context::Ddl;
use crate::objects::ownership::{own_role, require_on_database};

/// Returns the new schema, or `None` if it existed. The default name is the owner's.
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
    ddl.put_descriptor(Descriptor::Schema(schema.clone())).await?;
    if name == "public" {
        let database = own_database(ddl)?;
        crate::objects::region_type::restore(ddl, database).await?;
    }
    Ok(Some(schema))
}

/// Refuses a reserved or duplicate schema name.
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

/// A copy of the schema with this name.
pub(crate) fn schema_named(ddl: &Ddl<'_>, name: &str) -> Result<SchemaDescriptor, SqlError> {
    match ddl.catalog().schema(ddl.activity.database_id, name) {
        Some(schema) => Ok(SchemaDescriptor::clone(schema)),
        None if matches!(name, "pg_catalog" | "information_schema") => {
            Err(SqlError::unsupported("changing a system schema"))
        }
        None => Err(SqlError::new(code::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist"))),
    }
}

/// Checks a schema that has its new name.
pub(crate) fn check_schema_rename(ddl: &Ddl<'_>, renamed: &SchemaDescriptor) -> Result<(), SqlError> {
    check_schema_name(ddl, &renamed.name)?;
    match ddl.catalog().is_temporary(renamed.id) {
        true => Err(SqlError::unsupported("renaming a temporary schema")),
        false => Ok(()),
    }
}

/// The OID of the target of SET SCHEMA, for an object in the schema `old`. Requires CREATE on the target.
pub(crate) fn new_schema(ddl: &Ddl<'_>, name: &ast::Ident, old: u32) -> Result<u32, SqlError> {
    let name = normalize(name);
    if name.starts_with("pg_temp") || ddl.catalog().is_temporary(old) {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "cannot move objects into or out of temporary schemas"));
    }

    let schema = schema_named(ddl, &name)?;
    ddl.roles().require(schema.securable(), Privileges::CREATE).map(|()| schema.id)
}

/// Whether SET SCHEMA is allowed and names the schema `old`.
pub(crate) fn stays_in_schema(ddl: &Ddl<'_>, name: &ast::Ident, old: u32) -> bool {
    new_schema(ddl, name, old).is_ok_and(|new| new == old)
}

/// A copy of the database with this name.
pub(crate) fn database_named(ddl: &Ddl<'_>, name: &str) -> Result<DatabaseDescriptor, SqlError> {
    let missing = || SqlError::new(code::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist"));
    ddl.catalog().database(name).map(|found| DatabaseDescriptor::clone(found)).ok_or_else(missing)
}

/// A copy of the current database.
pub(crate) fn own_database(ddl: &Ddl<'_>) -> Result<DatabaseDescriptor, SqlError> {
    let dropped = || SqlError::new(code::INVALID_CATALOG_NAME, "the database of this session was dropped");
    ddl.catalog()
        .database_by_id(ddl.activity.database_id)
        .map(|found| DatabaseDescriptor::clone(found))
        .ok_or_else(dropped)
}

/// A copy of a database that is about to change. Requires ownership.
pub(crate) async fn database_to_change(ddl: &mut Ddl<'_>, name: &ast::Ident) -> Result<DatabaseDescriptor, SqlError> {
    ddl.begin_ddl_of(CatalogPart::Databases).await?;
    let database = database_named(ddl, &normalize(name))?;
    ddl.roles().require_ownership(database.securable())?;
    // Its zone and its default privileges are changed by whoever has entered the database itself.
    ddl.begin_ddl_of(CatalogPart::Database(database.id)).await?;
    database_named(ddl, &database.name)
}

/// The execution order of a statement within CREATE SCHEMA. Objects are created before their possible dependents.
///
/// # Errors
/// 42601 for a statement that is not allowed there, 42P15 if it names another schema, 42P16 for a temporary object.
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
