//! The planner: from a bound query to one that is executed as it stands, as often as wanted and with any parameters.
//!
//! ```text
//!   bound query ─▶ logical: lowering ─▶ optimizer: rules ─▶ physical: indexes, joins, order
//! ```
//!
//! A subquery is planned by itself. An equality with an outer column becomes a [`physical::Probe`], as in a join. A test
//! of existence may become a semi or anti join. Other subqueries stay expressions, whose lookups the executor batches.
//!
//! Estimation goes by the statistics of tables, and takes those that have none for equally large. Either may be wrong, so a probe
//! chooses between its index and its hash table while it runs. A join through an index looks many rows up at once.
//!
//! Invariants:
//! - `plan_holds_no_transaction`: a plan may be executed any number of times, side by side.
//! - `conditions_only_narrow`: what an access path leaves out could not have satisfied the conditions.

pub mod arrow_type;
pub mod foreign_key;
pub mod logical;
pub mod modes;
pub mod mutation;
mod optimizer;
pub mod physical;
mod planner;
mod write;

pub use optimizer::explain_logical;
pub use physical::{Projection, QueryPlan};
