//! Change records: what a transaction has changed, written with its rows. See `docs/internals/logical-replication.md`.
//!
//! ```text
//!   \x04 <2> <database> <region> <node>  h <lane>                  a head, written at the commit
//!                                        h <record>                the head of a prepared transaction
//!                                        i <record> <number>       a chunk
//! ```
//!
//! The keys under one node are an *area*. In each area that it uses, a record is a stream of frames, cut into chunks. A
//! frame is an entry's offset in the record and its length, both varints, and then the [`Entry`].
//!
//! Heads take turns on a few keys, the *lanes*. So the versions of those keys list the committed records with their
//! timestamps, and nobody has to scan old records or tombstones to find new ones.
//!
//! Invariant (`change_commits_with_row`): chunks and heads are ordinary writes of the transaction, so whatever undoes a
//! row also undoes its entry. That leaves gaps in chunk numbers and offsets.

mod area;
mod entry;
#[cfg(test)]
mod formats;
mod frames;
mod head;
mod lanes;
mod lsn;
pub mod mutation;
mod recorder;

pub use area::{Area, AreaPart};
pub use entry::{
    Ancestor, Column, Entry, LogicalMessage, Published, RecordedTable, Rejection, Relation, RowChange, Rows, Truncate,
    Tuple, UserType,
};
pub use frames::Frames;
pub use head::{Head, Origin, Stream};
pub use lsn::Lsn;
pub use recorder::Recorder;
use sql_error::{SqlError, code};

/// The error for a stored record or log page that cannot be decoded.
pub fn unreadable(cause: impl std::fmt::Display) -> SqlError {
    SqlError::new(code::DATA_CORRUPTED, format!("a change record is unreadable: {cause}"))
}
