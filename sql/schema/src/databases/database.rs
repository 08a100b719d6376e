//! CREATE, ALTER and DROP DATABASE.

use std::time::Duration;

use kv_types::version::Feature;
use sql_bind::normalize;
use sql_catalog::peer_message::Signal;
use sql_catalog::{CatalogPart, DatabaseDescriptor, Descriptor, RoleDescriptor};
use sql_error::{SqlError, code};
use sql_parser::RegionClauses;
use sqlparser::ast;

use crate::access::membership::has_attribute;
use crate::context::{CommandTag, Ddl, done};
use crate::databases::template::{TEMPLATES, Template};
use crate::definitions::functions;
use crate::objects::dependents::delete;
use crate::objects::ownership::own_role;
use crate::objects::schema::{database_named, database_to_change};
use crate::placement::region::database::create_regions;
use crate::routines::attributes::parse_flag;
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
    let mut template_name = None;
    let mut configured = DatabaseDescriptor::new(0, &name, owner);
    for (option, value) in options {
        match (&*normalize(option), setting_text(value, "")) {
            ("owner", role) => owner = own_role(ddl, &ast::Owner::Ident(ast::Ident::with_quote('"', role)))?,
            ("template", name) => template_name = Some(name),
            (option @ ("connection_limit" | "is_template" | "allow_connections"), value) => {
                set_option(ddl, &mut configured, option, Some(&value))?;
            }
            (option @ "tablespace", value) => {
                check_database_option(option, &value)?;
                ddl.strict_roles().require_superuser("choose a tablespace")?;
            }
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

    let template = Box::pin(Template::find(ddl, template_name.as_deref())).await?;
    let id = ddl.node.manager.allocate_id().await?;
    let public = ddl.node.manager.allocate_id().await?;
    ddl.begin_ddl_of(CatalogPart::Database(id)).await?;
    let mut database = DatabaseDescriptor {
        id,
        owner,
        locale: crate::types::collation::database_locale(&ddl.catalog(), options)?,
        ..configured
    };
    if ddl.node.cluster.require(crate::types::collation::TEXT_RULES).is_ok() {
        database.locale.folding = database.locale.own_folding()?;
    }
    if let Some(template) = template {
        template.pass_on_locale(&mut database, options)?;
        if !template.is_pristine() {
            wait_until_unused(ddl, &template.database, false).await?;
            return futures::FutureExt::boxed(template.copy(ddl, database, regions)).await.and(done("CREATE DATABASE"));
        }
    }

    let schema = database.public_schema(public);
    ddl.put_descriptor(Descriptor::Database(database.clone())).await?;
    ddl.put_descriptor(Descriptor::Schema(schema)).await?;
    Box::pin(create_regions(ddl, &database, regions)).await?;
    done("CREATE DATABASE")
}

/// `action` completes "permission denied to … database".
pub(crate) fn require_createdb(ddl: &Ddl<'_>, action: &str) -> Result<(), SqlError> {
    match has_attribute(ddl, |role| role.creates_databases) {
        true => Ok(()),
        false => Err(SqlError::denied(format!("permission denied to {action} database"))),
    }
}

/// Checks a database's new name, and waits for its sessions to end.
pub(crate) async fn prepare_rename(
    ddl: &mut Ddl<'_>,
    database: &DatabaseDescriptor,
    name: &str,
) -> Result<(), SqlError> {
    require_createdb(ddl, "rename")?;
    if ddl.catalog().database(name).is_some() {
        return Err(SqlError::new(code::DUPLICATE_DATABASE, format!("database \"{name}\" already exists")));
    }
    if database.id == ddl.activity.database_id {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "current database cannot be renamed"));
    }

    wait_until_unused(ddl, database, false).await
}

pub(crate) async fn alter_database(
    ddl: &mut Ddl<'_>,
    name: &ast::Ident,
    options: &[(String, Option<String>)],
) -> Result<CommandTag, SqlError> {
    let mut database = database_to_change(ddl, name).await?;
    for (option, value) in options {
        set_option(ddl, &mut database, option, value.as_deref())?;
    }
    ddl.put_descriptor(Descriptor::Database(database)).await.and(done("ALTER DATABASE"))
}

/// Sets an option that both CREATE and ALTER DATABASE take. `None` is its default.
fn set_option(
    ddl: &Ddl<'_>,
    database: &mut DatabaseDescriptor,
    option: &str,
    value: Option<&str>,
) -> Result<(), SqlError> {
    let flag = |default: bool| value.map_or(Ok(default), |text| parse_flag(option, text));
    match option {
        "connection_limit" => database.connection_limit = database_connection_limit(ddl, value.unwrap_or("-1"))?,
        "is_template" if flag(false)? == database.is_template() => {}
        "is_template" => {
            ddl.node.cluster.require(TEMPLATES)?;
            database.template_flag = Some(!database.is_template());
        }
        "allow_connections" if flag(true)? => database.refuses_connections = false,
        "allow_connections" if database.id == ddl.activity.database_id => {
            return Err(SqlError::new(
                code::INVALID_PARAMETER_VALUE,
                "cannot disallow connections for current database",
            ));
        }
        "allow_connections" => {
            ddl.node.cluster.require(Feature::catalog_v5("ALLOW_CONNECTIONS false"))?;
            database.refuses_connections = true;
        }
        _ => return Err(SqlError::syntax(format!("option \"{option}\" not recognized"))),
    }
    Ok(())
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
    if database.is_template() {
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, "cannot drop a template database"));
    }
    if database.id == ddl.activity.database_id {
        return Err(SqlError::new(code::OBJECT_IN_USE, "cannot drop the currently open database"));
    }

    crate::subscriptions::refuse_if_subscribed(&ddl.catalog(), &database)?;
    if !database.captures.is_empty() {
        Box::pin(refuse_active_slots(ddl, &database)).await?;
    }
    wait_until_unused(ddl, &database, force).await?;
    ddl.begin_ddl_of(CatalogPart::Database(database.id)).await?;
    // Dependencies do not cross databases.
    let objects = Vec::from_iter(ddl.catalog().objects_in(database.id));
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

/// As in PostgreSQL, even FORCE does not end a consumer. The database's other slots are removed after it is gone.
async fn refuse_active_slots(ddl: &mut Ddl<'_>, database: &DatabaseDescriptor) -> Result<(), SqlError> {
    /// A client that has just disconnected needs a moment to release its slots.
    const RELEASE_WAIT: Duration = Duration::from_secs(1);

    if ddl.host.active_slots(database.id).await? == 0 {
        return Ok(());
    }
    tokio::time::sleep(RELEASE_WAIT).await;

    let detail = match ddl.host.active_slots(database.id).await? {
        0 => return Ok(()),
        1 => "There is 1 active slot.".to_owned(),
        count => format!("There are {count} active slots."),
    };
    let message = format!("database \"{}\" is used by an active logical replication slot", database.name);
    let hint = "Stop its consumers, and end its changefeeds with CANCEL JOB.";
    Err(SqlError::new(code::OBJECT_IN_USE, message).detail(detail).hint(hint))
}

/// Waits until no reachable node has another session in the database. `force` terminates them.
///
/// # Errors
/// 55006 if sessions or prepared transactions remain; 42501 for one that the user may not terminate.
async fn wait_until_unused(ddl: &mut Ddl<'_>, database: &DatabaseDescriptor, force: bool) -> Result<(), SqlError> {
    let (context, begun) = (ddl.context(), tokio::time::Instant::now());
    let peers = &ddl.node.resources.peers;
    loop {
        let mut sessions = peers.sessions(&ddl.activity).await;
        sessions
            .retain(|session| session.database_id == database.id && session.backend_pid != ddl.activity.backend_pid);
        // Read second, because a session may prepare a transaction and then leave.
        let prepared = Box::pin(sql_catalog::prepared::list(&ddl.node.resources.database)).await?;
        if prepared.iter().any(|entry| entry.database_id == database.id) {
            let message = format!("database \"{}\" is being used by prepared transactions", database.name);
            return Err(SqlError::new(code::OBJECT_IN_USE, message).hint("See pg_prepared_xacts."));
        }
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
        "encoding" => &["utf8", "utf-8", "unicode", "6"],
        "locale" | "lc_collate" | "lc_ctype" | "icu_locale" | "builtin_locale" => return Ok(()),
        "locale_provider" => &["libc", "icu", "builtin"],
        "tablespace" => &["pg_default"],
        "strategy" => &["wal_log", "file_copy"],
        "collation_version" | "oid" => &[],
        _ => return Err(SqlError::syntax(format!("option \"{option}\" not recognized"))),
    };

    match taken.iter().any(|known| known.eq_ignore_ascii_case(value)) {
        true => Ok(()),
        false => Err(SqlError::unsupported(format!("CREATE DATABASE with {} {value}", option.to_uppercase()))),
    }
}
