//! The parts of PostgreSQL's system catalogs that the binder and the function registry need: table layouts, built-in
//! objects, function signatures and name lookup.
//!
//! `sql-pg-catalog`, above the binder, builds the tables' rows and prints definitions.

mod acl_item;
mod built_in_function;
mod built_in_object;
pub mod builtin;
pub mod comments;
pub mod context;
mod extent;
mod function_entry;
mod functions;
pub mod layout;
pub mod row_builder;
mod row_types;
mod session_function;
mod settings;
mod statistics_function;
mod view_function;

pub use crate::operator_class::{OperatorClass, input_type};
pub use acl_item::{acl_item_in, acl_text};
pub use built_in_function::BuiltInFunction;
pub use builtin::{Operator, operators};
pub use context::{Context, Precedence};
pub use extent::{Counted, Extent, SizeFunction};
pub use function_entry::FunctionEntry;
pub use functions::{
    Definition, PrintFunction, existing_relation, file_node, functions, has_privilege_on, oid_argument,
};
pub use layout::{SystemColumn, SystemTable, stored_table, table, table_by_oid, table_in, tables};
pub use session_function::{LargeObjectFunction, OriginFunction, SessionFunction, SlotFunction};
pub use settings::pg_settings;
pub use statistics_function::StatisticsFunction;
pub use view_function::ViewFunction;

/// The columns of a sequence's one row.
pub const SEQUENCE_COLUMNS: [(&str, sql_types::PgType); 3] = {
    use sql_types::PgType::{Bool, Int8};
    [("last_value", Int8), ("log_cnt", Int8), ("is_called", Bool)]
};
