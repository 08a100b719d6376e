//! How much of a planned query runs for a caller that takes only some rows.

use sql_error::SqlError;
use sql_execute::Running;
use sql_execute::executor::{Demand, has_effects, has_effects_after_first_row};
use sql_plan::QueryPlan;

use super::{Plan, Planned};
use crate::session::row_limit::RowLimit;

impl Planned {
    /// Whether it has FOR UPDATE or another locking clause.
    pub(in crate::session) fn locks_rows(&self) -> bool {
        self.has_locking_clause
    }

    /// The number of rows after which its query is suspended, if it has to be. A stream needs no suspension.
    pub(in crate::session) fn suspends_after(
        &self,
        limit: RowLimit,
        query: &QueryPlan,
        may_stream: bool,
    ) -> Option<usize> {
        let RowLimit::Resumable(rows) = limit else { return None };
        if self.query_writes.is_some() {
            return self.program.is_none().then_some(rows);
        }

        let has_later_effects = if rows == 0 { has_effects(query) } else { has_effects_after_first_row(query) };
        let streams = may_stream && !self.is_eager;
        (!streams && self.call_targets.is_none() && has_later_effects).then_some(rows)
    }

    /// Whether it is a query that neither locks, writes nor calls routines.
    pub(in crate::session) fn only_reads(&self) -> bool {
        matches!(self.plan, Plan::Rows(_) | Plan::Cursor(_)) && !self.is_eager && self.query_writes.is_none()
    }

    /// Gives a query that may stream beside later statements [its own snapshot](txn::Transaction::fork).
    pub(in crate::session) async fn fork_for(&self, limit: RowLimit, running: &mut Running) -> Result<(), SqlError> {
        if matches!(limit, RowLimit::Resumable(_)) && running.is_outermost && self.only_reads() {
            let fork = running.transaction.fork().await?;
            running.transaction = fork;
        }
        Ok(())
    }

    /// The demand on a query that is not suspended.
    pub(in crate::session) fn demand(&self, limit: RowLimit, query: &QueryPlan) -> Demand {
        match limit {
            RowLimit::None => Demand::All,
            RowLimit::Final(rows) => Demand::First(rows),
            RowLimit::Resumable(_) if self.is_eager => Demand::All,
            RowLimit::Resumable(1..) if has_effects(query) && !has_effects_after_first_row(query) => Demand::All,
            RowLimit::Resumable(_) => Demand::Incremental,
        }
    }
}
