//! CREATE SUBSCRIPTION.

use sql_catalog::{Descriptor, LOGICAL_REPLICATION, Privileges, SubscriptionDescriptor, SubscriptionOptions};
use sql_context::PostgresVersion;
use sql_error::{SqlError, code};
use sqlparser::ast::Ident;

use super::options::{self, Options};
use super::publisher;
use super::rights::{require_to_change, require_to_connect};
use crate::context::Ddl;

pub(super) async fn run(
    ddl: &mut Ddl<'_>,
    name: String,
    connection: &str,
    publications: &[Ident],
    options: Options,
) -> Result<(), SqlError> {
    let is_old = ddl.host.settings().settings.postgres_version() == PostgresVersion::V15;
    let mut subscription = SubscriptionDescriptor {
        id: 0,
        database_id: ddl.activity.database_id,
        slot_name: Some(name.clone()),
        name,
        owner: ddl.view().user().id,
        connection: connection.to_owned(),
        publications: options::publication_names(publications)?,
        is_enabled: false,
        options: SubscriptionOptions { streaming: if is_old { 'f' } else { 'p' }, ..SubscriptionOptions::default() },
        comment: None,
    };
    let steps = options.for_create(&mut subscription)?;
    if steps.creates_slot {
        publisher::require_own_transaction(ddl, "CREATE SUBSCRIPTION ... WITH (create_slot = true)")?;
    }

    require_to_connect(ddl, "create subscription")?;
    if let Some(database) = ddl.catalog().database_by_id(subscription.database_id) {
        ddl.roles().require(database.securable(), Privileges::CREATE)?;
    }
    require_to_change(ddl, &subscription)?;
    ddl.node.cluster.require(LOGICAL_REPLICATION)?;
    if ddl.catalog().object_named(subscription.database_id, "subscription", &subscription.name).is_some() {
        let message = format!("subscription \"{}\" already exists", subscription.name);
        return Err(SqlError::new(code::DUPLICATE_OBJECT, message));
    }
    publisher::check_connection_string(ddl, &subscription)?;
    options::check_enabled(&subscription)?;

    let mut tables = Vec::new();
    if steps.connects {
        let mut connection = publisher::connect(ddl, &subscription).await?;
        tables = publisher::tables(ddl, &mut connection, &subscription).await?;
        match steps.creates_slot {
            true => publisher::create_slot(ddl, connection, &subscription).await?,
            false => connection.close().await,
        }
    } else {
        let hint = "To initiate replication, you must manually create the replication slot, enable the subscription, \
            and refresh the subscription.";
        ddl.warning(SqlError::new(code::WARNING, "subscription was created, but is not connected").hint(hint));
    }

    let id = ddl.node.manager.allocate_id().await?;
    let transaction = ddl.host.transaction();
    sql_subscribe_state::add_tables(&transaction, id, &tables, steps.copies_data).await?;
    ddl.put_descriptor(Descriptor::Subscription(SubscriptionDescriptor { id, ..subscription })).await
}
