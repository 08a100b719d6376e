//! Attributes lock waits and lost conflicts to the statements of their transaction, for `SHOW CONFLICTS`.

use sql_error::SqlError;
use sql_parser::{Control, Statement};
use sql_stats::{ConflictCounts, StatementKey};
use txn::{Conflict, RetryReason};

use super::Session;

/// Later statements do not tell transactions apart.
const STATEMENTS_MAX: usize = 10;

/// Shorter waits are mostly for the release of a lock whose holder has already committed.
const LOCK_WAIT_MIN_MICROS: u64 = 1_000;

/// The distinct statements of the current transaction, or of the last one until the next begins.
#[derive(Default)]
pub(super) struct Fingerprint {
    statements: Vec<StatementKey>,
    has_ended: bool,
}

impl Fingerprint {
    pub fn begin_statement(&mut self) {
        if std::mem::take(&mut self.has_ended) {
            self.statements.clear();
        }
    }

    pub fn add(&mut self, statement: StatementKey) {
        if self.statements.len() < STATEMENTS_MAX && !self.statements.contains(&statement) {
            self.statements.push(statement);
        }
    }

    /// The statements stay, because a failed commit is reported after this.
    pub fn end_transaction(&mut self) {
        self.has_ended = true;
    }
}

/// Whether a statement says something about the work of its transaction.
pub(super) fn is_telling(statement: &Statement) -> bool {
    let properties = statement.properties();
    matches!(properties.control, None | Some(Control::EndPrepared)) && !properties.is_about_session
}

/// Counts the conflict behind an error, if there is one, after which the server tries again.
pub(super) fn count_retried(session: &Session, error: &SqlError) {
    if let Some(conflict) = &error.conflict {
        count_lost(session, conflict, true);
    }
}

/// Counts a conflict that raises an error.
pub(super) fn count_failed(session: &Session, conflict: &Conflict) {
    count_lost(session, conflict, false);
}

fn count_lost(session: &Session, conflict: &Conflict, is_retried: bool) {
    // These restarts have no other transaction behind them.
    if matches!(conflict.reason, RetryReason::LeaseExpired | RetryReason::NotClosed) {
        return;
    }
    let key = conflict.changed.as_ref().unwrap_or(&conflict.key).to_vec();
    let (retries, errors) = (is_retried.into(), (!is_retried).into());
    record(session, ConflictCounts { retries, errors, key, ..ConflictCounts::default() });
}

/// Counts the lock waits of an attempt that has ended.
pub(super) fn count_waits(session: &Session, lock_wait_micros: u64) {
    if lock_wait_micros >= LOCK_WAIT_MIN_MICROS {
        record(session, ConflictCounts { lock_waits: 1, lock_wait_micros, ..ConflictCounts::default() });
    }
}

fn record(session: &Session, counts: ConflictCounts) {
    let statements = &session.tracker.fingerprint.statements;
    if !statements.is_empty() {
        let counts = ConflictCounts { last_micros: session.now_micros().unwrap_or(0), ..counts };
        session.shared.resources.stats.conflicts.record(statements, counts);
    }
}
