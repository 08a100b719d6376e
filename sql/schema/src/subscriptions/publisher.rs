//! The steps of DDL that involve a subscription's publisher.

use sql_catalog::{Catalog, RelationKind, RelationRef, SubscriptionDescriptor};
use sql_error::{SqlError, code};
use sql_upstream::{ConnectOptions, Connection, ConnectionInfo, RemoteTable, SlotCreation};

use crate::context::Ddl;

pub(super) fn require_own_transaction(ddl: &Ddl<'_>, command: &str) -> Result<(), SqlError> {
    if ddl.host.may_run_jobs() {
        return Ok(());
    }
    Err(SqlError::new(code::ACTIVE_SQL_TRANSACTION, format!("{command} cannot run inside a transaction block")))
}

pub(super) fn check_connection_string(ddl: &Ddl<'_>, subscription: &SubscriptionDescriptor) -> Result<(), SqlError> {
    ConnectionInfo::parse(&subscription.connection)?.check(&connect_options(&ddl.catalog(), subscription))
}

pub(super) async fn connect(ddl: &mut Ddl<'_>, subscription: &SubscriptionDescriptor) -> Result<Connection, SqlError> {
    let info = ConnectionInfo::parse(&subscription.connection)?;
    let options = connect_options(&ddl.catalog(), subscription);
    Box::pin(Connection::open(&ddl.node.dialer, &info, &options)).await
}

/// How a subscription's owner may connect to its publisher.
pub fn connect_options(catalog: &Catalog, subscription: &SubscriptionDescriptor) -> ConnectOptions {
    let is_superuser = catalog.role(subscription.owner).is_some_and(|owner| owner.is_superuser);
    ConnectOptions {
        application_name: subscription.name.clone(),
        user: catalog.role_name(subscription.owner),
        requires_password: subscription.options.requires_password && !is_superuser,
        may_read_files: is_superuser,
    }
}

/// The OIDs of the local tables that have the names of the published ones, sorted.
pub(super) async fn tables(
    ddl: &mut Ddl<'_>,
    connection: &mut Connection,
    subscription: &SubscriptionDescriptor,
) -> Result<Vec<u32>, SqlError> {
    let missing = connection.missing_publications(&subscription.publications).await?;
    if !missing.is_empty() {
        let (noun, verb) = if missing.len() == 1 { ("publication", "does") } else { ("publications", "do") };
        let message = format!("{noun} \"{}\" {verb} not exist on the publisher", missing.join("\", \""));
        ddl.warning(SqlError::new(code::UNDEFINED_OBJECT, message));
    }

    let published = connection.published_tables(&subscription.publications).await?;
    let mut ids = published.iter().map(|table| local_table(ddl, table)).collect::<Result<Vec<_>, _>>()?;
    ids.sort_unstable();
    Ok(ids)
}

fn local_table(ddl: &Ddl<'_>, RemoteTable { schema, name }: &RemoteTable) -> Result<u32, SqlError> {
    let catalog = ddl.catalog();
    let Some(own) = catalog.schema(ddl.activity.database_id, schema) else {
        return Err(SqlError::new(code::INVALID_SCHEMA_NAME, format!("schema \"{schema}\" does not exist")));
    };
    let is_table = |id: u32| catalog.table(id).is_some_and(|table| table.kind() == RelationKind::Table);

    match catalog.resolve_for(&ddl.view(), &[schema.as_str(), name.as_str()])? {
        Some(RelationRef::Table(id)) if is_table(id) && !own.is_hidden() && !catalog.is_temporary(own.id) => Ok(id),
        Some(_) => {
            let message = format!("cannot use relation \"{schema}.{name}\" as logical replication target");
            Err(SqlError::new(code::WRONG_OBJECT_TYPE, message))
        }
        None => Err(SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{schema}.{name}\" does not exist"))),
    }
}

/// Creates the slot once, however often the statement is tried. The session drops it again if the statement fails.
pub(super) async fn create_slot(
    ddl: &mut Ddl<'_>,
    connection: Connection,
    subscription: &SubscriptionDescriptor,
) -> Result<(), SqlError> {
    let name = subscription.slot_name.clone().ok_or_else(|| SqlError::internal("a new slot has no name"))?;
    let (dialer, tasks) = (ddl.node.dialer.clone(), ddl.node.resources.tasks.clone());
    let progress = ddl.host.event_progress().ok_or_else(|| SqlError::internal("a routine creates a slot"))?;
    if let Some(creation) = &mut progress.slot_creation {
        connection.close().await;
        return creation.created().await;
    }

    let (creation, work) = SlotCreation::new(dialer, connection, name.clone(), subscription.options.fails_over);
    tasks.spawn("create a slot on a publisher", work);
    progress.slot_creation.insert(creation).created().await?;
    ddl.notice(format!("created replication slot \"{name}\" on publisher"));
    Ok(())
}
