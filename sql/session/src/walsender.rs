//! The server's side of a replication connection: its commands, and the stream of a slot's changes.
//!
//! Knows nothing of how messages are framed. Source: the PostgreSQL manual, "Streaming Replication Protocol".

mod command;
mod progress;
mod stream;

pub use command::ReplicationCommand;
pub(crate) use command::{Action, SnapshotAction};
pub use progress::Feedback;
pub use stream::{ChangeBatch, ChangeStream};
