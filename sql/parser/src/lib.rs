//! Text to syntax trees: sqlparser with PostgreSQL's dialect, and the statements that only Meridian has.
//!
//! Knows nothing of what names mean.

mod parse;
mod statement;
mod type_statement;

pub use parse::{check_kept, parse, parse_expression, position_of, subscripted_target};
pub use statement::{Partitioning, Statement, StatementKind, ZoneChange, ZoneTarget};
pub use type_statement::{AttributeChange, TypeChange, TypeStatement};
