//! The audit log's events for log-ins. Sessions log their DDL and grants under the same target.

use std::net::IpAddr;

use sql::SqlError;

/// Logs an attempt to log in. `via` names the protocol.
pub(crate) fn log_in(user: &str, database: &str, client: IpAddr, via: &str, error: Option<&SqlError>) {
    let client = client.to_canonical();
    match error {
        None => tracing::info!(target: "audit", user, database, %client, via, "login"),
        Some(error) => {
            let (sqlstate, reason) = (error.code, error.message.as_str());
            tracing::info!(target: "audit", user, database, %client, via, sqlstate, reason, "login failed");
        }
    }
}
