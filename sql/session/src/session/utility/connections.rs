//! CREATE, ALTER, DROP and SHOW EXTERNAL CONNECTION, and their grants. Changes are part of the session's transaction.

use std::collections::BTreeSet;
use std::sync::Arc;

use kv_types::version::Feature;
use sql_backup::Node;
use sql_bind::normalize;
use sql_catalog::{Catalog, PUBLIC};
use sql_context::{Column, Row};
use sql_destination::{Connection, connection_name};
use sql_error::{SqlError, code};
use sql_execute::RowStream;
use sql_parser::{ConnectionAction, ConnectionStatement, Statement};
use sql_types::{Datum, PgType};
use sqlparser::ast::{Expr, Owner};
use txn::Transaction;

use super::backup::{evaluate_text, node_of};
use crate::session::{Outcome, RowsTag, Session};

const EXTERNAL_CONNECTIONS: Feature = Feature::v6("an external connection");

pub(super) fn columns(syntax: &ConnectionStatement) -> Option<Arc<[Column]>> {
    let names = ["connection_name", "connection_uri", "connection_type", "grantees"];
    let is_show = matches!(syntax.action, ConnectionAction::Show);
    is_show.then(|| names.into_iter().map(|name| Column::computed(name, PgType::Text)).collect())
}

pub(super) async fn run(
    session: &mut Session,
    statement: &Statement,
    syntax: &ConnectionStatement,
    params: &Arc<[Datum]>,
) -> Result<Outcome, SqlError> {
    let text = |session: &Session, expr: &Expr| evaluate_text(session, statement, expr, params);
    let names = syntax.names.iter().map(|name| text(session, name)).collect::<Result<Vec<String>, SqlError>>()?;
    let tag = match syntax.action {
        ConnectionAction::Show => return show(session, syntax, &names).await,
        ConnectionAction::Create(_) => "CREATE EXTERNAL CONNECTION",
        ConnectionAction::Alter(_) => "ALTER EXTERNAL CONNECTION",
        ConnectionAction::Drop => "DROP EXTERNAL CONNECTION",
        ConnectionAction::Grant(_) => "GRANT",
        ConnectionAction::Revoke(_) => "REVOKE",
    };

    session.shared.cluster.require(EXTERNAL_CONNECTIONS)?;
    let transaction = session.handle().await?.transaction.clone();
    session.roles().require_superuser("manage external connections")?;
    let node = session.shared.backups.clone();

    for name in &names {
        let changed = match (&syntax.action, Connection::lock(&transaction, name).await?) {
            (ConnectionAction::Create(url), None) => Connection::new(name, text(session, url)?)?,
            (ConnectionAction::Alter(url), Some(old)) => {
                let new = Connection::new(name, text(session, url)?)?;
                replace(&node, old, new).await?
            }
            (ConnectionAction::Grant(roles), Some(mut connection)) => {
                connection.grantees.extend(role_ids(session, roles)?);
                connection
            }
            (ConnectionAction::Revoke(roles), Some(mut connection)) => {
                connection.grantees = &connection.grantees - &role_ids(session, roles)?;
                connection
            }
            (ConnectionAction::Drop, Some(connection)) => {
                remove(&node, &transaction, &connection).await?;
                continue;
            }
            (_, existing) => {
                let duplicate = format!("external connection \"{name}\" already exists");
                let error = match existing {
                    Some(_) => SqlError::new(code::DUPLICATE_OBJECT, duplicate),
                    None => Connection::missing(name),
                };
                if !syntax.is_conditional {
                    return Err(error);
                }
                session.notice(format!("{}, skipping", error.message));
                continue;
            }
        };
        changed.write(&transaction).await?;
    }
    super::done(tag)
}

async fn replace(node: &Node, old: Connection, mut new: Connection) -> Result<Connection, SqlError> {
    if new.address()? != old.address()? {
        refuse_if_used_by_job(node, &old.name, "move").await?;
    }
    new.grantees = old.grantees;
    Ok(new)
}

async fn remove(node: &Node, transaction: &Transaction, connection: &Connection) -> Result<(), SqlError> {
    let name = connection.name.as_str();
    for schedule in sql_schedule::list(transaction).await? {
        if connection_name(&schedule.definition.collection) == Some(name) {
            let label = &schedule.definition.label;
            let message = format!("cannot drop external connection \"{name}\": schedule \"{label}\" uses it");
            return Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message));
        }
    }

    refuse_if_used_by_job(node, name, "drop").await?;
    connection.remove(transaction).await
}

/// A job that starts between this check and the commit fails at its next request.
async fn refuse_if_used_by_job(node: &Node, name: &str, verb: &str) -> Result<(), SqlError> {
    for payload in sql_jobs::payloads(&node.database).await? {
        let url = payload["access"]["collection"].as_str().or(payload["sink"].as_str());
        if url.and_then(connection_name) == Some(name) {
            let message = format!("cannot {verb} external connection \"{name}\": an unfinished job uses it");
            return Err(SqlError::new(code::OBJECT_IN_USE, message).hint("Wait for it or cancel it. See SHOW JOBS."));
        }
    }
    Ok(())
}

fn role_ids(session: &Session, roles: &[Owner]) -> Result<BTreeSet<u32>, SqlError> {
    let catalog = session.catalog();
    let base = session.settings.base();
    let id_of = |role: &Owner| match role {
        Owner::Ident(name) if normalize(name) == "public" => Ok(PUBLIC),
        Owner::Ident(name) => catalog.role_named(&normalize(name)).map(|role| role.id),
        Owner::SessionUser => Ok(base.users.session.id),
        Owner::CurrentRole | Owner::CurrentUser => Ok(base.user().id),
    };
    roles.iter().map(id_of).collect()
}

async fn show(session: &mut Session, syntax: &ConnectionStatement, names: &[String]) -> Result<Outcome, SqlError> {
    let node = node_of(session);
    let roles = session.roles();
    let mut connections = match names.first() {
        Some(name) => {
            let connection = node.destinations.connection(name).await?;
            connection.require_usage(&roles)?;
            vec![connection]
        }
        None => node.destinations.connections().await?,
    };
    connections.retain(|connection| connection.require_usage(&roles).is_ok());

    let catalog = session.catalog();
    let rows =
        connections.iter().map(|connection| row(connection, &catalog)).collect::<Result<Vec<Row>, SqlError>>()?;
    let columns = columns(syntax).unwrap_or_default();
    Ok(Outcome::Rows { columns, rows: RowStream::few(rows), tag: RowsTag::Fixed("SHOW") })
}

fn row(connection: &Connection, catalog: &Catalog) -> Result<Row, SqlError> {
    // A grant that raced with DROP ROLE names no role. OIDs are not reused, so it has no effect.
    let mut grantees = Vec::from_iter(connection.grantees.iter().filter_map(|id| match *id {
        PUBLIC => Some("public"),
        id => catalog.role(id).map(|role| role.name.as_str()),
    }));
    grantees.sort_unstable();

    let kind = if connection.is_storage() {
        "STORAGE"
    } else if connection.is_webhook() {
        "WEBHOOK"
    } else {
        "FOREIGNDATA"
    };
    Ok([connection.name.clone(), connection.address()?, kind.to_owned(), grantees.join(", ")].map(Datum::Text).into())
}
