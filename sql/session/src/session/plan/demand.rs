//! How much of a planned query runs for a caller that takes only some rows.

use sql_execute::executor::{Demand, has_effects, has_effects_after_first_row};
use sql_plan::QueryPlan;

use super::Planned;
use crate::session::row_limit::RowLimit;

impl Planned {
    /// The number of rows after which its query is suspended, if it has to be.
    pub(in crate::session) fn suspends_after(&self, limit: RowLimit, query: &QueryPlan) -> Option<usize> {
        let RowLimit::Resumable(rows) = limit else { return None };
        let has_later_effects = if rows == 0 { has_effects(query) } else { has_effects_after_first_row(query) };
        // A query that locks rows runs to its end, while a conflict can still retry it.
        (self.is_eager && self.query_writes.is_none() && self.call_targets.is_none() && has_later_effects)
            .then_some(rows)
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
