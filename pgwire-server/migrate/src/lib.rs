//! `meridian migrate`: moves a live PostgreSQL database to Meridian, and back, by logical replication.
//!
//! The *source* is PostgreSQL and the *target* is Meridian. The *primary* is the one that accepts the application's
//! writes. The other is the *standby*, which is fenced and subscribes to the primary.
//!
//! ```text
//!                             Aligning
//!                                ▲ verification
//!                                ▼
//!   check ─▶ Schema ─▶ Copy ─▶ Follow ─▶ Finishing ─▶ Finished
//!                               │ ▲ ▲
//!             --switch-over or  │ │ └───────── Admitting
//!             --fall-back       ▼ │ undo           ▲
//!                            Switching ────────────┘ the two sides change roles
//! ```
//!
//! The command may be killed at any point. Its state is a row in the source, each step can be repeated, and an advisory
//! lock on each side excludes a second copy. It recovers from a lost connection by starting again from that row.
//!
//! Invariant `cutover_loses_nothing`: at most one side accepts writes, and it has a slot that records them for the other.
//!
//! Knows the servers only through SQL. The servers copy and stream the rows themselves.

mod address;
mod check;
mod command;
mod copy;
mod cutover;
mod fence;
mod interrupt;
mod inventory;
mod migration;
pub mod mutation;
mod output;
mod progress;
mod replication;
mod sequences;
mod server;
mod session;
mod setup;
mod state;
mod status;
mod verify;

pub use command::Migrate;
