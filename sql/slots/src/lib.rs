//! The change log, which orders committed [records](sql_changes), and the replication slots that read it. See
//! `docs/internals/logical-replication.md`.
//!
//! ```text
//!   \x03~ l <end LSN>    a page of the log: transactions in order, with the heads of their records
//!         m              the log's state: its end, and the timestamp up to which it is complete
//!         s <name>       a slot
//!         t              the LSN up to which records may have been deleted
//! ```
//!
//! Invariants:
//! - `resolved_is_final`: no record commits at or below the log's resolved timestamp without being in the log.
//! - `lsn_is_stable`: every row has its own LSN, which rises along the log and never changes.
//! - `slot_starts_at_snapshot`: a new slot's stream has exactly the changes that commit after its snapshot.
//! - `slot_has_one_reader`: only the newest claim of a slot can move it.

mod backlog;
mod claim;
mod create;
#[cfg(test)]
mod formats;
mod heads;
mod keys;
mod lease;
mod lifecycle;
mod log;
mod maintenance;
pub mod mutation;
mod page;
mod reader;
mod record_reader;
mod sequencer;
mod slot;
mod slots;
mod trim;

pub use claim::Claim;
pub use create::NewSlot;
pub use page::Commit;
pub use reader::{Event, Reader};
pub use slot::{Holder, Slot};
pub use slots::{SEQUENCER_JOB, SlotCluster, Slots, Status};
