//! Detects a store that has lost synced writes: an older disk image, a copy, or a log and an engine that do not match.
//!
//! Each start of a node begins a *run*. A *mark* names a run and a position of the write-ahead log in it. The log holds
//! the store's *history*: its runs, and where each ended. *Witnesses* remember the newest mark that they have seen.
//!
//! ```text
//!   the store     ├── run 1 ──┤├── run 2 ─────────────●──┤     ● a witness saw this mark
//!   its image     ├── run 1 ──┤├── run 2 ──┤├── run 3 ──────▶  never contains it, however long it runs
//! ```
//!
//! The witnesses are the store's own engine ([`local`]) and the other nodes ([`transport`]).
//!
//! Invariant (`store_remembers`): a store whose history lacks a mark that a node has seen exchanges no Raft message with
//! that node, and none of its requests is served there. It stops at their first contact.
//!
//! Nothing waits for an absent witness, or a majority could not start alone.

mod error;
#[cfg(test)]
mod formats;
mod guard;
pub(crate) mod local;
mod records;
mod transport;

pub use error::LineageError;
pub(crate) use guard::Guard;
pub(crate) use transport::GuardedTransport;
