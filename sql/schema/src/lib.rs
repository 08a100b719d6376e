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

mod access;
mod any_object;
mod change;
pub mod cluster;

mod context;
mod databases;
mod definitions;
mod descriptors;
mod dispatch;
mod event_firing;
mod events;
mod host;
mod indexes;
mod legacy;
pub mod mutation;
mod names;
mod not_null;
mod objects;
mod placement;
mod publications;
mod routines;
mod setting_value;
mod state;
mod subscriptions;
mod tables;
mod temporary_store;
mod types;

pub use access::password;
pub use change::job::{register_schema_changes, wait_for_jobs};
pub use change::residency::wait_for_placement;
pub use change::staging::{end_staging, may_stage, stage};
pub use context::{Ddl, Node};
pub use databases::template::add_template1;
pub use definitions::summarize;
pub use events::execute;
pub use host::{EventProgress, Host, IdTranslation, OwnedWork, SubmittedJob, Work};
pub use indexes::copied_index;
pub use legacy::migration::start_migration;
pub use legacy::version_5::keys_being_added;
pub use names::table_or_index;
pub use objects::temporary::{act_on_commit, drop_temporary_schema, is_private_ddl, prepare_temporary_commit};
pub use placement::partition::{partition_by, show_partitions};
pub use placement::region::show::{region_report, region_report_columns};
pub use placement::split::split_at;
pub use placement::zone::{configure_zone, show_zone, show_zones};
pub use setting_value::{dotted_name, setting_text, setting_value};
pub use state::DdlState;
pub use subscriptions::connect_options;
pub use tables::copied_partition;
pub use tables::create::name_to_create;
pub use tables::foreign_key::{check_actions, is_key_of};
pub use tables::lock_table::lock_tables;
pub use tables::partition_bound::check_partition_bound;
pub use temporary_store::TemporaryStore;
