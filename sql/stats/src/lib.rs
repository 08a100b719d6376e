//! Cumulative statistics of a node's sessions, for `pg_stat_statements`, `pg_stat_database` and related views.
//!
//! ```text
//!   sessions ─▶ Statements ─┐                        ┌─ the reports of the other nodes
//!   executor ─▶ Counters ───┴─▶ this node's Report ─▶ merge ─▶ rows of a view
//! ```
//!
//! Work is counted once, in the memory of its gateway. Knows nothing of SQL, the catalog, clocks or the network.

mod conflicts;
mod counters;
#[cfg(test)]
mod formats;
mod latency;
mod report;
mod statement_traces;
mod statements;
#[cfg(test)]
mod tests;
mod transaction;

pub use conflicts::{ConflictCounts, ConflictReport, Conflicts};
pub use counters::{Counter, Counters, Counts, DatabaseReport, Recorder, RelationKey, RelationReport};
pub use latency::Latencies;
pub use report::{NodeStats, Report, Request};
pub use statement_traces::{StatementTrace, TraceSummary, Traces};
pub use statements::{Execution, PlanSample, StatementKey, StatementReport, Statements, query_id};
pub use transaction::{Fetched, ObjectStats, RowChanges, TableChanges, TransactionStats};
