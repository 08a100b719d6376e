//! PostgreSQL 15's system catalogs and `information_schema`, computed from Meridian's descriptors.
//!
//! ```text
//!   descriptors ─▶ rows      pg_class, pg_attribute, information_schema.columns, …
//!               ─▶ Printer   definitions as SQL ─▶ print: pg_get_viewdef, pg_get_indexdef, …
//! ```
//!
//! Every table has PostgreSQL's columns. Tables for features that Meridian lacks (such as foreign tables) are
//! empty. OIDs are descriptor IDs, and PostgreSQL's own for built-in objects.
//!
//! Invariants: a row has exactly its table's columns, each NULL or of the column's type; the same catalog gives the
//! same OIDs.
//!
//! Knows nothing of plans: the caller passes a [`Selection`] of relations, and filters the rows.
//!
//! Sources: PostgreSQL 15 manual, chapters 53 (system catalogs), 54 (system views), 37 (information schema), 9.26 (system
//! information functions); the queries that psql 15 sends (`psql -E`).

mod define;
mod deparse;
mod dump_losses;
mod entry;
mod functions;
pub mod legacy;
mod object;
mod object_id;
mod printer;
mod row_cache;
mod rows;
mod selection;

pub use define::partition::bound as partition_bound;
pub use define::table::create_statement;
pub use dump_losses::warn_of_dump_losses;
pub use functions::print;
pub use object::{ObjectIdentity, describe_object, identify, objects_of};
pub use object_id::ObjectId;
pub use printer::Printer;
pub use row_cache::{CachedRows, RowCache};
pub use rows::{
    ObjectCounts, StatisticsMaker, acl, constant_rows, pg_backup_proofs, pg_jobs, pg_locks, pg_prepared_xacts,
    pg_role_limits, pg_stat_activity, pg_stat_gssapi, pg_stat_progress_create_index, pg_stat_replication, pg_stat_ssl,
    rows, statistics_view,
};
pub use rows::{SubscriptionsMaker, subscriptions_view};
pub use selection::Selection;

#[cfg(test)]
mod tests;
