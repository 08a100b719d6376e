//! Executes user-defined functions, procedures, trigger functions and DO blocks, in SQL and PL/pgSQL.
//!
//! ```text
//!   statement ── invocation ─▶ serve ─▶ the routine's role and settings ─▶ SQL: statement by statement
//!       ▲                                                               └▶ PL/pgSQL: the interpreter
//!       └──────────── the `Host` plans and executes each statement, nested in the calling one ◀─┘
//! ```
//!
//! Simple expressions need no statement (`expression`), and calls that only compute need no session (`local`).
//!
//! Invariants:
//! - Each statement of a VOLATILE routine sees all earlier writes, and at READ COMMITTED has its own snapshot
//!   (`nested_snapshot_is_fresh`). The statements of other routines see what the calling statement sees.
//! - A conflict retries the innermost statement that has its own snapshot, or fails with 40001. No exception handler
//!   sees it.
//!
//! This crate knows nothing of connections, transaction blocks or DDL.
//!
//! Source: PostgreSQL 15 manual, chapters 38 (extending SQL), 39 (triggers) and 43 (PL/pgSQL).

mod body;
mod call_stack;
mod domains;
mod expression;
mod frame;
mod host;
mod invoke;
mod local;
mod plpgsql;
mod result;
mod sql_function;
mod statements;
mod timing;
mod user_casts;
mod validate;
mod values;

pub use body::StatementPlan;
pub use call_stack::CallStack;
pub use host::{Host, HostState, TransactionEnd, VariableScope};
pub use invoke::{run_call, run_do, run_event_trigger, serve, serve_alteration};
pub use result::{Fetch, StatementResult};
pub use timing::CallTime;
pub use validate::{check_body, check_strings};
