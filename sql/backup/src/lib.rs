//! Backups: their format, the job that writes them, and their reader.
//!
//! ```text
//!   prepare ─▶ job ─┬─ plan: the catalog and its index spans
//!                   ├─ tasks on all nodes: export pages ─▶ compress ─▶ data files
//!                   ├─ sequence counters
//!                   └─ manifest
//!
//!   Chain ─ at a timestamp ─▶ Snapshot ─ of an index ─▶ Piece ─ on any node ─▶ Rows
//! ```
//!
//! Invariants:
//! - `backup_is_snapshot`: the catalog and the rows are those of one timestamp.
//! - `new_span_is_whole`: an index that the previous backup lacks is exported whole.
//! - `success_is_complete`: the manifest is written last, and lists stored, checksummed files that tile its spans.
//! - `counters_cover_rows`: no row in a backup has a sequence value beyond the backup's counters.
//!
//! The crate never decodes a row, and knows nothing of sessions.
//!
//! Sources: CockroachDB's BACKUP, for the syntax and the layers of full and incremental backups.

mod buffers;
mod chain;
mod collection;
mod counters;
mod export;
mod file;
#[cfg(test)]
mod formats;
mod hidden_history;
mod job;
mod large_objects;
mod last_success;
mod leases;
mod manifest;
pub mod mutation;
mod needs;
mod node;
mod options;
mod pager;
mod plan;
mod prepare;
mod privileges;
mod revisions;
mod rows;
mod scope;
mod selection;
mod snapshot;
mod standalone;
mod store;

pub use buffers::{Buffers, LANE_WIDTH};
pub use chain::{Chain, LATEST};
pub use collection::list;
pub use file::has_plaintext;
pub use job::{JOB_KIND, TrialPlanner, register};
pub use last_success::last_success_ns;
pub use leases::{ReadLease, delete_unless_used, is_busy};
pub use manifest::{DataFile, IndexSpan, Manifest};
pub use needs::Needs;
pub use node::Node;
pub use options::Options;
pub use prepare::{Prepared, Request, cluster_id, prepare};
pub use revisions::{catalog_at, system_spans};
pub use rows::{Piece, Rows};
pub use scope::Scope;
pub use snapshot::Snapshot;
pub use store::{Access, Store};
