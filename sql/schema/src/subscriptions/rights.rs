//! Who may create and change subscriptions.

use sql_catalog::{CREATE_SUBSCRIPTION_OID, SubscriptionDescriptor};
use sql_error::SqlError;

use crate::context::Ddl;

/// Only a superuser may change a subscription that needs no password: it can use the nodes' own credentials.
pub(crate) fn require_to_change(ddl: &Ddl<'_>, subscription: &SubscriptionDescriptor) -> Result<(), SqlError> {
    if subscription.options.requires_password || ddl.roles().is_superuser {
        return Ok(());
    }
    Err(SqlError::denied("password_required=false is superuser-only").hint(
        "Subscriptions with the password_required option set to false may only be created or modified by the superuser.",
    ))
}

/// Requires the right to choose a server that the cluster connects to.
pub(super) fn require_to_connect(ddl: &Ddl<'_>, action: &str) -> Result<(), SqlError> {
    let roles = ddl.roles();
    if roles.is_superuser || roles.has(CREATE_SUBSCRIPTION_OID) {
        return Ok(());
    }
    Err(SqlError::denied(format!("permission denied to {action}"))
        .detail("Only roles with privileges of the \"pg_create_subscription\" role may create subscriptions."))
}
