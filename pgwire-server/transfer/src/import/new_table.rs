//! The definition of the table that `--create` makes for a file.

use anyhow::{Result, ensure};
use tokio_postgres::Client;
use tokio_postgres::types::Type;

use crate::server::{Column, Table, array_of, describe, quoted};

/// The server would truncate a longer name.
const NAME_BYTES_MAX: usize = 63;

pub(super) struct ColumnType {
    ty: Type,
    sql: String,
}

impl ColumnType {
    pub fn new(ty: Type) -> Self {
        ColumnType { sql: ty.name().to_owned(), ty }
    }

    pub fn numeric(precision: u8, scale: i8) -> Self {
        ColumnType { ty: Type::NUMERIC, sql: format!("numeric({precision}, {scale})") }
    }

    pub fn array(self) -> Self {
        ColumnType { ty: array_of(self.ty), sql: format!("{}[]", self.sql) }
    }
}

/// Checks a table name that is written as in SQL, and quotes its parts as needed.
pub(super) async fn parse_name(client: &Client, name: &str) -> Result<String> {
    const NAME: &str = "SELECT pg_catalog.string_agg(pg_catalog.quote_ident(part), '.' ORDER BY n)
        FROM pg_catalog.unnest(pg_catalog.parse_ident($1::text)) WITH ORDINALITY AS parts (part, n)";
    Ok(client.query_one(NAME, &[&name]).await.map_err(describe)?.get(0))
}

/// A table with a text column for each name that is not blank, through which the file can be read to choose the types.
pub(super) fn draft(table_name: String, names: &[String]) -> Result<Table> {
    const HINT: &str = "name the file's columns with --columns";

    let mut columns = Vec::<Column>::new();
    for name in names.iter().map(|name| name.trim()).filter(|name| !name.is_empty()) {
        ensure!(name.len() <= NAME_BYTES_MAX, "the name {name:?} is longer than {NAME_BYTES_MAX} bytes; {HINT}");
        ensure!(!name.contains('\0'), "the name {name:?} has a zero byte; {HINT}");
        ensure!(columns.iter().all(|column| column.name != name), "column {name:?} occurs twice; {HINT}");
        columns.push(Column { name: name.to_owned(), ty: Type::TEXT, is_generated: false });
    }

    ensure!(!columns.is_empty(), "found no column names; {HINT}");
    Ok(Table { name: table_name, columns, estimated_rows: None })
}

/// Gives a draft its types. Returns it with the statement that creates it.
pub(super) fn define(mut table: Table, types: Vec<ColumnType>) -> (Table, String) {
    let mut definitions = Vec::new();
    for (column, ColumnType { ty, sql }) in table.columns.iter_mut().zip(types) {
        definitions.push(format!("{} {sql}", quoted(&column.name)));
        column.ty = ty;
    }

    let statement = format!("CREATE TABLE {} ({})", table.name, definitions.join(", "));
    (table, statement)
}
