//! Reloads certificates and access rules on SIGHUP and `pg_reload_conf()`.

use std::sync::Arc;

use clock::Tasks;
use sql::SqlNode;
use tokio::sync::Notify;

use crate::access::Access;
use crate::metrics::Metrics;

/// Serves requests one at a time, until the tasks are stopped.
pub(super) fn start(requests: Arc<Notify>, access: Arc<Access>, metrics: Arc<Metrics>, tasks: &Tasks) {
    let pool = tasks.clone();
    drop(tasks.spawn("reload", async move {
        loop {
            for (certificate, expiry) in access.certificate_expiries() {
                metrics.resources.set_certificate_expiry(certificate, expiry);
            }
            requests.notified().await;
            let shared = Arc::clone(&access);
            let has_failed = pool.blocking(move || reload(&shared)).await;
            access.reloaded.notify_one();
            metrics.clients.reloaded(has_failed);
        }
    }));
}

/// Gives the SQL layer the access rules, and starts [`forward`].
pub(super) fn connect(sql: &SqlNode, requests: Arc<Notify>, access: Arc<Access>, tasks: &Tasks) {
    sql.set_access_rules(access.rules().listed());
    drop(tasks.spawn("pg_reload_conf", forward(sql.clone(), requests, access)));
}

/// Turns calls of `pg_reload_conf()` into requests, and reports each reload to the SQL layer.
async fn forward(sql: SqlNode, requests: Arc<Notify>, access: Arc<Access>) {
    loop {
        tokio::select! {
            biased;
            () = access.reloaded.notified() => {
                sql.set_access_rules(access.rules().listed());
                sql.record_reload();
            }
            () = sql.reload_requested() => requests.notify_one(),
        }
    }
}

/// Returns whether a part failed. That does not hold back the other.
fn reload(access: &Access) -> bool {
    let outcomes = [("certificates", access.reload_certificates()), ("access rules", access.reload_rules())];
    for (part, outcome) in &outcomes {
        match outcome {
            Ok(true) => tracing::info!("reloaded {part}"),
            Ok(false) => tracing::info!("no {part} to reload"),
            Err(error) => tracing::error!("failed to reload {part}, keeping the previous ones: {error:#}"),
        }
    }
    outcomes.iter().any(|(_, outcome)| outcome.is_err())
}
