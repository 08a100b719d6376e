//! A table as the CREATE TABLE statement that would make it.

use sql_catalog::{IndexDescriptor, Table};
use sql_context::names::quote_identifier;
use sql_types::TypeSettings;

/// The statement.
pub(crate) fn create_statement(table: &Table, types: &TypeSettings) -> String {
    let mut lines = Vec::new();
    for position in &table.visible_positions {
        let column = &table.columns[*position];
        let mut line = format!(
            "{} {}",
            quote_identifier(&column.name),
            types.type_name(column.full_type().declared(), column.typmod)
        );
        if !column.nullable {
            line.push_str(" NOT NULL");
        }
        if let Some(default) = &column.default {
            line.push_str(" DEFAULT ");
            line.push_str(default);
        }
        lines.push(line);
    }
    if let Some(primary) = table.primary_key() {
        lines.push(format!("CONSTRAINT {} PRIMARY KEY {}", quote_identifier(&primary.name), columns(table, primary)));
    }
    for index in table.indexes.iter().filter(|index| index.constraint) {
        lines.push(format!("CONSTRAINT {} UNIQUE {}", quote_identifier(&index.name), columns(table, index)));
    }
    for check in &table.checks {
        let not_valid = if check.not_valid { " NOT VALID" } else { "" };
        lines.push(format!("CONSTRAINT {} CHECK ({}){not_valid}", quote_identifier(&check.name), check.expression));
    }
    let mut out = format!("CREATE TABLE {} (\n    {}\n)", quote_identifier(&table.name), lines.join(",\n    "));
    if !table.options.is_empty() {
        let options: Vec<String> = table.options.iter().map(|(name, value)| format!("{name}={value}")).collect();
        out.push_str(&format!(" WITH ({})", options.join(", ")));
    }
    for index in table.indexes.iter().filter(|index| !index.constraint) {
        let unique = if index.unique { "UNIQUE " } else { "" };
        out.push_str(&format!(
            ";\nCREATE {unique}INDEX {} ON {} {}",
            quote_identifier(&index.name),
            quote_identifier(&table.name),
            columns(table, index)
        ));
    }
    out
}

fn columns(table: &Table, index: &IndexDescriptor) -> String {
    let parts = index.columns.iter().filter_map(|part| {
        let name = quote_identifier(&table.column_by_id(part.column_id)?.name);
        Some(if part.descending { format!("{name} DESC") } else { name })
    });
    format!("({}){}", parts.collect::<Vec<_>>().join(", "), index.sharding_clause())
}
