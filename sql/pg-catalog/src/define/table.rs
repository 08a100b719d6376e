//! The output of SHOW CREATE.

use sql_catalog::pg_catalog::Context;
use sql_catalog::pg_catalog::context::shown_columns;
use sql_catalog::{ColumnDescriptor, Identity, IndexMethod, RowTtl, Table};
use sql_context::names::quote_identifier;

use super::{column_names, constraint, index, partition, placement, sequence, table_name, with_clause};
use crate::Printer;
use crate::deparse::Style;

const STYLE: Style = Style::Pretty(0);

/// The statements that create a table or view with its sequences, indexes, partitions and zones.
pub fn create_statement(context: &Context, table: &Table) -> String {
    let name = quote_identifier(&table.name);
    let (mut statements, ownerships) = separate_sequences(context, table);
    statements.push(relation(context, table));
    statements.extend(ownerships);

    for index in table.indexes.iter().filter(|index| !index.constraint) {
        let method = match index.method {
            IndexMethod::Btree => String::new(),
            method => format!("USING {} ", method.name()),
        };
        statements.push(format!("{} {name} {method}{}", index::head(index), index::body(context, table, index, STYLE)));
    }

    for parent in table.parents.iter().filter_map(|id| context.catalog.table(*id)) {
        let parent = table_name(context, parent, STYLE);
        statements.push(match partition::bound(context, table) {
            Some(bound) => format!("ALTER TABLE {parent} ATTACH PARTITION {name} {bound}"),
            None => format!("ALTER TABLE {name} INHERIT {parent}"),
        });
    }
    if let Some(ty) = table.of_type.and_then(|id| context.catalog.type_by_id(id)) {
        statements.push(format!("ALTER TABLE {name} OF {}", context.type_declaration(ty.pg_type(), -1)));
    }

    statements.extend(placement::statements(table));
    statements.join(";\n")
}

fn relation(context: &Context, table: &Table) -> String {
    let persistence = if table.is_unlogged { "UNLOGGED " } else { "" };
    let head = format!("CREATE {persistence}{} {}", table.kind().name().to_uppercase(), quote_identifier(&table.name));
    let catalog = &context.catalog;
    let has_locality =
        catalog.regions_of(table).is_some() && table.kind().has_storage() && !catalog.is_temporary(table.schema_id);
    let locality = if has_locality { placement::locality_clause(table) } else { String::new() };

    if let Some(view) = &table.view {
        let columns = column_names(table, &Vec::from_iter(shown_columns(table).map(|column| column.id)));
        let query = Printer(context).query(view, table, STYLE);
        return format!("{head} ({columns}){}{locality} AS {}", with_clause(&table.options), query.trim_start());
    }

    let mut text = format!("{head} (\n    {}\n)", elements(context, table).join(",\n    "));
    text.extend(partition::key(context, table).map(|key| format!(" PARTITION BY {key}")));
    if !table.options.is_empty() {
        let is_word = |value: &str| !value.is_empty() && value.chars().all(|c| c.is_ascii_alphanumeric() || c == '.');
        let options = Vec::from_iter(table.options.iter().map(|(name, value)| match value {
            value if is_word(value) && !RowTtl::has_option(name) => format!("{name}={value}"),
            value => format!("{name}='{}'", value.replace('\'', "''")),
        }));
        text += &format!(" WITH ({})", options.join(", "));
    }
    text + &locality
}

/// CREATE SEQUENCE and OWNED BY for the table's sequences that no column definition implies.
fn separate_sequences(context: &Context, table: &Table) -> (Vec<String>, Vec<String>) {
    let mut statements = Vec::new();
    for column in shown_columns(table).filter(|column| column.identity.is_none()) {
        for owned in context.catalog.owned_sequences(table.id, Some(column.id)) {
            if sequence::serial_type(&context.catalog, column, owned).is_none() {
                let [name, table, column] = [&owned.name, &table.name, &column.name].map(|name| quote_identifier(name));
                let create = format!(
                    "CREATE SEQUENCE IF NOT EXISTS {name} AS {}{}",
                    owned.ty,
                    sequence::options(&context.catalog, owned)
                );
                statements.push((create, format!("ALTER SEQUENCE {name} OWNED BY {table}.{column}")));
            }
        }
    }
    statements.into_iter().unzip()
}

fn elements(context: &Context, table: &Table) -> Vec<String> {
    let columns = table.columns.iter().filter(|column| column.is_nameable());
    let columns = columns.map(|column| column_definition(context, table, column));
    let constraints = table.constraints().filter(|(id, ..)| !table.is_provisional(*id)).filter_map(|(id, name, _)| {
        Some(format!("CONSTRAINT {} {}", quote_identifier(name), constraint::of_table(context, table, id, STYLE)?))
    });
    let not_nulls = table.not_nulls().into_iter().filter(|own| is_listed_apart(own.column));
    let not_nulls =
        not_nulls.map(|own| format!("CONSTRAINT {} {}", quote_identifier(&own.name), constraint::not_null(own.column)));
    columns.chain(constraints).chain(not_nulls).collect()
}

/// Whether a column's NOT NULL constraint is printed as a table constraint. Generated names are left out.
fn is_listed_apart(column: &ColumnDescriptor) -> bool {
    column.not_null.has_qualifiers() || column.not_null.has_given_name()
}

fn column_definition(context: &Context, table: &Table, column: &ColumnDescriptor) -> String {
    let owned = column.sequence_id.and_then(|id| context.catalog.sequence(id));
    if let Some(serial) = owned.and_then(|owned| sequence::serial_type(&context.catalog, column, owned)) {
        return format!("{} {serial} NOT NULL", quote_identifier(&column.name));
    }
    let options = owned.map(|owned| sequence::options(&context.catalog, owned)).filter(|options| !options.is_empty());
    let options = options.map(|options| format!(" ({})", options.trim_start())).unwrap_or_default();

    let mut ty = context.type_declaration(column.full_type().declared(), column.typmod);
    if !column.collation.is_default() {
        ty += &context.collate_clause(column.collation);
    }
    if column.hidden {
        ty += " NOT VISIBLE";
    }

    let printer = Printer(context);
    let value = match (&column.generated, column.identity, &column.default) {
        (Some(value), ..) => {
            let kind = if column.is_computed_on_read { "VIRTUAL" } else { "STORED" };
            format!(" GENERATED ALWAYS AS ({}) {kind}", printer.styled(value, Some(table), STYLE))
        }
        _ if context.catalog.has_inherited_identity(table, column) => String::new(),
        (_, Some(Identity::Always), _) => format!(" GENERATED ALWAYS AS IDENTITY{options}"),
        (_, Some(Identity::ByDefault), _) => format!(" GENERATED BY DEFAULT AS IDENTITY{options}"),
        // Not pretty: a default with AND or IS needs its parentheses.
        (.., Some(default)) => format!(" DEFAULT {}", printer.expression(default, None)),
        _ => String::new(),
    };
    format!(
        "{} {ty}{}{value}",
        quote_identifier(&column.name),
        if column.nullable || is_listed_apart(column) { "" } else { " NOT NULL" }
    )
}
