//! CREATE, ALTER and DROP DATABASE.

use std::time::Duration;

use kv_types::version::Feature;
use sql_bind::normalize;
use sql_catalog::peer_message::Signal;
use sql_catalog::{CatalogPart, DatabaseDescriptor, Descriptor, RoleDescriptor};
use sql_error::{SqlError, code};
use sql_parser::RegionClauses;
use sqlparser::ast;

use crate::context::{CommandTag, Ddl, done};
use crate::definitions::functions;
use crate::dependents::delete;
use crate::ownership::{objects_in, own_role, put_with_owner};
use crate::region::database::create_regions;
use crate::role::has_attribute;
use crate::schema::{database_named, database_to_change};
use crate::setting_value::{parse_connection_limit, setting_text};

/// Time for a database's other sessions to end before it is dropped or renamed, as in PostgreSQL.
const SESSIONS_TIMEOUT: Duration = Duration::from_secs(5);
const SESSIONS_POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(crate) async fn create_database(
    ddl: &mut Ddl<'_>,
    name: String,
    if_not_exists: bool,
    options: &[(ast::Ident, ast::Expr)],
    regions: &RegionClauses,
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
    ddl.put_descriptor(Descriptor::Database(database.clone())).await?;
    ddl.put_descriptor(Descriptor::Schema(schema)).await?;
    Box::pin(create_regions(ddl, &database, regions)).await?;
    done("CREATE DATABASE")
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
    // Dependencies do not cross databases.
    let objects = Vec::from_iter(objects_in(&ddl.catalog(), database.id));
    ddl.lock_tables(&objects, ddl.lock_mode).await?;
    for id in objects {
        delete(ddl, id).await?;
    }

    for role in ddl.catalog().roles().filter(|role| role.settings.iter().any(|(id, ..)| *id == database.id)) {
        let mut role = RoleDescriptor::clone(role);
        role.settings.retain(|(id, ..)| *id != database.id);
        ddl.put_descriptor(Descriptor::Role(role)).await?;
    }

    ddl.delete_descriptor(database.id).await.and(done("DROP DATABASE"))
}

/// Waits until no reachable node has a session in the database. `force` terminates them.
///
/// # Errors
/// 55006 if sessions remain; 42501 for one that the user may not terminate.
async fn wait_until_unused(ddl: &mut Ddl<'_>, database: &DatabaseDescriptor, force: bool) -> Result<(), SqlError> {
    let (context, begun) = (ddl.context(), tokio::time::Instant::now());
    let peers = &ddl.node.resources.peers;
    loop {
        let mut sessions = peers.sessions(&ddl.activity).await;
        sessions.retain(|session| session.database_id == database.id);
        if sessions.is_empty() {
            return Ok(());
        }
        if begun.elapsed() >= SESSIONS_TIMEOUT {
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
        tokio::time::sleep(SESSIONS_POLL_INTERVAL).await;
    }
}

/// Parses a database's limit, and checks that every node can enforce it.
fn database_connection_limit(ddl: &Ddl<'_>, text: &str) -> Result<Option<u32>, SqlError> {
    let limit = parse_connection_limit(text)?;
    if limit.is_some() {
        ddl.node.cluster.require(Feature::DATABASE_CONNECTION_LIMIT)?;
    }
    Ok(limit)
}

/// Refuses an option of CREATE DATABASE unless it has a value that holds for every database.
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
