//! Output plugins, which turn the events of a replication slot into the messages that a consumer expects.
//!
//! ```text
//!   Reader ─ Event ─▶ Plugin::decode ─ Output ─▶ the replication protocol, or a function such as pg_logical_slot_get_changes
//! ```
//!
//! A plugin holds no rows between events, so a transaction of any size needs bounded memory. The exception is format 1
//! of wal2json, whose message is a whole transaction.
//!
//! Knows nothing of connections, nor of how slots are stored. Source: the PostgreSQL manual, "Logical Replication
//! Message Formats".

mod output;
mod pgoutput;
mod plugins;
mod values;
mod wal2json;

pub use output::{Output, Plugin, PluginOption};
pub use plugins::{open, scope_of};
