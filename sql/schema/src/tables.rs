//! Tables, views and sequences, with their constraints, partitions, triggers and statistics.

pub(crate) mod alter;
pub(crate) mod build;
pub mod copied_partition;
pub(crate) mod create;
pub(crate) mod foreign_key;
pub(crate) mod generated;
pub(crate) mod index;
pub(crate) mod inheritance;
pub(crate) mod lock_table;

pub(crate) mod partition_bound;
pub(crate) mod partition_parts;
pub(crate) mod retype;
pub(crate) mod row_ttl;
pub(crate) mod sequence;
pub(crate) mod statistics;
pub(crate) mod streamed;
pub(crate) mod trigger;
pub(crate) mod trigger_clauses;
pub(crate) mod truncate;
pub(crate) mod view;
