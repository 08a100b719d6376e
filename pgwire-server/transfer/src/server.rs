//! Table definitions and errors from the server.

use anyhow::{Result, anyhow};
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{Kind, Type};

/// The name of pgvector's type, whose OID varies.
pub(crate) const VECTOR: &str = "vector";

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
    /// The type under any domains. User-defined types count as text, except arrays and `vector`.
    pub ty: Type,
    pub is_generated: bool,
}

impl Table {
    /// Whether a name that is written as in SQL refers to a relation.
    pub async fn exists(client: &Client, name: &str) -> Result<bool> {
        let row = client.query_one("SELECT $1::text::regclass::oid", &[&name]).await;
        match row {
            Err(error) if error.code() == Some(&SqlState::UNDEFINED_TABLE) => Ok(false),
            other => other.map(|_| true).map_err(describe),
        }
    }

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

async fn base_type(client: &Client, oid: u32) -> Result<Type> {
    const TYPE: &str =
        "SELECT typname::text, typbasetype, typelem, typtype = 'b' FROM pg_catalog.pg_type WHERE oid = $1";
    if let Some(built_in) = Type::from_oid(oid) {
        return Ok(built_in);
    }

    let row = client.query_one(TYPE, &[&oid]).await.map_err(describe)?;
    let name: String = row.get(0);
    match (row.get::<_, u32>(1), row.get::<_, u32>(2)) {
        (0, 0) if name == VECTOR && row.get::<_, bool>(3) => Ok(Type::new(name, oid, Kind::Simple, String::new())),
        (0, 0) => Ok(Type::TEXT),
        (0, element) => Box::pin(base_type(client, element)).await.map(array_of),
        (base, _) => Box::pin(base_type(client, base)).await,
    }
}

/// An array type for converting values. It has no OID.
pub(crate) fn array_of(element: Type) -> Type {
    Type::new(format!("_{}", element.name()), 0, Kind::Array(element), String::new())
}

/// Whether values of a type are written as plain numbers.
pub(crate) fn is_number(ty: &Type) -> bool {
    matches!(*ty, Type::INT2 | Type::INT4 | Type::INT8 | Type::FLOAT4 | Type::FLOAT8 | Type::NUMERIC)
}

/// Whether spaces and the empty string are values of a type.
pub(crate) fn is_text(ty: &Type) -> bool {
    matches!(
        *ty,
        Type::TEXT
            | Type::VARCHAR
            | Type::BPCHAR
            | Type::NAME
            | Type::CHAR
            | Type::XML
            | Type::BYTEA
            | Type::VARBIT
            | Type::TS_VECTOR
            | Type::TSQUERY
            | Type::REFCURSOR
            | Type::INT2_VECTOR
            | Type::OID_VECTOR
    )
}

/// A name as an SQL identifier.
pub(crate) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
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
