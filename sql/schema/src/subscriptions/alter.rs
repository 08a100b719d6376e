//! ALTER SUBSCRIPTION, except RENAME TO and OWNER TO.

use sql_catalog::{CatalogObject, Descriptor, SubscriptionDescriptor};
use sql_error::{SqlError, code};
use sql_parser::SubscriptionAction;
use sqlparser::ast::Ident;

use super::options::{self, Options, publication_names};
use super::publisher;
use super::rights::{require_to_change, require_to_connect};
use crate::context::Ddl;

pub(super) async fn run(
    ddl: &mut Ddl<'_>,
    name: &str,
    action: &SubscriptionAction,
    mut options: Options,
) -> Result<(), SqlError> {
    let mut subscription = subscription_to_change(ddl, name).await?;
    match action {
        SubscriptionAction::Create { .. } => return Err(SqlError::internal("CREATE was taken for ALTER")),
        SubscriptionAction::SetConnection(connection) => {
            require_to_connect(ddl, "change the connection of a subscription")?;
            subscription.connection.clone_from(connection);
            publisher::check_connection_string(ddl, &subscription)?;
        }
        SubscriptionAction::SetEnabled(true) if subscription.slot_name.is_none() => {
            return Err(wrong_state("cannot enable subscription that does not have a slot name"));
        }
        SubscriptionAction::SetEnabled(is_enabled) => {
            subscription.is_enabled = *is_enabled;
            options::check_enabled(&subscription)?;
        }
        SubscriptionAction::SetOptions => set_options(ddl, &mut subscription, options).await?,
        SubscriptionAction::Skip => {
            let transaction = ddl.host.transaction();
            sql_subscribe_state::skip(&transaction, subscription.id, options.for_skip()?).await?;
        }
        SubscriptionAction::Refresh => {
            let copies_data = options.boolean("copy_data")?.unwrap_or(true);
            options.finish()?;
            refresh(ddl, &subscription, copies_data, "ALTER SUBSCRIPTION ... REFRESH").await?;
        }
        SubscriptionAction::SetPublications(names) => {
            subscription.publications = publication_names(names)?;
            follow_publications(ddl, &subscription, options).await?;
        }
        SubscriptionAction::AddPublications(names) => {
            add_publications(&mut subscription, names)?;
            follow_publications(ddl, &subscription, options).await?;
        }
        SubscriptionAction::DropPublications(names) => {
            drop_publications(&mut subscription, names)?;
            follow_publications(ddl, &subscription, options).await?;
        }
    }
    ddl.put_descriptor(Descriptor::Subscription(subscription)).await
}

/// Locks a subscription for its owner.
async fn subscription_to_change(ddl: &mut Ddl<'_>, name: &str) -> Result<SubscriptionDescriptor, SqlError> {
    let missing = || SqlError::new(code::UNDEFINED_OBJECT, format!("subscription \"{name}\" does not exist"));
    let catalog = ddl.catalog();
    let found = catalog.object_named(ddl.activity.database_id, "subscription", name).ok_or_else(missing)?;
    ddl.roles().require_owner(found)?;

    let Some(Descriptor::Subscription(subscription)) = ddl.descriptor_to_change(found.id).await? else {
        return Err(missing());
    };
    ddl.roles().require_owner(subscription.header())?;
    require_to_change(ddl, &subscription)?;
    Ok(subscription)
}

async fn set_options(
    ddl: &mut Ddl<'_>,
    subscription: &mut SubscriptionDescriptor,
    options: Options,
) -> Result<(), SqlError> {
    let sets_failover = options.has("failover");
    if subscription.is_enabled
        && let Some(name) = ["failover", "two_phase"].into_iter().find(|name| options.has(name))
    {
        return Err(wrong_state(format!("cannot set option \"{name}\" for enabled subscription")));
    }

    options.set(subscription)?;
    require_to_change(ddl, subscription)?;
    if subscription.is_enabled && subscription.slot_name.is_none() {
        return Err(wrong_state("cannot set slot_name = NONE for enabled subscription"));
    }

    if sets_failover {
        let Some(slot) = &subscription.slot_name else {
            return Err(wrong_state(
                "cannot set option \"failover\" for a subscription that does not have a slot name",
            ));
        };
        publisher::require_own_transaction(ddl, "ALTER SUBSCRIPTION ... SET (failover)")?;
        let mut connection = publisher::connect(ddl, subscription).await?;
        connection.set_failover(slot, subscription.options.fails_over).await?;
        connection.close().await;
    }
    Ok(())
}

fn add_publications(subscription: &mut SubscriptionDescriptor, names: &[Ident]) -> Result<(), SqlError> {
    for name in publication_names(names)? {
        if subscription.publications.contains(&name) {
            let message = format!("publication \"{name}\" is already in subscription \"{}\"", subscription.name);
            return Err(SqlError::new(code::DUPLICATE_OBJECT, message));
        }
        subscription.publications.push(name);
    }
    Ok(())
}

fn drop_publications(subscription: &mut SubscriptionDescriptor, names: &[Ident]) -> Result<(), SqlError> {
    let invalid = |message: String| Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, message));
    for name in publication_names(names)? {
        if subscription.publications.extract_if(.., |own| *own == name).count() == 0 {
            return invalid(format!("publication \"{name}\" is not in subscription \"{}\"", subscription.name));
        }
    }

    if subscription.publications.is_empty() {
        return invalid("cannot drop all the publications from a subscription".to_owned());
    }
    Ok(())
}

/// Refreshes after a change of the publications, unless the options say not to.
async fn follow_publications(
    ddl: &mut Ddl<'_>,
    subscription: &SubscriptionDescriptor,
    mut options: Options,
) -> Result<(), SqlError> {
    let refreshes = options.boolean("refresh")?.unwrap_or(true);
    let copies_data = options.boolean("copy_data")?.unwrap_or(true);
    options.finish()?;

    if refreshes {
        refresh(ddl, subscription, copies_data, "ALTER SUBSCRIPTION with refresh").await?;
    }
    Ok(())
}

/// Makes the subscription's tables those of its publications.
async fn refresh(
    ddl: &mut Ddl<'_>,
    subscription: &SubscriptionDescriptor,
    copies_data: bool,
    command: &str,
) -> Result<(), SqlError> {
    if !subscription.is_enabled {
        return Err(wrong_state(format!("{command} is not allowed for disabled subscriptions")));
    }
    publisher::require_own_transaction(ddl, command)?;

    let mut connection = publisher::connect(ddl, subscription).await?;
    let tables = publisher::tables(ddl, &mut connection, subscription).await?;
    connection.close().await;

    let transaction = ddl.host.transaction();
    sql_subscribe_state::add_tables(&transaction, subscription.id, &tables, copies_data).await?;
    let present = sql_subscribe_state::read_tables(&transaction, subscription.id).await?;
    let removed: Vec<u32> = present.into_keys().filter(|id| tables.binary_search(id).is_err()).collect();
    sql_subscribe_state::remove_tables(&transaction, subscription.id, &removed).await
}

fn wrong_state(message: impl Into<String>) -> SqlError {
    SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}
