//! INSERT, UPDATE, DELETE, MERGE: rows found, changed, checked, and written with their index entries.
//!
//! ```text
//!   INSERT  input ──────────▶ defaults, casts ────────────┐
//!   UPDATE  input ──────────▶ locked rows ─▶ assignments ─┼▶ rules ─▶ writer ─▶ pending ─▶ deferred
//!   DELETE  input ──────────▶ locked rows ────────────────┘
//!
//!   rules      of a row by itself: BEFORE triggers, generated columns, NOT NULL, CHECK, policies
//!   writer     unique keys read, row and entries written, the change recorded for replication slots
//!   pending    at the end of the statement: foreign key actions, constraint checks and AFTER triggers, in the order of their rows
//!   deferred   at the commit: the checks that were put off
//! ```
//!
//! Invariants: a row and its entries are written in one transaction (`index_agrees`); a unique key is read before it is
//! written, so that two writers of it conflict. The commit verifies what a constraint between rows relies on.
//!
//! Knows nothing of how statements are retried: the session rewinds a statement's writes and executes it again.

mod batching;
mod built_in_trigger;
pub mod bulk_load;
pub mod capture;
mod change;
mod computed;
pub mod constraints;
pub(crate) mod draw_ahead;
pub mod error_detail;
pub mod exclusion;
pub mod foreign_key;
mod held_rows;
pub mod insert;
mod member;
mod merge;
mod operator;
mod parent_key;
pub mod partition_key;
pub mod pending;
pub mod program;
pub mod recheck;
mod references;
mod referential_action;
pub mod returning;
pub(crate) mod routing;
mod row_change;
pub mod rules;
mod search;
mod shadow;
pub mod triggers;
mod upsert;
pub mod writer;
