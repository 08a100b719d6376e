//! Executes planned statements in a transaction: queries, INSERT, UPDATE, DELETE, COPY.
//!
//! ```text
//!   plan ─▶ executor ─▶ rows ─▶ the client, or dml, which checks and writes them with their index entries
//!              └▶ engine: DataFusion, for large sorts, aggregates and hash joins
//! ```
//!
//! Knows nothing of sessions, and of how statements are retried.

mod actor;
mod changed_rows;
pub mod check_table;
pub mod codec;
mod column_cache;
mod columns;
pub mod copy;
pub mod counting;
mod cursor_position;
pub mod deferred;
pub mod detached;
pub mod dml;
mod engine;
pub mod executor;
mod external_sort;
mod index_backfill;
pub mod index_kind;
mod index_load;
mod index_scan;
mod kept_rows;
pub mod large_objects;
pub mod large_values;
mod legacy;
pub mod mutation;
pub mod outbox;
pub mod postponed;
pub mod profile;
mod referrers;
mod region_key;
pub mod regional;
pub mod report;
pub mod routines;
mod row_lock;
mod rows;
mod running;
mod size;
mod spill;
mod step_rows;
mod temp_file;
mod transaction_id;
mod vanished;
pub mod vector;
mod vector_state;

pub use actor::Actor;
pub use changed_rows::{ChangedRows, RowWatches};
pub use column_cache::{ColumnCacheSize, ColumnFileRoom};
pub use columns::ColumnRows;
pub use cursor_position::{CursorPosition, CursorTargets};
pub use index_backfill::IndexBackfill;
pub use index_load::{Duplicate, IndexLoad};
pub use kept_rows::KeptRows;
pub use rows::{Batch, Cell, RowStream, Rows, SuspendedQuery};
pub use running::{Resources, Running};
pub use spill::TempFileOptions;
pub use step_rows::{StepRows, TransitionRows};
pub use transaction_id::assign_transaction_id;
