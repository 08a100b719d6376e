//! The audit log of DDL, grants and cluster settings, including those that routines execute.
//!
//! A statement is logged before it runs, so that a crash cannot hide a committed change. A later event gives its outcome.
//! No SQL setting affects these events.

use sql_context::SessionBase;
use sql_error::{SqlError, code};
use sql_parser::Statement;

const TARGET: &str = "audit";

/// The audited statements of one session, which are numbered from 1.
#[derive(Default)]
pub(crate) struct AuditTrail {
    pid: u32,
    last_id: u64,
    /// The statements whose outcome is not logged yet, in order.
    pending: Vec<u64>,
}

impl AuditTrail {
    pub fn log_statement(&mut self, session: &SessionBase, statement: &Statement) {
        self.pid = session.activity.backend_pid;
        self.last_id += 1;
        self.pending.push(self.last_id);

        let client = session.activity.state.lock().addresses.map(|[client, _]| client.ip().to_canonical());
        tracing::info!(
            target: TARGET,
            pid = self.pid,
            id = self.last_id,
            user = session.activity.user.name,
            role = session.user().name,
            database = session.database,
            client = client.map(tracing::field::display),
            sql = &*sql_parser::redacted_statement(statement),
            "statement"
        );
    }

    /// Separates the statements so far from later ones.
    pub fn mark(&self) -> u64 {
        self.last_id
    }

    /// Logs the outcome of a commit for all pending statements.
    pub fn log_commit(&mut self, error: Option<&SqlError>) {
        match error.map(|error| error.code) {
            None => self.log_outcome(0, "committed"),
            Some(code::STATEMENT_COMPLETION_UNKNOWN) => self.log_outcome(0, "outcome unknown"),
            Some(_) => self.log_rollback(0),
        }
    }

    /// Logs that the pending statements after a mark are undone. 0 stands for the whole transaction.
    pub fn log_rollback(&mut self, mark: u64) {
        self.log_outcome(mark, "rolled back");
    }

    fn log_outcome(&mut self, mark: u64, outcome: &str) {
        if self.pending.last().is_some_and(|id| *id > mark) {
            let ids = self.pending.split_off(self.pending.partition_point(|id| *id <= mark));
            tracing::info!(target: TARGET, pid = self.pid, ?ids, "{outcome}");
        }
    }

    /// Logs the error of a client's statement that began at a mark. The message is left out, as it may quote a secret.
    pub fn log_error(&self, mark: u64, error: &SqlError) {
        if self.last_id > mark {
            tracing::info!(target: TARGET, pid = self.pid, id = self.last_id, sqlstate = error.code, "failed");
        }
    }
}
