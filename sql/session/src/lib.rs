//! One client's conversation: transaction, settings, prepared statements.
//!
//! ```text
//!   parse ─▶ Statement ─▶ prepare ─▶ Prepared ─▶ execute(parameters) ─▶ Outcome {command tag | rows | copy}
//!                                                     │
//!            implicit transaction until `sync` ◀──────┴──────▶ explicit from BEGIN to COMMIT
//! ```
//!
//! The connection calls [`Session::execute`] for each statement, [`Session::fail`] once whenever anything of the
//! conversation failed (the error it was given, or one of its own), and [`Session::sync`] at the end of each simple query and
//! at each Sync message. With `end_of_implicit` a statement and the commit of its implicit transaction are one
//! step, and only then can they be retried together.
//!
//! Knows nothing of the wire's messages, nor of ranges.

// Proving that a statement is `Send` descends through the futures of every layer below.
#![recursion_limit = "256"]

mod audit;
mod connection_limits;
mod contention_queue;
mod legacy;
mod lookahead;
pub mod mutation;
mod notifications;
mod plan_cache;
mod session;
mod shared;
mod walsender;

pub use connection_limits::ConnectionLimits;
pub use notifications::Notification;
pub use session::{
    Disconnect, ExecuteOptions, Notice, Outcome, Prepared, ReplicationReply, RowsTag, Session, SessionParams,
    SuspendedStatement, TransactionStatus,
};
pub use shared::{ReplicationHealth, Shared, SlotHealth, SqlNodeConfig, SqlSettings, StreamHealth};
pub use walsender::{ChangeBatch, ChangeStream, Feedback, ReplicationCommand};
