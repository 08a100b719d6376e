//! COMMIT and ROLLBACK in procedures and DO blocks.

use std::sync::Weak;

use sql_error::SqlError;

use super::Interpreter;
use crate::host::{Host, TransactionEnd};

const INVALID_TRANSACTION_TERMINATION: &str = "2D000";

impl<H: Host> Interpreter<'_, H> {
    /// Whether nothing that is running depends on the transaction: no query, exception block, role or SET clause.
    pub(super) fn may_end_transaction(&mut self) -> bool {
        let stack = self.host.call_stack();
        stack.depth == stack.non_atomic_depth
            && self.subtransactions == 0
            && self.routine.is_none_or(|own| own.is_procedure && !own.is_security_definer && own.settings.is_empty())
    }

    pub(super) async fn end_transaction(&mut self, commits: bool, chains: bool) -> Result<(), SqlError> {
        // A tentative host refuses below, and the session decides.
        if !H::IS_TENTATIVE && !self.may_end_transaction() {
            let message = match (self.subtransactions, commits) {
                (0, _) => "invalid transaction termination",
                (_, true) => "cannot commit while a subtransaction is active",
                (_, false) => "cannot roll back while a subtransaction is active",
            };
            return Err(SqlError::new(INVALID_TRANSACTION_TERMINATION, message));
        }

        let queries = Vec::from_iter(self.host.call_stack().loop_queries.iter().filter_map(Weak::upgrade));
        for query in queries {
            self.resume_loop_query(&query, usize::MAX).await?;
        }

        let loop_cursors = self.host.call_stack().loop_cursors.iter().filter_map(Weak::upgrade).collect();
        self.is_stale = true;
        self.host.end_transaction(TransactionEnd { commits, chains, loop_cursors }).await
    }
}
