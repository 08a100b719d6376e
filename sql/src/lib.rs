//! Text to rows: PostgreSQL's SQL over transactions. This crate is the facade of the rooms below it; [`SqlNode`] opens sessions.
//!
//! # The life of a statement
//!
//! ```text
//!   text ─ parser ─▶ syntax tree ─ bind ─▶ typed tree ─ plan ─▶ plan ─ execute ─▶ rows
//!                    └───────── once, when it is prepared ─────────┘    each time, in a transaction
//! ```
//!
//! 1. A [`Session`] has [`sql_parser`] cut the text into [`Statement`]s. Their depth is measured there, so that no later walk runs out of
//!    stack.
//! 2. [`Session::prepare`] has a `sql_bind::Binder` resolve names, overloads, casts and the types of parameters by PostgreSQL's
//!    rules. It reads one snapshot of the [`catalog`] and the one registry of functions and operators, `sql_functions`.
//! 3. `sql_plan` moves conditions down, orders joins and chooses indexes. The plan holds no transaction and no parameter's value: a
//!    [`Prepared`] keeps it until the catalog or a setting changes.
//! 4. [`Session::execute`] begins a transaction if none is open, and [`sql_execute`] runs the plan row by row on the session's thread.
//!    One that turns out to be large starts again on a thread of its own, where DataFusion takes its sorts, aggregates and hash joins.
//!    Rows become keys and values, and the other way round, in `sql_storage`.
//! 5. The session executes it again if a conflict came before any row reached the client, commits an implicit transaction, and hands
//!    out an [`Outcome`]. Whatever fails on the way is a [`SqlError`] with PostgreSQL's SQLSTATE.
//!
//! Statements that have no plan (definitions, SET, SHOW) are executed by [`sql_session`] as they are read.
//!
//! Knows nothing of the wire's messages.

mod node;

pub use node::SqlNode;
pub use sql_catalog as catalog;
pub use sql_context::activity::TlsDetails;
pub use sql_context::memory::{ClientMemory, Hold, Meter, install_meter};
pub use sql_context::{AccessRule, CancelToken, Column, Deadline, Row, SessionView, Timeouts};
pub use sql_context::{cpu, settings, share};
pub use sql_destination as destination;
pub use sql_error::{SqlError, code};
pub use sql_execute::copy::{CopyChunk, CopyFormat, CopyIn, CopyStream};
pub use sql_execute::{Cell, ColumnCacheSize, ColumnFileRoom, RowStream, Rows};
pub use sql_functions::{aggregate_names, signatures};
pub use sql_jobs as jobs;
pub use sql_parser::{Statement, parse};
pub use sql_peers::{HotKeyReport, Peer, PeerHandler, PeerNetwork, Service};
pub use sql_schedule::BackupHealth;
pub use sql_schema::cluster::{
    CheckView, ClockView, ClusterView, ConformanceView, DecisionView, NodeView, RangeView, SettingView, UnavailableView,
};
pub use sql_schema::password;
pub use sql_session::{
    ChangeBatch, ChangeStream, ConnectionLimits, Disconnect, ExecuteOptions, Feedback, Notice, Notification, Outcome,
    Prepared, ReplicationCommand, ReplicationReply, RowsTag, Session, SessionParams, SqlNodeConfig, SqlSettings,
    SuspendedStatement, TransactionStatus,
};
pub use sql_session::{ReplicationHealth, SlotHealth, StreamHealth};
pub use sql_stats::{StatementTrace, TraceSummary};
pub use sql_types as types;
pub use sql_upstream as upstream;

/// The names of the mutants in the SQL crates.
pub const MUTANTS: &[&[&str]] = &[
    sql_changes::mutation::NAMES,
    sql_slots::mutation::NAMES,
    sql_restore::mutation::NAMES,
    sql_backup::mutation::NAMES,
    sql_changefeed::mutation::NAMES,
    sql_jobs::mutation::NAMES,
    sql_schedule::mutation::NAMES,
    sql_housekeeping::mutation::NAMES,
    sql_subscribe::mutation::NAMES,
    sql_catalog::mutation::NAMES,
    sql_plan::mutation::NAMES,
    sql_execute::mutation::NAMES,
    sql_schema::mutation::NAMES,
    sql_session::mutation::NAMES,
];
