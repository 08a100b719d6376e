//! DROP.

use std::time::Duration;

use sql_bind::name_parts;
use sql_catalog::peer_message::Signal;
use sql_catalog::{CatalogPart, DatabaseDescriptor, Descriptor, RelationRef, RoleDescriptor};
use sql_error::{SqlError, code};
use sql_parser::ddl::DropObjects;
use sqlparser::ast::{ObjectName, ObjectType};

use crate::context::{CommandTag, Ddl, done};
use crate::dependents;
use crate::dependents::{drop_dependents, drop_with_dependents};
use crate::index::remove_index;
use crate::kept::functions;
use crate::names::resolve;
use crate::ownership::{objects_in, require_to_drop};
use crate::schema::{database_named, own_database};
use crate::user_type::drop::{drop_types, drop_types_if};

/// How long the other sessions of a database get to end before it is dropped or renamed, as in PostgreSQL; and how often they are looked for.
const SESSIONS_PATIENCE: Duration = Duration::from_secs(5);
const SESSIONS_PAUSE: Duration = Duration::from_millis(20);

pub(crate) async fn drop_objects(ddl: &mut Ddl<'_>, statement: &DropObjects) -> Result<CommandTag, SqlError> {
    let DropObjects { object_type, if_exists, names, cascade, .. } = statement;
    ddl.host.begin().await?;
    let mut tables = Vec::new();
    for name in names {
        let dropped = match object_type {
            ObjectType::Table | ObjectType::View | ObjectType::MaterializedView => {
                let found = table_to_drop(ddl, name, *object_type).await?;
                tables.extend(found);
                found.is_some()
            }
            ObjectType::Index => drop_index(ddl, name, *cascade).await?,
            ObjectType::Sequence => drop_sequence(ddl, name, *cascade).await?,
            ObjectType::Schema => drop_schema(ddl, name, *cascade).await?,
            other => return Err(SqlError::unsupported(format!("DROP {other}"))),
        };
        if !dropped {
            let kind = object_type.to_string().to_lowercase();
            let (code, message) = match object_type {
                ObjectType::Schema => (code::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist")),
                ObjectType::Index => (code::UNDEFINED_OBJECT, format!("{kind} \"{name}\" does not exist")),
                _ => (code::UNDEFINED_TABLE, format!("{kind} \"{name}\" does not exist")),
            };
            if !if_exists {
                return Err(SqlError::new(code, message));
            }
            ddl.notice(format!("{message}, skipping"));
        }
    }
    drop_objects_by_id(ddl, &tables, *cascade).await?;
    done(format!("DROP {object_type}"))
}

/// What a name stands for. In an unknown schema there is nothing.
async fn find(ddl: &mut Ddl<'_>, name: &ObjectName) -> Result<Option<RelationRef>, SqlError> {
    let missing = || SqlError::new(code::UNDEFINED_TABLE, "there is none");
    match ddl.find_to_change(|catalog, view| resolve(catalog, view, name)?.0.ok_or_else(missing)).await {
        Err(error) if matches!(error.code, code::UNDEFINED_TABLE | code::INVALID_SCHEMA_NAME) => Ok(None),
        found => found.map(Some),
    }
}

/// Locks the table or the view of this name, if there is one, and answers its ID.
async fn table_to_drop(ddl: &mut Ddl<'_>, name: &ObjectName, kind: ObjectType) -> Result<Option<u32>, SqlError> {
    let (found, kind) = (find(ddl, name).await?, kind.to_string().to_lowercase());
    match found {
        None => Ok(None),
        Some(RelationRef::Table(id)) if let Some(table) = ddl.table_by_id(id).filter(|table| table.kind() == kind) => {
            require_to_drop(ddl, table.securable(), table.schema_id)?;
            let table = ddl.locked_table(id).await?;
            require_to_drop(ddl, table.securable(), table.schema_id).map(|()| Some(id))
        }
        Some(_) => Err(wrong_kind(name, &kind)),
    }
}

/// Drops objects of any kind that schemas hold, and schemas. They may depend on each other.
pub(crate) async fn drop_objects_by_id(ddl: &mut Ddl<'_>, ids: &[u32], cascade: bool) -> Result<(), SqlError> {
    let context = ddl.context();
    let (schemas, rest): (Vec<u32>, Vec<u32>) = ids.iter().partition(|id| context.catalog.schema_by_id(**id).is_some());
    let (types, rest): (Vec<u32>, Vec<u32>) = rest.iter().partition(|id| context.catalog.type_by_id(**id).is_some());
    let all = rest.iter().flat_map(|id| dependents::of_object(&context, *id));
    let others = all.filter(|dependent| !ids.contains(&dependent.object)).collect();
    let what = if let [only] = ids { dependents::describe(&context, *only) } else { "desired object(s)".to_owned() };
    drop_dependents(ddl, &what, others, cascade).await?;
    for id in rest {
        drop_with_dependents(ddl, id).await?;
    }
    if !types.is_empty() {
        drop_types_if(ddl, types.into_iter().collect(), cascade).await?;
    }
    for id in schemas {
        drop_schema_if(ddl, id, cascade).await?;
    }
    Ok(())
}

async fn drop_index(ddl: &mut Ddl<'_>, name: &ObjectName, cascade: bool) -> Result<bool, SqlError> {
    let (table_id, id) = match find(ddl, name).await? {
        None => return Ok(false),
        Some(RelationRef::Index { table, index }) => (table, index),
        Some(_) => return Err(wrong_kind(name, "index")),
    };
    let (table, what) = (ddl.table_to_change_by_id(table_id).await?, format!("index {name}"));
    if table.all_indexes().any(|index| index.id == id && index.constraint) {
        return Err(constraint_needs(name, &table.name));
    }
    let referring = dependents::foreign_keys(&ddl.context().catalog, &table, &what, |key| key.referenced_index == id);
    drop_dependents(ddl, &what, referring, cascade).await?;
    let mut table = ddl.table_to_change_by_id(table_id).await?.descriptor().clone();
    remove_index(ddl, &mut table, id);
    ddl.put_table(table).await.map(|_| true)
}

async fn drop_sequence(ddl: &mut Ddl<'_>, name: &ObjectName, cascade: bool) -> Result<bool, SqlError> {
    let id = match find(ddl, name).await? {
        None => return Ok(false),
        Some(RelationRef::Sequence(id)) => id,
        Some(_) => return Err(wrong_kind(name, "sequence")),
    };
    ddl.begin_ddl().await?;
    ddl.catalog()
        .sequence(id)
        .iter()
        .try_for_each(|sequence| require_to_drop(ddl, sequence.securable(), sequence.schema_id))?;
    drop_objects_by_id(ddl, &[id], cascade).await.map(|()| true)
}

async fn drop_schema(ddl: &mut Ddl<'_>, name: &ObjectName, cascade: bool) -> Result<bool, SqlError> {
    ddl.begin_ddl().await?;
    let (catalog, view) = (ddl.catalog(), ddl.view());
    let name = name_parts(name)?.pop().unwrap_or_default();
    let Some(schema) = catalog.schema(view.database_id, &name).cloned() else { return Ok(false) };
    ddl.roles().require_ownership(schema.securable())?;
    drop_schema_if(ddl, schema.id, cascade).await.map(|()| true)
}

/// Drops a schema if it is empty, or with all that is in it. REQUIRES: `begin_ddl`.
pub(crate) async fn drop_schema_if(ddl: &mut Ddl<'_>, schema_id: u32, cascade: bool) -> Result<(), SqlError> {
    let context = ddl.context();
    let (types, rest): (Vec<u32>, Vec<u32>) =
        context.catalog.contents_of(schema_id).partition(|id| context.catalog.type_by_id(*id).is_some());
    if let Some(first) = rest.first().or(types.first()).filter(|_| !cascade) {
        let [what, first] = [schema_id, *first].map(|id| dependents::describe(&context, id));
        return Err(dependents::still_needed(&what, format!("{first} depends on {what}")));
    }
    for id in rest {
        drop_with_dependents(ddl, id).await?;
    }
    drop_types(ddl, types.into_iter().collect()).await?;
    let mut database = own_database(ddl)?;
    if database.default_privileges.extract_if(.., |entry| entry.schema_id == schema_id).count() > 0 {
        ddl.put_descriptor(Descriptor::Database(database)).await?;
    }
    ddl.delete_descriptor(schema_id).await
}

pub(crate) async fn drop_database(
    ddl: &mut Ddl<'_>,
    name: &str,
    if_exists: bool,
    force: bool,
) -> Result<CommandTag, SqlError> {
    ddl.begin_ddl_of(CatalogPart::Databases).await?;
    let database = match database_named(ddl, name) {
        Err(error) if if_exists => {
            ddl.notice(format!("{}, skipping", error.message));
            return done("DROP DATABASE");
        }
        found => found?,
    };
    ddl.roles().require_ownership(database.securable())?;
    if database.id == ddl.activity.database_id {
        return Err(SqlError::new(code::OBJECT_IN_USE, "cannot drop the currently open database"));
    }
    wait_until_unused(ddl, &database, force).await?;
    ddl.begin_ddl_of(CatalogPart::Database(database.id)).await?;
    // Nothing outside depends on what is in it.
    let objects = Vec::from_iter(objects_in(&ddl.catalog(), database.id));
    ddl.lock_tables(&objects, ddl.lock_mode).await?;
    for id in objects {
        if ddl.table_by_id(id).is_some() {
            let table = ddl.locked_table(id).await?;
            table.all_indexes().filter(|_| !table.is_plain_view()).for_each(|index| ddl.mark_stale(id, index.index_id));
        }
        ddl.delete_descriptor(id).await?;
    }
    for role in ddl.catalog().roles().filter(|role| role.settings.iter().any(|(id, ..)| *id == database.id)) {
        let mut role = RoleDescriptor::clone(role);
        role.settings.retain(|(id, ..)| *id != database.id);
        ddl.put_descriptor(Descriptor::Role(role)).await?;
    }
    ddl.delete_descriptor(database.id).await.and(done("DROP DATABASE"))
}

/// Returns once no node that answers has a session in a database. With `force` they are ended.
///
/// # Errors
/// 55006 if some stay; 42501 for one that the user may not end.
pub(crate) async fn wait_until_unused(
    ddl: &mut Ddl<'_>,
    database: &DatabaseDescriptor,
    force: bool,
) -> Result<(), SqlError> {
    let (context, begun) = (ddl.context(), tokio::time::Instant::now());
    let peers = &ddl.node.resources.peers;
    loop {
        let mut sessions = peers.sessions(&ddl.activity).await;
        sessions.retain(|session| session.database_id == database.id);
        if sessions.is_empty() {
            return Ok(());
        }
        if begun.elapsed() >= SESSIONS_PATIENCE {
            let message = format!("database \"{}\" is being accessed by other users", database.name);
            return Err(SqlError::new(code::OBJECT_IN_USE, message));
        }
        if force {
            for session in &sessions {
                peers.check_signal(functions(&context), session.backend_pid, Signal::Terminate).await?;
            }
            for session in &sessions {
                peers.signal(session.backend_pid, Signal::Terminate).await?;
            }
        }
        tokio::time::sleep(SESSIONS_PAUSE).await;
    }
}

fn wrong_kind(name: &ObjectName, kind: &str) -> SqlError {
    let article = if kind == "index" { "an" } else { "a" };
    SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{name}\" is not {article} {kind}"))
}

fn constraint_needs(name: &ObjectName, table: &str) -> SqlError {
    SqlError::new(
        code::DEPENDENT_OBJECTS_STILL_EXIST,
        format!("cannot drop index {name} because constraint {name} on table {table} requires it"),
    )
    .hint(format!("You can drop constraint {name} on table {table} instead."))
}
