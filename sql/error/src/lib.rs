//! How a statement fails: the error that a client is told, and what turns too deep a tree or a panic into one.
//!
//! Every other room of `sql` sees this one.

pub mod checkpoint;
mod conditions;
mod error;
pub mod stack;

pub use conditions::{is_sqlstate, known_sqlstate, sqlstates_of};
pub use error::{ErrorFields, RetryScope, SqlError, code, shortened};
