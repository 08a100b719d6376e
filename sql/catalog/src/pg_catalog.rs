//! PostgreSQL 15's system catalogs and its `information_schema`, told from Meridian's own catalog.
//!
//! ```text
//!   table("pg_catalog", "pg_class") ─▶ SystemTable {columns, rows(context)}
//!   functions()                     ─▶ pg_table_is_visible, pg_get_indexdef, format_type, … for the registry
//! ```
//!
//! Every table that PostgreSQL has is here with PostgreSQL's columns. Those that Meridian has nothing to say about
//! (rules, publications, foreign tables) are empty, which is the truth. OIDs are the catalog's own IDs, and PostgreSQL's for
//! what is built in.
//!
//! Invariants: a row has exactly its table's columns, each datum NULL or of its column's type (checked in tests); the same
//! catalog gives the same OIDs.
//!
//! Knows nothing of plans: rows are made whole, and filtered by whoever asked.
//!
//! Sources: PostgreSQL 15 manual, chapters 53 (system catalogs), 54 (system views), 37 (information schema), 9.26 (system
//! information functions); the queries that psql 15 sends (`psql -E`).

mod context;
mod define;
mod extent;
mod functions;
mod layout;
mod rows;

pub use context::Context;
pub use extent::{Counted, Extent, SizeFunction};
pub use functions::{Definition, functions};
pub use layout::{SystemColumn, SystemTable, table, table_by_oid, tables};
pub use rows::{Operator, OperatorClass, acl_item_in, operators, taken_as};
pub use rows::{pg_locks, pg_stat_activity};

#[cfg(test)]
mod tests;
