//! From syntax to the typed trees of [`crate::tree`], by PostgreSQL's rules.
//!
//! ```text
//!   syntax ─ resolver ─▶ resolved tree ─ binder ─▶ bound tree
//!                         │        ▲
//!                         ▼        │
//!                        the catalog
//! ```
//!
//! | Module | Job |
//! |---|---|
//! | `resolver` | Replaces names by references. Its [tree](sql_catalog::definition) is also the stored form of definitions. |
//! | `binder`, [`dml`] | Lower that tree to operators and expressions. They check privileges and apply views and policies. |
//! | `expressions` | The typing rules, which both use. |
//!
//! No arrow points back: a stored definition is lowered like the statement that uses it.
//!
//! Binding is a pure function of the statement, the catalog and the session's settings, so a plan is good for one user and one
//! catalog. Unsupported SQL is refused by name (0A000).
//!
//! Source: PostgreSQL 15 manual, chapters 4.2 (value expressions), 7 (queries) and 10 (type conversion).

mod binder;
pub mod dml;
mod errors;
mod expressions;
pub mod frozen_time;
pub mod index_functions;
mod legacy;
mod names;
pub mod oid_dependence;
mod resolver;
mod routine_type;
pub mod tree;
mod type_name;
mod values;
mod variables;

pub use binder::{Binder, ProcedureCall, Query, Site, Source, is_expression, stored_statements};
pub use expressions::ExprBuilder;
pub use expressions::array::Bracket;
pub use expressions::call::is_built_in;
pub use expressions::columns::{Clause, ColumnInfo, Output};
pub use expressions::relation_read::RelationRead;
pub use expressions::volatility::depends_on_session;
pub use names::{find_collation, find_relation, find_table, name_parts, normalize};
pub use resolver::only_expression;
pub use routine_type::routine_type;
pub use type_name::{find_stored_type, find_type, find_type_named};
pub use values::{ParamValues, ValueDependence};
pub use variables::{HiddenFields, TransitionTable, VariableName, Variables};
