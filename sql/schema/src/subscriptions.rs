//! CREATE, ALTER and DROP SUBSCRIPTION.
//!
//! ```text
//!   check ─▶ ask the publisher: tables, slot ─▶ write the descriptor ─▶ start or stop the job ─▶ commit
//! ```
//!
//! The publisher's side of a statement cannot be rolled back, so such a statement must be a transaction of its own. It
//! writes nothing until the publisher has answered: a new slot waits for older writers, and the publisher may be this
//! cluster.

mod alter;
mod create;
mod options;
mod publisher;

pub use publisher::connect_options;
mod rights;

use sql_bind::normalize;
use sql_catalog::{Catalog, DatabaseDescriptor, Descriptor, SubscriptionDescriptor};
use sql_error::{SqlError, code};
use sql_parser::{SubscriptionAction, SubscriptionStatement};

use self::options::Options;
pub(crate) use self::rights::require_to_change;
use crate::context::{CommandTag, Ddl, done};

pub(crate) async fn run(ddl: &mut Ddl<'_>, statement: &SubscriptionStatement) -> Result<CommandTag, SqlError> {
    ddl.begin_ddl().await?;
    let name = normalize(&statement.name);
    let options = Options::new(&statement.options)?;
    match &statement.action {
        SubscriptionAction::Create { connection, publications } => {
            create::run(ddl, name, connection, publications, options).await.and(done("CREATE SUBSCRIPTION"))
        }
        action => alter::run(ddl, &name, action, options).await.and(done("ALTER SUBSCRIPTION")),
    }
}

/// Drops a subscription's slot. Returns `false` if the statement must first commit, and is then going to be repeated.
pub(crate) async fn drop_slot(ddl: &mut Ddl<'_>, id: u32) -> Result<bool, SqlError> {
    let Some(Descriptor::Subscription(subscription)) = ddl.descriptor_to_change(id).await? else { return Ok(true) };
    let Some(slot) = subscription.slot_name.clone() else { return Ok(true) };
    publisher::require_own_transaction(ddl, "DROP SUBSCRIPTION")?;

    let with_hint = |error: SqlError| {
        error.context(format!("dropping replication slot \"{slot}\" on the publisher")).hint(
            "Use ALTER SUBSCRIPTION ... DISABLE to disable the subscription, and then use ALTER SUBSCRIPTION ... \
            SET (slot_name = NONE) to disassociate it from the slot.",
        )
    };
    let mut connection = publisher::connect(ddl, &subscription).await.map_err(with_hint)?;

    // The job holds the slot until it sees that it was stopped.
    if subscription.is_enabled {
        connection.close().await;
        let disabled = SubscriptionDescriptor { is_enabled: false, ..subscription };
        ddl.put_descriptor(Descriptor::Subscription(disabled)).await?;
        ddl.host.repeat_after_commit();
        return Ok(false);
    }

    match connection.drop_slot(&slot).await.map_err(with_hint)? {
        true => ddl.notice(format!("dropped replication slot \"{slot}\" on publisher")),
        false => ddl.notice(format!("replication slot \"{slot}\" does not exist on publisher, skipping")),
    }
    connection.close().await;
    Ok(true)
}

/// Refuses to drop a database with subscriptions, whose slots would fill their publishers' disks.
pub(crate) fn refuse_if_subscribed(catalog: &Catalog, database: &DatabaseDescriptor) -> Result<(), SqlError> {
    let detail = match catalog.all::<SubscriptionDescriptor>(database.id).count() {
        0 => return Ok(()),
        1 => "There is 1 subscription.".to_owned(),
        count => format!("There are {count} subscriptions."),
    };
    let message = format!("database \"{}\" is being used by logical replication subscription", database.name);
    Err(SqlError::new(code::OBJECT_IN_USE, message).detail(detail))
}
