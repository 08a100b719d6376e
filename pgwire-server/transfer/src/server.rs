//! Table definitions and errors from the server.

use anyhow::{Result, anyhow};
use tokio_postgres::Client;
use tokio_postgres::types::Type;

/// A table or view.
pub(crate) struct Table {
    /// Qualified and quoted as needed for SQL.
    pub name: String,
    pub columns: Vec<Column>,
    pub estimated_rows: Option<u64>,
}

#[derive(Clone)]
pub(crate) struct Column {
    pub name: String,
    /// The type under any domains. User-defined types count as text.
    pub ty: Type,
    pub is_generated: bool,
}

impl Table {
    /// Looks up a name that is written as in SQL.
    pub async fn find(client: &Client, name: &str) -> Result<Table> {
        const TABLE: &str = "SELECT oid, oid::regclass::text, reltuples::int8 FROM pg_catalog.pg_class
            WHERE oid = $1::text::regclass::oid";
        const COLUMNS: &str = "SELECT attname::text, atttypid, attgenerated = 's' FROM pg_catalog.pg_attribute
            WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped ORDER BY attnum";

        let table = client.query_one(TABLE, &[&name]).await.map_err(describe)?;
        let mut columns = Vec::new();
        for column in client.query(COLUMNS, &[&table.get::<_, u32>(0)]).await.map_err(describe)? {
            let ty = base_type(client, column.get(1)).await?;
            columns.push(Column { name: column.get(0), ty, is_generated: column.get(2) });
        }

        let estimated_rows = u64::try_from(table.get::<_, i64>(2)).ok().filter(|rows| *rows > 0);
        Ok(Table { name: table.get(1), columns, estimated_rows })
    }
}

async fn base_type(client: &Client, mut oid: u32) -> Result<Type> {
    while oid != 0 && Type::from_oid(oid).is_none() {
        let row = client.query_one("SELECT typbasetype FROM pg_catalog.pg_type WHERE oid = $1", &[&oid]).await;
        oid = row.map_err(describe)?.get(0);
    }
    Ok(Type::from_oid(oid).unwrap_or(Type::TEXT))
}

/// Whether values of a type are written as plain numbers.
pub(crate) fn is_number(ty: &Type) -> bool {
    matches!(*ty, Type::INT2 | Type::INT4 | Type::INT8 | Type::FLOAT4 | Type::FLOAT8 | Type::NUMERIC)
}

/// Changes a setting of the session.
pub(crate) async fn set(client: &Client, name: &str, value: &str) -> Result<()> {
    client.execute("SELECT pg_catalog.set_config($1, $2, false)", &[&name, &value]).await.map(drop).map_err(describe)
}

/// An error as one line, with the server's detail and hint.
pub(crate) fn describe(error: tokio_postgres::Error) -> anyhow::Error {
    let Some(error) = error.as_db_error() else { return error.into() };
    let more = String::from_iter(error.detail().into_iter().chain(error.hint()).flat_map(|text| [" ", text]));
    anyhow!(printable(&format!("{} (SQLSTATE {}).{more}", error.message(), error.code().code())))
}

/// Keeps text from controlling the terminal.
pub(crate) fn printable(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}
