//! `pg_collation`, `pg_ts_config`, `pg_ts_config_map` and `pg_ts_dict`.

use std::sync::OnceLock;

use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_catalog::{Catalog, CollationDefinition, ObjectDefinition, SchemaObject};
use sql_context::Row;
use sql_types::text_search::DEFAULT_PARSER;
use sql_types::{Collation, Datum};

use super::{char, int4, oid, optional, text};

const TABLES: [&str; 4] = ["pg_collation", "pg_ts_config", "pg_ts_config_map", "pg_ts_dict"];

/// Values of `collencoding`.
const ANY_ENCODING: i32 = -1;
const UTF8: i32 = 6;

/// The rows of the built-in objects, if the table lists such objects.
pub(super) fn built_in_rows(table: &SystemTable) -> Option<&'static [Row]> {
    static ROWS: [[OnceLock<Vec<Row>>; 2]; 4] = [const { [const { OnceLock::new() }; 2] }; 4];
    let rows = &ROWS[TABLES.iter().position(|name| *name == table.name)?][table.since as usize];
    Some(rows.get_or_init(|| Catalog::built_in_objects().flat_map(|object| rows_of(table, object)).collect()))
}

pub(super) fn user_rows(table: &SystemTable, context: &Context) -> Vec<Row> {
    context.objects().flat_map(|object| rows_of(table, object)).collect()
}

fn rows_of(table: &SystemTable, object: &SchemaObject) -> Vec<Row> {
    let rest = match (table.name, &object.definition) {
        ("pg_collation", ObjectDefinition::Collation(collation)) => {
            let mut columns = collation_columns(object.id, collation);
            if table.position("collicurules").is_some() {
                columns.insert(columns.len() - 1, Datum::Null);
            }
            columns
        }
        ("pg_ts_config", ObjectDefinition::Configuration(_)) => vec![oid(DEFAULT_PARSER)],
        ("pg_ts_dict", ObjectDefinition::Dictionary(dictionary)) => {
            let options = Vec::from_iter(dictionary.options.iter().map(|(name, value)| format!("{name} = '{value}'")));
            vec![oid(dictionary.template as u32), optional((!options.is_empty()).then(|| options.join(", ")))]
        }
        ("pg_ts_config_map", ObjectDefinition::Configuration(mappings)) => {
            let entries =
                mappings.iter().flat_map(|(token, ids)| (1..).zip(ids).map(move |(at, id)| (*token, at, *id)));
            return entries
                .map(|(token, at, id)| vec![oid(object.id), int4(token.into()), int4(at), oid(id)])
                .collect();
        }
        _ => return Vec::new(),
    };
    let common = [oid(object.id), text(object.name.as_str()), oid(object.schema_id), oid(object.owner)];
    vec![common.into_iter().chain(rest).collect()]
}

fn collation_columns(id: u32, CollationDefinition { locale, is_deterministic }: &CollationDefinition) -> Vec<Datum> {
    let (provider, encoding) = match Collation::from_oid(id) {
        Collation::Default => ('d', ANY_ENCODING),
        Collation::C | Collation::Posix => ('c', ANY_ENCODING),
        _ if locale.icu.is_some() => ('i', ANY_ENCODING),
        _ => ('c', UTF8),
    };
    let libc = |name: &str| optional((provider == 'c').then_some(name));
    vec![
        char(provider),
        Datum::Bool(*is_deterministic),
        Datum::Int4(encoding),
        libc(&locale.collate),
        libc(&locale.ctype),
        optional(locale.icu.as_deref()),
        optional(locale.version()),
    ]
}
