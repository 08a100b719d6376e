//! `log_statement`, `log_duration` and `log_min_duration_statement`.
//!
//! Only the statements that a client sends are logged, without secrets and the values of their parameters.

use std::sync::Arc;
use std::time::Duration;

use sql_context::SessionBase;
use sql_parser::{Explained, LogLevel, redacted_statement};
use tokio::time::Instant;

use super::{Prepared, Session};

/// A running statement, whose duration is logged when this is dropped.
pub(super) struct TimedStatement {
    session: Arc<SessionBase>,
    prepared: Arc<Prepared>,
    begun: Instant,
    logs_duration: bool,
    slow_from: Option<Duration>,
}

/// Logs the start of a statement, as far as the session's settings ask for it.
pub(super) fn begin(
    session: &Session,
    prepared: &Arc<Prepared>,
    begun: Option<Instant>,
) -> Option<Box<TimedStatement>> {
    let base = session.settings.base();
    let frequent = &base.settings.frequent;
    if !frequent.logs_statements && !frequent.logs_durations && !frequent.logs_slow_statements {
        return None;
    }

    let is_logged = match base.settings.changed("log_statement") {
        None => false,
        Some("ddl") => level(session, prepared) <= LogLevel::Ddl,
        Some("mod") => level(session, prepared) <= LogLevel::Mod,
        Some(_) => true,
    };
    if is_logged {
        log(base, prepared, None, "statement");
    }

    let slow_from = base.settings.integer("log_min_duration_statement").map(|ms| Duration::from_millis(ms as u64));
    let begun = begun.unwrap_or_else(Instant::now);
    Some(Box::new(TimedStatement {
        session: base.clone(),
        prepared: prepared.clone(),
        begun,
        logs_duration: frequent.logs_durations,
        slow_from,
    }))
}

impl Drop for TimedStatement {
    fn drop(&mut self) {
        let duration = self.begun.elapsed();
        if self.slow_from.is_some_and(|limit| duration >= limit) {
            log(&self.session, &self.prepared, Some(duration), "slow statement");
        } else if self.logs_duration {
            tracing::info!(pid = self.session.activity.backend_pid, ?duration, "statement duration");
        }
    }
}

fn log(session: &SessionBase, prepared: &Prepared, duration: Option<Duration>, message: &str) {
    tracing::info!(
        pid = session.activity.backend_pid,
        user = session.activity.user.name,
        database = session.database,
        duration = duration.map(tracing::field::debug),
        sql = &*redacted_statement(&prepared.statement),
        "{message}"
    );
}

/// The lowest `log_statement` that logs a statement.
fn level(session: &Session, prepared: &Prepared) -> LogLevel {
    let statement = &prepared.statement;
    let executed = match statement.as_explain().map(|explain| &explain.statement) {
        Some(Explained::Execute(execute)) => Some(&execute.name),
        _ => statement.executed_name(),
    };
    let executed = executed.and_then(|name| session.prepared(&sql_bind::normalize(name)).ok());
    let changes_tables = !executed.as_deref().unwrap_or(prepared).planned.load().changed.is_empty();

    statement.properties().log_level.min(if changes_tables { LogLevel::Mod } else { LogLevel::All })
}
