//! Binds INSERT, UPDATE, DELETE and MERGE.
//!
//! ```text
//!   a resolved statement ─▶ BoundStatement ┬ ctes    WITH items that write, or that several parts read
//!                                          └ body ─▶ BoundWrite ┬ source     a query that finds or produces the rows
//!                                                               ├ action     assignments, defaults, the table's rules
//!                                                               └ returning
//! ```
//!
//! The result is plain data without syntax: privileges are checked, and views and policies are applied. Access paths and
//! batching are left to the planner.

mod assignment;
mod bound;
mod change;
mod conflict;
mod defaults;
mod destinations;
mod foreign_key;
mod insert;
mod key_locks;
mod merge;
mod partition_key;
mod replica_identity;
mod returning;
mod row_exprs;
mod rules;
mod statement;
mod target;
mod triggers;

pub use crate::names::find_column;
pub use assignment::Assignments;
pub use bound::{
    BoundAction, BoundChange, BoundConflict, BoundConflictUpdate, BoundNewRows, BoundQuery, BoundReturning, BoundWrite,
    CurrentOf, MergeAction,
};
pub use defaults::default_of;
pub use foreign_key::ForeignKeyQueries;
pub use insert::copy_condition;
pub use key_locks::lock_referenced;
pub use partition_key::BoundPartitionKey;
pub use row_exprs::RowExprs;
pub use rules::{BoundRowCheck, BoundRules};
pub use statement::{BoundBody, BoundCte, BoundStatement, resolve_statement};
pub use target::load_target;
pub use triggers::BoundTriggers;
