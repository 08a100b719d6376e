//! The planner: from a bound query to one that is executed as it stands, as often as wanted and with any parameters.
//!
//! ```text
//!   inline WITH ─▶ prune ─▶ subqueries ─▶ pushdown ┬ joins    order of tables, hash or index     ─▶ order ─▶ unnest ─▶ prune
//!                                                  └ access   the one chooser of access paths
//! ```
//!
//! A subquery is planned by itself. What makes it fast is what makes a join fast: an equality with an outer column becomes a
//! [`sql_bind::tree::Probe`], whose hash table is built once. Where an index serves it, it becomes a semi, anti or left join, whose
//! look-ups are batched; elsewhere it stays an expression, and so has PostgreSQL's meaning wherever it stands.
//!
//! [`estimate`] goes by the statistics of tables, and takes those that have none for equally large. Either may be wrong, so a probe
//! chooses between its index and its hash table while it runs. A join through an index looks many rows up at once.
//!
//! Invariants:
//! - `plan_holds_no_transaction`: a plan may be executed any number of times, side by side.
//! - `conditions_only_narrow`: what an access path leaves out could not have satisfied the conditions.

pub mod arrow_type;
pub mod logical;
mod optimizer;
mod physical;
mod planner;
mod write;

pub use optimizer::explain_logical;
pub use planner::{QueryPlan, estimate};
pub use write::{StepPlan, WritePlan};
