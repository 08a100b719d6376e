//! The binder: names, overloads and types resolved by PostgreSQL's rules, from a syntax tree to the typed trees of [`crate::tree`].
//!
//! ```text
//!   query ─▶ with ─▶ select ─▶ from ─▶ scope          expression ─▶ operator, call, conditional, subquery ─▶ coerce
//!                       │       └▶ view, rights                          └▶ routine, variable
//!                       └▶ grouping, window, order, lock
//! ```
//!
//! A string literal, a NULL and a parameter have the type `unknown` until they meet something, so parameters are typed in the one pass
//! there is. What follows from constants is computed at once, and fails at once, unless constants say that it is never reached.
//!
//! Stored definitions pass through the same binder: `resolve` makes them from syntax, `stored` and `view` bind them.
//!
//! Privileges on relations and columns are checked here, and policies applied: a plan is good for one user and one catalog.
//!
//! It is a pure function of the statement, the catalog and the session's settings. What it does not know it refuses by name (0A000).
//!
//! Source: PostgreSQL 15 manual, chapters 4.2 (value expressions), 7 (queries) and 10 (type conversion).

mod binder;
pub mod dml;
pub mod tree;
mod values;

pub use binder::{
    Binder, Clause, ColumnInfo, HiddenFields, Output, ProcedureCall, Query, RelationRead, Site, Source,
    TransitionTable, VariableName, Variables, depends_on_session, expand_body, find_collation, find_relation,
    find_stored_type, find_table, find_type, find_type_named, is_bare, is_built_in, name_parts, normalize,
    only_expression, routine_type,
};
pub use binder::{frozen_time, index_functions, oid_dependence};
pub use values::{ParamValues, ValueDependence};
