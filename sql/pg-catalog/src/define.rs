//! Prints catalog objects as the SQL that creates them.

pub(crate) mod constraint;
pub(crate) mod index;
pub(crate) mod partition;
mod placement;
pub(crate) mod routine;
mod sequence;
pub(crate) mod statistics;
pub(crate) mod table;

use std::sync::Arc;

use sql_catalog::Table;
use sql_catalog::pg_catalog::Context;
use sql_catalog::pg_catalog::context::Relation;
use sql_context::names::quote_identifier;

use crate::deparse::Style;

/// A table's name. Only the pretty style omits the schema of a table on the search path.
pub(crate) fn table_name(context: &Context, table: &Arc<Table>, style: Style) -> String {
    let relation = Relation::Table(table.clone());
    if style == Style::Plain { context.qualified_name(&relation) } else { context.display_name(&relation) }
}

/// ` WITH (…)`, or nothing. As in PostgreSQL, a value is quoted unless it is a plain identifier.
fn with_clause(options: &[(String, String)]) -> String {
    if options.is_empty() { String::new() } else { format!(" WITH{}", option_list(options)) }
}

fn option_list(options: &[(String, String)]) -> String {
    let written = options.iter().map(|(name, value)| match value.trim_matches('\'') {
        value if quote_identifier(value) == value => format!("{name}={value}"),
        value => format!("{name}='{value}'"),
    });
    if options.is_empty() { String::new() } else { format!(" ({})", Vec::from_iter(written).join(", ")) }
}

fn column_names(table: &Table, column_ids: &[u32]) -> String {
    let columns = column_ids.iter().filter_map(|id| table.column_by_id(*id));
    Vec::from_iter(columns.map(|column| quote_identifier(&column.name))).join(", ")
}
