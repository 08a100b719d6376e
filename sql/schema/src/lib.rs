//! DDL: turns a statement and a catalog into changed descriptors and the row work that they need.
//!
//! ```text
//!   statement ─▶ dispatch ─▶ one module per kind of object ─▶ Ddl ─▶ Host
//!                                                              │       └ the transaction, settings and notices
//!                                                              └ locks objects, writes descriptors
//! ```
//!
//! Changes become visible together when the transaction commits. Indexes that were filled by a transaction that rolls
//! back are cleared in the background.
//!
//! Knows nothing of connections, nor of how nodes agree on the catalog: see [`sql_catalog`].

mod aggregate;
mod alter;
mod array_dimensions;
mod attributes;
mod build;
mod cast;
mod change;
pub mod cluster;
mod collation;
mod comment;
mod context;
pub mod copied_index;
pub mod copied_partition;
mod create;
mod database;
mod definitions;
mod dependents;
mod dispatch;
mod drop;
mod drop_index;
mod extension;
mod field_names;
mod foreign_key;
mod function_indexes;
mod grant;
mod host;
mod index;
mod index_definition;
mod inheritance;
mod job;
mod lock;
mod lock_level;
mod lock_table;
mod migration;
pub mod mutation;
mod names;
mod naming_version;
mod operator;
mod ownership;
mod partition;
mod partition_bound;
mod partition_parts;
pub mod password;
mod plan;
mod policy;
mod region;
mod region_type;
mod reindex;
mod reshape;
mod residency;
mod retype;
mod role;
mod role_limits;
mod routine;
mod row_constructors;
mod row_id;
mod row_type;
mod scan;
mod schema;
mod schema_object;
mod schema_usage;
mod sequence;
mod setting_value;
mod split;
mod staging;
mod standard_body;
mod state;
mod statistics;
mod storage_parameters;
mod survival;
mod template;
mod temporary;
mod temporary_store;
mod trigger;
mod trigger_clauses;
mod truncate;
mod type_change;
mod user_type;
mod verify;
mod view;
mod write;
mod zone;

pub use context::{Ddl, Node};
pub use create::name_to_create;
pub use definitions::summarize;
pub use dispatch::execute;
pub use foreign_key::{check_actions, is_key_of};
pub use host::{Host, IdTranslation, OwnedWork, SubmittedJob, Work};
pub use job::{keys_being_added, register_schema_changes, wait_for_jobs};
pub use lock_table::lock_tables;
pub use migration::start_migration;
pub use names::table_or_index;
pub use partition::{partition_by, show_partitions};
pub use partition_bound::check_partition_bound;
pub use region::show::{region_report, region_report_columns};
pub use residency::wait_for_placement;
pub use schema_usage::require_schema_usage;
pub use setting_value::{dotted_name, setting_text, setting_value};
pub use split::split_at;
pub use staging::{end_staging, may_stage, stage};
pub use state::DdlState;
pub use template::add_template1;
pub use temporary::{act_on_commit, drop_temporary_schema, is_private_ddl, prepare_temporary_commit};
pub use temporary_store::TemporaryStore;
pub use zone::{configure_zone, show_zone, show_zones};
