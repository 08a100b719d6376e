//! Lets a client stop a commit that waits for a lock. A prepared transaction can hold one indefinitely.

use std::sync::Arc;

use sql_context::Deadline;
use sql_error::{SqlError, code};
use sql_execute::dml::recheck::CommitChecks;
use txn::Transaction;

use super::Session;

/// Runs a commit. After a cancel request or `statement_timeout` it waits for no more locks, but still finds out its outcome.
pub(super) async fn commit<T, E: Into<SqlError>>(
    session: &mut Session,
    transaction: &Transaction,
    checks: Option<Arc<CommitChecks>>,
    mut commit: impl Future<Output = Result<T, E>> + Unpin,
) -> Result<T, SqlError> {
    let explain = |error: E| CommitChecks::explain(checks.as_deref(), error.into());
    let stopped = async move {
        let cancel = session.activity.state.lock().running.clone().unwrap_or_default();
        let mut deadline = Deadline::after(session.settings.timeouts().statement).within_share(&session.share, None);
        tokio::select! {
            biased;
            () = cancel.cancelled() => SqlError::cancelled(),
            timeout = deadline.reached() => timeout,
        }
    };
    let reason = tokio::select! {
        biased;
        result = &mut commit => return result.map_err(explain),
        reason = stopped => reason,
    };

    transaction.stop_waiting();
    commit.await.map_err(explain).map_err(|error| if error.code == code::LOCK_NOT_AVAILABLE { reason } else { error })
}
